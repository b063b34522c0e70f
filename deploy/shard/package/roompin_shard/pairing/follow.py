"""Decides which of the first machine's changes the second makes by itself, and makes them."""

import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from .. import commands, options, report, services
from ..commands import Mode
from ..files import Change, File
from ..problem import Problem, Refusal
from ..shard import Shard
from ..state import State
from ..steps import link
from . import archive, history, own_files, site_files
from .archive import Entries
from .commands import backup, install, own_only
from .invitation import Invitation

REPEAT = "repeat 'roompin-shard invite' on the first machine and 'roompin-shard join' on the second"
_SAVED_EDITS = "roompin-edits-{}.tgz"
# Seconds before the same files are tried again. Each attempt puts them in place for a moment.
RETRY_DELAY = 300


@dataclass(frozen=True)
class Finding:
    cause: str
    cure: str
    # Whether the accounts may differ. Only one machine then gets new rooms.
    is_critical: bool = False


@dataclass
class Rejection:
    """The last changes that a program has rejected."""

    changes: list[Change] | None = None
    error: str = ""
    expires: float = 0


def follow(state: State, offer: Invitation, received: Entries, rejection: Rejection) -> Iterator[Finding]:
    """Applies what is safe to apply, and yields each difference that remains."""
    shard = Shard(state.options)
    if misplaced := site_files.misplaced(shard, received):
        raise Problem(*misplaced)

    received = site_files.with_own_certificate(shard, received)
    changes = site_files.changes(shard, received)
    yield from _compare_uncopied(shard, offer)

    choose = (
        f"Only one machine gets new rooms until you choose whose accounts and settings to keep. On the first machine, "
        f"run 'sudo roompin-shard keep {offer.sender_name}' or 'sudo roompin-shard keep {offer.name}'."
    )
    is_overridden = history.is_overridden(state.version, offer.versions)
    if options.FOLLOW in offer.skipped + state.options.skipped and not is_overridden:
        yield from _differences(changes, "Copying is turned off, so make the same change on both machines.")
        return
    if changes and not is_overridden and (doubt := _doubt(state, offer, changes)):
        yield Finding(f"it does not follow the first machine, {doubt}: {_names(changes)}", choose, is_critical=True)
        return

    # An account that has changed only here stays so until the operator chooses the first machine's.
    accounts = [it for it in changes if site_files.is_account(it.path)]
    settings = [it for it in changes if it not in accounts]
    is_decided = is_overridden and offer.versions[-1].endswith(f"@{offer.sender_name}")
    if disputed := [it for it in accounts if not is_decided and _has_changed_here(state, it)]:
        yield Finding(f"accounts were changed only there: {_names(disputed)}", choose, is_critical=True)

    own = own_only(shard, state, settings)
    yield from _differences(own, "Make the same change on the first machine, or undo it on the second.")

    foreign = [it for it in settings if it not in own and not may_write(shard, state, it.path)]
    yield from _differences(foreign, f"To copy a file outside the site's directories, {REPEAT}.")

    # A configuration that has to wait must not hold up the accounts.
    accounts = [it for it in accounts if it not in disputed]
    saved = backup(changes) if is_overridden else _save_edits(shard, state, accounts)
    updated = _after(state, offer, received, waiting=disputed + settings)
    commands.commit_with_state(updated, saved + accounts, lambda: None)
    _log(saved + accounts)

    settings = [it for it in settings if it not in own + foreign]
    if obstacles := [*(offer.differences if settings else []), *offer.obstacles(shard)]:
        yield from (Finding("it receives only the accounts of the first machine", it) for it in obstacles)
        settings = [it for it in settings if it.path in site_files.credentials(shard)]

    updated = _after(state, offer, received, waiting=[it for it in changes if it not in accounts + settings])
    if not offer.differences and not obstacles:
        updated.options = offer.options(state.options.public_host)
    if not settings and updated.options == state.options:
        return

    if settings != rejection.changes or time.monotonic() > rejection.expires:
        try:
            _log(install(updated, _save_edits(shard, state, settings) + settings, Mode(), is_unattended=True).changes)
            return
        except (Problem, Refusal) as error:
            rejection.changes = settings
            rejection.error = " ".join(" ".join(error.args).removeprefix(commands.INVALID_BEFORE).split())
            rejection.expires = time.monotonic() + RETRY_DELAY

    cure = f"If the error is in one of these waiting files, correct it on the first machine: {_names(settings)}."
    yield Finding(f"it keeps its last good configuration, because the new one is rejected: {rejection.error}", cure)


