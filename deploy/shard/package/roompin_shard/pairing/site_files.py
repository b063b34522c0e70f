"""The files that must be equal on both machines. The bridge keeps its own, which contain its address and name."""

import os
import re
from collections.abc import Iterator
from dataclasses import replace
from itertools import accumulate, cycle
from pathlib import Path

from .. import files, marks, proxy_config, services, system, x509
from ..files import Change, File, Link
from ..formats import prosody
from ..proxy_config import ProxyConfig
from ..shard import Shard
from ..steps import renewal, turn
from ..workspace import Source
from . import own_files
from .archive import Entries

PROSODY_DATA = Path("/var/lib/prosody")
WEB_ROOT = Path("/usr/share/jitsi-meet")
MAX_OWN_BYTES = 100 << 20
COPY_YOURSELF = f"Copy them yourself, or move them below {WEB_ROOT} if they are public, and otherwise /etc/prosody."

_COTURN_ADDRESS = re.compile(r"^[ \t]*(?:external-ip|listening-ip|relay-ip|\w+-device)\b.*\n?", re.MULTILINE)
_CERTIFICATE_SETTINGS = ("ssl_certificate", "ssl_certificate_key")
# The service that reads the files below each path in /etc.
_SERVICES = {
    "nginx": services.NGINX,
    "prosody": services.PROSODY,
    "jitsi/jicofo": services.JICOFO,
    "turnserver.conf": services.COTURN,
    "coturn/certs": "",
    "jitsi/file-sharing-service": services.PROSODY,
    "roompin": services.PROXY,
}
# `certbot --nginx` adds the last two to a site.
_OTHER_SITE_PATHS = ("jitsi/meet", "letsencrypt/options-ssl-nginx.conf", "letsencrypt/ssl-dhparams.pem")


def read(shard: Shard) -> Entries:
    """Returns this machine's files, without the edits of `setup`."""
    etc = shard.etc
    sources = [source for source in [*shard.prosody, *_nginx_sources(shard)] if source.path.is_relative_to(etc)]
    paths = [path for source in sources for path in (source.path, *source.names)]
    paths += [*shard.config_scripts, *etc.glob("jitsi/meet/**/*"), *etc.glob("jitsi/jicofo/*"), *_accounts()]
    paths += [path for path in etc.glob("roompin/*") if path.name != "shard.key"]
    paths += [*_password_files(shard), *(it for it in prosody.named_files(shard.prosody) if is_in_site(shard, it))]

    paths = [path for path in paths if is_allowed(shard, path) and path.is_file() and not own_files.is_temporary(path)]
    return _read_all([*paths, *_copied_own_files(shard)])


def _password_files(shard: Shard) -> list[Path]:
    blocks = [shard.http, *(block for server in shard.domain_servers for block in server.walk())]
    named = (it for block in blocks for it in block.all("auth_basic_user_file") + block.all("ssl_dhparam"))
    return [shard.etc / "nginx" / directive.value for directive in named]


def credentials(shard: Shard) -> set[Path]:
    """Returns the files that, like the accounts, must not wait for the settings."""
    ban_lists = [path for path in shard.etc.glob("roompin/*") if path.suffix not in (".yaml", ".key")]
    return {*certificate_paths(shard), *_password_files(shard), *ban_lists}


def _read_all(paths: list[Path]) -> Entries:
    return {path: shared_part(entry) for path in paths if (entry := files.read(path))}


def shared_part(entry: File | Link) -> File | Link:
    """Removes what belongs to one machine: the edits of `setup`, and coturn's addresses."""
    if isinstance(entry, Link):
        return entry

    text = marks.revert(entry.text) if "roompin-shard" in entry.text else entry.text
    return replace(entry, text=_COTURN_ADDRESS.sub("", text) if "static-auth-secret" in text else text, attributes=())


