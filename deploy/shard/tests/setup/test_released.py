"""Shards that the `setup` of an earlier release has edited."""

import json
from pathlib import Path
from unittest.mock import patch

from roompin_shard import commands, state
from roompin_shard.shard import Shard
from roompin_shard.steps import module
from roompin_shard.workspace import Workspace
from support import OWN, ShardTest

RELEASED = Path(__file__).parents[4] / "common/released"


class Released(ShardTest):
    def shards(self):
        """Installs each release's shard in turn, and yields its record and its state."""
        paths = sorted(RELEASED.glob("*/shard-setup.json"))
        self.assertTrue(paths)

        for path in paths:
            record = json.loads(path.read_text())
            for name, lines in (record["before"] | record["edited"]).items():
                self.write(name, "\n".join(lines))

            self.write("state.json", json.dumps(record["state"]).replace('"/etc/', f'"{self.etc}/'))
            with patch.object(state, "STATE_FILE", self.etc / "state.json"):
                yield record, state.load()

    def test_setup_with_the_saved_options_changes_nothing(self):
        for _, saved in self.shards():
            shard = Shard(saved.options, self.etc)
            commands.plan(shard, saved, None, commands.Mode())

            changes = shard.workspace.changes()
            self.assertEqual([change.path for change in changes if change.before.text != change.after.text], [])
            self.assertEqual(shard.workspace.edited_paths(), saved.edited_paths)

    def test_undo_restores_every_edited_file(self):
        for record, saved in self.shards():
            workspace = Workspace()
            workspace.revert(saved.edited_paths)
            module.undo_key(workspace, saved.key)

            expected = {self.etc / name: record["before"][name] for name in record["edited"] if name != OWN}
            self.assertEqual({change.path: change.after.text.split("\n") for change in workspace.changes()}, expected)
