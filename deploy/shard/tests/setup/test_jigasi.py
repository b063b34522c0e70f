"""Jigasi's URLs."""

from roompin_shard.steps import jigasi
from support import OWN, SITE, ShardTest

FILE = "jitsi/jigasi/sip-communicator.properties"
ACCOUNT = "net.java.sip.communicator.impl.protocol.jabber.acc-xmpp-1"
CALLS = "org.jitsi.jigasi.xmpp.acc"
PATH = "{subdomain}/http-bind?room={roomName}"
INCOMING = f"{CALLS}.BOSH_URL_PATTERN=https://meet.test{PATH}&roompin=gateway\n"
OUTGOING = f"{ACCOUNT}.BOSH_URL_PATTERN=http://127.0.0.1:5279{PATH}\n"
PACKAGED = f"""{ACCOUNT}.SERVER_ADDRESS=127.0.0.1
{ACCOUNT}.BREWERY=calls@internal.auth.meet.test
{ACCOUNT}.BOSH_URL_PATTERN=https://{{host}}{PATH}
"""


class Jigasi(ShardTest):
    def test_shard_without_jigasi_gets_no_local_server(self):
        self.assertEqual(self.plan(jigasi), {})

    def test_incoming_calls_use_the_proxy_and_outgoing_calls_stay(self):
        self.write(FILE, PACKAGED)
        self.replace(SITE, "listen 443 ssl", "listen [::]:443 ssl;\nlisten 10.0.0.11:4444 ssl")
        texts = self.plan(jigasi)
        self.assertIn(INCOMING, texts[FILE])
        self.assertTrue(texts[FILE].endswith(OUTGOING))
        self.assertIn("proxy_pass https://10.0.0.11:4444;", texts[OWN])

    def test_manual_line_is_completed(self):
        self.write(FILE, PACKAGED + INCOMING)
        text = self.plan(jigasi)[FILE]
        self.assertEqual((text.count(INCOMING), text.count(OUTGOING)), (1, 1))

    def test_own_urls_are_kept(self):
        self.write(FILE, (PACKAGED + INCOMING).replace("https:", "http\\:"))
        self.assertEqual(self.plan(jigasi), {})

    def test_settings_that_would_break_calls_are_refused(self):
        for line, message in [
            (f"{CALLS}.BOSH_URL_PATTERN = https://other.test{PATH}", "roompin=gateway"),
            (f"{ACCOUNT}.SERVER_ADDRESS=10.0.0.12", "which shard"),
            (f"{CALLS}.USER_ID=calls@meet.test", "ALLOW_NON_SECURE"),
        ]:
            self.write(FILE, PACKAGED + line)
            self.assert_stops(jigasi, f"properties:4: .*{message}")

    def test_local_name_and_account_are_reported(self):
        self.write(FILE, f"{PACKAGED}{CALLS}.USER_ID=calls@meet.test\n{CALLS}.ALLOW_NON_SECURE=true\n")
        self.write("hosts", "10.0.0.1 meet.test\n127.0.0.1 localhost meet.test\n")
        self.plan(jigasi)
        self.assertRegex(self.notes, "^[^\n]*hosts:2: .*\n.*register calls@meet.test")
