"""The files that must be equal on both machines. The bridge keeps its own, which contain its address and name."""

import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from .. import files, marks, proxy_config, services, system, x509
from ..files import Change, File
from ..proxy_config import ProxyConfig
from ..shard import Shard
from ..steps import turn
from ..workspace import Source
from .archive import Entries

PROSODY_DATA = Path("/var/lib/prosody")

_COTURN_ADDRESS = re.compile(r"^[ \t]*(?:external-ip|listening-ip|relay-ip|\w+-device)\b.*\n?", re.MULTILINE)
# The service that reads the files below each path in /etc.
_SERVICES = {
    "nginx": services.NGINX,
    "prosody": services.PROSODY,
    "jitsi/jicofo": services.JICOFO,
    "turnserver.conf": services.COTURN,
    "coturn": services.COTURN,
    "roompin": services.PROXY,
}


def read(shard: Shard) -> Entries:
    """Returns this machine's files, without the edits of `setup`."""
    etc = shard.etc
    sources = [source for source in [*shard.prosody, *_nginx_sources(shard)] if source.path.is_relative_to(etc)]
    paths = [path for source in sources for path in (source.path, *source.names)]
    paths += [*shard.config_scripts, *etc.glob("jitsi/meet/**/*"), *etc.glob("jitsi/jicofo/*"), *_accounts()]
    paths += [path for path in etc.glob("roompin/*") if path.name != "shard.key"]

    for block in [shard.http, *(block for server in shard.domain_servers for block in server.walk())]:
        for name in ("auth_basic_user_file", "ssl_dhparam"):
            paths += [etc / "nginx" / directive.value for directive in block.all(name)]

    entries = {path: files.read(path) for path in paths if is_allowed(shard, path) and path.is_file()}
    return {
        path: replace(entry, text=marks.revert(entry.text), attributes=()) if isinstance(entry, File) else entry
        for path, entry in entries.items()
        if entry
    }


def is_allowed(shard: Shard, path: Path) -> bool:
    return ".." not in path.parts and (path.is_relative_to(shard.etc) or path.is_relative_to(PROSODY_DATA))


def for_peer(shard: Shard, name: str) -> Entries:
    """Returns the other machine's files. Its certificate is where Jitsi's script for Let's Encrypt will renew it."""
    entries = read(shard)
    entries[shard.etc / proxy_config.FILE] = File(ProxyConfig(shard).with_shard_name(name))

    chain_path, key_path, turn_chain_path, turn_key_path = _certificate_paths(shard)
    chain, key = (files.read_text(path) for path in shard.certificate_of(shard.servers[0]))
    entries |= {chain_path: File(chain, 0o600), key_path: File(key, 0o600)}

    edits: dict[Source, set[marks.Edit]] = {}
    for server in shard.domain_servers:
        for setting, path in (("ssl_certificate", chain_path), ("ssl_certificate_key", key_path)):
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
        paths -= set(_certificate_paths(shard))

    differing = [path for path in sorted(paths) if (current.get(path) or files.read(path)) != wanted.get(path)]
    return [Change(path, files.read(path), wanted.get(path), _service(shard, path), True) for path in differing]


def _keeps_certificate(shard: Shard, received: Entries) -> bool:
    """Returns whether this machine has a certificate that lasts at least as long as the other's."""
    path = _certificate_paths(shard)[0]
    theirs = received.get(path)
    if not shard.options.local or not isinstance(theirs, File) or x509.is_self_signed(str(path)):
        return False
    return x509.expiry(files.read_text(path)) >= x509.expiry(theirs.text)


def _certificate_paths(shard: Shard) -> list[Path]:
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


def _service(shard: Shard, path: Path) -> str:
    """Prosody reads an account at each login, and browsers read config.js. nginx reads all other files."""
    if not path.is_relative_to(shard.etc) or path.suffix == ".js":
        return ""
    return next((unit for name, unit in _SERVICES.items() if path.is_relative_to(shard.etc / name)), services.NGINX)
