"""The second machine follows the first. Both are directories, and their programs are stand-ins."""

import hashlib
import io
import json
import re
import shutil
import time
from contextlib import redirect_stdout
from dataclasses import replace
from unittest.mock import patch

from cryptography.fernet import Fernet
from roompin_shard import network, services, state, system
from roompin_shard.files import File, Link
from roompin_shard.pairing import archive, service
from roompin_shard.pairing.invitation import Invitation
from test_released_pair import ACCOUNTS, ADDRESSES, RELEASED, YAML, PairTest

WEB = "usr/share/jitsi-meet"
LOGO = f"{WEB}/images/watermark.svg"
CONFIG_JS = "etc/jitsi/meet/meet.test-config.js"
SITE = "etc/nginx/sites-available/meet.test.conf"
PROSODY = "etc/prosody/conf.avail/meet.test.cfg.lua"
JICOFO = "etc/jitsi/jicofo/jicofo.conf"
TERMS = f"{WEB}/static/terms.html"
LIVE = "etc/letsencrypt/live/meet.test"
BANS = "etc/roompin/banned.txt"
VERSIONS = "var/lib/prosody/roompin-versions.json"
ANN, BOB = (f"{ACCOUNTS}/{name}.dat" for name in ["ann", "bob"])


class FollowTest(PairTest):
    def setUp(self):
        super().setUp()
        record = json.loads((RELEASED / "31eb02d/shard-pair.json").read_text())
        self.version, self.machine = record["version"], None
        self.published = self.root / "published"
        # The services that have not loaded the first machine's files. All others load them at once.
        self.unloaded = []
        self.enterContext(patch.object(services, "loaded_at", self.loaded_at))
        self.enterContext(patch("roompin_shard.pairing.trial.START_DELAY", -1))
        self.enterContext(patch.object(service, "PUBLISHED", self.published))
        self.enterContext(patch.object(network, "get", self.get))
        self.log = self.enterContext(redirect_stdout(io.StringIO()))
        self.services = {machine: service.Service() for machine in ADDRESSES}

        digests = f"{hashlib.md5(b'Jitsi').hexdigest()}  {self.root.relative_to('/')}/{LOGO}"
        packaged = {LOGO: "Jitsi", "var/lib/dpkg/info/jitsi-meet-web.md5sums": digests}
        for machine in ADDRESSES:
            self.install(machine, record[machine]["before"] | (record[machine]["edited"] if machine == "first" else {}))
            self.published.mkdir()
            for name, text in packaged.items():
                (self.root / name).parent.mkdir(parents=True, exist_ok=True)
                (self.root / name).write_text(text)
            self.root.rename(self.root.with_name(machine))

        self.invite_and_join()

    def loaded_at(self, unit):
        if self.machine != "first":
            return None
        return 1 if unit in self.unloaded else time.time()

    def get(self, address, _port, _domain, path, _entity_tag):
        (machine,) = (name for name in ADDRESSES if ADDRESSES[name] == address)
        file = self.root.with_name(machine) / "published" / path.removeprefix("/roompin-shard/")
        return network.Response(200, {"ETag": "1"}, file.read_bytes()) if file.exists() else network.Response(425)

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

    def sync(self):
        """Returns the second machine's findings, and leaves its directory as the root."""
        self.publish()
        return self.findings()

    def findings(self):
        self.status = self.update("second")
        return " ".join(f"{it['cause']}. {it['cure']}" for it in self.status["findings"])

    def text(self, name):
        return (self.root / name).read_text() if (self.root / name).exists() else None

    def machines_with_new_rooms(self):
        self.sync()
        return [machine for machine in ADDRESSES if self.update(machine)["is_current"]]

    def site(self):
        return self.root.with_name("first") / "published/site"


