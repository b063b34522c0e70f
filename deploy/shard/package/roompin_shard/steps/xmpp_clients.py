"""Finds the recorders, bridges and gateways that may reach Prosody by Jitsi's domain, which will lead elsewhere."""

import re
from collections.abc import Iterator
from pathlib import Path

from .. import files, network
from ..problem import Problem
from ..shard import Shard

_COMMENT = re.compile(r"(?<!\S)(#|//).*")
_SERVER = re.compile(r"""\b(?:xmpp-server-hosts|hostname|server_address)"?\s*[=:]\s*(\[[^\]]*|\S+)""", re.IGNORECASE)


def plan(shard: Shard) -> None:
    if shard.options.local and not shard.options.peer:
        return

    hosts_file = _COMMENT.sub("", files.read_text(shard.etc / "hosts"))
    obstacles = [
        f"{path}:{line}: {host} will no longer lead only to this Prosody. Run `{use_localhost(path, line, host)}`, and "
        f"restart that service."
        for path, line, host in servers(shard, "*")
        if host.lower() == shard.domain.lower() and shard.domain not in hosts_file.split()
    ]
    if obstacles:
        raise Problem(*obstacles)

    clients = {socket.peer for socket in network.sockets("established", "5222")}
    if remote := sorted(clients.difference(network.interface_addresses(), network.LOOPBACK_HOSTS)):
        shard.notes.append(
            f"Recorders, bridges or gateways at {', '.join(remote)} use this Prosody. Before you change DNS, make sure "
            f"that they name each shard's address instead of {shard.domain}: docs/second-server.md#recorders. "
            f"For a bridge, see docs/further-hosts.md#a-bridge."
        )


def servers(shard: Shard, service: str) -> Iterator[tuple[Path, int, str]]:
    """Yields each XMPP server in the configuration of a service on this machine, with its file and line."""
    for path in sorted(shard.etc.glob(f"jitsi/{service}/*")):
        if path.suffix not in (".conf", ".properties") or not path.is_file():
            continue

        text = _COMMENT.sub("", files.read_text(path))
        for setting in _SERVER.finditer(text):
            for host in re.finditer(r"(?<![:\w])[\w.-]+", setting[1]):
                yield path, text.count("\n", 0, setting.start(1) + host.start()) + 1, host[0]


def use_localhost(path: Path, line: int, host: str) -> str:
    return f"sudo sed --follow-symlinks -i '{line}s/{host}/localhost/' {path}"
