"""The commands `setup` and `undo`. Each plans all of its changes, commits them together, and then restarts services."""

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from . import files, report, services
from .files import Change
from .problem import Problem, Refusal
from .shard import OWN_NGINX_FILE, Shard
from .state import STATE_FILE, State
from .steps import (
    bridge,
    certificate,
    client_address,
    connections,
    jigasi,
    link,
    module,
    rejoin,
    turn,
)
from .workspace import Workspace


@dataclass(frozen=True)
class Mode:
    dry_run: bool
    restart: bool


def setup(state: State, keys: list[str] | None, mode: Mode, *, use_conf_avail: bool) -> None:
    shard = Shard(state.options)
    plan(shard, state, keys, use_conf_avail=use_conf_avail)
    changes = shard.workspace.changes()
    state.edited_paths = shard.workspace.edited_paths()
    state.changed_at |= _changed_now(changes)

    if not mode.dry_run:
        _commit_setup(changes, state, module.key_path(shard))

    # Prosody loads the module only when it starts, so an installation or upgrade of the package counts as a change.
    prosody_changed_at = max(state.changed_at.get(services.PROSODY, 0), services.module_installed_at())
    _finish(changes, shard.notes, {**state.changed_at, services.PROSODY: prosody_changed_at}, mode)


def plan(shard: Shard, state: State, keys: list[str] | None, *, use_conf_avail: bool = False) -> None:
    """Runs all steps, so that the operator learns of every problem at once."""
    steps: dict[str, Callable[[Shard], None]] = {
        # The later steps must see the file that Prosody will read.
        "link": lambda shard: link.plan(shard, discard_differences=use_conf_avail),
        "module": module.check_loader,
        "key": lambda shard: module.plan_key(shard, state, keys),
        "client-address": client_address.plan,
        "connections": connections.plan,
        "bridge": bridge.plan,
        "turn": turn.plan,
        "rejoin": rejoin.plan,
        "jigasi": jigasi.plan,
        "certificate": certificate.report,
    }
    # Without a domain, no step can run.
    _ = shard.domain

    failed_steps: dict[str, list[str]] = {}
    for name, step in steps.items():
        if name in shard.options.skipped:
            continue
        try:
            step(shard)
        except Problem as problem:
            failed_steps.setdefault(str(problem), []).append(name)
    if failed_steps:
        raise Refusal(failed_steps)

    if shard.options.skipped:
        shard.notes.append(f"These steps are left to you, because of --skip: {', '.join(shard.options.skipped)}.")
    shard.workspace.revert(state.edited_paths)
    shard.workspace.put(shard.etc / OWN_NGINX_FILE, shard.own_nginx_file(), services.NGINX)


def _commit_setup(changes: list[Change], state: State, key: Path) -> None:
    with_nginx = any(change.service == services.NGINX for change in changes)
    # The repair of the link may replace a file that Prosody rejects.
    repairs_link = any(isinstance(change.after, files.Link) for change in changes)
    if not repairs_link and (error := services.validation_error(with_nginx=with_nginx)):
        raise Refusal({f"Correct the present configuration first. {error}": []})

    def validate() -> None:
        if error := services.validation_error(with_nginx=with_nginx):
            raise Problem(f"The new configuration was rejected. {error}")
        if not services.prosody_can_read(key):
            raise Problem(
                f"Prosody cannot read {key}. Give the file the group prosody and the mode 640, and let that group "
                f"enter its directory."
            )

    # The state is written first, so that `undo` also works after a power failure in the middle.
    stored = Change(STATE_FILE, files.read(STATE_FILE), state.to_file())
    STATE_FILE.parent.mkdir(mode=0o700, exist_ok=True)
    _commit([stored, *changes] if stored.before != stored.after else changes, validate)


def undo(state: State, mode: Mode) -> None:
    workspace = Workspace()
    workspace.revert(state.edited_paths)
    workspace.put(Path("/etc") / OWN_NGINX_FILE, None, services.NGINX)
    note = module.undo_key(workspace, state.key) if state.key else None
    changes = workspace.changes()

    if not mode.dry_run:
        _commit_undo(changes)
    _finish(changes, [note] if note else [], _changed_now(changes), mode)


def _commit_undo(changes: list[Change]) -> None:
    with_nginx = any(change.service == services.NGINX for change in changes)
    # An unrelated fault must not keep the operator from undoing the changes, or from removing the package.
    was_valid = bool(changes) and services.validation_error(with_nginx=with_nginx) is None

    def validate() -> None:
        if was_valid and (error := services.validation_error(with_nginx=with_nginx)):
            raise Problem(f"The configuration does not work without the changes of `setup`. {error}")

    _commit([*changes, Change(STATE_FILE, files.read(STATE_FILE), None)], validate)


def _commit(changes: list[Change], validate: Callable[[], None]) -> None:
    try:
        files.commit(changes, validate)
    except Problem as problem:
        raise Refusal({str(problem): []}) from problem
    finally:
        # This fails unless the directory is empty.
        with suppress(OSError):
            STATE_FILE.parent.rmdir()


def _changed_now(changes: list[Change]) -> dict[str, float]:
    return {change.service: time.time() for change in changes if change.service}


def _finish(changes: list[Change], notes: list[str], changed_at: dict[str, float], mode: Mode) -> None:
    """Reports the result, and restarts the services or names them."""
    for change in changes:
        print("\n".join(report.diff(change)) if mode.dry_run else report.summary(change))
    if not changes:
        print("No file needs a change.")
    for note in notes:
        print("\n" + report.paragraph("note", note))

    units = services.outdated(changed_at)
    if units and mode.restart and not mode.dry_run:
        services.restart(units)
        print()
        for command in services.restart_commands(units):
            print(f"Ran: {' '.join(command)}")
    elif units:
        print("\nStill to be run, for the changes to take effect:")
        for command in services.restart_commands(units):
            print(f"  sudo {' '.join(command)}")
        if units != [services.NGINX]:
            print("A restart interrupts the shard's meetings, so drain it first if it is in use.")

    if mode.dry_run:
        print("\nThis was a dry run. Nothing was changed.")