class Follow(FollowTest):
    def test_accounts_settings_and_own_files_arrive_and_disappear(self):
        plugin = "var/lib/prosody/custom_plugins/share/lua/5.4/mod_guard.lua"
        added = {BOB: "bob", ANN: "changed", LOGO: "Hill School", f"{WEB}/static/terms.html": "terms", plugin: "--"}
        for name, text in added.items():
            self.write("first", name, text)
        self.edit("first", CONFIG_JS, "var config = {", "var config = { startAudioOnly: true,")

        self.assertEqual((self.sync(), self.status["is_current"]), ("", True))
        self.assertEqual({name: self.text(name) for name in added}, added)
        self.assertIn("startAudioOnly", self.text(CONFIG_JS))
        self.assertNotIn(b"Hill", self.site().read_bytes())

        self.write("first", LOGO, "Jitsi")
        for name in [BOB, plugin]:
            (self.root / name).unlink()
        self.assertEqual(self.sync(), "")
        self.assertEqual([self.text(name) for name in [BOB, plugin, LOGO]], [None, None, "Jitsi"])

    def test_restart_is_only_reported(self):
        self.edit("first", PROSODY, '"bosh"', '"bosh", "ping"')
        self.commands.clear()
        self.publish()
        with patch.object(services, "loaded_at", return_value=time.time()):
            self.assertIn("Run 'sudo systemctl restart prosody jicofo' there", self.findings())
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
        self.write("second", JICOFO, "changed here")
        self.write("second", f"{WEB}/recordings/lecture.mp4", "video")

        self.assertRegex(self.sync(), "differ from the first machine's: .*lecture.mp4.*have been replaced: .*jicofo.conf")
        self.assertEqual(self.text(f"{WEB}/recordings/lecture.mp4"), "video")
        self.assertNotEqual(self.text(JICOFO), "changed here")

        (saved,) = self.root.glob("var/backups/roompin-edits-*")
        self.assertEqual([it.text for it in archive.unpack(saved.read_bytes()).values()], ["changed here"])

        saved.unlink()
        (self.root / JICOFO).unlink()
        self.assertRegex(self.sync(), "deleted there have been replaced: .*jicofo.conf")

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
        (self.use("second") / "etc/cron.d").mkdir()
        offer, entries = Invitation.unpack(cipher.decrypt(self.site().read_bytes()))
        (self.root / WEB / "link").symlink_to(self.root / "etc/cron.d")

        new_link = {self.root / WEB / "new": Link(str(self.root / "etc/cron.d"))}
        for name, more in [("etc/cron.d/job", {}), (f"{WEB}/link/job", {}), (f"{WEB}/new/job", new_link)]:
            content = offer.pack(entries | more | {self.root / name: File("job")}).text.encode(errors="surrogateescape")
            self.site().write_bytes(cipher.encrypt(content))
            self.assertIn(name, self.findings())
            self.assertIsNone(self.text("etc/cron.d/job"))

    def test_machine_is_behind_until_it_hears_from_the_first(self):
        self.assertIn("gets nothing from the first machine", self.findings())
        self.assertFalse(self.status["is_current"])

    def test_only_the_paired_machine_is_followed(self):
        self.write("first", BOB, "bob")
        self.run_command("setup", "--alone")
        self.run_command("invite", ADDRESSES["second"], "--output", self.invitation)

        self.assertIn("lacks the key", self.sync())
        self.assertIsNone(self.text(BOB))
        self.assertEqual(self.machines_with_new_rooms(), ["first"])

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
        self.assertEqual((self.text(BOB), self.machines_with_new_rooms()), (None, ["first"]))

    def test_websocket_of_an_old_site_stays_on_after_a_change(self):
        self.edit("first", CONFIG_JS, "websocket: 'wss://meet.test/xmpp-websocket'", "bosh: '//meet.test/http-bind'")
        self.write("first", f"{WEB}/prosody-plugins/mod_auth_jitsi-anonymous.lua", "")
        self.sync()
        self.run_command("setup", "--restart")

        self.edit("first", CONFIG_JS, "var config = {", "var config = { startAudioOnly: true,")
        self.sync()
        self.assertRegex(self.text(CONFIG_JS), "(?s)startAudioOnly.*config.websocket = ")

    def test_changes_are_logged(self):
        self.write("first", BOB, "bob")
        self.write("first", LOGO, "Hill School")
        (self.root / ANN).unlink()
        self.sync()
        self.assertRegex(self.log.getvalue(), "remove .*ann.dat\ncreate .*bob.dat\nedit .*watermark.svg")

    def test_file_that_prosody_names_is_copied_or_reported(self):
        key, other = "etc/jitsi/file-sharing-service/short_lived_token.key", "var/keys/own.key"
        own = ["etc/prosody/certs/own.key", "var/log/prosody/prosody.log"]
        for name in [key, other, *own]:
            self.write("first", name, "first")
        lines = f'short_lived_token = {{ key_path = "/{key}" }}\nasap_key_path = "/{other}"\n'
        lines += f'ssl = {{ key = "/{own[0]}" }}\nhttps_certificate = "/{own[0]}"\nlog = {{ info = "/{own[1]}" }}\n'
        self.edit("first", PROSODY, "plugin_paths", f"{lines}plugin_paths")

        self.assertRegex(self.sync(), r"are not copied: \S*var/keys/own.key. .*Copy them yourself")
        self.assertEqual([self.text(name) for name in [key, other, *own]], ["first", None, None, None])

    def test_invite_names_what_the_second_machine_needs(self):
        self.write("first", "srv/recordings/lecture.mp4", "video")
        self.write("first", "srv/wiki/index.html", "another site")
        original = {name: self.text(name) for name in [SITE, PROSODY]}

        accounts = "these accounts are not copied"
        for name, line, note in [
            (SITE, f"location /recordings/ {{ root {self.root}/srv; }}", r"Files in \S*/srv/recordings are not"),
            (SITE, f"location ~ ^/recordings/.* {{ root {self.root}/srv; }}", r"Files in \S*/srv/recordings are not"),
            (PROSODY, 'default_storage = "sql"', accounts),
            (PROSODY, 'storage = { accounts = "sql" }', accounts),
            (PROSODY, 'data_path = "/srv/prosody"', accounts),
            (PROSODY, 'storage = { archive = "sql" }; data_path = "/var/lib/prosody/"', f"^(?!.*{accounts})"),
        ]:
            with self.subTest(line):
                word = "proxy_http_version" if name == SITE else "plugin_paths"
                self.write("first", name, original[name])
                self.edit("first", name, word, f"{line}\n{word}")
                self.assertRegex(self.run_command("invite", ADDRESSES["second"], "--dry-run"), note)

    def test_invite_prints_the_command_that_installs_the_same_jitsi(self):
        listed = "installed jicofo=1.0-1\nconfig-files jitsi-meet-tokens=1.0.1-1\ninstalled jitsi-meet=2.0.2-1"
        run = system.run
        self.use("first")
        with patch.object(system, "run", lambda *it: system.Result(True, listed) if "jicofo" in it[3:] else run(*it)):
            output = self.run_command("invite", ADDRESSES["second"], "--dry-run")
        self.assertIn("`sudo apt install jicofo=1.0-1 jitsi-meet=2.0.2-1`", output)


