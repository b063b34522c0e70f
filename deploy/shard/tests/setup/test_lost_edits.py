"""What the service reports after another program has replaced a file that `setup` had edited."""

import json
from unittest.mock import patch

from roompin_shard import state
from roompin_shard.pairing import service
from test_released_pair import RELEASED, PairTest

MAIN = "etc/nginx/nginx.conf"
SITE = "etc/nginx/sites-available/meet.test.conf"


class LostEdits(PairTest):
    def setUp(self):
        super().setUp()
        self.install("first", json.loads((RELEASED / "31eb02d/shard-pair.json").read_text())["first"]["before"])
        self.packaged = (self.root / MAIN).read_text().replace("events {}", "events {\nworker_connections 768;\n}")
        (self.root / MAIN).write_text(self.packaged)

        self.enterContext(patch.object(service, "PUBLISHED", self.root))
        self.run_command("setup", "--restart")

    def reported(self):
        stored = state.load()
        service.Service().update(stored, stored.options.local)
        status = json.loads((self.root / "status").read_text())

        self.assertEqual((status["is_alone"], status["is_current"], status["findings"]), (True, True, []))
        return [path.removeprefix(f"{self.root}/") for path in status["lost_edits"]]

    def test_new_nginx_conf_is_reported_until_the_next_setup(self):
        self.assertIn(("systemctl", "start", "--no-block", "--job-mode=fail", "roompin-follow"), self.commands)
        self.assertEqual(self.reported(), [])

        (self.root / MAIN).write_text(self.packaged)
        self.assertEqual(self.reported(), [MAIN])

        self.run_command("setup")
        self.assertEqual(self.reported(), [])

    def test_one_deleted_line_is_reported_but_not_the_operators_own_change(self):
        site = self.root / SITE
        site.write_text("# Our own comment\n" + site.read_text())
        self.assertEqual(self.reported(), [])

        lines = site.read_text().splitlines(keepends=True)
        site.write_text("".join(line for line in lines if "roompin-shard-site.conf" not in line))
        self.assertEqual(self.reported(), [SITE])
