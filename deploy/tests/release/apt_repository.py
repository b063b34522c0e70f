"""Uses a release as an APT repository, with the real APT and a private root directory."""

import subprocess
import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

from runner import REPOSITORY


class Downloads(SimpleHTTPRequestHandler):
    """Like GitHub, redirects the URLs of the latest release to its files."""

    def do_GET(self):
        name = self.path.removeprefix(f"/{REPOSITORY}/releases/latest/download/")
        if name == self.path:
            super().do_GET()
            return

        self.send_response(302)
        self.send_header("Location", f"/{name}")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_arguments):
        pass


def download(root: Path, sources: str, architecture: str) -> set[str]:
    """Returns the files that a new machine gets for the packages."""
    for directory in ("etc/apt/sources.list.d", "var/lib/apt/lists/partial", "var/cache/apt/archives/partial"):
        (root / directory).mkdir(parents=True)
    (root / "etc/apt/sources.list.d/roompin.sources").write_text(sources)
    (root / "apt.conf").write_text(f'Dir "{root}"; APT::Architecture "{architecture}"; APT::Sandbox::User "root";\n')

    environment = {"PATH": "/usr/bin:/bin", "APT_CONFIG": str(root / "apt.conf")}
    for command in ("update", "download roompin roompin-shard roompin-machines"):
        subprocess.run(["apt-get", *command.split()], cwd=root, env=environment, capture_output=True, check=False)
    return {file.name for file in root.glob("*.deb")}


def check_repository(release: Path, state: Path) -> None:
    server = HTTPServer(("127.0.0.1", 0), partial(Downloads, directory=str(release)))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    sources = (release / "roompin.sources").read_text().replace("https://github.com", f"http://127.0.0.1:{server.server_port}")

    for architecture in ("amd64", "arm64"):
        expected = {file.name for suffix in (architecture, "all") for file in release.glob(f"*_{suffix}.deb")}
        assert download(state / f"apt-{architecture}", sources, architecture) == expected

    index = release / "InRelease"
    index.write_text(index.read_text().replace("Origin: Roompin", "Origin: Other"))
    assert not download(state / "apt-altered", sources, "amd64"), "APT does not verify the signature"
