"""The versions that the first machine's site has had.

The second machine accepts only a successor of its own version. The file lies beside the accounts, so that an old backup
or an empty disk takes it back together with them.
"""

import hashlib
import json
import re
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

from .. import files
from ..files import Entry, File
from .archive import Entries

MAX_VERSIONS = 10_000

_SCRIPT = re.compile(r"^// BEGIN roompin-shard.*?^// END roompin-shard[^\n]*\n?", re.DOTALL | re.MULTILINE)


@dataclass
class History:
    versions: list[str] = field(default_factory=list)
    # The digest of the latest version's files.
    content: str = ""
    # The packages' files that have ever differed. They are still sent, so that their restoration arrives too.
    replaced: list[str] = field(default_factory=list)

    @staticmethod
    def load(path: Path) -> "History":
        file = files.read(path)
        with suppress(TypeError, ValueError):
            return History(**json.loads(file.text if isinstance(file, File) else ""))
        return History()

    def record(self, entries: Entries) -> None:
        """Adds a version if the files have changed."""
        content = _hash(str(sorted((str(path), _hash(_describe(entry))) for path, entry in entries.items())))
        if content != self.content:
            self.versions = [*self.versions[-MAX_VERSIONS:], _hash(str(self.versions[-1:]) + content)]
            self.content = content

    def to_file(self) -> File:
        return File(json.dumps(asdict(self)), 0o600)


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
