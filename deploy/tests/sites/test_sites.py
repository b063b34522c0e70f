"""Tests the nginx configuration of a Debian or Compose host with the proxy. Needs the namespaces of .ci/test/fronts."""

import os
import re
import socket
import ssl
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

from roompin_shard.shard import SITE_FILE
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

# The site's own locations. The first one has no Content-Length, so each of nginx's reads reaches the client as a chunk.
LOCATIONS = """
location = /large { root .; default_type text/html; ssi on; add_header Cache-Control no-store; }
location = /echo {
    proxy_pass http://127.0.0.1:5281/xmpp-websocket; proxy_http_version 1.1;
    proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
}
"""
# nginx does not start if a location inherits one of these sizes, and has a larger buffer.
OWN_BUFFERS = "proxy_busy_buffers_size 8k; proxy_temp_file_write_size 8k; proxy_max_temp_file_size 8k;"
UPGRADE = (
    "Connection: Upgrade\r\nUpgrade: websocket\r\n"
    "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
)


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
        return process

    def start_nginx(self, http):
        paths = "".join(f"{it}_temp_path temp;" for it in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        http = f"access_log off; {paths} {OWN_BUFFERS} {http}"
        self.write("nginx/nginx.conf", f"daemon off; master_process off; pid pid; events {{}} http {{ {http} }}")
        command = ["nginx", "-p", self.etc, "-e", "stderr", "-c", "nginx/nginx.conf"]
        self.nginx = self.start(self.enterContext(ExitStack()), *command)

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


class Buffers:
    """The tests of what nginx allocates for a request to the proxy."""

    # The approximate memory of a WebSocket with small buffers. It depends on the TLS library.
    websocket_kib: int

    def request(self, target: str, headers: str) -> socket.socket:
        url = urlsplit(self.url)
        connection = socket.create_connection((url.hostname, url.port or 443), TIMEOUT, (CLIENT, 0))
        if url.scheme == "https":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(self.etc / "ca.crt")
            connection = context.wrap_socket(connection, server_hostname="meet.test")
        self.enterContext(connection).sendall(f"GET {target} HTTP/1.1\r\nHost: meet.test\r\n{headers}\r\n".encode())
        return connection

    def open_websocket(self) -> None:
        self.assertRegex(self.request("/echo?room=standup", UPGRADE).recv(4096), b"^HTTP/1.1 101 ")

    def allocated_kib(self) -> int:
        return int(Path(f"/proc/{self.nginx.pid}/status").read_text().partition("VmData:")[2].split()[0])

    def test_file_is_forwarded_in_large_pieces(self) -> None:
        self.write("large", "x" * 8_000_000)
        self.start_proxy()
        self.wait_for(200, self.url)

        with self.request("/large", "Connection: close\r\n").makefile("rb") as response:
            chunks = re.findall(rb"\r\n(x+)", response.read().partition(b"\r\n\r\n")[2])
        self.assertEqual(sum(map(len, chunks)), 8_000_000)
        self.assertGreater(max(map(len, chunks)), 32 * 1024)

    def test_websocket_opens_without_the_proxy_and_gets_no_large_buffers_with_it(self) -> None:
        stub = (PROXY.with_name("roompin-loadtest"), "stub", "--name", "a", "--listen", "127.0.0.1:5281")
        self.start(self.enterContext(ExitStack()), *stub, stdout=subprocess.DEVNULL)
        self.wait_for(200, "http://127.0.0.1:5281/", "127.0.0.1")
        self.wait_for(200, self.url)
        self.open_websocket()

        self.start_proxy()
        count, before = 30, self.allocated_kib()
        for _ in range(count):
            self.open_websocket()
        self.assertLess((self.allocated_kib() - before) / count, self.websocket_kib + 64)


class Debian(Fallback, Buffers, Host):
    websocket_kib = 110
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

        self.write(SITE_FILE, self.read(SITE_FILE) + LOCATIONS)
        prosody = "server { listen 127.0.0.1:5280; return 200; }"
        self.start_nginx(f"include conf.d/*.conf; include {self.etc / SITE}; {prosody}")


class ComposeHost(Host):
    url = f"http://{WEB}:8000/http-bind?room=standup"
    proxy_config = f"listen: {PROXY_CONTAINER}:8080\nshards: {{ static: [{{ name: a, address: '{WEB}:8481' }}] }}"
    peer = ""

    def setUp(self):
        super().setUp()
        self.run_script(f"""
            relays_challenges='' redirects=''
            http_configuration >nginx/http.conf
            ROOMPIN_PROXY={PROXY_CONTAINER} site_configuration >nginx/meet.conf
            sed -i s/roompin-of-test/{PROXY_CONTAINER}/ nginx/http.conf""")

        self.write("nginx/meet.conf", self.read("nginx/meet.conf") + LOCATIONS + "location / { return 200; }")
        upgrade = "map $http_upgrade $connection_upgrade { default upgrade; '' close; }"
        self.start_nginx(f"{upgrade} include http.conf; server {{ listen 8000; include meet.conf; }}")

    def run_script(self, script: str) -> str:
        """Runs a script with the entry point's functions, and returns its output."""
        # The entry point's last lines would start Jitsi's image.
        functions = (ROOT / "deploy/compose/start").read_text().partition('\n"prepare_')[0]
        functions = re.sub("/tmp/|/defaults/", "", functions)
        script = f"{functions}\nname_servers() {{ echo 127.0.0.1; }}\n{script}"
        variables = {**os.environ, "ROOMPIN_PROXY": "roompin-of-test", "ROOMPIN_PEER": self.peer}
        return subprocess.check_output(["sh", "-c", script], cwd=self.etc, env=variables, text=True)


class Compose(Fallback, Buffers, ComposeHost):
    websocket_kib = 50

    def test_worker_has_four_connections_for_each_of_4096_websockets(self) -> None:
        self.write("meet.conf", "include /config/nginx-custom/*.conf;")
        self.assertEqual(int(self.run_script("prepare_web; printenv NGINX_WORKER_CONNECTIONS")), 4 * 4096)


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
