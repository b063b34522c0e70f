"""Tests what a meeting needs from a front, with an unchanged file from deploy/examples/fronts."""

import os
import re
import subprocess
import time
import unittest
from contextlib import suppress
from email import message_from_string
from email.message import Message
from urllib.parse import quote

from client import ADDRESS, UPGRADE, request, websocket
from servers import CERTIFICATE, DOMAIN, ROOT, SHARDS, START_TIMEOUT, Servers

# Longer than Prosody's 60 s, and shorter than the proxy's `upstream.response_timeout`.
LONG_POLL_SECONDS = 62
# Longer than the fronts' default timeouts, of which Traefik's 180 s for an idle connection is the longest.
IDLE_SECONDS = 185
FORGED_ADDRESS = "203.0.113.9"
FORGED_HEADERS = {
    "X-Forwarded-For": FORGED_ADDRESS,
    "X-Real-IP": FORGED_ADDRESS,
    "X-Client-IP": FORGED_ADDRESS,
    "X-Original-Forwarded-For": FORGED_ADDRESS,
    "X-Original-URL": f"/{FORGED_ADDRESS}",
    "X-Rewrite-URL": f"/{FORGED_ADDRESS}",
    "Forwarded": f"for={FORGED_ADDRESS}",
    "X-Forwarded-Host": FORGED_ADDRESS,
    "X-Forwarded-Proto": "http",
}
# Room names as they appear in a URL. Traefik normalises a path as RFC 3986 allows, so these are in normal form.
ENCODED_ROOMS = ("caf%C3%A9", "%E4%BC%9A%E8%AD%B0", "a%20b", "a%2520b", "a+b", "a%2Bb", "a%2Fb", "a%3Fb", "a(1)")


