"""Pairs of machines that the `setup`, `invite` and `join` of an earlier release have edited."""

import io
import json
import os
import re
import shutil
import signal
import sys
import tarfile
import tempfile
import unittest
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from unittest.mock import patch

from roompin_shard import cli, commands, network, state, switch, system
from roompin_shard.formats import prosody
from roompin_shard.pairing import own_files, site_files
from roompin_shard.shard import Shard
from roompin_shard.steps import link, module, renewal
from roompin_shard.switch import Switch

RELEASED = Path(__file__).parents[4] / "common/released"
ADDRESSES = {"first": "10.0.0.11", "second": "10.0.0.12"}
STATE = "var/lib/roompin-shard/state.json"
YAML = "etc/roompin/roompin.yaml"
ACCOUNTS = "var/lib/prosody/meet%2etest/accounts"


class PairTest(unittest.TestCase):
    """Runs the command line on one machine at a time, in a temporary directory, with stand-ins for all programs."""

    def setUp(self):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.root, self.invitation = directory / "root", directory / "invitation.tgz"
        self.address = self.version = ""

        self.commands = []
        # What the first machine's proxy reports about its own shard.
        self.shard = {"name": "shard-1", "state": "ready", "meeting_check": {"result": "passed"}}

        def run(program, *arguments):
            self.commands.append((program, *arguments))
            if arguments == ("ctl", "--json", "shards"):
                return system.Result(True, json.dumps({"shards": [self.shard]}))
            return system.Result(True, f"installed {self.version}" if program == "dpkg-query" else "")

        for owner, name, value in [
            (Shard.__init__, "__defaults__", (self.root / "etc",)),
            (state, "STATE_FILE", self.root / STATE),
            (commands, "STATE_FILE", self.root / STATE),
            (site_files, "PROSODY_DATA", self.root / "var/lib/prosody"),
            (link, "BACKUPS", self.root / "var/backups"),
            (renewal, "ACME_SH_HOMES", ()),
            (state, "LOCK_FILE", directory / "lock"),
            (site_files, "WEB_ROOT", self.root / "usr/share/jitsi-meet"),
            (own_files, "DPKG_INFO", self.root / "var/lib/dpkg/info"),
            (prosody, "MODULE_DIRECTORIES", (self.root / "var/lib/prosody/custom_plugins",)),
            (module, "local_keys", lambda: (self.root / "etc/roompin/module.key").read_text().split()),
            (network, "interface_addresses", lambda: [self.address]),
            (network, "own_address_towards", lambda _: self.address),
            (Switch, "_status", lambda *_, **__: 200),
            (switch, "NGINX_RELOAD_TIME", 0),
            (system, "run", run),
            (system, "is_installed", lambda _: True),
            (system, "group_id", lambda *_: os.getgid()),
            (os, "geteuid", lambda: 0),
            (os, "chown", lambda *_: None),
            (os, "fchown", lambda *_: None),
            (signal, "signal", lambda *_: None),
        ]:
            self.addCleanup(setattr, owner, name, getattr(owner, name))
            setattr(owner, name, value)

    def relocate(self, text):
        return re.sub(r"(?<![\w/])(?=/(etc|usr|var)/)", str(self.root), text)

    def install(self, machine, entries):
        """Replaces the directory with a machine's entries: the target of each link, and the mode and lines of each file."""
        self.address = ADDRESSES[machine]
        shutil.rmtree(self.root, ignore_errors=True)
        for name in ["etc/nginx/conf.d", "etc/roompin/nginx-certificates", "var/backups", "var/lib/dpkg/info"]:
            (self.root / name).mkdir(parents=True)

        for name, entry in entries.items():
            path = self.root / name
            path.parent.mkdir(parents=True, exist_ok=True)
            if "link" in entry:
                path.symlink_to(self.relocate(entry["link"]))
            else:
                path.write_text(self.relocate("\n".join(entry["lines"])))
                path.chmod(int(entry["mode"], 8))

    def entries(self):
        """Returns the entries in the form that `install` takes, without the backups and the site's history."""
        entries = {}
        for path in sorted(self.root.rglob("*")):
            name = str(path.relative_to(self.root))
            if path.is_symlink():
                entries[name] = {"link": os.readlink(path).replace(str(self.root), "")}
            elif path.is_file() and not name.startswith(("var/backups", "var/lib/prosody/roompin-versions")):
                lines = path.read_text().replace(str(self.root), "").split("\n")
                entries[name] = {"mode": f"{path.stat().st_mode & 0o777:o}", "lines": lines}
        return entries

    def run_command(self, *arguments, status=0):
        output = io.StringIO()
        with patch.object(sys, "argv", ["", *map(str, arguments)]), redirect_stdout(output), redirect_stderr(output):
            self.assertEqual(cli.main(), status, output.getvalue())
        return " ".join(output.getvalue().split())


