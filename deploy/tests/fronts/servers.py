"""Starts two stub shards, the proxy, and the front that FRONT names. Needs the namespaces of .ci/test/fronts."""

import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
EXAMPLES = ROOT / "deploy/examples/fronts"
PROGRAMS = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug"
DOMAIN = "meet.example.org"
CERTIFICATE = f"/etc/ssl/{DOMAIN}.crt"
SHARDS = {"shard-1": 8001, "shard-2": 8002}
START_TIMEOUT = 60

# The settings of `roompin-proxy init --behind 127.0.0.1`, without those that need a real Jitsi.
PROXY_CONFIG = """
listen: 127.0.0.1:8080
front: { trusted_proxies: [127.0.0.1] }
shards:
  static:
    - { name: shard-1, address: "127.0.0.1:8001" }
    - { name: shard-2, address: "127.0.0.1:8002" }
"""

# The main configurations leave all timeouts at their defaults.
NGINX_CONFIG = f"""
daemon off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    include "{EXAMPLES}/nginx.conf";
}}
"""

# The modules that the example names, and those of Debian's default modules that take part in a request.
APACHE_MODULES = ("ssl", "proxy", "proxy_http", "headers", "mpm_event", "authz_core", "reqtimeout")
APACHE_CONFIG = "".join(f"LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n" for name in APACHE_MODULES)
APACHE_CONFIG += f"""
ServerName localhost
Listen 443
DefaultRuntimeDir .
PidFile apache.pid
ErrorLog apache2.log
Include "{EXAMPLES}/apache.conf"
"""


class Servers(ExitStack):
    """The running servers. Closing this object stops them."""

    def start(self) -> None:
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.install_certificate()

        for name, port in SHARDS.items():
            stub = (PROGRAMS / "roompin-loadtest", "stub", "--name", name, "--listen", f"127.0.0.1:{port}")
            self.enter_context(self.serve(port, *stub))

        (self.directory / "roompin.yaml").write_text(PROXY_CONFIG)
        self.proxy = self.enter_context(ExitStack())
        self.start_proxy()
        self.enter_context(self.front(os.environ["FRONT"]))

    def install_certificate(self) -> None:
        directory = self.directory / "ssl"
        directory.mkdir()
        subject = ["-subj", f"/CN={DOMAIN}", "-addext", f"subjectAltName=DNS:{DOMAIN}"]
        files = ["-keyout", f"{DOMAIN}.key", "-out", f"{DOMAIN}.crt"]
        command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *subject, *files]
        subprocess.run(command, cwd=directory, check=True, capture_output=True)

        assert [name for _, name in socket.if_nameindex()] == ["lo"], "run this test with .ci/test/fronts"
        subprocess.run(["mount", "--no-mtab", "--bind", directory, "/etc/ssl"], check=True)

    def start_proxy(self) -> None:
        self.proxy.enter_context(self.serve(8080, PROGRAMS / "roompin-proxy", "run", "--config", "roompin.yaml"))
        ready = ["curl", "--disable", "--noproxy", "*", "--fail", "--retry", str(START_TIMEOUT), "--retry-delay", "1"]
        subprocess.run([*ready, "--retry-connrefused", "http://127.0.0.1:9090/readyz"], check=True, capture_output=True)

    def front(self, name: str) -> AbstractContextManager[None]:
        if name == "nginx":
            (self.directory / "main.conf").write_text(NGINX_CONFIG)
            return self.serve(443, "nginx", "-p", self.directory, "-e", "stderr", "-c", "main.conf")

        if name == "apache":
            (self.directory / "main.conf").write_text(APACHE_CONFIG)
            return self.serve(443, "apache2", "-d", self.directory, "-f", "main.conf", "-D", "FOREGROUND")

        assert name == "traefik", name
        options = ("--entryPoints.websecure.address=:443", f"--providers.file.filename={EXAMPLES}/traefik.yaml")
        return self.serve(443, "traefik", "--global.checkNewVersion=false", *options)

    @contextmanager
    def serve(self, port: int, *command: str | Path) -> Iterator[None]:
        """Runs a server, and waits until it accepts connections."""
        with (self.directory / f"{Path(command[0]).name}.log").open("a") as log:
            # Apache signals its whole process group when it stops. setpriv stops the server if the test is killed.
            command = ("setpriv", "--pdeathsig", "TERM", *command)
            process = subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log, process_group=0)

        try:
            deadline = time.monotonic() + START_TIMEOUT
            while not is_listening(port):
                assert process.poll() is None and time.monotonic() < deadline, self.logs()
                time.sleep(0.05)
            yield
        finally:
            process.terminate()
            process.wait()

    def logs(self) -> str:
        """Returns the end of each server's log."""
        return "".join(f"\n{log.name}:\n{log.read_text()[-2000:]}" for log in self.directory.glob("*.log"))


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
