"""Tests what a Debian or Compose host does while its proxy is down, and what its nginx allocates and admits."""

import re
import signal
import socket
import ssl
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

import hosts
from hosts import (
    CLIENT,
    FOREIGN_CONTAINER,
    PEER,
    PROXY,
    PROXY_CONTAINER,
    STRANGER,
    TIMEOUT,
    WEB,
    status,
)
from roompin_shard.shard import SITE_FILE
from roompin_shard.steps import connections
from support import SITE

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
location = /closed { return 444; }
location = /echo {
    proxy_pass http://127.0.0.1:5281/xmpp-websocket; proxy_http_version 1.1;
    proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
}
"""
# nginx does not start if a location inherits one of these sizes, and has a larger buffer.
OWN_BUFFERS = "proxy_busy_buffers_size 8k; proxy_temp_file_write_size 8k; proxy_max_temp_file_size 8k;"
STREAM_MODULE = "load_module /usr/lib/nginx/modules/ngx_stream_module.so;"
UPGRADE = (
    "Connection: Upgrade\r\nUpgrade: websocket\r\n"
    "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
)


class Host(hosts.Host):
    url: str

    def setUp(self):
        super().setUp()
        self.write("networks", CLIENT)
        self.write("rooms", "standup")

    def serve(self, http):
        self.configure_nginx(f"access_log off; {OWN_BUFFERS} {http}")
        self.start_nginx()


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

    def test_file_limit_of_setup_suffices_for_each_connection(self) -> None:
        self.write("large", "x" * 50_000_000)
        self.start_proxy()
        self.wait_for(200, self.url)

        # A download that stalls holds a file, in addition to its connections.
        count = 30
        for _ in range(count):
            self.assertRegex(self.request("/large", "").recv(4096), b"^HTTP/1.1 200 ")

        files = [str(it.resolve()) for it in Path(f"/proc/{self.nginx.pid}/fd").iterdir()]
        sockets = [it for it in files if "socket:" in it]
        self.assertEqual(files.count(str(self.etc / "large")), count)
        self.assertLessEqual(len(files), connections.FILES_PER_CONNECTION * len(sockets))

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
    proxy_config = hosts.DEBIAN_PROXY

    def setUp(self):
        super().setUp()
        self.set_up_debian()
        self.write(SITE_FILE, self.read(SITE_FILE) + LOCATIONS)
        prosody = "server { listen 127.0.0.1:5280; return 200; }"
        self.serve(f"include conf.d/*.conf; include {self.etc / SITE}; {prosody}")


class ComposeHost(Host):
    url = f"http://{WEB}:8000/http-bind?room=standup"
    proxy_config = hosts.COMPOSE_PROXY

    def setUp(self):
        super().setUp()
        self.set_up_compose()
        self.write("nginx/meet.conf", f"include roompin-site.conf; {LOCATIONS} location / {{ return 200; }}")
        self.serve("include roompin-http.conf; server { listen 8000; include meet.conf; }")


class Compose(Fallback, Buffers, ComposeHost):
    websocket_kib = 50

    def test_worker_has_four_connections_for_each_of_4096_websockets(self) -> None:
        script = "echo 'include nginx-custom/*.conf;' >>nginx/meet.conf; prepare_web; printenv NGINX_WORKER_CONNECTIONS"
        self.assertEqual(int(self.run_script(script)), 4 * 4096)

    def test_nginx_starts_while_the_proxys_name_does_not_exist(self) -> None:
        self.web_server.close()
        for name in ("nginx/roompin-site.conf", "nginx/roompin-http.conf"):
            self.write(name, self.read(name).replace(PROXY_CONTAINER, "roompin-of-test"))
        self.start_nginx()
        self.wait_for(200, self.url)

    def shard_header(self) -> str:
        command = [*hosts.CURL, "--fail", "--data", "<body/>", "--write-out", "%header{x-jitsi-shard}", self.url]
        return subprocess.check_output(command, text=True)

    def test_frozen_proxy_counts_as_stopped_until_it_continues(self) -> None:
        self.start_proxy()
        self.proxy_process.send_signal(signal.SIGSTOP)
        self.assertEqual(self.shard_header(), "")

        # Only the first request waits for the check.
        started = time.monotonic()
        self.assertEqual(self.shard_header(), "")
        self.assertLess(time.monotonic() - started, 1.5)

        self.proxy_process.send_signal(signal.SIGCONT)
        deadline = time.monotonic() + TIMEOUT
        while self.shard_header() != "a":
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.1)

    def test_restriction_holds_while_the_proxy_is_frozen(self) -> None:
        self.start_proxy(RESTRICTIONS[0])
        self.proxy_process.send_signal(signal.SIGSTOP)
        self.assertEqual(status(self.url), 503)

    def test_slow_response_does_not_bypass_the_proxy(self) -> None:
        self.start_proxy()
        with socket.create_server(("127.0.0.1", 5281)) as prosody:
            prosody.settimeout(TIMEOUT)
            client = self.request("/echo", "")
            connection = self.enterContext(prosody.accept()[0])
            time.sleep(4)
            connection.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
            self.assertIn(b"X-Jitsi-Shard: a", client.recv(4096))


class ClosedConnection(hosts.Host):
    """The shard is behind a relay, as with Docker, which closes each connection while the shard's nginx is stopped."""

    proxy_config = "listen: 127.0.0.1:8482\nshards: { static: [{ name: a, address: '127.0.0.1:8001' }] }"

    def test_only_a_running_nginx_refuses_a_request_by_closing_the_connection(self):
        locations = "location / { return 200; } location /a { return 444; }"
        self.configure_nginx(f"access_log off; server {{ listen 8000; {locations} }}")
        self.start_nginx()

        relay = "stream { server { listen 8001; proxy_pass 127.0.0.1:8000; } }"
        self.write("relay.conf", f"{STREAM_MODULE} daemon off; master_process off; pid relay; events {{}} {relay}")
        self.start(self.proxy, "nginx", "-p", self.etc, "-e", "/dev/null", "-c", "relay.conf")
        self.start_proxy("front: { trusted_proxies: [127.0.0.1] }")

        url, header = "http://127.0.0.1:8482/a", ("--header", "Roompin-Relays-Close: 1")
        self.wait_for(444, url, "127.0.0.1", *header)
        self.assertEqual([status(url, "127.0.0.1"), status(url, CLIENT, *header)], [502, 502])

        self.web_server.close()
        self.assertEqual(status(url, "127.0.0.1", *header), 502)


