"""Edits of Jitsi's files, each with a comment that is sufficient to revert it.

Reverting needs no copy of the file, so it keeps all other changes. The comment also shows whether the edit itself was
changed. In that case only the comment is removed, and the edit belongs to the operator from then on.
"""

import re
import zlib
from collections.abc import Iterable
from dataclasses import dataclass

# The delimiters of a comment within a line. Lua's has a level, so that an operator can put `--[[ ]]` around it.
LUA = ("--[=[", "]=]")
JAVASCRIPT = ("/*", "*/")

_WITH_BREAK = ", with the line break above"
_CHECKSUM = rf"added by roompin-shard \((?P<checksum>[0-9a-f]{{8}})(?P<with_break>{_WITH_BREAK})?\)"
_ADDED_LINE = re.compile(rf"^(?P<line>.*)  (?:#|--|//) {_CHECKSUM}(?P<end>\r?\n|\Z)", re.MULTILINE)
_ADDED_PROPERTY = re.compile(rf"^# The next line was {_CHECKSUM}\r?\n(?P<line>[^\r\n]*)(?P<end>\r?\n|\Z)", re.MULTILINE)
_REPLACED_NUMBER = re.compile(r"(?<!\S)(?P<value>\S+)[ \t]*# roompin-shard set (?P<new>\d+), was (?P<old>\d+)")
_REPLACED_TEXT = re.compile(r"^(?P<line>.*)  # roompin-shard replaced `(?P<old>.+?)` with `(?P<new>.+?)`", re.MULTILINE)
_REPLACED_VALUES = [
    re.compile(rf" {re.escape(start)} roompin-shard set (?P<new>\S+), was (?P<old>.*?) {re.escape(end)}")
    for start, end in (LUA, JAVASCRIPT)
]


@dataclass(frozen=True)
class Edit:
    """Replaces the characters from `start` up to `end`."""

    start: int
    end: int
    text: str


def apply(text: str, edits: Iterable[Edit]) -> str:
    """Applies edits whose positions all refer to `text`. Insertions at one position keep their order."""
    parts = []
    position = 0
    for edit in sorted(edits, key=lambda edit: (edit.start, edit.end)):
        parts += [text[position : edit.start], edit.text]
        position = edit.end
    return "".join(parts) + text[position:]


def add_line(text: str, position: int, line: str, comment: str = "#") -> Edit:
    """Inserts a line at the start of a line or at the end of the text."""
    line_break, mark = _mark(text, position, line)
    return Edit(position, position, f"{line_break}{line}  {comment} {mark}\n")


def add_properties(text: str, lines: list[str]) -> Edit:
    """Appends lines to a Java properties file, in which a comment needs a line of its own."""
    added = ""
    for line in lines:
        line_break, mark = _mark(text + added, len(text + added), line)
        added += f"{line_break}# The next line was {mark}\n{line}\n"
    return Edit(len(text), len(text), added)


def can_replace(old: str, comment: tuple[str, str]) -> bool:
    """Returns whether a comment can hold this value."""
    return "\n" not in old and comment[1] not in old


def replace_value(start: int, old: str, new: str, comment: tuple[str, str]) -> Edit:
    """Replaces the literal `old` at `start` with `new`, which must contain no whitespace."""
    return Edit(start, start + len(old), f"{new} {comment[0]} roompin-shard set {new}, was {old} {comment[1]}")


def replace_number(start: int, old: str, new: int) -> Edit:
    """Replaces the number `old` at `start`, which a semicolon follows as the last code on a line of nginx's."""
    return Edit(start, start + len(f"{old};"), f"{new};  # roompin-shard set {new}, was {old}")


def replace_text(start: int, code: str, old: str, new: str) -> Edit:
    """Replaces `old` in `code`, which begins at `start` and is the last code on its line. Comments start with `#`."""
    return Edit(start, start + len(code), f"{code.replace(old, new, 1)}  # roompin-shard replaced `{old}` with `{new}`")


def revert(text: str) -> str:
    """Returns the text without any marked edit."""
    for pattern in (_ADDED_LINE, _ADDED_PROPERTY):
        for match in reversed(list(pattern.finditer(text))):
            before, after = text[: match.start()], text[match.end() :]
            if not _is_unchanged(match):
                text = before + match["line"] + match["end"] + after
            elif match["with_break"] and not after:
                text = before.removesuffix("\n")
            else:
                text = before + after

    for pattern in _REPLACED_VALUES:
        for match in reversed(list(pattern.finditer(text))):
            before, after = text[: match.start()], text[match.end() :]
            if before.endswith(match["new"]):
                before = before.removesuffix(match["new"]) + match["old"]
            text = before + after

    text = _REPLACED_TEXT.sub(lambda match: match["line"].replace(match["new"], match["old"], 1), text)
    return _REPLACED_NUMBER.sub(_earlier_number, text)


def line_before_revert(text: str, line: int) -> int:
    """Translates the number of a line in `revert(text)` to its number in `text`."""
    removed = [text.count("\n", 0, match.start()) + 1 for match in _ADDED_LINE.finditer(text) if _is_unchanged(match)]
    for match in _ADDED_PROPERTY.finditer(text):
        comment = text.count("\n", 0, match.start()) + 1
        removed += [comment, comment + 1] if _is_unchanged(match) else [comment]

    for number in sorted(removed):
        if number <= line:
            line += 1
    return line


def _mark(text: str, position: int, line: str) -> tuple[str, str]:
    """Returns the line break that must precede a new line, if any, and the text of its comment."""
    if position == 0 or text[position - 1] == "\n":
        return "", f"added by roompin-shard ({_checksum(line)})"
    return "\n", f"added by roompin-shard ({_checksum(line)}{_WITH_BREAK})"


def _earlier_number(match: re.Match[str]) -> str:
    return f"{match['old']};" if match["value"] == f"{match['new']};" else match["value"]


def _is_unchanged(match: re.Match[str]) -> bool:
    return match["checksum"] == _checksum(match["line"])


def _checksum(line: str) -> str:
    return f"{zlib.crc32(line.strip().encode(errors='surrogateescape')):08x}"
