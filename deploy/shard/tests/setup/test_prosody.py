"""The steps that edit Prosody's configuration and config.js."""

from unittest.mock import patch

from roompin_shard import network
from roompin_shard.files import Link
from roompin_shard.problem import Problem
from roompin_shard.steps import link, module, rejoin, turn
from support import CONFIG_JS, PROSODY, PROSODY_LINK, SITE, ShardTest

STUN = '{ type = "stun", host = "meet.test", port = 3478 };'


class Turn(ShardTest):
    def plan_with_addresses(self, addresses):
        with patch.object(network, "interface_addresses", return_value=["127.0.0.1", "10.0.0.11", *addresses]):
            return self.plan(turn)

    def test_only_entries_that_would_reach_the_proxy_by_mistake_change(self):
        others = """{ type = "turns", host = "meet.test", port = 443 }, { type = "turn", host = "turn.test" },
            -- { host = "meet.test" }
            --[[ { host = "meet.test" } ]]"""
        self.replace(PROSODY, STUN, f"{STUN}\n{others}\n{{ type = 'turns', ['host']='Meet.test', port = 5349 }}")
        text = self.plan(turn, public_host="shard.test")[PROSODY]
        self.assertIn(others, text)
        self.assertEqual(text.count('"shard.test" --[=['), 2)
        self.assertIn("certificate for shard.test", self.notes)

    def test_default_host_is_replaced_once(self):
        self.write(PROSODY, 'external_service_host = "meet.test"\nexternal_services = { { port = 1 }, { port = 2 } }')
        self.assertEqual(self.plan(turn, public_host="shard.test")[PROSODY].count("roompin-shard"), 1)

    def test_only_public_address_is_used(self):
        self.write("turnserver.conf", "use-auth-secret\n")
        self.assertIn('host = "203.0.113.5"', self.plan_with_addresses(["203.0.113.5"])[PROSODY])
        for addresses in [[], ["100.64.0.1"], ["203.0.113.5", "203.0.113.6"]]:
            with self.assertRaisesRegex(Problem, f"{PROSODY}:9: .*--public-host"):
                self.plan_with_addresses(addresses)

    def test_configured_address_is_used_behind_nat(self):
        self.write("turnserver.conf", "use-auth-secret\n#external-ip=203.0.113.9\n")
        mapping = 'static-mappings = [{ local-address = "10.0.0.11", public-address = "203.0.113.7" }]'
        self.write("jitsi/videobridge/jvb.conf", mapping)
        self.assertIn('host = "203.0.113.7"', self.plan_with_addresses([])[PROSODY])
        self.write("turnserver.conf", "use-auth-secret\nexternal-ip=203.0.113.8/10.0.0.11\n")
        self.assertIn('host = "203.0.113.8"', self.plan_with_addresses([])[PROSODY])

    def test_shard_without_coturn_is_not_advertised(self):
        self.assertEqual(self.plan_with_addresses(["203.0.113.5"]), {})
        self.assertIn("coturn is not set up", self.notes)

    def test_computed_host_and_useless_option_are_reported(self):
        self.replace(PROSODY, 'host = "meet.test"', 'host = "meet.test" .. suffix')
        self.assertEqual(self.plan(turn, public_host="shard.test"), {})
        self.assertRegex(self.notes, "cannot tell the host.*\n--public-host has no effect")

    def test_second_domain_is_reported(self):
        self.write("jitsi/meet/other.test-config.js", "var config = {};")
        self.replace(PROSODY, 'host = "meet.test"', 'host = "other.test"')
        self.assertEqual(self.plan(turn, domain="meet.test"), {})
        self.assertIn("if other.test will lead to the proxy", self.notes)

    def test_working_turn_over_tls_is_given_up_only_with_consent(self):
        self.replace(PROSODY, STUN, '{ type = "turns", host = "meet.test", port = 5349 }')
        self.write("turnserver.conf", f"use-auth-secret\ncert={self.issue_certificate()}\n")
        for host in ["shard.test", "203.0.113.5"]:
            self.assert_stops(turn, "would stop working.*--skip turn-tls", public_host=host)

        self.write(PROSODY, self.plan(turn, public_host="shard.test", skipped=["turn-tls"])[PROSODY])
        self.assertEqual(self.plan(turn, public_host="shard.test"), {}, "an earlier run has already broken it")

    def test_entry_on_the_port_of_the_proxy_and_private_address_are_reported(self):
        self.replace(PROSODY, STUN, STUN + '{ type = "turns", host = "meet.test", port = "443" }')
        self.plan(turn, public_host="10.0.0.11")
        self.assertRegex(self.notes, "Set tls.turn.*\n10.0.0.11 is a private address")

    def test_domain_is_refused_as_the_public_host(self):
        self.assert_stops(turn, "will lead to the proxy", public_host="meet.test")