class ComposePair(ComposeHost):
    peer = PEER

    def test_other_hosts_requests_are_not_redirected_to_https(self):
        self.web_server.close()
        self.set_up_compose(lets_encrypt="1")
        self.start_nginx()
        self.start_proxy()

        self.wait_for(301, self.url)
        self.assertEqual(status(f"http://{WEB}:8480/", PEER), 200)

    def test_other_host_is_told_to_close_a_connection_and_two_stopped_proxies_give_502(self):
        self.wait_for(502, self.url)
        self.start_proxy("front: { trusted_proxies: [172.16.0.0/12] }")

        command = [*hosts.CURL, "--interface", PEER, "--head", f"http://{WEB}:8480/closed"]
        self.assertIn("X-Accel-Redirect: @roompin_close", subprocess.check_output(command, text=True))

    def test_ports_that_trust_the_senders_header_admit_only_the_proxies(self):
        self.start_proxy(RESTRICTIONS[0])
        for port in (8480, 8481):
            url = f"http://{WEB}:{port}/"
            self.wait_for(200, url, PEER)
            sources = (PROXY_CONTAINER, STRANGER, FOREIGN_CONTAINER)
            self.assertEqual([status(url, it, "--header", f"X-Forwarded-For: {PEER}") for it in sources], [200, 0, 0])

        self.assertEqual(status(f"http://{WEB}:8480/", PEER, "--header", f"X-Forwarded-For: {CLIENT}"), 403)
        self.assertEqual([status(f"http://[{it}]:8481/", it) for it in ("fd00:18::2", "fd00:19::2")], [200, 0])