class Front(unittest.TestCase):
    servers: Servers

    @classmethod
    def setUpClass(cls) -> None:
        cls.servers = cls.enterClassContext(Servers())
        cls.servers.start()

        # Traefik listens before it has read its routes and certificates.
        deadline = time.monotonic() + START_TIMEOUT
        while time.monotonic() < deadline:
            with suppress(ConnectionError):
                if request("/").status == 200:
                    return
            time.sleep(0.1)
        raise AssertionError(f"the front serves no page: {cls.servers.logs()}")

    def shard_of(self, target: str, body: str | None = None) -> str:
        response = request(target, body=body)
        self.assertEqual(response.status, 200, f"{target}: {response.body}")
        return response.headers["X-Stub-Shard"]

    def received(self, target: str, headers: dict[str, str] | None = None) -> tuple[str, Message]:
        """Returns the target and the headers that the shard received. The path must end in `/_head`."""
        response = request(target, headers)
        self.assertEqual(response.status, 200, f"{target}: {response.body}")
        request_line, _, received_headers = response.body.partition("\n")
        return request_line.removeprefix("GET "), message_from_string(received_headers)

    def join(self, tenant: str, room: str) -> str:
        """Returns the shard that a room's WebSocket reaches."""
        with websocket(f"{tenant}/xmpp-websocket?room={room}") as tunnel:
            return tunnel.exchange("who")

    def test_all_requests_for_a_room_reach_its_shard(self) -> None:
        for tenant in ("", "/acme"):
            for room in ("one", "two", "caf%C3%A9", "a%20b"):
                shard = self.join(tenant, room)
                self.assertEqual(self.shard_of(f"{tenant}/http-bind?room={room}", "<body rid='1'/>"), shard)
                self.assertEqual(self.shard_of(f"{tenant}/conference-request/v1?room={room}", "{}"), shard)
                self.assertEqual(self.shard_of(f"{tenant}/{room}"), shard)

    def test_rooms_are_spread_and_stay_pinned(self) -> None:
        shards = {f"room{number}": self.join("", f"room{number}") for number in range(24)}
        self.assertEqual(set(shards.values()), set(SHARDS))

        for room, shard in reversed(shards.items()):
            self.assertEqual(self.join("", room), shard, room)

    def test_each_tenant_has_its_own_room(self) -> None:
        shards = {self.join(f"/tenant{number}", "standup") for number in range(24)}
        self.assertEqual(shards, set(SHARDS))

    def test_spellings_of_an_encoded_room_reach_one_shard(self) -> None:
        for number in range(8):
            name = f"Café 会議 {number}"
            spellings = (quote(name), quote(name).lower(), quote(quote(name)), quote(name.upper()))
            self.assertEqual(len({self.join("/acme", spelling) for spelling in spellings}), 1, name)

    def test_url_arrives_unchanged(self) -> None:
        for room in ENCODED_ROOMS:
            target = f"/Acme/{room}/_head?room={room}&token=a.b-c_d%3D&previd=&z=%41%c3%a9&a=%26&a=2"
            for headers in ({}, UPGRADE):
                with self.subTest(room=room, upgrade=bool(headers)):
                    self.assertEqual(self.received(target, headers)[0], target)

    def test_host_arrives_unchanged(self) -> None:
        for host in (DOMAIN, f"{DOMAIN}:443"):
            for headers in ({}, UPGRADE):
                self.assertEqual(self.received("/_head?room=host", headers | {"Host": host})[1]["Host"], host)

    def test_bridge_websocket_reaches_the_shard_that_it_names(self) -> None:
        for shard in SHARDS:
            with websocket(f"/colibri-ws/{shard}/conference/endpoint?pwd=secret") as tunnel:
                self.assertEqual(tunnel.exchange("who"), shard)

    def test_shard_sees_the_client_address_whatever_the_client_sends(self) -> None:
        for headers in ({}, UPGRADE, FORGED_HEADERS, FORGED_HEADERS | UPGRADE):
            with self.subTest(headers=headers):
                received = self.received("/_head?room=address", headers)[1]
                self.assertEqual(received.get_all("X-Forwarded-For"), [ADDRESS])
                self.assertEqual(received.get_all("X-Real-IP"), [ADDRESS])
                self.assertEqual(received.get_all("X-Forwarded-Proto"), ["https"])
                self.assertNotIn(FORGED_ADDRESS, str(received))

    def test_client_cannot_remove_its_address_as_a_hop_by_hop_header(self) -> None:
        headers = {"Connection": "X-Forwarded-For", "X-Real-IP": FORGED_ADDRESS}
        received = self.received("/_head?room=address", headers)[1]
        self.assertEqual(received.get_all("X-Forwarded-For"), [ADDRESS])
        self.assertEqual(received.get_all("X-Real-IP"), [ADDRESS])

    def test_long_poll_and_idle_websocket_outlast_the_default_timeouts(self) -> None:
        with websocket("/xmpp-websocket?room=idle") as tunnel:
            shard = tunnel.exchange("who")
            start = time.monotonic()

            with self.subTest("long poll"):
                self.assertEqual(self.shard_of(f"/http-bind?room=idle&hold={LONG_POLL_SECONDS}", "<body rid='1'/>"), shard)
                self.assertGreaterEqual(time.monotonic() - start, LONG_POLL_SECONDS)

            time.sleep(start + IDLE_SECONDS - time.monotonic())
            self.assertEqual(tunnel.exchange("still here"), "still here")

    def test_check_in_the_manual_shows_the_handshake_and_the_shard(self) -> None:
        (command,) = re.findall(r"(?s)```sh\n(curl .*?)```", (ROOT / "docs/behind-a-proxy.md").read_text())
        (self.servers.directory / ".curlrc").write_text(f"resolve {DOMAIN}:443:127.0.0.1\ncacert {CERTIFICATE}\n")
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.servers.directory)}

        output = subprocess.check_output(["sh", "-c", command], env=environment, text=True)
        self.assertRegex(output, r"(?i)^HTTP/1.1 101 .*\nX-Jitsi-Shard: shard-[12]\n$")

    def test_front_uses_a_restarted_proxy_at_once(self) -> None:
        self.servers.proxy.close()
        try:
            for _ in range(3):
                self.assertIn(request("/").status, (502, 503))
        finally:
            self.servers.start_proxy()

        self.join("", "restart")
