"""A Debian or Compose host with nginx and the proxy. Needs the namespaces of .ci/test/fronts."""

import functools
import os
import re
import socket
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

from roompin_shard.steps import client_address, front
from test_two_machines import MachineTest

ROOT = Path(__file__).resolve().parents[3]
PROXY = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/roompin-proxy"
STATE = Path("/var/lib/roompin")
TIMEOUT = 30

CLIENT = "203.0.113.9"
# The addresses of the Compose project's network, of another one that the web container shares, and of the hosts.
WEB, PROXY_CONTAINER, FOREIGN_CONTAINER = "172.18.0.2", "172.18.0.3", "172.19.0.3"
PEER, STRANGER = "10.0.0.12", "10.0.0.99"

DEBIAN_PROXY = """
listen: 127.0.0.1:8482
shards: { static: [{ name: a, address: '127.0.0.1:8443' }], tls: { verify: false } }"""
COMPOSE_PROXY = f"""
listen: {PROXY_CONTAINER}:8080
shards: {{ static: [{{ name: a, address: '{WEB}:8481' }}] }}"""
CURL = ["curl", "--disable", "--noproxy", "*", "--silent", "--insecure", "--max-time", "10"]


def run(command: str) -> None:
    subprocess.run(command, shell=True, check=True)


@functools.cache
def create_networks() -> None:
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run this test with .ci/test/fronts"
    run(f"mount --no-mtab -t tmpfs none /var/lib && mkdir {STATE}")
    run(f"printf '{WEB} roompin-shard-of-test\\n' >/var/lib/hosts && mount --no-mtab --bind /var/lib/hosts /etc/hosts")

    run("ip link add project type veth peer name shared && ip link set project up && ip link set shared up")
    run("ip address add fd00:18::2/64 dev project nodad && ip address add fd00:19::2/64 dev shared nodad")
    run(f"ip address add {WEB}/16 dev project && ip address add 172.19.0.2/16 dev shared")
    for address in (CLIENT, PROXY_CONTAINER, FOREIGN_CONTAINER, PEER, STRANGER):
        run(f"ip address add {address}/32 dev lo")


def status(url: str, source: str = CLIENT, *options: str) -> int:
    """Returns 0 if there is no response."""
    command = [*CURL, *options, "--interface", source, "--output", os.devnull, "--write-out", "%{http_code}", url]
    return int(subprocess.run(command, capture_output=True, check=False).stdout)


class Host(MachineTest):
    """A host on which nginx also stands in for Prosody."""

    proxy_config: str
    peer = ""

    def setUp(self):
        create_networks()
        super().setUp()
        (STATE / "restricted").unlink(missing_ok=True)
        self.proxy = self.enterContext(ExitStack())
        self.web_server = self.enterContext(ExitStack())

    def start(self, stack, *command, **options):
        process = stack.enter_context(subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], **options))
        stack.callback(process.kill)
        return process

    def configure_nginx(self, http, main="events {}"):
        paths = "".join(f"{it}_temp_path temp;" for it in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        self.write("nginx/nginx.conf", f"daemon off; master_process off; pid pid; {main}\nhttp {{ {paths}\n{http}\n}}")

    def start_nginx(self):
        command = ["nginx", "-p", self.etc, "-e", "stderr", "-c", "nginx/nginx.conf"]
        self.nginx = self.start(self.web_server, *command)

    def configure(self, settings):
        self.write("proxy.yaml", f"{self.proxy_config}\nlog: {{ level: error, access: off }}\n{settings}\n")

    def start_proxy(self, settings=""):
        self.configure(settings)
        environment = {**os.environ, "STATE_DIRECTORY": str(STATE)}
        self.proxy_process = self.start(self.proxy, PROXY, "run", "--config", self.etc / "proxy.yaml", env=environment)
        self.wait_for(200, "http://127.0.0.1:9090/readyz", "127.0.0.1")

    def reload_proxy(self, settings):
        self.configure(settings)
        command = [PROXY, "reload", "--config", self.etc / "proxy.yaml"]
        return subprocess.run(command, capture_output=True, check=False).returncode == 0

    def wait_for(self, expected, *request):
        deadline = time.monotonic() + TIMEOUT
        while (actual := status(*request)) != expected and time.monotonic() < deadline:
            time.sleep(0.05)
        self.assertEqual(actual, expected)

    def set_up_debian(self):
        """Makes the changes of `roompin-shard setup` to nginx's files."""
        shard = self.shard()
        client_address.plan(shard)
        front.plan(shard)
        for path, file in ({it.path: it.after for it in shard.workspace.changes()} | shard.generated_files()).items():
            self.write(path, file.text.replace("/var/log/nginx", str(self.etc)))

    def set_up_compose(self, lets_encrypt=""):
        """Writes the entry point's two files, as nginx/roompin-http.conf and nginx/roompin-site.conf."""
        self.run_script(f"""
            relays_challenges={lets_encrypt} redirects={lets_encrypt} ROOMPIN_HTTP_PORT=80
            http_configuration >nginx/roompin-http.conf
            site_configuration >nginx/roompin-site.conf
            sed -i s/roompin-of-test/{PROXY_CONTAINER}/ nginx/roompin-*.conf""")

    def run_script(self, script: str) -> str:
        """Runs a script with the entry point's functions, and returns its output."""
        # The entry point's last lines would start Jitsi's image.
        functions = (ROOT / "deploy/compose/start").read_text().partition('\n"prepare_')[0]
        functions = re.sub("/tmp/|/config/", "", functions).replace("/defaults/", "nginx/")
        overrides = f"files={ROOT}/deploy/shard/package; name_servers() {{ echo 127.0.0.1; }}"
        variables = {**os.environ, "ROOMPIN_PROXY": "roompin-of-test", "ROOMPIN_PEER": self.peer}

        command = ["sh", "-c", f"{functions}\n{overrides}\n{script}"]
        return subprocess.check_output(command, cwd=self.etc, env=variables, text=True)