class Mistake(FollowTest):
    def test_file_waits_until_its_service_has_loaded_it_on_the_first_machine(self):
        self.write("first", "etc/nginx/meet.test", "expires 1h;")
        self.edit("first", SITE, "proxy_http_version", "include meet.test; proxy_http_version")
        self.sync()

        for name, command in [
            (JICOFO, "restart jicofo"),
            (PROSODY, "restart prosody"),
            (SITE, "reload nginx"),
            ("etc/nginx/meet.test", "reload nginx"),
            ("etc/turnserver.conf", "restart coturn"),
            (YAML, "reload roompin-proxy"),
        ]:
            self.unloaded = command.split()[1:]
            comment = "-- new\n" if name == PROSODY else "# new\n"
            self.write("first", name, comment + (self.use("first") / name).read_text())
            self.assertIn(f"Run 'sudo systemctl {command}' there", self.sync())
            self.assertNotIn(comment, self.text(name))

            self.unloaded = []
            self.assertEqual(self.sync(), "")
            self.assertIn(comment, self.text(name))

    def test_file_waits_while_the_first_shard_does_not_work(self):
        working = self.shard
        for name, report, reason in [
            (JICOFO, {"meeting_check": {"result": "failed", "fault": "Jicofo is silent"}}, "Jicofo is silent"),
            (CONFIG_JS, {"meeting_check": {"result": "pending"}}, "no result"),
            (PROSODY, {"state": "down", "why": "it admits everybody"}, "admits everybody"),
            (PROSODY, {"module": "not_installed"}, "shard module"),
        ]:
            good = (self.use("first") / name).read_text()
            self.write("first", name, f"{good}mistake {{")
            self.shard = working | report
            self.assertIn(reason, self.sync())
            self.assertNotIn("mistake {", self.text(name))

            self.write("first", name, good)
            self.assertEqual(self.sync(), "")

    def test_files_from_before_an_upgrade_count_as_tried(self):
        self.use("first")
        state.STATE_FILE.write_text(replace(state.load(), received={}).to_file().text)
        self.unloaded = ["coturn"]
        self.sync()

        self.write("first", LOGO, "Hill School")
        self.assertEqual((self.sync(), self.text(LOGO)), ("", "Hill School"))

    def test_accounts_passwords_and_certificates_do_not_wait(self):
        for name in ["etc/nginx/users", BANS]:
            self.write("first", name, "ann")
        self.edit("first", SITE, "proxy_http_version", "auth_basic_user_file users; proxy_http_version")
        self.sync()

        self.unloaded = ["jicofo", "nginx"]
        changes = {BOB: "bob", "etc/nginx/users": "bob", "etc/jitsi/meet/meet.test.crt": "renewed", JICOFO: "{"}
        changes[BANS] = "lecture"
        for name, text in changes.items():
            self.write("first", name, text)
        self.assertIn("restart jicofo", self.sync())
        self.assertEqual([name for name, text in changes.items() if self.text(name) != text], [JICOFO])


