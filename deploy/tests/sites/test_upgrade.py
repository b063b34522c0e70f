"""A site whose nginx the `setup` of an earlier release has put in front of the proxy."""

import json
import socket
import ssl
import subprocess

import hosts
from hosts import CLIENT, PROXY, ROOT, TIMEOUT
from roompin_shard import marks
from roompin_shard.steps import client_address, connections, front
from support import SITE

MAIN = "nginx/nginx.conf"
HANDSHAKE = (
    b"GET /xmpp-websocket?room=standup HTTP/1.1\r\nHost: meet.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)
MASKED_PING, PONG = b"\x89\x81\0\0\0\0a", b"\x8a\x01a"


class Upgrade(hosts.Host):
    proxy_config = hosts.DEBIAN_PROXY
    url = "https://127.0.0.1/http-bind?room=standup"

    def install(self, files):
        """The marks have checksums, so the lines that `setup` has added keep their paths in /etc/nginx."""
        for name, lines in files.items():
            text = "\n".join(lines).replace("/var/log/nginx", str(self.etc))
            self.write(name, text.replace(" /etc/jitsi", f" {self.etc}/jitsi"))

    def set_up(self):
        """Returns nginx's files after today's `setup`."""
        shard = self.shard()
        for step in (client_address, connections, front):
            step.plan(shard)

        for path, file in ({it.path: it.after for it in shard.workspace.changes()} | shard.generated_files()).items():
            self.write(path, file.text.replace("/var/log/nginx", str(self.etc)))
        return {path: path.read_text() for path in self.etc.glob("nginx/**/*.conf")}

    def nginx(self, *arguments):
        return ["nginx", "-p", self.etc, "-e", "stderr", "-c", MAIN, "-g", "daemon off; pid pid;", *arguments]

    def open_websocket(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.etc / "ca.crt")
        plain = socket.create_connection(("127.0.0.1", 443), TIMEOUT, (CLIENT, 0))

        websocket = self.enterContext(context.wrap_socket(plain, server_hostname="meet.test"))
        websocket.sendall(HANDSHAKE)
        self.assertRegex(websocket.recv(4096), b"(?si)^HTTP/1.1 101 .*X-Jitsi-Shard: a")
        return websocket

    def test_setup_keeps_a_call_and_writes_what_it_would_on_a_new_site(self):
        record = json.loads((ROOT / "common/released/729eda2/shard-front.json").read_text())
        self.install(record["before"])
        before = {name: self.read(name) for name in record["before"]}
        expected = self.set_up()

        self.install(record["edited"])
        self.assertEqual({name: marks.revert(self.read(name)) for name in before}, before)

        hosts.run(f"mkdir -p /var/lib/nginx && mount --no-mtab --bind {self.etc}/nginx /etc/nginx")
        self.addCleanup(hosts.run, "umount --no-mtab /etc/nginx")
        stub = (PROXY.with_name("roompin-loadtest"), "stub", "--name", "a", "--listen", "127.0.0.1:5280")
        self.start(self.web_server, *stub, stdout=subprocess.DEVNULL)
        # Only this signal also stops the workers.
        master = self.start(self.web_server, *self.nginx())
        self.web_server.callback(master.wait, TIMEOUT)
        self.web_server.callback(master.terminate)
        self.start_proxy()
        self.wait_for(200, self.url)
        websocket = self.open_websocket()

        self.assertEqual(self.set_up(), expected)
        self.assertEqual({name: marks.revert(self.read(name)) for name in before}, before)

        self.replace(SITE, "    location / {\n", "    location = /reloaded { return 444; }\n    location / {\n")
        subprocess.run(self.nginx("-s", "reload"), check=True, capture_output=True)
        self.wait_for(0, "https://127.0.0.1/reloaded")

        for connection in (websocket, self.open_websocket()):
            connection.sendall(MASKED_PING)
            while not (received := connection.recv(4096)).endswith(PONG):
                self.assertTrue(received)
