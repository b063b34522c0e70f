"""What `setup` finds on a server that is already in use."""

from functools import partial
from types import SimpleNamespace

from roompin_shard.steps import access_rules, renewal, websocket, xmpp_clients
from support import CONFIG_JS, PROSODY, SITE, ShardTest

WITH_RESTART = SimpleNamespace(plan=partial(websocket.plan, may_restart=True))
WITHOUT_RESTART = SimpleNamespace(plan=partial(websocket.plan, may_restart=False))


class Dependencies(ShardTest):
    def test_access_rules_must_admit_the_participants_and_the_proxy(self):
        site = self.read(SITE)
        for rules, error in [
            ("allow 10.0.0.1; allow 127.0.0.1; deny all;", "would refuse every participant"),
            ("allow 192.168.0.0/16; deny all;", "Add `allow 10.0.0.1;`"),
        ]:
            self.write(SITE, site.replace("proxy_http_version", f"{rules} proxy_http_version"))
            self.assert_stops(access_rules, error)

        for rules, note in [
            ("allow 10.0.0.0/8; deny all;", "only those in 10.0.0.0/8"),
            ("satisfy any; allow 10.0.0.1; deny all;", "^$"),
            ("deny 192.0.2.1; location /metrics { allow 10.0.0.1; deny all; }", "^$"),
        ]:
            self.write(SITE, site.replace("proxy_http_version", f"{rules} proxy_http_version"))
            self.plan(access_rules)
            self.assertRegex(self.notes, note)

    def test_recorder_must_not_connect_to_the_domain(self):
        self.write("jitsi/jibri/jibri.conf", '// hostname = meet.test\nxmpp-server-hosts = [\n"meet.test:5222"]')
        self.assert_stops(xmpp_clients, "jibri.conf:3: .*'3s/meet.test/localhost/'")

        self.write("hosts", "127.0.0.1 meet.test")
        self.assertEqual(self.plan(xmpp_clients), {})

    def test_stopped_renewal_is_reported(self):
        step = SimpleNamespace(plan=renewal.report_missing)
        self.replace(SITE, " /etc/", f" {self.etc}/")
        self.issue_certificate()

        hook = f"renew_hook = cp $RENEWED_LINEAGE/* {self.etc}/jitsi/meet"
        for name, text, note in [
            ("meet.test.conf.disabled", hook, "Neither certbot nor"),
            ("meet.test.conf", "fullchain = /etc/letsencrypt/live/meet.test/fullchain.pem", "Neither certbot nor"),
            ("meet.test.conf", hook, "^$"),
        ]:
            self.write(f"letsencrypt/renewal/{name}", text)
            self.plan(step)
            self.assertRegex(self.notes, note)


class OnlyBosh(ShardTest):
    def setUp(self):
        super().setUp()
        self.replace(PROSODY, '"websocket", ', "")
        self.replace(PROSODY, "consider_websocket_secure = true\n", "")
        self.replace("prosody/prosody.cfg.lua", "Include", 'modules_enabled = { "ping" --[[ "smacks" ]] }\nInclude')

        self.replace(PROSODY, "/usr/share/jitsi-meet/prosody-plugins/", str(self.etc))
        self.write("mod_auth_jitsi-anonymous.lua", "")

        hosts = "hosts: { anonymousdomain: 'guest.meet.test' }"
        self.replace(CONFIG_JS, "{}", f"{{ {hosts}, bosh: '//meet.test/' + subdir + 'http-bind',\n// websocket: ''\n}}")

    def test_hosts_and_guests_get_a_resumable_websocket(self):
        texts = self.plan(WITH_RESTART)
        self.assertIn("\nconfig.websocket = 'wss://meet.test/' + subdir + 'xmpp-websocket';", texts[CONFIG_JS])
        self.assertRegex(texts[PROSODY], '(?s)^consider_websocket_secure = true .*= {"websocket";"smacks";')
        self.assertIn('= {"smacks";', texts["prosody/prosody.cfg.lua"])
        self.assertIn('authentication = "jitsi-anonymous"', texts[PROSODY])

        for name, text in texts.items():
            self.write(name, text)
        self.assertEqual((self.plan(WITHOUT_RESTART), self.notes), ({}, ""))

    def test_browsers_are_not_sent_to_a_websocket_that_may_fail(self):
        self.assertEqual(self.plan(WITHOUT_RESTART), {})
        self.assertIn("Add --restart", self.notes)
        self.assertEqual(self.plan(WITH_RESTART, load_balancers=["10.0.0.100"]), {})

        self.replace(SITE, "/xmpp-websocket", "/other")
        self.assertEqual(self.plan(WITH_RESTART), {})

    def test_guests_whose_login_cannot_resume_stay_on_bosh(self):
        self.replace(PROSODY, '"anonymous"', '"internal_hashed"')
        self.write(PROSODY, self.read(PROSODY) + 'VirtualHost "guest.meet.test"\nauthentication = "anonymous"\n')
        (self.etc / "mod_auth_jitsi-anonymous.lua").unlink()

        self.assertEqual(self.plan(WITH_RESTART), {})
        self.assertIn("this login cannot resume", self.notes)
