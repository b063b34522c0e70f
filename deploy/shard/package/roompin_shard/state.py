"""What `setup` remembers for a later run and for `undo`."""

import fcntl
import json
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path

from . import files
from .files import File
from .options import LocalProxy, Options
from .problem import Problem

STATE_FILE = Path("/var/lib/roompin-shard/state.json")
LOCK_FILE = Path("/run/roompin-shard.lock")


@dataclass
class InstalledKey:
    path: str
    # The SHA-256 of the file that `setup` wrote.
    digest: str
    # The file that it replaced.
    previous: File | None


@dataclass
class State:
    options: Options = field(default_factory=Options)
    edited_paths: dict[str, str] = field(default_factory=dict)
    key: InstalledKey | None = None
    # The Unix time at which each service's configuration was last changed.
    changed_at: dict[str, float] = field(default_factory=dict)
    # The key of what the first machine sends. Unlike the proxy's keys, only root can read it.
    pair_key: str = field(default="", repr=False)
    # On the second machine: the latest version of the first that it has.
    version: str = ""
    # The digest of each file as it arrived on the second machine, or as it has last worked on the first.
    received: dict[str, str] = field(default_factory=dict)

    def to_file(self) -> File:
        return File(json.dumps(asdict(self), indent=2, sort_keys=True) + "\n", 0o600)


@contextmanager
def lock(timeout: float) -> Iterator[None]:
    """Waits for up to `timeout` seconds until no other command, and no update of the service, is running."""
    deadline = time.monotonic() + timeout
    with open(LOCK_FILE, "w", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
        while True:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except BlockingIOError as error:
                if time.monotonic() > deadline:
                    raise Problem("Another roompin-shard is running.") from error
                time.sleep(0.1)
        yield


def load() -> State:
    text = files.read_text(STATE_FILE)
    if not text:
        return State()

    try:
        stored = json.loads(text)
        state = State(Options(**stored["options"]), stored["edited_paths"], None, stored["changed_at"])
        state.pair_key = stored.get("pair_key", "")
        state.version, state.received = stored.get("version", ""), stored.get("received", {})
        if local := stored["options"].get("local"):
            state.options.local = LocalProxy(**local)
        if key := stored["key"]:
            old = key["previous"]
            previous = File(old["text"], old["mode"], old["uid"], old["gid"]) if old else None
            state.key = InstalledKey(key["path"], key["digest"], previous)
    except (KeyError, TypeError, ValueError) as error:
        raise Problem(f"{STATE_FILE} is damaged ({error}). Remove it, and run `setup` with all options.") from error
    return state