class Restore(FollowTest):
    """Since the backups, Ann has left, Bob has come, and the settings have changed."""

    def setUp(self):
        super().setUp()
        for name in ["fullchain.pem", "privkey.pem"]:
            self.write("first", f"{LIVE}/{name}", name)
        self.write("first", "etc/letsencrypt/renewal/meet.test.conf", f"fullchain = {self.root}/{LIVE}/fullchain.pem")
        self.edit("first", SITE, self.relocate("/etc/jitsi/meet/meet.test.crt"), f"/{LIVE}/fullchain.pem")
        self.edit("first", SITE, self.relocate("/etc/jitsi/meet/meet.test.key"), f"/{LIVE}/privkey.pem")
        self.write("first", "etc/turnserver.conf", f"static-auth-secret=old\ncert={self.root}/{LIVE}/fullchain.pem\n")
        self.write("first", LOGO, "Hill School")
        self.write("first", TERMS, "terms")
        self.sync()
        for machine in ADDRESSES:
            shutil.copytree(self.use(machine), self.root.with_name(f"{machine}.backup"), symlinks=True)

        self.write("first", BOB, "bob")
        self.write("first", LOGO, "Jitsi")
        for name in [ANN, TERMS]:
            (self.root / name).unlink()
        self.edit("first", SITE, "proxy_http_version", "expires 1h; proxy_http_version")
        self.edit("first", "etc/turnserver.conf", "=old", "=new")
        self.assertEqual(self.sync(), "")

    def restore(self, machine):
        shutil.rmtree(self.use(machine))
        shutil.copytree(self.root.with_name(f"{machine}.backup"), self.root, symlinks=True)
        self.services[machine] = service.Service()

    def keep(self, *arguments, status=0):
        self.use("first")
        return self.run_command("keep", *arguments, status=status)

    def assert_both_have(self, *, is_new):
        self.assertEqual((self.machines_with_new_rooms(), self.findings()), (["first", "second"], ""))
        for machine in ADDRESSES:
            self.use(machine)
            found = [self.text(BOB), not self.text(ANN), not self.text(TERMS), self.text(LOGO) == "Jitsi"]
            found += ["expires 1h" in self.text(SITE), "=new" in self.text("etc/turnserver.conf")]
            self.assertEqual(list(map(bool, found)), [is_new] * 6, machine)

            self.assertEqual(state.load().options.local.is_copy, machine == "second")
            paths = re.findall(LIVE, self.text(SITE) + self.text("etc/turnserver.conf"))
            self.assertEqual(len(paths), 3 if machine == "first" else 0)

    def test_only_the_second_machine_gets_rooms_once_the_first_is_restored(self):
        self.restore("first")
        self.assertFalse(self.update("first")["is_current"])
        self.assertEqual(self.machines_with_new_rooms(), ["second"])
        self.assertIn("sudo roompin-shard keep shard-2", self.findings())
        self.assertTrue(self.status["findings"][0]["is_critical"])

    def test_files_of_the_second_machine_are_kept(self):
        self.restore("first")
        self.sync()
        self.assertIn("ann.dat", self.keep("shard-2", "--dry-run"))
        self.assertEqual(self.machines_with_new_rooms(), ["second"])

        self.keep("shard-2")
        self.assertEqual(self.text(f"{LIVE}/fullchain.pem"), "fullchain.pem")
        self.assert_both_have(is_new=True)

        self.restore("second")
        self.assert_both_have(is_new=True)

        self.restore("first")
        self.assertEqual(self.machines_with_new_rooms(), ["second"], "the choice applies only once")

    def test_files_of_the_first_machine_are_kept(self):
        self.restore("first")
        self.sync()
        self.keep("shard-1")
        self.assert_both_have(is_new=False)

        saved = [archive.unpack(path.read_bytes()) for path in self.root.glob("var/backups/roompin-join-*")]
        self.assertTrue(any(self.root / BOB in entries for entries in saved))

    def test_restored_second_machine_catches_up_by_itself(self):
        self.restore("second")
        self.assert_both_have(is_new=True)

    def test_account_that_is_added_or_deleted_on_the_second_machine_waits_for_a_choice(self):
        for name in ["shard-1", "shard-2"]:
            self.write("second", ANN, "ann")
            (self.root / BOB).unlink()
            self.assertEqual(self.machines_with_new_rooms(), ["first"])
            self.assertEqual([self.text(ANN), self.text(BOB)], ["ann", None])

            self.keep(name)
            self.assertEqual(self.machines_with_new_rooms(), ["first", "second"])
            self.assertEqual([self.text(ANN), self.text(BOB)], [None, "bob"] if name == "shard-1" else ["ann", None])

    def test_password_that_is_changed_on_the_second_machine_does_not_return(self):
        self.write("second", BOB, "new password")
        self.assertEqual((self.machines_with_new_rooms(), self.text(BOB)), (["first"], "new password"))

        self.write("first", BOB, "another hash of it")
        self.assertEqual(self.machines_with_new_rooms(), ["first", "second"])

    def test_account_that_is_deleted_during_the_choice_does_not_return(self):
        self.restore("first")
        self.sync()
        (self.root / BOB).unlink()
        self.keep("shard-2")
        self.assertIn("only there", self.sync())
        self.assertIsNone(self.text(BOB))

    def test_restored_machine_with_an_earlier_key_gets_no_rooms(self):
        self.use("first")
        self.run_command("setup", "--alone")
        self.invite_and_join()
        self.restore("first")
        self.services["second"] = service.Service()
        self.sync()
        self.assertEqual(self.machines_with_new_rooms(), ["second"])

    def test_conflict_stays_if_the_second_machine_cannot_offer_its_files(self):
        self.write("second", ANN, "ann")
        self.services["second"] = service.Service()
        with patch.object(service, "describe_site", side_effect=OSError):
            self.assertFalse(self.update("second")["is_current"])

    def test_choice_writes_nothing_outside_the_site(self):
        self.restore("first")
        self.write("second", "etc/cron.d/job", "job")
        self.edit("second", SITE, "proxy_http_version", "auth_basic_user_file /etc/cron.d/job; proxy_http_version")
        self.sync()
        self.assertIn("cron.d/job", self.keep("shard-2", status=1))
        self.assertIsNone(self.text("etc/cron.d/job"))

    def test_invalid_report_is_ignored(self):
        for text in ["[]", '{"version": "x@y"}', '{"version": 1}']:
            self.write("second", "published/status", text)
            self.publish()

    def test_deletion_of_all_accounts_waits_for_a_choice(self):
        self.write("first", ANN, "ann")
        self.sync()
        shutil.rmtree(self.use("first") / ACCOUNTS)
        self.assertEqual(self.machines_with_new_rooms(), ["first"])

        self.keep("shard-1")
        self.assertEqual((self.sync(), self.text(BOB)), ("", None))

    def test_choice_is_refused_where_it_cannot_work(self):
        self.assertIn("on the first of two machines", self.run_command("keep", "shard-2", status=1))
        self.assertIn("one of their shards", self.keep("shard-3", status=1))
        self.assertIn("asks you to choose", self.keep("shard-2", status=1))

        self.restore("first")
        self.sync()
        self.version = "0"
        self.assertIn("0 on shard-1. Upgrade the older one", self.keep("shard-2", status=1))
        self.assertIsNone(self.text(BOB))

        self.run_command("setup", "--alone")
        self.assertIn("first of two machines", self.keep("shard-1", status=1))

    def test_machine_that_joins_keeps_the_certificate_that_it_renews(self):
        self.run_command("setup", "--alone")
        self.run_command("invite", ADDRESSES["first"], "--output", self.invitation)
        self.use("first")
        for command in [["setup", "--alone"], ["undo"], ["join", self.invitation]]:
            self.run_command(*command)
        self.assertIn(f"{LIVE}/fullchain.pem", self.text(SITE))
