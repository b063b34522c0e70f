"""Collects the changes of a command in memory.

The steps see each file without the edits of an earlier run, and make all of their edits again. A second run therefore
has the same result, and an edit that is no longer wanted disappears.
"""

import os
from dataclasses import dataclass, field, replace
from pathlib import Path

from . import files, marks
from .files import Change, Entry, File, Link
from .problem import Problem


@dataclass(eq=False)
class Source:
    """A configuration file. All positions refer to `text`, which has no marked edits."""

    path: Path
    file: File
    text: str
    service: str = ""
    edits: list[marks.Edit] = field(default_factory=list)
    # The paths under which it was opened. They differ from `path` if they are links.
    names: set[Path] = field(default_factory=set)

    def where(self, position: int) -> str:
        """Returns `PATH:LINE`, with the line that the operator sees in the file."""
        line = self.text.count("\n", 0, position) + 1
        return f"{self.path}:{marks.line_before_revert(self.file.text, line)}"

    def edit(self, edit: marks.Edit) -> None:
        # A file that is included twice is visited twice.
        if edit not in self.edits:
            self.edits.append(edit)

    def result(self) -> str:
        return marks.apply(self.text, self.edits)


class Workspace:
    def __init__(self) -> None:
        self._sources: dict[Path, Source] = {}
        self._entries: dict[Path, Change] = {}

    def open(self, name: Path, service: str = "") -> Source:
        """Returns the file that `name` will lead to once the staged links exist."""
        staged = self._entries.get(name)
        if staged and isinstance(staged.after, Link):
            path = Path(os.path.realpath(staged.after.target))
        else:
            path = Path(os.path.realpath(name))

        if path not in self._sources:
            file = files.read(path)
            if not isinstance(file, File):
                raise Problem(f"{name} does not exist, or is a broken link.")
            self._sources[path] = Source(path, file, marks.revert(file.text), service)
        self._sources[path].names.add(name)
        return self._sources[path]

    def revert(self, edited_paths: dict[str, str]) -> None:
        """Opens the files that an earlier run has edited, so that its edits disappear unless a step repeats them."""
        for name, service in edited_paths.items():
            if os.path.exists(name):
                self.open(Path(name), service)

    def put(self, path: Path, entry: Entry, service: str = "", *, is_secret: bool = False) -> None:
        """Creates, replaces or removes a whole entry."""
        self._entries[path] = Change(path, files.read(path), entry, service, is_secret)

    def edited_paths(self) -> dict[str, str]:
        """Returns each path under which `undo` must look for marked edits, with its service."""
        edited = [source for source in self._sources.values() if source.edits]
        return {str(path): source.service for source in edited for path in sorted({source.path, *source.names})}

    def lacking_edits(self) -> list[str]:
        """Returns the files that do not contain each of their edits yet."""
        sources = self._sources.values()
        return [str(it.path) for it in sources if any(edit.text.strip() not in it.file.text for edit in it.edits)]

    def changes(self) -> list[Change]:
        changes = [
            Change(path, source.file, replace(source.file, text=source.result()), source.service)
            for path, source in self._sources.items()
            if path not in self._entries
        ]
        changes += self._entries.values()
        return [change for change in changes if change.before != change.after]
