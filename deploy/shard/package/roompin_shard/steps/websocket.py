"""Turns on the XMPP WebSocket and stream management, which the silent rejoin needs and older installations lack."""

import re
from collections.abc import Iterator

from .. import marks
from ..formats import prosody, tokens
from ..problem import Problem
from ..shard import Shard, xmpp_locations
from ..workspace import Source

_BOSH_URL = re.compile(r"""(['"])(?:https:)?//([^\r\n]*?)http-bind(['"])(?=\s*[,;}])""")

_Edits = Iterator[tuple[Source, marks.Edit]]


def plan(shard: Shard, *, may_restart: bool) -> None:
    """Never stops the command, because meetings work without this step."""
    try:
        edits = [*_enable_modules(shard), *_trust_websocket(shard), *_keep_anonymous_users(shard)]
        announcement = list(_announce_websocket(shard))

        # Browsers would use the WebSocket before Prosody serves it.
        is_new = any(edit.text.strip() not in source.file.text + shard.replaced_text for source, edit in announcement)
        if is_new and not may_restart:
            raise Problem("This Jitsi lacks the WebSocket or stream management. Add --restart to turn them on.")
    except Problem as problem:
        shard.notes.append(f"{problem} Until then, pages reload instead of rejoining silently.")
        return

    for source, edit in edits + announcement:
        source.edit(edit)


def _keep_anonymous_users(shard: Shard) -> _Edits:
    """Prosody's own anonymous login makes each connection a new user, who cannot resume the session. Jitsi's can."""
    for login in prosody.settings(shard.prosody, "authentication"):
        if login.value.string != "anonymous" or login.host not in (shard.domain, *_guest_domains(shard)):
            continue
        if not prosody.module_files(shard.prosody, ["auth_jitsi-anonymous"]):
            raise Problem(f"{login.where}: this login cannot resume a session. Upgrade Jitsi, and run `setup` again.")

        old = login.value.first
        yield login.source, marks.replace_value(old.start, old.text, '"jitsi-anonymous"', marks.LUA)


def _enable_modules(shard: Shard) -> _Edits:
    lists = {setting.host: setting for setting in prosody.settings(shard.prosody, "modules_enabled")}
    enabled = {host: setting.value.strings() for host, setting in lists.items()}
    needed = [(shard.domain, "websocket"), *((host, "smacks") for host in [shard.domain, *_guest_domains(shard)])]

    # A host without a list of its own gets the module from the global one.
    missing: dict[str | None, list[str]] = {}
    for host, module in dict.fromkeys(needed):
        if module not in enabled.get(host, []) + enabled.get(None, []):
            missing.setdefault(host if host in lists else None, []).append(module)

    for section, modules in missing.items():
        setting = lists.get(section)
        if setting is None or setting.value.first.text != "{":
            raise Problem(f"Add {' and '.join(modules)} to Prosody's modules_enabled for hosts and for guests.")

        items = "".join(f'"{module}";' for module in dict.fromkeys(modules))
        yield setting.source, marks.replace_value(setting.value.first.start, "{", "{" + items, marks.LUA)


def _guest_domains(shard: Shard) -> list[str]:
    scripts = [tokens.javascript(shard.workspace.open(path).text) for path in shard.config_scripts]
    values = [value for code in scripts for value in tokens.nested_assignments(code, "hosts", "anonymousdomain")]
    return [value.string for value in values if value.string]


def _trust_websocket(shard: Shard) -> _Edits:
    """Lets Prosody accept passwords over the WebSocket, if it does over BOSH. nginx has decrypted both."""
    if prosody.settings(shard.prosody, "consider_websocket_secure"):
        return

    for setting in prosody.settings(shard.prosody, "consider_bosh_secure")[:1]:
        # Each file begins in the global section.
        if setting.value.first.text == "true":
            yield setting.source, marks.add_line(setting.source.text, 0, "consider_websocket_secure = true", "--")


def _announce_websocket(shard: Shard) -> _Edits:
    for path in shard.config_scripts:
        source = shard.workspace.open(path)
        code = tokens.javascript(source.text)
        is_other_site = path.name.removesuffix("-config.js") in set(shard.domains) - {shard.domain}
        if is_other_site or tokens.nested_assignments(code, "config", "websocket"):
            continue

        bosh = tokens.nested_assignments(code, "config", "bosh")
        url = _BOSH_URL.match(source.text, bosh[-1].first.start) if bosh else None
        if not url or shard.options.load_balancers:
            raise Problem(f"{path}: set `websocket`, once you know that WebSockets reach this site.")
        if not all(any("xmpp-websocket" in it.value for it in xmpp_locations(server)) for server in shard.servers):
            raise Problem(f"{shard.servers[0].where}: add the `location` for /xmpp-websocket from Jitsi's template.")

        line = f"config.websocket = {url[1]}wss://{url[2]}xmpp-websocket{url[3]};"
        end = len(source.text.partition("// BEGIN roompin-shard")[0])
        yield source, marks.add_line(source.text, end, line, "//")
