"""Tests the nginx configuration of a Debian or Compose host with the proxy. Needs the namespaces of .ci/test/fronts."""

import os
import socket
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

from roompin_shard.steps import client_address, front
from support import SITE
from test_two_machines import MachineTest

ROOT = Path(__file__).resolve().parents[3]
PROXY = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/roompin-proxy"
STATE = Path("/var/lib/roompin")
TIMEOUT = 30

CLIENT = "203.0.113.9"
# The addresses of the Compose project's network, of another one that the web container shares, and of the hosts.
WEB, PROXY_CONTAINER, FOREIGN_CONTAINER = "172.18.0.2", "172.18.0.3", "172.19.0.3"
PEER, STRANGER = "10.0.0.12", "10.0.0.99"

# Each of these settings refuses the client's request.
RESTRICTIONS = [
    f"front: {{ deny: [{CLIENT}] }}",
    "front: { deny_file: networks }",
    "rooms: { banned: [standup] }",
    "rooms: { banned_file: rooms }",
    "routes: [{ path: /http-bind, allow: [192.0.2.0/24] }]",
    "routes: [{ path: /http-bind, respond: 403 }]",
]


def run(command: str) -> None:
    subprocess.run(command, shell=True, check=True)


def setUpModule() -> None:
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
    command = ["curl", "--disable", "--noproxy", "*", "--silent", "--insecure", "--max-time", "10", *options]
    command += ["--interface", source, "--output", os.devnull, "--write-out", "%{http_code}", url]
    return int(subprocess.run(command, capture_output=True, check=False).stdout)


class Host(MachineTest):
    """A host on which nginx also stands in for Prosody."""

    url: str
    proxy_config: str

    def setUp(self):
        super().setUp()
        (STATE / "restricted").unlink(missing_ok=True)
        self.write("networks", CLIENT)
        self.write("rooms", "standup")
        self.proxy = self.enterContext(ExitStack())

    def start(self, stack, *command, **options):
        process = stack.enter_context(subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], **options))
        stack.callback(process.kill)

    def start_nginx(self, http):
        paths = "".join(f"{it}_temp_path temp;" for it in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        main = f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths} {http} }}"
        self.write("nginx/nginx.conf", main)
        command = ["nginx", "-p", self.etc, "-e", "stderr", "-c", "nginx/nginx.conf"]
        self.start(self.enterContext(ExitStack()), *command)

    def configure(self, settings):
        self.write("proxy.yaml", f"{self.proxy_config}\nlog: {{ level: error, access: off }}\n{settings}\n")

    def start_proxy(self, settings=""):
        self.configure(settings)
        environment = {**os.environ, "STATE_DIRECTORY": str(STATE)}
        self.start(self.proxy, PROXY, "run", "--config", self.etc / "proxy.yaml", env=environment)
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


class Fallback:
    """The tests of a single host, whose configuration is edited after nginx has started."""

    def test_site_without_restrictions_is_plain_jitsi_while_the_proxy_is_down(self):
        self.wait_for(200, self.url)
        self.start_proxy(RESTRICTIONS[0])
        self.assertTrue(self.reload_proxy("routes: [{ path: /old, redirect: /new }]"))
        self.proxy.close()
        self.assertEqual(status(self.url), 200)

    def test_each_restriction_holds_while_the_proxy_is_down(self):
        for restriction in RESTRICTIONS:
            with self.subTest(restriction), self.proxy:
                self.start_proxy()
                self.wait_for(200, self.url)
                self.assertTrue(self.reload_proxy(restriction))
                self.assertEqual(status(self.url), 403)
                self.proxy.close()
                self.assertEqual(status(self.url), 503)

    def test_restriction_from_the_start_outlasts_a_refused_configuration(self):
        self.start_proxy(RESTRICTIONS[0])
        self.wait_for(403, self.url)
        self.assertFalse(self.reload_proxy("misspelt: true"))
        self.proxy.close()
        self.assertEqual(status(self.url), 503)


class Debian(Fallback, Host):
    url = "https://127.0.0.1/http-bind?room=standup"
    proxy_config = (
        "listen: 127.0.0.1:8482\nshards: { static: [{ name: a, address: '127.0.0.1:8443' }], tls: { verify: false } }"
    )

    def setUp(self):
        super().setUp()
        shard = self.shard()
        client_address.plan(shard)
        front.plan(shard)
        for path, file in ({it.path: it.after for it in shard.workspace.changes()} | shard.generated_files()).items():
            self.write(path, file.text.replace("/var/log/nginx", str(self.etc)))

        prosody = "server { listen 127.0.0.1:5280; return 200; }"
        self.start_nginx(f"include conf.d/*.conf; include {self.etc / SITE}; {prosody}")


class ComposeHost(Host):
    url = f"http://{WEB}:8000/http-bind?room=standup"
    proxy_config = f"listen: {PROXY_CONTAINER}:8080\nshards: {{ static: [{{ name: a, address: '{WEB}:8481' }}] }}"
    peer = ""

    def setUp(self):
        super().setUp()
        # The entry point's last lines would start Jitsi's image.
        functions = (ROOT / "deploy/compose/start").read_text().partition('\n"prepare_')[0]
        script = f"""{functions}
            name_servers() {{ echo 127.0.0.1; }}
            relays_challenges='' redirects=''
            http_configuration >nginx/http.conf
            ROOMPIN_PROXY={PROXY_CONTAINER} site_configuration >nginx/meet.conf
            sed -i s/roompin-of-test/{PROXY_CONTAINER}/ nginx/http.conf"""
        variables = {"ROOMPIN_PROXY": "roompin-of-test", "ROOMPIN_PEER": self.peer}
        subprocess.run(["sh", "-c", script], cwd=self.etc, env={**os.environ, **variables}, check=True)

        self.write("nginx/meet.conf", self.read("nginx/meet.conf") + "location / { return 200; }")
        upgrade = "map $http_upgrade $connection_upgrade { default upgrade; '' close; }"
        self.start_nginx(f"{upgrade} include http.conf; server {{ listen 8000; include meet.conf; }}")


class Compose(Fallback, ComposeHost):
    pass


class ComposePair(ComposeHost):
    peer = PEER

    def test_ports_that_trust_the_senders_header_admit_only_the_proxies(self):
        self.start_proxy(RESTRICTIONS[0])
        for port in (8480, 8481):
            url = f"http://{WEB}:{port}/"
            self.wait_for(200, url, PEER)
            sources = (PROXY_CONTAINER, STRANGER, FOREIGN_CONTAINER)
            self.assertEqual([status(url, it, "--header", f"X-Forwarded-For: {PEER}") for it in sources], [200, 0, 0])

        self.assertEqual(status(f"http://{WEB}:8480/", PEER, "--header", f"X-Forwarded-For: {CLIENT}"), 403)
        self.assertEqual([status(f"http://[{it}]:8481/", it) for it in ("fd00:18::2", "fd00:19::2")], [200, 0])
