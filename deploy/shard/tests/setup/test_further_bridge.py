"""The command `bridge`, and the guide's commands for Debian. `make test-jitsi ARGS=bridge` has a real bridge."""

import os
import re
import subprocess
from pathlib import Path
from unittest.mock import patch

from roompin_shard import further_bridge, network, system
from roompin_shard.formats import hocon
from roompin_shard.options import LocalProxy
from roompin_shard.problem import Problem
from support import ShardTest

JVB = "jitsi/videobridge/jvb.conf"
PACKAGED = """videobridge {
    apis.xmpp-client.configs {
        shard {
            HOSTNAME=localhost
            DOMAIN="auth.meet.test"
            USERNAME=jvb
            PASSWORD="a#b@c"
            MUC_JIDS="jvbbrewery@internal.auth.meet.test"
            MUC_NICKNAME=4f1c
        }
    }
}
"""
DENIED = "denied-peer-ip=10.0.0.0-10.255.255.255\ndenied-peer-ip=::ffff:0.0.0.0-::ffff:255.255.255.255\n"


class Settings(ShardTest):
    def setUp(self):
        super().setUp()
        self.write(JVB, PACKAGED)
        for name, result in (("own_address_towards", "10.0.0.11"), ("interface_addresses", ["10.0.0.11"])):
            patcher = patch.object(network, name, return_value=result)
            patcher.start()
            self.addCleanup(patcher.stop)

    def connection(self, address="10.0.0.21", **options):
        shard = self.shard(**options)
        self.write("new.conf", PACKAGED.rstrip() + further_bridge.settings(shard, address))

        prefix = "videobridge.apis.xmpp-client.configs.to-shard-1."
        settings = hocon.parse(shard.workspace.open(self.etc / "new.conf")).settings
        return {name.removeprefix(prefix): it.value for name, it in settings.items() if name.startswith(prefix)}

    def test_bridge_gets_the_login_of_the_local_one_and_a_nickname_of_its_own(self):
        expected = {
            "HOSTNAME": "10.0.0.11",
            "DOMAIN": "auth.meet.test",
            "USERNAME": "jvb",
            "PASSWORD": "a#b@c",
            "MUC_JIDS": "jvbbrewery@internal.auth.meet.test",
            "MUC_NICKNAME": "bridge-10.0.0.21",
            "DISABLE_CERTIFICATE_VERIFICATION": "true",
        }
        self.assertEqual(self.connection(), expected)

    def test_password_is_the_one_that_the_local_bridge_uses_for_this_prosody(self):
        other = PACKAGED.replace("shard {", "other {").replace("localhost", "10.0.0.12").replace("a#b@c", "other")
        self.write(JVB, other + PACKAGED + 'videobridge.apis.xmpp-client.configs.shard.PASSWORD = "changed"\n')
        self.assertEqual(self.connection()["PASSWORD"], "changed")

        legacy = {"HOSTNAME": "meet.test", "DOMAIN": "d", "USERNAME": "u", "PASSWORD": "old", "MUC_JIDS": "m@d"}
        lines = [f"org.jitsi.videobridge.xmpp.user.shard.{name}={value}\n" for name, value in legacy.items()]
        self.write("jitsi/videobridge/sip-communicator.properties", "".join(lines))
        self.assertEqual(self.connection()["PASSWORD"], "old")

    def test_login_that_cannot_be_read_is_refused(self):
        for password in ["${SECRET}", r'"a\"b"', r'"a\\b"', '""']:
            self.write(JVB, PACKAGED.replace('"a#b@c"', password))
            self.assertRaisesRegex(Problem, "jvb.conf: found no login", self.connection)

        (self.etc / JVB).unlink()
        self.assertRaisesRegex(Problem, "found no login", self.connection)

    def test_site_that_the_bridge_could_not_serve_is_refused(self):
        self.assertRaisesRegex(Problem, "not a shard yet", self.connection, name="")
        self.assertRaisesRegex(Problem, "not a private address", self.connection, "203.0.113.21")
        pair = LocalProxy("10.0.0.12")
        for address in ("10.0.0.11", "10.0.0.12"):
            self.assertRaisesRegex(Problem, "belongs to a shard", self.connection, address, local=pair)

        self.write("jitsi/jicofo/jicofo.conf", "jicofo {\n  sctp { enabled = false }\n}")
        self.assertRaisesRegex(Problem, "jicofo.conf:2: a further bridge needs SCTP", self.connection)


