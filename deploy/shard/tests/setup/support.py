"""A shard's /etc in a temporary directory. deploy/tests/shard.sh tests the whole program with nginx and Prosody."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from roompin_shard import marks
from roompin_shard.files import File
from roompin_shard.options import Options
from roompin_shard.problem import Problem
from roompin_shard.shard import Shard

GUIDE = Path(__file__).parents[3] / "tests/guide"
SITE = "nginx/sites-available/meet.test.conf"
PROSODY = "prosody/conf.avail/meet.test.cfg.lua"
PROSODY_LINK = "prosody/conf.d/meet.test.cfg.lua"
CONFIG_JS = "jitsi/meet/meet.test-config.js"
OWN = "nginx/conf.d/roompin-shard.conf"


class ShardTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.etc = Path(directory.name).resolve()

        self.write("nginx/nginx.conf", "http {\n    include conf.d/*.conf;\n    include sites-enabled/*;\n}\n")
        self.write(SITE, (GUIDE / "nginx.conf").read_text())
        self.link("nginx/sites-enabled/meet.test.conf", SITE)
        self.write("prosody/prosody.cfg.lua", 'Include "conf.d/*.cfg.lua"\n')
        self.write(PROSODY, (GUIDE / "prosody.cfg.lua").read_text())
        self.link(PROSODY_LINK, PROSODY)
        self.write(CONFIG_JS, "var config = {};\n// BEGIN roompin-shard\n")

    def write(self, name, text):
        path = self.etc / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.write_bytes(text.encode())

    def read(self, name):
        return (self.etc / name).read_bytes().decode()

    def replace(self, name, old, new):
        self.assertIn(old, self.read(name))
        self.write(name, self.read(name).replace(old, new))

    def link(self, name, target):
        (self.etc / name).parent.mkdir(parents=True, exist_ok=True)
        (self.etc / name).symlink_to(self.etc / target)

    def issue_certificate(self, days=90):
        """Installs a certificate for meet.test from an authority, and returns its path."""
        create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        site = "-keyout jitsi/meet/meet.test.key -out jitsi/meet/meet.test.crt -CA ca.crt -CAkey ca.key"
        for rest in ["-subj /CN=authority -keyout ca.key -out ca.crt", f"-subj /CN=meet.test -days {days} {site}"]:
            subprocess.run(f"{create} {rest}".split(), cwd=self.etc, check=True, capture_output=True)
        return self.etc / "jitsi/meet/meet.test.crt"

    def shard(self, **options):
        return Shard(Options(**{"name": "shard-1", "proxies": ["10.0.0.1"], **options}), self.etc)

    def plan(self, step, **options):
        """Returns the new text of each changed file, and sets `notes`. Checks that each edit can be reverted."""
        shard = self.shard(**options)
        step.plan(shard)
        self.notes = "\n".join(shard.notes)

        texts = {}
        for change in shard.workspace.changes():
            self.assertIsInstance(change.after, File)
            self.assertEqual(marks.revert(change.after.text), marks.revert(change.before.text))
            texts[str(change.path.relative_to(self.etc))] = change.after.text
        for path, file in shard.generated_files().items():
            if file:
                texts[str(path.relative_to(self.etc))] = file.text
        return texts

    def assert_stops(self, step, message, **options):
        with self.assertRaisesRegex(Problem, message):
            self.plan(step, **options)
