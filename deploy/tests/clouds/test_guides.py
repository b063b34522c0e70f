"""Checks that separate-proxy.md, machines.md and the cloud-init file fit together."""

import re
import textwrap

from support import FILES, ROOT, Case

TEMPLATE = (FILES / "cloud-init-JVB.yaml").read_text()


def page(name: str) -> str:
    return (ROOT / f"docs/{name}.md").read_text()


def only(pattern: str, text: str) -> str:
    (match,) = re.findall(pattern, text)
    return str(match)


def block(name: str) -> str:
    return textwrap.dedent(only(rf"(?s)<!-- guide: {name} -->\n *```\w+\n(.*?) *```", page("machines")))


def variables(text: str) -> dict[str, str]:
    return dict(re.findall(r"(?m)^(\w+)=(.*)", text))


class Guides(Case):
    def setUp(self) -> None:
        super().setUp()
        self.prepare_launch()
        self.stub("sudo", '"$@"')
        self.expect(0, "sh", "-ec", block("bridge password"))
        password = (self.directory / "jvb.password").read_text().strip()
        text = TEMPLATE
        for name, value in variables(block("bridge settings")).items():
            self.assertIn(f"{name}=CHANGE_ME", text)
            text = text.replace(f"{name}=CHANGE_ME", f"{name}={value.replace('PASSWORD', password)}")
        (self.directory / "cloud-init-JVB.yaml").write_text(text)
        self.files = self.render()
        self.bridge = variables(self.files["/etc/bridge/environment"])

    def test_bridge_has_the_addresses_and_domains_of_the_debian_guide(self) -> None:
        debian = page("separate-proxy")
        domain = only(r"sudo roompin-proxy init (\S+)", debian)
        proxy = only(r"\| proxy \| (\S+)", debian)
        self.assertEqual(self.bridge["AUTOSCALER_URL"], f"http://{proxy}:3000")
        self.assertEqual(self.bridge["XMPP_SERVER"].split(","), re.findall(r"\| shard-\d \| (\S+)", debian))
        self.assertEqual(self.bridge["XMPP_AUTH_DOMAIN"], f"auth.{domain}")
        self.assertEqual(self.bridge["XMPP_INTERNAL_MUC_DOMAIN"], f"internal.auth.{domain}")
        self.assertEqual(self.bridge["JVB_BREWERY_MUC"], "jvbbrewery")
        self.assertIn("TCP 5222", debian)
        self.assertIn("machines.md#prepare-the-shards", debian)

    def test_every_shard_and_its_own_bridge_get_the_password_of_the_machines(self) -> None:
        password = self.bridge["JVB_AUTH_PASSWORD"]
        self.assertRegex(password, "^[0-9a-f]{32}$")
        self.stub("prosodyctl", 'read -r first && read -r second && [ "$first" = "$second" ] && echo "$* $first"')
        self.stub("systemctl", 'echo "$*"')
        commands = block("bridge password on shard").replace("/etc/jitsi/videobridge/", "")
        setting = 'videobridge.apis.xmpp-client.configs.shard.PASSWORD = "{}"\n'
        config = self.directory / "jvb.conf"
        for generated in ("first", "second"):
            config.write_text(setting.format(generated))
            calls = self.expect(0, "sh", "-ec", commands).splitlines()
            self.assertEqual(calls, [f"register jvb {self.bridge['XMPP_AUTH_DOMAIN']} {password}", "restart jitsi-videobridge2"])
            # The last value of a setting applies.
            self.assertEqual(config.read_text(), setting.format(generated) + setting.format(password))

    def test_bridge_can_relay(self) -> None:
        names = ("ENABLE_OCTO", "JVB_OCTO_RELAY_ID", "JVB_OCTO_REGION")
        self.assertEqual([self.bridge[name] for name in names], ["true", "bridges-a", "fsn1"])

    def test_buffers_are_those_that_the_manual_requires(self) -> None:
        required = only(r"(?s)## UDP buffers\n.*?```text\n(.*?)```", page("media"))
        self.assertEqual(self.files["/etc/sysctl.d/20-jvb.conf"], required)

    def test_minimum_tag_is_stated_and_met(self) -> None:
        minimum = only(r"Images before stable-(\d+)", TEMPLATE)
        self.assertGreaterEqual(int(only(r"image=\S+:stable-(\d+)", TEMPLATE)), int(minimum))
        for name in ("machines", "reference/clouds"):
            self.assertIn(f"`stable-{minimum}`", page(name))
