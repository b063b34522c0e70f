"""The versions that the first machine's site has had.

The second machine accepts only a successor of its own version. The file lies beside the accounts, so that an old backup
or an empty disk takes it back together with them. A version ends with the time and the shard of the last
`keep`. The second also accepts any version with a later time.
"""

import hashlib
import json
import re
import time
from contextlib import suppress
from dataclasses import asdict, dataclass, field

from .. import files
from ..files import Entry, File
from . import site_files
from .archive import Entries

MAX_VERSIONS = 10_000

_FILE = "roompin-versions.json"
_SCRIPT = re.compile(r"^// BEGIN roompin-shard.*?^// END roompin-shard[^\n]*\n?", re.DOTALL | re.MULTILINE)


@dataclass
class History:
    versions: list[str] = field(default_factory=list)
    # The digest of the latest version's files.
    content: str = ""

    @staticmethod
    def load() -> "History":
        with suppress(KeyError, TypeError, ValueError):
            stored = json.loads(files.read_text(site_files.PROSODY_DATA / _FILE))
            return History(stored["versions"], stored["content"])
        return History()

    def record(self, entries: Entries, choice: str) -> None:
        """Adds a version if the files have changed, or if the operator has chosen those of a shard."""
        content = _hash(str(sorted((str(path), _hash(_describe(entry))) for path, entry in entries.items())))
        if content != self.content or choice:
            last = "".join(self.versions[-1:])
            suffix = f"{time.time_ns()}@{choice}" if choice else last.partition("@")[2]
            self.versions = [*self.versions[-MAX_VERSIONS:], f"{_hash(last + content)}@{suffix}"]
            self.content = content

    def save(self) -> None:
        if self != History.load():
            files.write(site_files.PROSODY_DATA / _FILE, File(json.dumps(asdict(self)), 0o600))


def is_overridden(version: str, versions: list[str]) -> bool:
    """Returns whether the operator has run `keep` since the second received `version`."""
    return _chosen_at("".join(versions[-1:])) > _chosen_at(version)


def is_lost(version: str, versions: list[str]) -> bool:
    """Returns whether the first machine has returned to a time before the second's `version`."""
    return version not in ("", *versions) and not is_overridden(version, versions)


def _chosen_at(version: str) -> int:
    match = re.search(r"@([0-9]{1,20})@", version)
    return int(match[1]) if match else 0


def digests(entries: Entries) -> dict[str, str]:
    return {str(path): digest(entry) for path, entry in entries.items()}


def digest(entry: Entry) -> str:
    """Ignores the page script, which each machine's package replaces and moves by itself."""
    return _hash(_SCRIPT.sub("", _describe(entry)).rstrip("\n"))


def _describe(entry: Entry) -> str:
    """Omits the owner, whose number differs between machines."""
    return f"{entry.mode} {entry.text}" if isinstance(entry, File) else str(entry)


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogateescape")).hexdigest()[:24]
