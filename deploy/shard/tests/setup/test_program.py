"""Options, keys, transactions and reports."""

import os
import signal
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from roompin_shard import files, options, report
from roompin_shard.files import Change, File, Link
from roompin_shard.problem import Problem
from roompin_shard.steps import module, renewal
from support import PROSODY, PROSODY_LINK, SITE, ShardTest

KEY = "0123456789abcdef" * 4


class Input(ShardTest):
    def test_text_that_could_become_code_is_refused(self):
        for text in ["", "a b", 'a"', "a;", "a\n", "$a", "a]=]", "a*/", "ä", "fe80::1%a;b", "a" * 254]:
            for check in (options.shard_name, options.network, options.host):
                with self.assertRaises(ValueError, msg=f"{check.__name__} {text!r}"):
                    check(text)

    def test_addresses_are_canonical(self):
        self.assertEqual([options.network(text) for text in ("10.0.0.1/32", "FD00:0::/64")], ["10.0.0.1", "fd00::/64"])
        for text in ["0.0.0.0/0", "::/0", "10.0.0.1/24", "10.0.0.256"]:
            self.assertRaises(ValueError, options.network, text)
        self.assertRaises(ValueError, options.host, "203.0.113")

    def test_keys_are_read_as_the_module_reads_them(self):
        text = f"# Comment\r\n {KEY} \r\n\r\n{'$' * 32}"
        for encoding in ("utf-8", "utf-8-sig", "utf-16"):
            self.assertEqual(module.parse_keys(text.encode(encoding), "file"), [KEY, "$" * 32])

    def test_error_does_not_quote_the_key(self):
        for text in ["", KEY[:31], f"{KEY} a", KEY * 65]:
            with self.assertRaises(Problem) as raised:
                module.parse_keys(text.encode(), "file")
            self.assertNotIn(KEY[:8], str(raised.exception))

    def test_one_of_several_domains_must_be_chosen(self):
        self.write("jitsi/meet/meet.test-interface-config.js", "var interfaceConfig = {};")
        self.assertEqual(self.shard().domain, "meet.test")
        self.write("jitsi/meet/other.test-config.js", "var config = {};")
        self.assertEqual(self.shard(domain="other.test").domain, "other.test")
        with self.assertRaisesRegex(Problem, "meet.test, other.test. Choose with --domain"):
            _ = self.shard().domain


class Transaction(ShardTest):
    def changes(self):
        (self.etc / SITE).chmod(0o640)
        site = files.read(self.etc / SITE)
        return [
            Change(self.etc / SITE, site, replace(site, text="\udcff")),
            Change(self.etc / "new", None, Link("a")),
            Change(self.etc / PROSODY_LINK, files.read(self.etc / PROSODY_LINK), None),
        ]

    def test_commit_keeps_modes_and_bytes(self):
        changes = self.changes()
        files.commit(changes, lambda: None)
        self.assertEqual([files.read(change.path) for change in changes], [change.after for change in changes])

    def test_any_failure_restores_every_entry(self):
        def reject():
            raise Problem("rejected")

        unwritable = Change(Path("/proc/file"), None, File(""))
        outdated = Change(self.etc / PROSODY, File("earlier"), File(""))
        for last, message in [([], "rejected"), ([unwritable], "Cannot write"), ([outdated], "Another program")]:
            changes = self.changes()
            with self.assertRaisesRegex(Problem, message):
                files.commit(changes + last, reject)
            self.assertEqual([files.read(change.path) for change in changes], [change.before for change in changes])
            self.assertEqual(list(self.etc.rglob(".*")), [])

    def test_interrupt_waits_for_the_end(self):
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        changes = self.changes()
        with self.assertRaises(KeyboardInterrupt):
            files.commit(changes, lambda: os.kill(os.getpid(), signal.SIGINT))
        self.assertEqual([files.read(change.path) for change in changes], [change.after for change in changes])


class Reports(ShardTest):
    def test_diff_shows_no_secret(self):
        self.assertNotIn(KEY, str(report.diff(Change(self.etc, None, File(KEY), is_secret=True))))
        context = f'app_secret = "{KEY} a"\nacc.PASSWORD={KEY}\n'
        self.assertNotIn(KEY, str(report.diff(Change(self.etc, File(context), File(context + "new\n")))))

    def test_only_renewals_that_need_the_domain_to_lead_here_are_reported(self):
        for name, text, advice in [
            ("letsencrypt/renewal/meet.test.conf", "authenticator = webroot", "mv "),
            ("letsencrypt/renewal/meet.test.conf", "authenticator = dns-rfc2136", None),
            ("letsencrypt/renewal/shard.test.conf", "authenticator = nginx", None),
            ("acme/meet.test_ecc/meet.test.conf", "Le_Domain='meet.test'\nLe_Webroot='/www'", "meet.test --ecc"),
            ("acme/a.test/a.test.conf", "Le_Domain='a.test'\nLe_Alt='b.test,meet.test'", "--domain a.test`"),
            ("acme/meet.test/meet.test.conf", "Le_Domain='meet.test'\nLe_Webroot='dns_aws'", None),
        ]:
            self.write(name, text)
            shard = self.shard()
            with patch.object(renewal, "ACME_SH_HOMES", [self.etc / "acme"]):
                renewal.plan(shard)
            self.assertEqual([advice in note for note in shard.notes], [True] if advice else [], text)
            (self.etc / name).unlink()