def _copied_own_files(shard: Shard) -> list[Path]:
    """Returns the smallest files that fit into the limit."""
    paths = [it for it in own_files.find(shard) if is_in_site(shard, it) and not it.is_relative_to(shard.etc)]
    sizes = sorted((path.stat().st_size, path) for path in paths)

    totals = accumulate(size for size, _ in sizes)
    return [path for (_, path), total in zip(sizes, totals) if total <= MAX_OWN_BYTES]


def uncopied(shard: Shard) -> dict[str, str]:
    """Returns the digests of the files that the site can use, and that are not copied."""
    copied = read(shard).keys() | certificate_paths(shard)
    digests = {str(path): digest for path, digest in own_files.find(shard).items() if path not in copied}
    return digests | {str(path): "deleted" for path in own_files.packaged(shard) if not path.exists()}


def is_in_site(shard: Shard, path: Path) -> bool:
    """Returns whether a path is in the directories of Jitsi, nginx, Prosody, coturn or Roompin, also beyond links."""
    tops = [*(shard.etc / name for name in (*_SERVICES, *_OTHER_SITE_PATHS)), PROSODY_DATA, WEB_ROOT]
    real = Path(os.path.realpath(path.parent), path.name)
    return any(real.is_relative_to(os.path.realpath(top)) for top in [*tops, *prosody.MODULE_DIRECTORIES])


def is_allowed(shard: Shard, path: Path) -> bool:
    return ".." not in path.parts and (path.is_relative_to(shard.etc) or is_in_site(shard, path))


def misplaced(shard: Shard, received: Entries) -> list[str]:
    """Names each received entry that is outside the site, or below another entry, which could be a link."""
    paths = [it for it in received if not is_allowed(shard, it) or any(parent in received for parent in it.parents)]
    return [f"The invitation must not contain {path}." for path in paths]


def is_account(path: Path) -> bool:
    return path.is_relative_to(PROSODY_DATA) and path.match("accounts/*.dat")


def for_peer(shard: Shard, name: str, replaced: list[Path]) -> Entries:
    """Returns the other machine's files. Its certificate is where Jitsi's script for Let's Encrypt will renew it."""
    entries = read(shard) | _read_all(replaced)
    entries[shard.etc / proxy_config.FILE] = File(ProxyConfig(shard).with_shard_name(name))

    chain_path, key_path, turn_chain_path, turn_key_path = certificate_paths(shard)
    chain, key = (files.read_text(path) for path in shard.certificate_of(shard.servers[0]))
    entries |= {chain_path: File(chain, 0o600), key_path: File(key, 0o600)}

    edits: dict[Source, set[marks.Edit]] = {}
    for server in shard.domain_servers:
        for setting, path in zip(_CERTIFICATE_SETTINGS, (chain_path, key_path)):
            for it in server.effective(setting):
                edits.setdefault(it.source, set()).add(marks.Edit(it.start, it.end, f"{setting} {path};"))
    for source, replacements in edits.items():
        entries[source.path] = replace(source.file, text=marks.apply(source.text, replacements))

    if has_coturn(shard):
        text = _COTURN_ADDRESS.sub("", files.read_text(shard.etc / "turnserver.conf"))
        for setting, path in (("cert", turn_chain_path), ("pkey", turn_key_path)):
            text = re.sub(rf"^{setting}\s*=.*", f"{setting}={path}", text, flags=re.MULTILINE)

        group = system.group_id("turnserver", "coturn")
        texts = {shard.etc / "turnserver.conf": text.rstrip("\n") + "\n", turn_chain_path: chain, turn_key_path: key}
        entries |= {path: File(content, 0o640, 0, group) for path, content in texts.items()}
    return entries


def with_own_certificate(shard: Shard, received: Entries) -> Entries:
    """Reverts the paths of `for_peer` if this machine renews the certificate, or is its source."""
    if not _is_first(shard) and not renewal.is_effective(shard):
        return received

    entries = dict(received)
    for path, file in received.items():
        if isinstance(file, File) and path.is_relative_to(shard.etc):
            entries[path] = replace(file, text=_own_certificate_lines(shard, path, file.text))
    return entries


