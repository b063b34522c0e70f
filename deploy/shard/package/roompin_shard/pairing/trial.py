"""Holds back the first machine's changed settings until they have worked there, so that a mistake stops one shard."""

import json
import time
from dataclasses import replace
from pathlib import Path

from .. import commands, services, system
from ..shard import Shard
from ..state import State
from . import history, site_files
from .archive import Entries

# Seconds for which a service must have run with a file, so that the meeting check does not report on its predecessor.
START_DELAY = 5


def obstacles(shard: Shard, state: State, entries: Entries) -> list[str]:
    """Returns the reason why the settings must wait, or records them as tried."""
    digests = history.digests(entries)
    changed = {Path(path) for path, _ in digests.items() ^ state.received.items()} - site_files.credentials(shard)
    if not (settings := sorted(path for path in changed if not site_files.is_account(path))):
        return []

    # Version 0.4.0 has sent its files without recording them.
    if state.received and (reason := _reason_to_wait(shard, settings)):
        return [reason]

    commands.commit_with_state(replace(state, received=digests), [], lambda: None)
    return []


def _reason_to_wait(shard: Shard, settings: list[Path]) -> str:
    for path in settings:
        unit = site_files.service(shard, path)
        # nginx and the proxy read their other files without a reload.
        is_configuration = path.suffix in (".conf", ".yaml") or path.is_relative_to(shard.etc / "nginx")
        if not unit or unit in services.RELOADED and not is_configuration:
            continue

        changed_at = next(it for it in (path, *path.parents) if it.exists()).lstat().st_ctime
        if not changed_at < (services.loaded_at(unit) or 0) < time.time() - START_DELAY:
            command = " ".join(services.restart_commands([unit])[0])
            return f"The first machine has not run with its new {path} yet. Run 'sudo {command}' there."

    fault = _fault(shard.options.name)
    return fault and f"The first machine's shard does not work ({fault}). Check {settings[0]} and other changes there."


def _fault(name: str) -> str:
    # This command repeats the meeting check.
    system.run(services.PROXY, "ctl", "status")
    try:
        shards = json.loads(system.run(services.PROXY, "ctl", "--json", "shards").output)["shards"]
        (shard,) = (it for it in shards if it["name"] == name)
    except ValueError:
        return "its proxy does not respond"

    check = shard.get("meeting_check") or {"result": "passed"}
    if check["result"] != "passed":
        return str(check.get("fault", "the meeting check has no result"))
    if (module := shard.get("module")) not in (None, "connected"):
        return f"the state of its shard module is {module}"
    return str(shard["why"]) if shard["state"] == "down" else ""
