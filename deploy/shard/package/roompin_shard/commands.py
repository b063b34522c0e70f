"""The commands `setup` and `undo`. Each plans all of its changes, commits them together, and then restarts services."""

import time
from collections.abc import Callable
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path

from . import files, old_layout, report, services, system
from .files import Change
from .problem import Problem, Refusal
from .shard import Shard
from .state import STATE_FILE, State
from .steps import (
    access_rules,
    bridge,
    client_address,
    connections,
    front,
    jigasi,
    link,
    module,
    rejoin,
    renewal,
    turn,
    websocket,
    xmpp_clients,
)
from .switch import Switch

INVALID_BEFORE = "Correct the present configuration first."


@dataclass(frozen=True)
class Mode:
    dry_run: bool = False
    restart: bool = False
    use_conf_avail: bool = False


@dataclass(frozen=True)
class Outcome:
    changes: list[Change]
    notes: list[str]
    # The Unix time at which each service's configuration was last changed.
    changed_at: dict[str, float]
    # The services that have already loaded their changes.
    switched: list[str] = field(default_factory=list)


def setup(shard: Shard, state: State, keys: list[str] | None, mode: Mode) -> None:
    switch = Switch(shard.domain) if state.options.local else None
    with switch.reverting() if switch else nullcontext():
        outcome = apply(shard, state, keys, mode, switch, [])
    finish(outcome, mode)


def apply(
    shard: Shard, state: State, keys: list[str] | None, mode: Mode, switch: Switch | None, copies: list[Change]
) -> Outcome:
    """Makes the changes of `setup`. `copies` are those that `join` has just made."""
    plan(shard, state, keys, mode)
    changes = shard.workspace.changes()
    state.edited_paths = shard.workspace.edited_paths()
    state.changed_at |= changed_now(changes)

    # Prosody loads the module only when it starts, so an installation or upgrade of the package counts as a change.
    prosody_changed_at = max(state.changed_at.get(services.PROSODY, 0), services.module_installed_at())
    changed_at = {**state.changed_at, services.PROSODY: prosody_changed_at}

    def activate() -> None:
        if switch:
            # Neither reload interrupts a meeting, and the two must agree on their ports.
            reloads = [unit for unit in (services.NGINX, services.PROXY) if unit in changed_now(copies + changes)]
            switch.to_proxy(list(dict.fromkeys(reloads + (services.outdated(changed_at) if mode.restart else []))))

    if not mode.dry_run:
        _commit_setup(changes, state, module.key_path(shard), activate)

    copied = {copy.path for copy in copies}
    listed = copies + [change for change in changes if change.path not in copied]
    return Outcome(listed, shard.notes, changed_at, switch.units if switch else [])


def plan(shard: Shard, state: State, keys: list[str] | None, mode: Mode) -> None:
    """Runs all steps, so that the operator learns of every problem at once."""
    steps: dict[str, Callable[[Shard], None]] = {
        # The later steps must see the file that Prosody will read.
        "link": lambda shard: link.plan(shard, discard_differences=mode.use_conf_avail),
        "module": module.check_loader,
        "key": lambda shard: module.plan_key(shard, state, keys),
        "client-address": client_address.plan,
        "access-rules": access_rules.plan,
        "connections": connections.plan,
        "websocket": lambda shard: websocket.plan(shard, may_restart=mode.restart),
        "bridge": bridge.plan,
        "turn": turn.plan,
        "rejoin": rejoin.plan,
        "jigasi": jigasi.plan,
        "xmpp-clients": xmpp_clients.plan,
        "renewal": renewal.plan,
    }
    if shard.options.local:
        steps["front"] = front.plan

    # Without a domain, no step can run.
    _ = shard.domain

    failed_steps: dict[str, list[str]] = {}
    for name, step in steps.items():
        if name in shard.options.skipped:
            continue
        try:
            step(shard)
        except Problem as problem:
            for message in problem.args:
                failed_steps.setdefault(message, []).append(name)
    if failed_steps:
        raise Refusal(failed_steps)

    if shard.options.skipped:
        shard.notes.append(f"These steps are left to you, because of --skip: {', '.join(shard.options.skipped)}.")
    _replace_earlier_run(shard, state)


def _replace_earlier_run(shard: Shard, state: State) -> None:
    shard.workspace.revert(state.edited_paths)
    old_layout.remove_certificates(shard)
    for path, file in shard.generated_files().items():
        shard.workspace.put(path, file, services.NGINX)


