"""Formats changes and messages for the operator."""

import difflib
import re
import textwrap
from pathlib import Path

from .files import Change, File, Link

MAX_WIDTH = 100
MANUAL_DIRECTORY = "/usr/share/doc/roompin/"
MANUAL_URL = "https://github.com/roompin/roompin/blob/HEAD/docs/"

# Lines near an edit can contain Jitsi's own secrets, and a diff may end up in a log or in a bug report.
_SECRET = re.compile(
    r"""((?:secret|pass(?:word)?|pwd|credential)["']?[ \t]*[=:][ \t]*)(?!true\b|false\b)("[^"]*"|'[^']*'|\S+)""",
    re.IGNORECASE,
)


def summary(change: Change) -> str:
    if change.after is None:
        return f"remove {change.path}"
    if isinstance(change.after, Link):
        return f"link   {change.path} -> {change.after.target}"
    return f"{'create' if change.before is None else 'edit  '} {change.path}"


def diff(change: Change) -> list[str]:
    if change.is_secret:
        return [f"{summary(change)} (the content is secret)"]
    if isinstance(change.after, Link):
        return [summary(change)]

    entries = (change.before, change.after)
    before, after = (entry.text.splitlines() if isinstance(entry, File) else [] for entry in entries)
    old_name, new_name = (str(change.path) if entry else "/dev/null" for entry in entries)
    lines = difflib.unified_diff(before, after, old_name, new_name, n=2, lineterm="")
    return [_SECRET.sub(r"\1(hidden)", line) for line in lines]


def with_links(message: str) -> str:
    """Replaces each `docs/PAGE` with the installed page, or with its URL if this machine has no manual."""
    is_installed = Path(MANUAL_DIRECTORY, "alerts.md").exists()
    return re.sub(r"(?<![^ (])docs/", MANUAL_DIRECTORY if is_installed else MANUAL_URL, message)


def paragraph(label: str, message: str) -> str:
    """Wraps the first line of a message without breaking a `command`. Further lines are another program's output."""
    first, *output = message.split("\n")
    first = re.sub("`[^`]*`", lambda command: command[0].replace(" ", "\0"), f"{label}: {with_links(first)}")
    lines = textwrap.wrap(first, MAX_WIDTH, subsequent_indent="  ", break_long_words=False, break_on_hyphens=False)
    return "\n".join(lines + [f"  {line}" for line in output]).replace("\0", " ")