class ReleasedPair(PairTest):
    maxDiff = None

    def records(self):
        paths = sorted(RELEASED.glob("*/shard-pair.json"))
        self.assertTrue(paths)

        for path in paths:
            record = json.loads(path.read_text())
            self.version = record["version"]
            for machine in ADDRESSES:
                record[machine]["after"] = record[machine]["before"] | record[machine]["edited"]
            yield record

    def write_invitation(self, entries):
        """Packs the members as the release did. Today's code must not take part in that."""
        with tarfile.open(self.invitation, "w:gz") as archive:
            for name, entry in entries.items():
                member, content = tarfile.TarInfo(self.relocate(f"/{name}")[1:]), b""
                member.uname, member.gname = self.invitation.owner(), self.invitation.group()
                if "link" in entry:
                    member.type, member.linkname = tarfile.SYMTYPE, self.relocate(entry["link"])
                else:
                    content = self.relocate("\n".join(entry["lines"])).encode()
                    member.size, member.mode = len(content), int(entry["mode"], 8)
                archive.addfile(member, io.BytesIO(content))

    def assert_entries(self, expected):
        """Compares all entries. The times in the state, and what has been received, may differ."""
        sides = [self.entries(), dict(expected)]
        for side in (side for side in sides if STATE in side):
            ignored = dict.fromkeys(["changed_at", "pair_key", "version", "received"])
            side[STATE] = json.loads("".join(side[STATE]["lines"])) | ignored
        self.assertEqual(*sides)

    def convert(self, machine, entries):
        """Installs a machine, and returns its entries after today's `setup`."""
        self.install(machine, entries)
        self.run_command("setup")
        return self.entries()

    def test_machine_stays_as_it_is_until_the_next_setup(self):
        for record in self.records():
            for machine in ADDRESSES:
                self.install(machine, record[machine]["after"])
                self.run_command("setup", "--dry-run")
                self.assert_entries(record[machine]["after"])

    def test_setup_writes_what_it_would_on_a_new_machine(self):
        for record in self.records():
            before = record["first"]["before"]
            converted = self.convert("first", record["first"]["after"])
            self.assertEqual(converted["etc/nginx/sites-enabled/wiki"], before["etc/nginx/sites-enabled/wiki"])

            # The conversion changes only how the proxy is reached, and keeps the settings for meetings.
            meetings = "# Checks on each shard"
            front = Path(__file__).with_name("roompin.yaml").read_text().partition(meetings)[0]
            kept = "\n".join(before[YAML]["lines"]).partition(meetings)[2]
            written_by_init = (front + meetings + kept).split("\n")
            self.install("first", before | {YAML: before[YAML] | {"lines": written_by_init}})
            self.run_command("setup", "--restart")
            self.run_command("invite", ADDRESSES["second"], "--output", self.invitation)
            self.assert_entries(converted)

    def test_setup_stops_if_the_proxy_serves_more_than_jitsi(self):
        additions = {"tls:": "  turn: 127.0.0.1:3478", "routes:": "  - { host: pad.test, to: 10.0.0.5:9001 }"}
        for record in self.records():
            after = record["first"]["after"]
            for section, line in additions.items():
                lines = "\n".join(after[YAML]["lines"]).replace(f"\n{section}", f"\n{section}\n{line}").split("\n")
                self.install("first", after | {YAML: after[YAML] | {"lines": lines}})
                self.assertIn("nginx gets ports 80 and 443 back", self.run_command("setup", status=1))

    def test_undo_restores_the_first_machine_once_it_is_alone(self):
        for record in self.records():
            self.install("first", record["first"]["after"])
            self.assertIn("setup --alone", self.run_command("undo", status=1))

            self.run_command("setup", "--alone")
            self.run_command("undo")
            self.assert_entries(record["first"]["before"] | {YAML: self.entries()[YAML]})

    def test_undo_restores_a_machine_that_was_never_converted(self):
        for record in self.records():
            self.install("first", record["first"]["after"])
            state_file = self.root / STATE
            state_file.write_text(state_file.read_text().replace(f'"peer": "{ADDRESSES["second"]}"', '"peer": ""'))
            self.run_command("undo")
            self.assert_entries(record["first"]["before"])

    def test_undo_leaves_the_second_machine_with_the_copied_site(self):
        for record in self.records():
            self.install("second", record["second"]["after"])
            self.run_command("setup", "--alone")
            self.run_command("undo")

            expected = record["second"]["before"] | record["invitation"] | {YAML: self.entries()[YAML]}
            del expected["invitation.json"]
            # The machine keeps its own address for TURN.
            coturn = expected["etc/turnserver.conf"]
            expected["etc/turnserver.conf"] = coturn | {"lines": [*coturn["lines"][:-1], "external-ip=203.0.113.12", ""]}
            self.assert_entries(expected)

    def test_either_machine_can_forget_the_other(self):
        for record in self.records():
            for machine, peer in [("first", "second"), ("second", "first")]:
                self.install(machine, record[machine]["after"])
                self.assertIn(ADDRESSES[peer], str(self.entries()))

                self.run_command("setup", "--alone")
                self.assertNotIn(ADDRESSES[peer], str(self.entries()))

    def test_invitation_has_the_same_result_on_a_new_and_on_a_paired_machine(self):
        for record in self.records():
            converted = self.convert("second", record["second"]["after"])
            self.write_invitation(record["invitation"])
            for moment in ["before", "after"]:
                self.install("second", record["second"][moment])
                self.run_command("join", self.invitation)
                self.assert_entries(converted)

    def test_invitation_asks_for_an_upgrade_if_the_packages_differ(self):
        for record in self.records():
            self.write_invitation(record["invitation"])
            self.install("second", record["second"]["after"])
            self.version = "99"

            self.assertIn("Upgrade the older one", self.run_command("join", self.invitation, status=1))
            self.assert_entries(record["second"]["after"])

    def test_new_invitation_adds_an_account_and_changes_nothing_else(self):
        account = {f"{ACCOUNTS}/bob.dat": {"mode": "640", "lines": ["return {};"]}}
        for record in self.records():
            first, second = (self.convert(machine, record[machine]["after"]) for machine in ADDRESSES)

            self.install("first", first | account)
            self.run_command("invite", ADDRESSES["second"], "--output", "-", status=1)
            output = self.run_command("invite", ADDRESSES["second"], "--output", self.invitation)
            self.assert_entries(first | account)
            self.assertNotIn("Allow TCP", output)

            self.install("second", second)
            self.run_command("join", self.invitation)
            self.assert_entries(second | account)
