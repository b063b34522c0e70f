"""Restores the link from Prosody's conf.d to conf.avail, if `sed -i` has replaced it with a copy.

Jitsi's packages edit only the file in conf.avail. With a copy, Prosody ignores their changes, including a login.
"""

import hashlib
from pathlib import Path

from .. import files, marks, services
from ..files import File, Link
from ..formats import prosody, tokens
from ..problem import Problem
from ..shard import Shard
from ..workspace import Source
from . import turn

BACKUPS = Path("/var/backups")


def plan(shard: Shard, *, discard_differences: bool) -> None:
    enabled = shard.etc / f"prosody/conf.d/{shard.domain}.cfg.lua"
    available = shard.etc / f"prosody/conf.avail/{shard.domain}.cfg.lua"
    file = files.read(enabled)
    if not isinstance(file, File) or not available.exists() or available.resolve() == enabled.resolve():
        return

    copy = Source(enabled, file, marks.revert(file.text))
    original = shard.workspace.open(available, services.PROSODY)
    original.text = _with_host_of_copy(original, copy, shard.domain)

    difference = _first_difference(original, copy)
    if difference and not discard_differences:
        login = _login_missing_from(copy, original)
        warning = f"The login at {login} is not in force: THIS SHARD ADMITS EVERYBODY. " if login else ""
        raise Problem(
            f"{enabled} is a copy instead of a link, so Prosody ignores {available}, which Jitsi's packages edit. "
            f"{warning}The files differ, first at {difference}. Compare them with `diff "
            f"{available} {enabled}`. Lines with `>` are in force today: copy those that you want to keep into the "
            f"file in conf.avail. Lines with `<` will take effect. Then add --use-conf-avail."
        )

    if login := _login_missing_from(original, copy):
        raise Problem(f"{login}: the link would remove this login, and admit everybody. Copy it into {available}.")

    # The digest keeps a second repair from overwriting the first backup.
    digest = hashlib.sha256(file.text.encode(errors="surrogateescape")).hexdigest()[:8]
    backup = BACKUPS / f"{enabled.name}.{digest}"
    shard.workspace.put(backup, File(file.text, 0o600), is_secret=True)
    shard.workspace.put(enabled, Link(str(available)), services.PROSODY)
    shard.notes.append(
        f"{enabled} was a copy instead of a link, so Prosody ignored the changes of Jitsi's packages. The repair keeps "
        f"the copy as {backup}, and `undo` does not revert it."
    )


def _with_host_of_copy(original: Source, copy: Source, domain: str) -> str:
    """Returns the original with the STUN and TURN host that was set in the copy.

    This edit has no mark, because the operator made it, and `undo` must keep it.
    """
    listed = list(turn.listed_services([original]))
    in_force = turn.listed_services([copy])
    hosts = {service.host.value.first.text for service in in_force if service.host and service.host_name}
    hosts -= {service.host.value.first.text for service in listed if service.host}
    if len(hosts) != 1:
        return original.text

    host = hosts.pop()
    stale = {service.host.value.first for service in listed if service.host and service.leads_to(domain)}
    return marks.apply(original.text, [marks.Edit(old.start, old.start + len(old.text), host) for old in stale])


def _first_difference(original: Source, copy: Source) -> str | None:
    """Returns the position of the first difference, apart from comments and whitespace."""
    left, right = (tokens.lua(source.text) + [tokens.Token("", len(source.text))] for source in (original, copy))
    for one, other in zip(left, right):
        if one.text != other.text:
            return original.where(one.start)
    return None


def _login_missing_from(source: Source, other: Source) -> str | None:
    """Returns the position at which `other` requires a login on a host that is open in `source`."""
    open_hosts = _authentication(source)
    for host, setting in _authentication(other).items():
        if host in open_hosts and _is_open(open_hosts[host]) and not _is_open(setting):
            return setting.where
    return None


def _authentication(source: Source) -> dict[str, prosody.Setting]:
    """Returns the option `authentication` of each VirtualHost that has it."""
    return {setting.host: setting for setting in prosody.settings([source], "authentication") if setting.host}


def _is_open(authentication: prosody.Setting) -> bool:
    return authentication.value.string in ("anonymous", "jitsi-anonymous")
