"""A proxy on the shard's machine, and the copy for a second machine. The guide's tests run both with systemd."""

import os
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from roompin_shard import network, system, x509
from roompin_shard.files import File
from roompin_shard.formats import prosody
from roompin_shard.options import LocalProxy
from roompin_shard.pairing import archive, invitation, own_files, site_files
from roompin_shard.pairing.invitation import Invitation
from roompin_shard.problem import Problem
from roompin_shard.shard import SITE_FILE
from roompin_shard.steps import (
    bridge,
    client_address,
    front,
    renewal,
    turn,
    xmpp_clients,
)
from support import GUIDE, OWN, PROSODY, SITE, ShardTest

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
        self.enterContext(patch.object(own_files, "DPKG_INFO", self.etc))
        self.enterContext(patch.object(prosody, "MODULE_DIRECTORIES", ()))

    def shard(self, **options):
        return super().shard(**{"proxies": ["127.0.0.1"], "local": LocalProxy(), **options})


class Front(MachineTest):
    def test_only_the_site_of_jitsi_is_edited(self):
        self.write(OTHER_SITE, "server { listen 192.0.2.1:443 quic; ssl_verify_client on; }")
        self.assertEqual(self.plan(front).keys(), {SITE, SITE_FILE, OWN})
        self.assertEqual(self.plan(client_address).keys(), {SITE, SITE_FILE})

    def test_all_obstacles_are_listed_at_once(self):
        self.replace(SITE, "listen 443 ssl http2;", "listen 443 ssl; listen 80; ssl_verify_client on;")
        self.write(OTHER_SITE, "server { listen 8443; }")
        self.sockets.side_effect = lambda _, port: [network.Socket("", "tomcat")] if port == "8480" else []

        expected = "cannot be skipped.*only HTTPS.*client certificate.*other:1: port 8443.*tomcat"
        self.assert_stops(front, expected, skipped=["client-address"])

    def test_each_log_gets_a_request_once(self):
        self.replace("nginx/nginx.conf", "http {", "http { access_log a.log main buffer=4k;")
        self.assertIn("access_log a.log main buffer=4k if=$roompin_is_public;", self.plan(front)[SITE])

        self.replace(SITE, "proxy_http_version", "access_log b.log;\nproxy_http_version")
        site = self.plan(front)[SITE]
        self.assertIn("access_log b.log combined if=$roompin_is_public;", site)
        self.assertNotIn("a.log", site)

    def test_site_behind_a_load_balancer_keeps_the_list_that_it_inherits(self):
        self.write("nginx/conf.d/cdn.conf", "set_real_ip_from 192.0.2.0/24; real_ip_header X-Forwarded-For;")
        self.assertNotIn(SITE_FILE, self.plan(client_address))
        self.assertIn("default $remote_addr;", self.plan(front)[OWN])

    def test_bridge_on_its_own_machine_gets_a_note_but_needs_no_other_name(self):
        self.replace(SITE, "default-id", "jvb2")
        self.plan(bridge, local=PAIRED)
        self.assertEqual(self.notes, "")

        self.sockets.return_value = [network.Socket("10.0.0.21", "lua")]
        self.plan(xmpp_clients, local=PAIRED)
        self.assertRegex(self.notes, "10.0.0.21.*For a bridge.*further-hosts")

    def test_turn_keeps_the_domain(self):
        self.write("turnserver.conf", "use-auth-secret\nexternal-ip=203.0.113.5")
        self.assertEqual(self.plan(turn), {})

    def test_renewal_must_leave_nginx_running_only_with_two_machines(self):
        self.write("letsencrypt/renewal/wiki.test.conf", "authenticator = standalone")
        self.write("letsencrypt/renewal/meet.test.conf", "authenticator = nginx")
        self.assertEqual((self.plan(renewal, local=PAIRED), self.notes), ({}, ""))

        self.write("letsencrypt/renewal/meet.test.conf", "authenticator = standalone")
        self.assertEqual((self.plan(renewal), self.notes), ({}, ""))
        self.assert_stops(renewal, "meet.test.conf: with two machines", local=PAIRED)

    def test_machines_with_public_addresses_verify_each_other(self):
        local = LocalProxy("203.0.113.12", "shard-2")
        self.assert_stops(front, "not a valid certificate", local=local)

        with patch.dict(os.environ, SSL_CERT_FILE=str(self.etc / "ca.crt")):
            texts = self.plan(front, local=local)
        self.assertIn("tls: { name: meet.test, sni", texts[YAML])
        self.assertIn("proxy_ssl_verify on;", texts[OWN])


class Copy(MachineTest):
    def copy(self):
        return site_files.for_peer(self.shard(), "shard-2", [])

    def changes(self, received, **options):
        changes = site_files.changes(self.shard(local=replace(PAIRED, is_copy=True), **options), received)
        return {str(change.path.relative_to(self.etc)): change.after for change in changes}

    def test_inherited_access_rules_are_copied_but_no_other_site_or_edit(self):
        self.write("nginx/conf.d/login.conf", "auth_basic_user_file users;")
        self.write("nginx/users", "ann")
        self.write(OTHER_SITE, "server {\nlisten 80;\n}")
        original = self.read(SITE)
        self.write(SITE, self.plan(front)[SITE])

        entries = self.copy()
        self.assertEqual(entries[self.etc / SITE].text, original)
        names = ["nginx/conf.d/login.conf", "nginx/users", OTHER_SITE]
        self.assertEqual([self.etc / name in entries for name in names], [True, True, False])

    def test_proxies_get_the_same_keys(self):
        keys = [f"roompin/{name}.key" for name in ["room", "mesh", "module"]]
        for name in keys:
            self.write(name, "first")
            (self.etc / name).chmod(0o640)
        received = self.copy()

        self.write(keys[0], "second")
        for name in keys[1:]:
            (self.etc / name).unlink()
        changes = self.changes(received)
        self.assertEqual([(changes[name].text, changes[name].mode) for name in keys], [("first", 0o640)] * 3)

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

    def test_coturn_that_is_set_up_later_gets_a_certificate(self):
        self.write("turnserver.conf", "static-auth-secret=first")
        with patch.object(system, "group_id", return_value=0), patch.object(system, "is_installed"):
            received = self.copy()

        with patch.object(x509, "is_self_signed", return_value=False):
            self.assertIn("coturn/certs/meet.test.privkey.pem", self.changes(received))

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
        self.replace(PROSODY, '"ping"', '"events"')
        for name in ["mod_shard_identity.lua", "mod_events.lua"]:
            self.write(name, "")
        offer = replace(Invitation.of(self.shard(), LocalProxy("127.0.0.1", "shard-2"), [""], {}), packages={})
        self.assertEqual(list(offer.obstacles(self.shard(name="", local=None))), [])

        for path in self.etc.glob("mod_*"):
            path.unlink()
        offer = replace(offer, address="192.0.2.99", domain="other.test", packages={"no-such-package": "1"})
        expected = "192.0.2.99.*its own setup.*other.test.*no-such-package.*mod_events.*mod_shard_identity"
        self.assertRegex(str(list(offer.obstacles(self.shard()))), expected)

    def test_damaged_invitation_is_refused(self):
        entries = {Path("/etc/a"): File("\udcff", 0o640)}
        content = archive.pack(entries).text.encode(errors="surrogateescape")
        self.assertEqual(archive.unpack(content), entries)

        self.assertRaises(Problem, Invitation.unpack, content)
        for length in range(len(content)):
            self.assertRaises(Problem, archive.unpack, content[:length])
