"""Reads and extends the file that `roompin-proxy init` writes for a proxy on the shard's own machine.

The file is not parsed as YAML. Each edit needs a line in the form that `init` gave it, and `roompin-proxy check`
validates the result.
"""

import re
from pathlib import Path
from typing import NamedTuple

from . import files, marks, old_layout, services
from .problem import Problem
from .shard import Shard

FILE = "roompin/roompin.yaml"
MESH_PORT = "7946"

_LISTEN = r"""^listen: ["']?127\.0\.0\.1:(?P<port>\d+)"""
_OWN_SHARD = r'^    - \{ name: (?P<name>[\w.-]+), address: "127\.0\.0\.1:(?P<port>\d+)".*\n'
_SHARD_TLS = r"^  tls: \{ verify: false,.*\}"


class Ports(NamedTuple):
    # nginx serves the proxies here.
    shard: int
    # nginx takes the other machine's requests here, while that machine's proxy is down.
    peer: int
    # nginx passes its own requests on here, while this machine's proxy is down.
    fallback: int
    proxy: int


def is_local(etc: Path) -> bool:
    return any(mark in files.read_text(etc / FILE) for mark in ("\n# roompin-shard ", "directory: nginx-certificates"))


class ProxyConfig:
    def __init__(self, shard: Shard) -> None:
        self._source = shard.workspace.open(shard.etc / FILE, services.PROXY)
        old_layout.convert(self._source)
        self._shard = self._find(_OWN_SHARD, '- { name: shard-1, address: "127.0.0.1:8443" }')
        self.shard_name: str = self._shard["name"]

        proxy = int(self._find(_LISTEN, 'listen: "127.0.0.1:8482"')["port"])
        self.ports = Ports(int(self._shard["port"]), proxy - 2, proxy - 1, proxy)

    def with_shard_name(self, name: str) -> str:
        """Returns the text for another machine."""
        return marks.apply(self._source.text, [marks.Edit(*self._shard.span("name"), name)])

    def add_peer(self, name: str, address: str) -> None:
        self._add(self._shard.end(), f'    - {{ name: {name}, address: "{address}:{self.ports.shard}" }}')
        self._add(len(self._source.text), f'cluster: {{ peers: ["{address}:{MESH_PORT}"], key_file: mesh.key }}')

    def verify_shards(self, domain: str) -> None:
        line = self._find(_SHARD_TLS, f"tls: {{ verify: false, sni: {domain}, alpn: [http/1.1] }}")
        self._source.edit(marks.replace_text(line.start(), line[0], "verify: false", f"name: {domain}"))

    def _add(self, position: int, line: str) -> None:
        self._source.edit(marks.add_line(self._source.text, position, line))

    def _find(self, pattern: str, example: str) -> re.Match[str]:
        match = re.search(pattern, self._source.text, re.MULTILINE)
        if not match:
            raise Problem(f"{self._source.path} lacks a line that `init` has written. Restore it: `{example}`.")
        return match
