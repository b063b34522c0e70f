"""The second machine follows the first. Both are directories, and their programs are stand-ins."""

import hashlib
import json
import shutil
import time
from unittest.mock import patch

from cryptography.fernet import Fernet
from roompin_shard import network, services, state, system
from roompin_shard.files import File, Link
from roompin_shard.pairing import archive, service
from roompin_shard.pairing.invitation import Invitation
from test_released_pair import ACCOUNTS, ADDRESSES, RELEASED, PairTest

WEB = "usr/share/jitsi-meet"
LOGO = f"{WEB}/images/watermark.svg"
CONFIG_JS = "etc/jitsi/meet/meet.test-config.js"
SITE = "etc/nginx/sites-available/meet.test.conf"
PROSODY = "etc/prosody/conf.avail/meet.test.cfg.lua"
VERSIONS = "var/lib/prosody/roompin-versions.json"
ANN, BOB = (f"{ACCOUNTS}/{name}.dat" for name in ["ann", "bob"])


class Follow(PairTest):
    def setUp(self):
        super().setUp()
        record = json.loads((RELEASED / "31eb02d/shard-pair.json").read_text())
        self.version, self.machine = record["version"], None
        self.published = self.invitation.with_name("published")
        self.published.mkdir()
        self.enterContext(patch.object(service, "PUBLISHED", self.published))
        self.enterContext(patch.object(network, "get", lambda *_: self.response))
        self.enterContext(patch("builtins.print"))
        self.services = {machine: service.Service() for machine in ADDRESSES}

        digests = f"{hashlib.md5(b'Jitsi').hexdigest()}  {self.root.relative_to('/')}/{LOGO}"
        packaged = {LOGO: "Jitsi", "var/lib/dpkg/info/jitsi-meet-web.md5sums": digests}
        for machine in ADDRESSES:
            self.install(machine, record[machine]["before"] | (record[machine]["edited"] if machine == "first" else {}))
            for name, text in packaged.items():
                (self.root / name).parent.mkdir(parents=True, exist_ok=True)
                (self.root / name).write_text(text)
            self.root.rename(self.root.with_name(machine))

        self.invite_and_join()

    def use(self, machine):
        """Makes this machine's directory the root."""
        if self.machine:
            self.root.rename(self.root.with_name(self.machine))
        self.root.with_name(machine).rename(self.root)
        self.machine, self.address = machine, ADDRESSES[machine]
        return self.root

    def invite_and_join(self):
        self.use("first")
        self.run_command("invite", ADDRESSES["second"], "--output", self.invitation)
        self.use("second")
        self.run_command("join", "--delete", self.invitation)
        self.assertFalse(self.invitation.exists())

    def write(self, machine, name, text):
        path = self.use(machine) / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def edit(self, machine, name, old, new):
        text = (self.use(machine) / name).read_text()
        self.assertIn(old, text)
        self.write(machine, name, text.replace(old, self.relocate(new), 1))

    def update(self, machine):
        self.use(machine)
        stored = state.load()
        self.services[machine].update(stored, stored.options.local)
        return json.loads((self.published / "status").read_text())

    def publish(self):
        self.assertEqual(self.update("first")["findings"], [])
        if (self.published / "site").exists():
            self.response = network.Response(200, {"ETag": "1"}, (self.published / "site").read_bytes())

    def sync(self):
        """Returns the second machine's findings, and leaves its directory as the root."""
        self.publish()
        return self.findings()

    def findings(self):
        self.status = self.update("second")
        return " ".join(f"{it['cause']}. {it['cure']}" for it in self.status["findings"])

    def text(self, name):
        return (self.root / name).read_text() if (self.root / name).exists() else None

    def test_accounts_settings_and_own_files_arrive_and_disappear(self):
        plugin = "var/lib/prosody/custom_plugins/share/lua/5.4/mod_guard.lua"
        added = {BOB: "bob", ANN: "changed", LOGO: "Hill School", f"{WEB}/static/terms.html": "terms", plugin: "--"}
        for name, text in added.items():
            self.write("first", name, text)
        self.edit("first", CONFIG_JS, "var config = {", "var config = { startAudioOnly: true,")

        self.assertEqual((self.sync(), self.status["is_current"]), ("", True))
        self.assertEqual({name: self.text(name) for name in added}, added)
        self.assertIn("startAudioOnly", self.text(CONFIG_JS))
        self.assertNotIn(b"Hill", self.response.body)

        self.write("first", LOGO, "Jitsi")
        for name in [BOB, plugin]:
            (self.root / name).unlink()
        self.assertEqual(self.sync(), "")
        self.assertEqual([self.text(name) for name in [BOB, plugin, LOGO]], [None, None, "Jitsi"])

    def test_restart_is_only_reported(self):
        self.edit("first", PROSODY, '"bosh"', '"bosh", "ping"')
        self.commands.clear()
        with patch.object(services, "_loaded_at", return_value=time.time()):
            self.assertIn("Run 'sudo systemctl restart prosody jicofo' there", self.sync())
        self.assertIn('"ping"', self.text(PROSODY))
        self.assertEqual([it for it in self.commands if "restart" in it], [])

    def test_rejected_configuration_waits_without_holding_up_the_accounts(self):
        self.write("first", BOB, "bob")
        self.edit("first", SITE, "proxy_http_version", "typo")
        self.publish()

        def validation_error(**_):
            return "unknown directive" if "typo" in self.text(SITE) else None

        with patch.object(services, "validation_error", validation_error):
            self.assertRegex(self.findings(), "last good configuration.*rejected: unknown directive.*test.conf")
        self.assertIn("unknown directive", self.findings(), "the same files are not tried again at once")
        self.assertEqual(("typo" in self.text(SITE), self.text(BOB), self.status["is_current"]), (False, "bob", True))

    def test_only_accounts_arrive_while_the_releases_differ(self):
        self.write("first", BOB, "bob")
        self.write("first", LOGO, "Hill School")
        self.publish()

        self.version = "99"
        self.assertIn("Upgrade the older one", self.findings())
        self.assertEqual([self.text(BOB), self.text(LOGO)], ["bob", "Jitsi"])

    def test_edit_on_the_second_machine_is_saved_and_reported(self):
        self.write("second", ANN, "changed here")
        self.write("second", f"{WEB}/recordings/lecture.mp4", "video")

        self.assertRegex(self.sync(), "differ from the first machine's: .*lecture.mp4.*have been replaced: .*ann.dat")
        self.assertEqual(self.text(f"{WEB}/recordings/lecture.mp4"), "video")
        self.assertNotEqual(self.text(ANN), "changed here")

        (saved,) = self.root.glob("var/backups/roompin-edits-*")
        self.assertEqual([it.text for it in archive.unpack(saved.read_bytes()).values()], ["changed here"])

        saved.unlink()
        (self.root / ANN).unlink()
        self.assertRegex(self.sync(), "deleted there have been replaced: .*ann.dat")

    def test_configuration_file_that_a_package_has_installed_is_not_an_edit(self):
        name, default = "etc/jitsi/jicofo/logging.properties", ".level=INFO"
        entry = f" {self.root / name} {hashlib.md5(default.encode()).hexdigest()}"
        self.write("second", "var/lib/dpkg/status", f"Package: jicofo\nConffiles:\n{entry}\n")
        self.write("second", name, default)
        self.write("first", name, ".level=FINE")

        self.assertNotIn("have been replaced", self.sync())
        self.assertEqual(self.text(name), ".level=FINE")

    def test_script_that_an_upgrade_has_replaced_is_not_an_edit(self):
        block = "// BEGIN roompin-shard\n{}\n// END roompin-shard\n"
        self.write("first", CONFIG_JS, f"var config = {{}};\n{block.format('old')}config.own = 1;\n")
        self.sync()

        self.write("first", CONFIG_JS, f"var config = {{}};\nconfig.own = 2;\n{block.format('new')}")
        self.write("second", CONFIG_JS, f"var config = {{}};\nconfig.own = 1;\n{block.format('new')}")
        self.assertEqual(self.sync(), "")
        self.assertIn("own = 2", self.text(CONFIG_JS))

    def test_nothing_is_published_during_an_upgrade(self):
        self.publish()
        with patch.object(system, "run", return_value=system.Result(True, "unpacked 99")):
            self.assertIn("has not finished", str(self.update("first")["findings"]))
        self.assertFalse((self.published / "site").exists())

    def test_first_machine_that_has_lost_data_changes_nothing_until_it_is_asked(self):
        backup = self.invitation.with_name("backup")
        shutil.copytree(self.use("first") / "var/lib/prosody", backup)
        self.write("first", BOB, "bob")
        self.sync()

        for lose, reason in [
            (lambda data: shutil.rmtree(self.root / ACCOUNTS), "lost all accounts"),
            (lambda data: shutil.copytree(backup, data, dirs_exist_ok=True), "earlier state"),
            (lambda data: (self.root / VERSIONS).unlink(), "earlier state"),
        ]:
            lose(self.use("first") / "var/lib/prosody")
            self.assertIn(reason, self.sync())
            self.assertEqual(self.text(BOB), "bob")

        self.invite_and_join()
        self.assertEqual((self.sync(), self.text(BOB)), ("", None))

    def test_nothing_is_written_outside_the_site(self):
        self.publish()
        cipher = Fernet(state.load().pair_key)
        offer, entries = Invitation.unpack(cipher.decrypt(self.response.body))
        (self.use("second") / "etc/cron.d").mkdir()
        (self.root / WEB / "link").symlink_to(self.root / "etc/cron.d")

        new_link = {self.root / WEB / "new": Link(str(self.root / "etc/cron.d"))}
        for name, more in [("etc/cron.d/job", {}), (f"{WEB}/link/job", {}), (f"{WEB}/new/job", new_link)]:
            content = offer.pack(entries | more | {self.root / name: File("job")}).text.encode(errors="surrogateescape")
            self.response = network.Response(200, {"ETag": "1"}, cipher.encrypt(content))
            self.assertIn(name, self.findings())
            self.assertIsNone(self.text("etc/cron.d/job"))

    def test_machine_is_behind_until_it_hears_from_the_first(self):
        self.response = network.Response()
        self.assertIn("gets nothing from the first machine", self.findings())
        self.assertFalse(self.status["is_current"])

    def test_only_the_paired_machine_is_followed(self):
        self.write("first", BOB, "bob")
        self.run_command("setup", "--alone")
        self.run_command("invite", ADDRESSES["second"], "--output", self.invitation)

        self.assertIn("lacks the key", self.sync())
        self.assertIsNone(self.text(BOB))

    def test_files_that_are_not_copied_are_compared(self):
        self.edit("first", SITE, "proxy_http_version", "location /own/ { alias /var/www/own/; } proxy_http_version")
        self.write("first", "var/www/own/logo.svg", "own")
        self.assertRegex(self.sync(), "are not copied: .*var/www/own/logo.svg")

        self.write("second", "var/www/own/logo.svg", "own")
        self.assertEqual(self.sync(), "")

    def test_differences_are_only_reported_if_copying_is_off(self):
        self.use("first")
        self.run_command("setup", "--skip", "follow")
        self.write("first", BOB, "bob")

        self.assertRegex(self.sync(), "bob.dat. Copying is turned off")
        self.assertEqual((self.text(BOB), self.status["is_current"]), (None, True))

    def test_websocket_of_an_old_site_stays_on_after_a_change(self):
        self.edit("first", CONFIG_JS, "websocket: 'wss://meet.test/xmpp-websocket'", "bosh: '//meet.test/http-bind'")
        self.write("first", f"{WEB}/prosody-plugins/mod_auth_jitsi-anonymous.lua", "")
        self.sync()
        self.run_command("setup", "--restart")

        self.edit("first", CONFIG_JS, "var config = {", "var config = { startAudioOnly: true,")
        self.sync()
        self.assertRegex(self.text(CONFIG_JS), "(?s)startAudioOnly.*config.websocket = ")
