"""Copies nginx's certificates for a local proxy, whose user cannot read their keys."""

import zlib
from pathlib import Path

from .. import files, system
from ..files import File
from ..formats.nginx import Directive, listens_on
from ..problem import Problem
from ..proxy_config import CERTIFICATES
from ..shard import Shard


def plan(shard: Shard) -> None:
    others = [it for it in shard.public_servers if listens_on(it, "443") and it.effective("ssl_certificate")]
    pairs = dict.fromkeys(files_of(shard, server) for server in [*shard.servers[:1], *others])
    group = system.group_id("roompin", "roompin")

    remove_copies(shard)
    for index, (chain, key) in enumerate(pairs):
        # Clients that send no server name get the first file in alphabetical order.
        name = f"site-{zlib.crc32(bytes(chain)):08x}.pem" if index else "jitsi.pem"
        text = "\n".join(files.read_text(path) for path in dict.fromkeys((chain, key)))
        shard.workspace.put(shard.etc / CERTIFICATES / name, File(text, 0o640, 0, group), is_secret=True)


def remove_copies(shard: Shard) -> None:
    for path in sorted((shard.etc / CERTIFICATES).glob("*.pem")):
        shard.workspace.put(path, None, is_secret=True)


def files_of(shard: Shard, server: Directive) -> tuple[Path, Path]:
    """Returns a server's certificate chain and key."""
    return _file(shard, server, "ssl_certificate"), _file(shard, server, "ssl_certificate_key")


def _file(shard: Shard, server: Directive, name: str) -> Path:
    paths = [shard.etc / "nginx" / directive.value for directive in server.effective(name)]
    if not paths or not paths[0].is_file():
        raise Problem(f"{server.where}: the proxy needs this site's certificate. Set `{name}` to a plain file name.")
    return paths[0]