class Rejoin(ShardTest):
    def test_shard_name_is_unset(self):
        self.replace(PROSODY, "identity =", '-- shard_name = "a"\nshard_name =')
        self.assertIn('-- shard_name = "a"\nshard_name = nil --[=[', self.plan(rejoin)[PROSODY])

    def test_deployment_info_loses_only_its_shard(self):
        for code in [
            "config = { pattern: /['/]/, deploymentInfo: { a: { shard: 'b' }, shard: 'NAME', region: 'c' } };",
            'config = { "deploymentInfo": { "shard": "NAME" } }',
            "config = {}; config.deploymentInfo = { shard: `NAME` };",
            "config = {}; config.deploymentInfo.shard = 'NAME'\nconfig.a = 1",
            "config = {}; config['deploymentInfo']['shard'] = 'NAME';",
        ]:
            self.write(CONFIG_JS, code)
            text = self.plan(rejoin)[CONFIG_JS]
            self.assertRegex(text, r"'' /\* roompin-shard set '', was .NAME. \*/")
            self.assertEqual(text.count("roompin-shard"), 1)

    def test_byte_order_mark_and_carriage_returns_are_accepted(self):
        self.write(CONFIG_JS, "\ufeffvar config = { // Comment\r deploymentInfo: { shard: 'a' } };\r")
        self.assertIn("shard: ''", self.plan(rejoin)[CONFIG_JS])

    def test_file_that_nginx_serves_is_edited(self):
        self.write("own.js", "var config = { deploymentInfo: { shard: 'a' } };")
        self.replace(SITE, "alias /etc/jitsi/meet/meet.test-config.js", "alias $script")
        self.replace(SITE, "proxy_http_version", f"set $script {self.etc}/own.js; proxy_http_version")
        self.assertIn("own.js", self.plan(rejoin))

    def test_comments_and_reads_are_left_alone(self):
        code = """// deploymentInfo: { shard: 'a' },
            /* deploymentInfo: { shard: 'a' } */ url: 'https://a', shard: 'b', deploymentInfo: { shard: '' } };
            if (config.deploymentInfo.shard === 'a') f(config.deploymentInfo.shard"""
        self.replace(CONFIG_JS, "}", f"\n{code})")
        self.assertEqual((self.plan(rejoin), self.notes), ({}, ""))

    def test_computed_name_is_refused(self):
        for value in ["name", "'a' + b", "'*/'"]:
            self.write(CONFIG_JS, f"var config = {{\ndeploymentInfo: {{ shard: {value} }} }};")
            self.assert_stops(rejoin, "config.js:2: deploymentInfo.shard")

    def test_disabled_prejoin_screen_and_missing_script_are_reported(self):
        self.write(CONFIG_JS, "var config = { prejoinConfig: { enabled: false } };")
        self.assertEqual(self.plan(rejoin), {})
        self.assertRegex(self.notes, "prejoin screen is disabled.*\n.*lacks Roompin's script")


class CopyInsteadOfLink(ShardTest):
    def setUp(self):
        super().setUp()
        self.replace(PROSODY_LINK, 'host = "meet.test"', 'host = "shard.test"')

    def repair(self, discard_differences=False):
        shard = self.shard()
        link.plan(shard, discard_differences=discard_differences)
        turn.plan(shard)
        changes = {change.path: change.after for change in shard.workspace.changes()}
        self.assertEqual(changes.pop(self.etc / PROSODY_LINK), Link(str(self.etc / PROSODY)))
        text = changes.pop(self.etc / PROSODY).text
        self.assertEqual([backup.text for backup in changes.values()], [self.read(PROSODY_LINK)])
        return text

    def test_copy_that_differs_only_in_the_host_is_repaired(self):
        self.assertEqual(self.repair(), self.read(PROSODY_LINK))

    def test_ignored_login_is_reported(self):
        self.replace(PROSODY, '"anonymous"', '"token"')
        with self.assertRaisesRegex(Problem, f"{PROSODY}:13 is not in force: THIS SHARD ADMITS EVERYBODY"):
            self.repair()
        self.assertRegex(self.repair(discard_differences=True), '(?s)host = "shard.test".*"token"')

    def test_login_in_the_copy_is_not_dropped(self):
        self.replace(PROSODY_LINK, '"anonymous"', '"internal_hashed"')
        with self.assertRaisesRegex(Problem, f"edit. The files differ, first at .*{PROSODY}:13"):
            self.repair()
        with self.assertRaisesRegex(Problem, f"{PROSODY_LINK}:13: the link would remove this login"):
            self.repair(discard_differences=True)

    def test_file_without_an_original_is_no_copy(self):
        (self.etc / PROSODY).unlink()
        shard = self.shard()
        link.plan(shard, discard_differences=False)
        self.assertEqual(shard.workspace.changes(), [])


class Loader(ShardTest):
    def test_configuration_that_cannot_load_the_module_is_refused(self):
        self.write("prosody/conf.d/roompin.cfg.lua", "")
        module.check_loader(self.shard())

        self.replace(PROSODY, "muc_mapper_domain_base", "-- muc_mapper_domain_base")
        with self.assertRaisesRegex(Problem, "cannot find the rooms"):
            module.check_loader(self.shard())

        self.replace("prosody/prosody.cfg.lua", "*", "meet.test")
        with self.assertRaisesRegex(Problem, "does not load the module"):
            module.check_loader(self.shard())