def _commit_setup(changes: list[Change], state: State, key: Path, activate: Callable[[], None]) -> None:
    # `join` has already copied files that nginx must accept.
    with_nginx = bool(state.options.local) or any(change.service == services.NGINX for change in changes)
    # The repair of the link may replace a file that Prosody rejects.
    repairs_link = any(isinstance(change.after, files.Link) for change in changes)
    if not repairs_link and (error := services.validation_error(with_nginx=with_nginx)):
        raise Refusal({f"{INVALID_BEFORE} {error}": []})

    def validate() -> None:
        if error := services.validation_error(with_nginx=with_nginx):
            raise Problem(f"The new configuration was rejected. {error}")
        if not services.prosody_can_read(key):
            raise Problem(
                f"Prosody cannot read {key}. Give the file the group prosody and the mode 640, and let that group "
                f"enter its directory."
            )
        if state.options.local and (error := services.proxy_error()):
            raise Problem(error)
        activate()

    commit_with_state(state, changes, validate)
    if state.options.local:
        # The service itself gets here too, and must not cancel a stop that waits for it.
        system.run("systemctl", "start", "--no-block", "--job-mode=fail", "roompin-follow")


def commit_with_state(state: State, changes: list[Change], validate: Callable[[], None]) -> None:
    # The state is written first, so that `undo` also works after a power failure in the middle.
    stored = Change(STATE_FILE, files.read(STATE_FILE), state.to_file())
    STATE_FILE.parent.mkdir(mode=0o700, exist_ok=True)
    commit([stored, *changes] if stored.before != stored.after else changes, validate)


def undo(state: State, mode: Mode) -> None:
    chosen = state.options
    if chosen.peer:
        raise Problem(
            f"Each room could then exist both here and on {chosen.peer}. Remove one machine's DNS record, wait until "
            f"it has expired, and run `sudo roompin-shard setup --alone` here."
        )

    shard = Shard(chosen)
    _replace_earlier_run(shard, state)
    if state.key and (note := module.undo_key(shard.workspace, state.key)):
        shard.notes.append(note)
    changes = shard.workspace.changes()

    # Jitsi may already have been removed.
    with suppress(Problem):
        if chosen.name:
            renewal.report_missing(shard)

    switch = Switch(chosen.domain) if chosen.local else None
    changed_at = changed_now(changes)
    if not mode.dry_run:
        with switch.reverting() if switch else nullcontext():
            _commit_undo(changes, switch)
    finish(Outcome(changes, shard.notes, changed_at, switch.units if switch else []), mode)


def _commit_undo(changes: list[Change], switch: Switch | None) -> None:
    with_nginx = any(change.service == services.NGINX for change in changes)
    # An unrelated fault must not keep the operator from undoing the changes, or from removing the package.
    was_valid = bool(changes) and services.validation_error(with_nginx=with_nginx) is None

    def validate() -> None:
        if was_valid and (error := services.validation_error(with_nginx=with_nginx)):
            raise Problem(f"The configuration does not work without the changes of `setup`. {error}")
        if switch:
            switch.to_plain_jitsi()

    commit([*changes, Change(STATE_FILE, files.read(STATE_FILE), None)], validate)


def commit(changes: list[Change], validate: Callable[[], None]) -> None:
    try:
        files.commit(changes, validate)
    except Problem as problem:
        raise Refusal({message: [] for message in problem.args}) from problem
    finally:
        # This fails unless the directory is empty.
        with suppress(OSError):
            STATE_FILE.parent.rmdir()


def changed_now(changes: list[Change]) -> dict[str, float]:
    return {change.service: time.time() for change in changes if change.service}


def finish(outcome: Outcome, mode: Mode) -> None:
    """Reports the result, and restarts the services or names them."""
    for change in outcome.changes:
        print("\n".join(report.diff(change)) if mode.dry_run else report.summary(change))
    if not outcome.changes:
        print("No file needs a change.")
    for note in outcome.notes:
        print("\n" + report.paragraph("note", note))

    if outcome.switched:
        print(f"\nThe changes have taken effect for: {', '.join(outcome.switched)}.")

    units = [unit for unit in services.outdated(outcome.changed_at) if unit not in outcome.switched]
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
