"""Finds the edits of `setup` that are missing, as after `apt` or Ansible has replaced a file."""

import os
from contextlib import suppress
from functools import lru_cache

from . import commands, state
from .problem import Problem, Refusal
from .shard import Shard


def find() -> list[str]:
    """Returns the paths of the files that lack an edit."""
    paths = [str(state.STATE_FILE), *state.load().edited_paths]
    return _compare(tuple((path, os.stat(path).st_ctime_ns) for path in paths if os.path.exists(path)))


@lru_cache(maxsize=1)
def _compare(_versions: tuple[tuple[str, int], ...]) -> list[str]:
    """Planning reads the whole site, so it is repeated only after one of the edited files has changed."""
    stored = state.load()
    shard = Shard(stored.options)
    with suppress(Problem, Refusal, OSError):
        commands.plan(shard, stored, None, commands.Mode())
    return [path for path in shard.workspace.lacking_edits() if path in stored.edited_paths]
