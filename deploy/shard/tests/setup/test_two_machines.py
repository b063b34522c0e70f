"""A proxy on the shard's machine, and the copy for a second machine. The guide's tests run both with systemd."""

import os
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from roompin_shard import network, system, x509
from roompin_shard.files import File
from roompin_shard.options import LocalProxy
from roompin_shard.pairing import archive, invitation, site_files
from roompin_shard.pairing.invitation import Invitation
from roompin_shard.problem import Problem
from roompin_shard.steps import client_address, peer, ports, renewal, turn
from support import GUIDE, PROSODY, SITE, ShardTest

YAML = "roompin/roompin.yaml"
OTHER_SITE = "nginx/sites-enabled/other"
PAIRED = LocalProxy("10.0.0.12", "shard-2")


class MachineTest(ShardTest):
    def setUp(self):
        super().setUp()
        self.write(YAML, Path(__file__).with_name("roompin.yaml").read_text())
        self.replace(SITE, " /etc/", f" {self.etc}/")
        self.issue_certificate()

        self.sockets = self.enterContext(patch.object(network, "sockets", return_value=[]))
        self.enterContext(patch.object(site_files, "PROSODY_DATA", self.etc / "data"))

    def shard(self, **options):
        return super().shard(**{"proxies": ["127.0.0.1"], "local": LocalProxy(), **options})


class Ports(MachineTest):
    def test_every_site_moves_and_refuses_strangers_before_any_other_rule(self):
        for end in ["\n", "\r\n"]:
            lines = ["server {", "return 200;", "listen [::]:443 ssl; # 443", "server_name Wiki.test;", "}"]
            self.write(OTHER_SITE, end.join(lines))
            texts = self.plan(ports)

            self.assertRegex(texts[OTHER_SITE], r"(?s){\s+if \(\$roompin_bypasses_proxy.*listen \[::\]:8443 ssl;")
            self.assertIn('host: ["wiki.test"], to: "127.0.0.1:8443"', texts[YAML])

    def test_what_cannot_work_behind_the_proxy_stops_the_command(self):
        for directives, error in [
            ("listen 443 quic;", "`quic`"),
            ("listen 443 ssl proxy_protocol;", "`proxy_protocol`"),
            ("listen 192.0.2.1:443;", "all addresses"),
            ("listen 80; listen 81;", "server of its own"),
            ("listen 8443;", "8443 is in use"),
            ("root /;", "port 80 by default"),
            ("listen 443; ssl_verify_client on;", "client certificates"),
            ("listen 80; return 301 http://a:$server_port;", "public port"),
            ("listen 80; set_real_ip_from 192.0.2.1;", "load balancer"),
            ("listen 80; location /http-bind { proxy_pass http://a; }", "could bypass"),
            ("listen 443;\nserver_name *.test;", "cannot route"),
            ("listen 80; root /;", "line of its own"),
        ]:
            with self.subTest(directives):
                self.write(OTHER_SITE, f"server {{\n{directives}\n}}")
                self.assert_stops(ports, f"other:.*{error}")

    def test_all_obstacles_are_listed_at_once(self):
        self.replace("nginx/nginx.conf", "http {", "stream { server { listen 443; } }\nhttp {")
        self.sockets.side_effect = lambda _, port: [network.Socket("", "apache2")] if port == "80" else []
        self.assert_stops(ports, "apache2.*needs port 443.*cannot be skipped", skipped=["client-address"])

    def test_other_site_with_its_own_trusted_addresses_sees_its_clients(self):
        self.write(OTHER_SITE, "server { listen 80; real_ip_header X-Forwarded-For;\nset_real_ip_from 10.1.0.1;\n}")
        self.assertIn("set_real_ip_from 127.0.0.1;", self.plan(client_address)[OTHER_SITE])

    def test_turn_keeps_the_domain(self):
        self.write("turnserver.conf", "use-auth-secret\nexternal-ip=203.0.113.5")
        self.assertEqual(self.plan(turn), {})

    def test_renewal_must_leave_its_challenges_to_nginx(self):
        self.write("letsencrypt/renewal/meet.test.conf", "authenticator = webroot")
        self.assertEqual((self.plan(renewal, local=PAIRED), self.notes), ({}, ""))

        self.replace(SITE, "listen 80;", "listen 80; return 301 https://meet.test;")
        self.assert_stops(renewal, "respond to ACME challenges itself", local=PAIRED)

        self.write("letsencrypt/renewal/wiki.test.conf", "authenticator = nginx")
        self.assert_stops(renewal, "wiki.test.conf: certbot needs a port")

    def test_machines_with_public_addresses_verify_each_other(self):
        local = LocalProxy("203.0.113.12", "shard-2")
        self.assert_stops(peer, "not a valid certificate", local=local)

        with patch.dict(os.environ, SSL_CERT_FILE=str(self.etc / "ca.crt")):
            self.assertIn("tls: { name: meet.test, sni", self.plan(peer, local=local)[YAML])