class Turn(ShardTest):
    def admit(self, text, address, **options):
        """Returns the added text. Checks that coturn is restarted if there is any, and only then."""
        self.write("turnserver.conf", text)
        with patch.object(system, "run", return_value=system.Result(True, "")) as run:
            further_bridge.admit_to_turn(self.shard(**options), address)

        added = self.read("turnserver.conf").removeprefix(text)
        self.assertEqual([it.args for it in run.mock_calls], [("systemctl", "try-restart", "coturn")] if added else [])
        return added

    def test_denied_address_is_allowed_once(self):
        added = self.admit(DENIED, "10.0.0.21")
        self.assertEqual(added, "allowed-peer-ip=10.0.0.21\n")
        self.assertEqual(self.admit(DENIED + added, "10.0.0.21"), "")
        self.assertEqual(self.admit((DENIED + added).rstrip(), "10.0.0.2"), "\nallowed-peer-ip=10.0.0.2\n")

    def test_coturn_that_reaches_the_bridge_is_left_alone(self):
        self.assertEqual(self.admit(DENIED, "203.0.113.21"), "")
        self.assertEqual(self.admit(DENIED + "allowed-peer-ip=10.0.0.9-10.0.0.100\n", "10.0.0.21"), "")

    def test_media_router_and_second_machine_get_no_rule(self):
        self.assertEqual(self.admit(DENIED + "tcp-proxy-port=3479\n", "10.0.0.21"), "")
        self.assertEqual(self.admit(DENIED, "10.0.0.21", local=LocalProxy("10.0.0.11", is_copy=True)), "")


class Guide(ShardTest):
    """Each host is a directory, and scripts stand in for the programs."""

    def follow(self, name, directory):
        """Runs a command of the guide on the host `first`, and returns whether it has succeeded."""
        self.write("bin/sudo", '#!/bin/sh\nexec "$@"\n')
        self.write("bin/ssh", '#!/bin/sh\nmkdir -p "../$1" && cd "../$1" && exec sh -c "$2"\n')
        self.write("bin/systemctl", '#!/bin/sh\necho "$*" >systemctl\n')
        for script in (self.etc / "bin").iterdir():
            script.chmod(0o755)
        (self.etc / "first").mkdir(exist_ok=True)

        guide = (Path(__file__).parents[4] / "docs/further-hosts.md").read_text()
        command = re.findall(rf"<!-- guide: {name} -->\n```sh\n(.*?)```", guide, re.DOTALL)[0].replace(directory, "")
        environment = {"PATH": f"{self.etc}/bin:{os.environ['PATH']}"}
        return subprocess.call(["sh", "-c", command], cwd=self.etc / "first", env=environment) == 0

    def test_bridge_is_restarted_only_if_it_gets_settings(self):
        self.write("root@10.0.0.21/jvb.conf", "old\n")
        self.write("bin/roompin-shard", "#!/bin/sh\nexit 1\n")
        self.assertFalse(self.follow("bridge", "/etc/jitsi/videobridge/"))
        self.assertFalse((self.etc / "root@10.0.0.21/systemctl").exists())

        self.write("bin/roompin-shard", "#!/bin/sh\necho new\n")
        self.assertTrue(self.follow("bridge", "/etc/jitsi/videobridge/"))
        self.assertEqual(self.read("root@10.0.0.21/jvb.conf"), "old\nnew\n")
        self.assertEqual(self.read("root@10.0.0.21/systemctl"), "restart jitsi-videobridge2\n")

    def test_recorder_gets_only_another_nickname_and_the_hosts(self):
        self.write("first/jibri.conf", "")
        self.assertFalse(self.follow("further recorder", "/etc/jitsi/jibri/"))

        template = 'xmpp-server-hosts = {}\ncontrol-muc {{\n  nickname = "{}"\n}}\npassword = "secret"\n'
        self.write("first/jibri.conf", template.format('[\n  "localhost"\n]', "jibri-nickname"))
        self.assertTrue(self.follow("further recorder", "/etc/jitsi/jibri/"))

        expected = template.format('["10.0.0.11", "10.0.0.12"]', "recorder-2")
        self.assertEqual(self.read("root@10.0.0.31/jibri.conf"), expected)
        self.assertEqual(self.read("root@10.0.0.31/systemctl"), "restart jibri\n")