def _own_certificate_lines(shard: Shard, path: Path, text: str) -> str:
    lines = {}
    for name, usual in zip(_CERTIFICATE_SETTINGS, certificate_paths(shard)):
        own = dict.fromkeys(it for server in shard.domain_servers for it in server.effective(name))
        in_file = [it for it in own if it.source.path == path]
        lines[f"{name} {usual};"] = cycle(it.on_one_line() for it in in_file or own)
    for name, usual in zip(("cert", "pkey"), certificate_paths(shard)[2:]):
        if _is_first(shard) and (values := turn.coturn_settings(shard).get(name)):
            lines[f"{name}={usual}"] = cycle([f"{name}={values[-1]}"])

    return re.sub("|".join(["#.*", *map(re.escape, lines)]), lambda it: next(lines.get(it[0], iter([it[0]]))), text)


def _is_first(shard: Shard) -> bool:
    return bool(shard.options.local and not shard.options.local.is_copy)


def has_coturn(shard: Shard) -> bool:
    return "static-auth-secret" in turn.coturn_settings(shard) and system.is_installed("turnserver")


def changes(shard: Shard, received: Entries) -> list[Change]:
    """Returns the changes that make this machine's files equal to the received ones."""
    current, wanted = read(shard), dict(received)

    coturn = shard.etc / "turnserver.conf"
    if isinstance(file := wanted.get(coturn), File):
        wanted[coturn] = replace(file, text=file.text + "".join(_COTURN_ADDRESS.findall(files.read_text(coturn))))

    paths = current.keys() | wanted.keys()
    if _keeps_certificate(shard, wanted):
        # coturn has no certificate yet if TURN was set up after `join`.
        paths -= {path for path in certificate_paths(shard) if path.exists()}

    differing = [path for path in sorted(paths) if (current.get(path) or files.read(path)) != wanted.get(path)]
    return [Change(path, files.read(path), wanted.get(path), service(shard, path), True) for path in differing]


def _keeps_certificate(shard: Shard, received: Entries) -> bool:
    """Returns whether this machine has a certificate of its own, or one that lasts at least as long as the other's."""
    path = certificate_paths(shard)[0]
    if _is_first(shard) or path.is_symlink() and renewal.is_effective(shard):
        return True

    theirs = received.get(path)
    if not shard.options.local or not isinstance(theirs, File) or x509.is_self_signed(str(path)):
        return False
    return x509.expiry(files.read_text(path)) >= x509.expiry(theirs.text)


def certificate_paths(shard: Shard) -> list[Path]:
    names = ("jitsi/meet/{}.crt", "jitsi/meet/{}.key", "coturn/certs/{}.fullchain.pem", "coturn/certs/{}.privkey.pem")
    return [shard.etc / name.format(shard.domain) for name in names]


def _nginx_sources(shard: Shard) -> set[Source]:
    """Returns all of nginx's files but those of other sites. Jitsi's site can inherit access rules from any of them."""
    of_servers = {it.source for server in shard.http.all("server") for it in server.walk()}
    of_jitsi = {it.source for server in shard.domain_servers for it in server.walk()}
    restrictions = {it.source for it in shard.http.children if it.name.startswith(("allow", "deny", "auth_"))}

    return ({it.source for it in shard.http.walk()} - of_servers) | of_jitsi | restrictions


def _accounts() -> Iterator[Path]:
    for path in PROSODY_DATA.glob("*/accounts/*.dat"):
        if not path.match("auth%2e*/accounts/jvb.dat"):
            yield path


def service(shard: Shard, path: Path) -> str:
    """Prosody reads an account at each login, and browsers read the page's files."""
    if path.suffix == ".lua":
        return services.PROSODY
    if not path.is_relative_to(shard.etc) or path.suffix == ".js":
        return ""
    return next((unit for name, unit in _SERVICES.items() if path.is_relative_to(shard.etc / name)), services.NGINX)
