"""Reads and extends the file that `roompin-proxy init` writes for a proxy on the shard's own machine.

The file is not parsed as YAML. Each edit needs a line in the form that `init` gave it, and `roompin-proxy check`
validates the result.
"""

import re
from pathlib import Path

from . import files, marks, services
from .problem import Problem
from .shard import Shard

FILE = "roompin/roompin.yaml"
# The directory from which the proxy loads its copies of nginx's certificates.
CERTIFICATES = "roompin/nginx-certificates"
MESH_PORT = "7946"

_OWN_SHARD = r'^    - \{ name: (?P<name>[\w.-]+), address: "127\.0\.0\.1:(?P<port>\d+)".*\n'
_HTTP_ROUTE = r'^  - \{ listen: ":80", to: "127\.0\.0\.1:(?P<port>\d+)".*\n'
_SHARD_TLS = r"^  tls: \{ verify: false,.*\}"


def is_local(etc: Path) -> bool:
    return f"directory: {Path(CERTIFICATES).name}" in files.read_text(etc / FILE)


class ProxyConfig:
    def __init__(self, shard: Shard) -> None:
        self._source = shard.workspace.open(shard.etc / FILE, services.PROXY)
        self._shard = self._find(_OWN_SHARD, '- { name: shard-1, address: "127.0.0.1:8443" }')
        self._route = self._find(_HTTP_ROUTE, '- { listen: ":80", to: "127.0.0.1:8480" }')

        self.shard_name: str = self._shard["name"]
        # The ports that nginx gets instead of 443 and 80, and the one at which it relays ACME challenges.
        self.https_port: str = self._shard["port"]
        self.http_port: str = self._route["port"]
        self.relay_port = str(int(self.http_port) + 1)

    def with_shard_name(self, name: str) -> str:
        """Returns the text for another machine."""
        return marks.apply(self._source.text, [marks.Edit(*self._shard.span("name"), name)])

    def add_route(self, fields: str) -> None:
        self._add(self._route.start(), f"  - {{ {fields} }}")

    def add_peer(self, name: str, address: str) -> None:
        self._add(self._shard.end(), f'    - {{ name: {name}, address: "{address}:{self.https_port}" }}')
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