def pending_work(changed_at: dict[str, float]) -> Iterator[Finding]:
    """Yields what the operator still has to do after earlier changes."""
    if units := services.outdated(changed_at):
        command = " && ".join(f"sudo {' '.join(it)}" for it in services.restart_commands(units))
        cure = f"Run '{command}' there. That silences meetings for a moment."
        yield Finding(f"a change waits for a restart of {', '.join(units)}", cure)

    if saved := sorted(link.BACKUPS.glob(_SAVED_EDITS.format("*"))):
        paths = _list(sorted({path for file in saved[-20:] for path in archive.unpack(file.read_bytes())}))
        cure = f"Make changes on the first machine. Then delete the saved edits, {link.BACKUPS}/roompin-edits-*."
        yield Finding(f"files that were edited or deleted there have been replaced: {paths}", cure)


def _doubt(state: State, offer: Invitation, changes: list[Change]) -> str:
    """Returns the reason why the first machine may have lost data, if there is one."""
    if not state.version:
        return "because these files differed before copying began"
    if history.is_lost(state.version, offer.versions):
        return "which has returned to an earlier state"

    deleted = [it.path for it in changes if not it.after and site_files.is_account(it.path)]
    for directory in {path.parent for path in deleted}:
        if 1 < len(list(directory.glob("*.dat"))) == sum(path.parent == directory for path in deleted):
            return "which has lost all accounts of a domain"
    return ""


def _has_changed_here(state: State, account: Change) -> bool:
    received = state.received.get(str(account.path))
    if not account.before or not received:
        return bool(received) or not account.after

    # Jitsi's packages may register the services' accounts again, which changes only their hashes.
    is_service = account.path.match("auth%2e*/accounts/*")
    return not is_service and history.digest(account.after) == received != history.digest(account.before)


def _log(changes: list[Change]) -> None:
    for change in changes:
        print(report.summary(change))


def may_write(shard: Shard, state: State, path: Path) -> bool:
    """The operator's `join` may have added other files to the site."""
    return site_files.is_in_site(shard, path) or str(path) in state.received


def _after(state: State, offer: Invitation, received: Entries, waiting: list[Change]) -> State:
    """Returns the state in which all files have arrived, apart from the waiting ones."""
    paths = {str(change.path) for change in waiting}
    digests = {path: digest for path, digest in history.digests(received).items() if path not in paths}
    digests |= {path: digest for path, digest in state.received.items() if path in paths}
    return replace(state, version=offer.versions[-1], received=digests, changed_at=dict(state.changed_at))


def _save_edits(shard: Shard, state: State, changes: list[Change]) -> list[Change]:
    """Returns a backup of those files that are neither as they were received, nor as a package has installed them."""
    edited: Entries = {}
    for change in changes:
        # A deleted file is saved as an empty one.
        if not change.before and str(change.path) in state.received:
            edited[change.path] = File("")
        if not change.before or change.path in site_files.certificate_paths(shard):
            continue

        is_received = history.digest(site_files.shared_part(change.before)) == state.received.get(str(change.path))
        if not is_received and not own_files.is_as_installed(shard, change.path):
            edited[change.path] = change.before

    path = link.BACKUPS / _SAVED_EDITS.format(time.time_ns())
    return [Change(path, None, archive.pack(edited), is_secret=True)] if edited else []


def _compare_uncopied(shard: Shard, offer: Invitation) -> Iterator[Finding]:
    ours = site_files.uncopied(shard)
    if paths := sorted({path for path, _ in ours.items() ^ offer.uncopied.items()}):
        cure = f"They are too large, or outside the site's directories. {site_files.COPY_YOURSELF}"
        yield Finding(f"these files differ from the first machine's, and are not copied: {_list(paths)}", cure)


def _differences(changes: list[Change], cure: str) -> Iterator[Finding]:
    if changes:
        # Two hashes of one password differ too.
        is_critical = any(site_files.is_account(it.path) and not (it.before and it.after) for it in changes)
        yield Finding(f"these files differ from the first machine's: {_names(changes)}", cure, is_critical)


def _names(changes: list[Change]) -> str:
    return _list([change.path for change in changes])


def _list(paths: list[Path] | list[str]) -> str:
    return ", ".join(map(str, paths[:5])) + (f" and {len(paths) - 5} more" if paths[5:] else "")