class Copy(MachineTest):
    def copy(self):
        return site_files.for_peer(self.shard(), "shard-2")

    def changes(self, received, **options):
        changes = site_files.changes(self.shard(**options), received)
        return {str(change.path.relative_to(self.etc)): change.after for change in changes}

    def test_inherited_access_rules_are_copied_but_no_other_site_or_edit(self):
        self.write("nginx/conf.d/login.conf", "auth_basic_user_file users;")
        self.write("nginx/users", "ann")
        self.write(OTHER_SITE, "server {\nlisten 80;\n}")
        original = self.read(SITE)
        self.write(SITE, self.plan(ports)[SITE])

        entries = self.copy()
        self.assertEqual(entries[self.etc / SITE].text, original)
        names = ["nginx/conf.d/login.conf", "nginx/users", OTHER_SITE]
        self.assertEqual([self.etc / name in entries for name in names], [True, True, False])

    def test_accounts_become_equal_except_that_of_the_bridge(self):
        ann, bob, jvb = (f"data/auth%2emeet%2etest/accounts/{name}.dat" for name in ["ann", "bob", "jvb"])
        for name in [ann, jvb]:
            self.write(name, "first")
        received = self.copy()

        for name in [ann, bob, jvb]:
            self.write(name, "second")
        changes = self.changes(received)
        self.assertEqual((changes[ann].text, changes[bob], jvb in changes), ("first", None, False))

    def test_coturn_gets_the_secret_and_keeps_its_address(self):
        self.write("turnserver.conf", "external-ip=192.0.2.1\nstatic-auth-secret=first")
        with patch.object(system, "group_id", return_value=0), patch.object(system, "is_installed"):
            received = self.copy()

        self.write("turnserver.conf", "external-ip=192.0.2.2\nstatic-auth-secret=second")
        text = self.changes(received)["turnserver.conf"].text
        self.assertEqual(text, "static-auth-secret=first\nexternal-ip=192.0.2.2\n")

    def test_certificate_that_lasts_longer_stays_unless_it_is_self_signed(self):
        received = self.copy()
        for days, is_self_signed, is_replaced in [(80, False, True), (99, False, False), (99, True, True)]:
            self.issue_certificate(days)
            with patch.object(x509, "is_self_signed", return_value=is_self_signed):
                self.assertEqual("jitsi/meet/meet.test.key" in self.changes(received), is_replaced)

    def test_setting_that_means_something_else_there_is_refused(self):
        self.assertEqual(list(invitation.sender_obstacles(self.shard(), "10.0.0.11")), [])

        self.write("jitsi/jicofo/jicofo.conf", 'hostname = "10.0.0.11"')
        self.write("nginx/conf.d/pad.conf", "upstream pad { server localhost:9001; }")
        self.replace(SITE, "proxy_http_version", "location /pad/ { proxy_pass http://pad/; } proxy_http_version")
        self.assertRegex(str(list(invitation.sender_obstacles(self.shard(), "10.0.0.11"))), "jicofo.conf:1.*pad.conf:1")

    def test_file_that_would_not_be_copied_is_refused(self):
        self.replace(PROSODY, "plugin_paths", f'Include "{GUIDE.resolve()}/*.cfg.lua"\nplugin_paths')
        self.assertIn("would not be copied", next(invitation.sender_obstacles(self.shard(), "10.0.0.11")))

    def test_invitation_fits_only_its_machine(self):
        self.replace(PROSODY, "/usr/share/jitsi-meet/prosody-plugins/", str(self.etc))
        self.write("mod_shard_identity.lua", "")
        offer = replace(Invitation.of(self.shard(), LocalProxy("127.0.0.1", "shard-2")), packages={})
        self.assertEqual(list(offer.obstacles(self.shard(name="", local=None))), [])

        (self.etc / "mod_shard_identity.lua").unlink()
        offer = replace(offer, address="192.0.2.99", domain="other.test", packages={"no-such-package": "1"})
        expected = "192.0.2.99.*its own setup.*other.test.*no-such-package.*mod_shard_identity"
        self.assertRegex(str(list(offer.obstacles(self.shard()))), expected)

    def test_damaged_invitation_is_refused(self):
        entries = {Path("/etc/a"): File("\udcff", 0o640)}
        content = archive.pack(entries).text.encode(errors="surrogateescape")
        self.assertEqual(archive.unpack(content), entries)

        self.assertRaises(Problem, Invitation.unpack, content)
        for length in range(len(content)):
            self.assertRaises(Problem, archive.unpack, content[:length])
