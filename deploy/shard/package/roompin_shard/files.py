"""Reads and replaces directory entries, and changes several of them as one transaction."""

import os
import signal
import stat
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from .problem import Problem

_INTERRUPTS = {signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM}


@dataclass(frozen=True)
class File:
    text: str = field(repr=False)
    mode: int = 0o644
    uid: int = 0
    gid: int = 0
    # Extended attributes, which include access control lists.
    attributes: tuple[tuple[str, bytes], ...] = ()


@dataclass(frozen=True)
class Link:
    target: str


Entry = File | Link | None


@dataclass(frozen=True)
class Change:
    path: Path
    before: Entry
    after: Entry
    # The service that reads the entry only when it starts or reloads, or an empty string.
    service: str = ""
    is_secret: bool = False


def read(path: Path) -> Entry:
    """Reads an entry without following a link. Bytes that are not UTF-8 survive a later `write`."""
    try:
        status = path.lstat()
    except FileNotFoundError:
        return None

    if stat.S_ISLNK(status.st_mode):
        return Link(os.readlink(path))
    if not stat.S_ISREG(status.st_mode):
        raise Problem(f"{path} is not a regular file.")

    attributes: tuple[tuple[str, bytes], ...] = ()
    with suppress(OSError):
        attributes = tuple((name, os.getxattr(path, name)) for name in sorted(os.listxattr(path)))
    text = path.read_bytes().decode(errors="surrogateescape")
    return File(text, stat.S_IMODE(status.st_mode), status.st_uid, status.st_gid, attributes)


def read_text(path: Path) -> str:
    """Returns the text of a file that is only inspected, or an empty string if it does not exist."""
    try:
        return path.read_text(encoding="utf-8", errors="replace")
    except FileNotFoundError:
        return ""


def write(path: Path, entry: Entry) -> None:
    """Replaces an entry in one step, because a service may be reading it."""
    if entry is None:
        path.unlink(missing_ok=True)
        return

    # The `include` directives of nginx and Prosody skip names that start with a dot.
    descriptor, temporary = tempfile.mkstemp(prefix=".roompin-", dir=path.parent)
    try:
        with open(descriptor, "wb") as file:
            if isinstance(entry, Link):
                os.unlink(temporary)
                os.symlink(entry.target, temporary)
            else:
                file.write(entry.text.encode(errors="surrogateescape"))
                file.flush()
                os.fchown(descriptor, entry.uid, entry.gid)
                os.fchmod(descriptor, entry.mode)
                for name, value in entry.attributes:
                    os.setxattr(descriptor, name, value)
                os.fsync(descriptor)
        os.replace(temporary, path)
    finally:
        Path(temporary).unlink(missing_ok=True)


def commit(changes: list[Change], validate: Callable[[], None]) -> None:
    """Makes all changes and calls `validate`. If anything fails, restores all entries and raises the error."""
    done: list[Change] = []
    with _deferred_interrupts():
        try:
            for change in changes:
                if read(change.path) != change.before:
                    raise Problem(f"Another program changed {change.path} just now. Run the command again.")
                _write_change(change)
                done.append(change)
            validate()
        except BaseException:
            _roll_back(done)
            raise


def _write_change(change: Change) -> None:
    try:
        if change.after:
            _create_directory(change.path.parent, change.after)
        write(change.path, change.after)
    except OSError as error:
        raise Problem(f"Cannot write {change.path}: {error.strerror}.") from error


def _create_directory(path: Path, content: Entry) -> None:
    """Creates a directory and its parents for the owner of a file. Prosody must be able to add accounts."""
    if path.exists():
        return

    _create_directory(path.parent, content)
    path.mkdir()
    path.chmod(0o755)
    if isinstance(content, File):
        os.chown(path, content.uid, content.gid)


class RollbackFailed(Exception):
    """Some files keep their new content although the transaction failed."""


def _roll_back(done: list[Change]) -> None:
    failures = []
    for change in reversed(done):
        try:
            write(change.path, change.before)
        except OSError as error:
            failures.append(f"{change.path} ({error.strerror})")
    if failures:
        raise RollbackFailed(", ".join(failures))


@contextmanager
def _deferred_interrupts() -> Iterator[None]:
    """Keeps Ctrl-C or a lost SSH connection from ending the process in the middle of a transaction."""
    previous = signal.pthread_sigmask(signal.SIG_BLOCK, _INTERRUPTS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous)
