"""The commands `invite`, for the first machine, and `join`, for the second."""

import os
import time
from dataclasses import replace
from pathlib import Path

from .. import commands, files, network
from ..commands import Mode, Outcome
from ..files import Change, File
from ..problem import Problem, Refusal
from ..proxy_config import MESH_PORT, ProxyConfig
from ..shard import Shard
from ..state import State
from ..steps import link, module, renewal
from ..switch import Switch
from . import archive, invitation, site_files
from .invitation import Invitation

INVITATION_FILE = "roompin-invitation.tgz"


def invite(state: State, address: str, output: Path, mode: Mode) -> None:
    local = state.options.local
    if local is None:
        raise Problem("This machine has no proxy of its own. Run `roompin-proxy init DOMAIN` and `setup` first.")
    if output.name == "-":
        raise Problem("--output needs the name of a file, because standard output shows the changes.")
    if address in network.interface_addresses():
        raise Problem(f"{address} belongs to this machine. Name the other one.")
    if local.peer not in ("", address):
        raise Problem(f"The other machine is {local.peer}. To replace it, first run `roompin-shard setup --alone`.")

    is_new = not local.peer
    name = local.peer_name or ("shard-2" if state.options.name != "shard-2" else "shard-1")
    local = replace(local, peer=address, peer_name=name)
    state.options.use_local_proxy(local)

    shard = Shard(state.options)
    offer = Invitation.of(shard, local)
    _refuse(list(invitation.sender_obstacles(shard, offer.sender_address)))
    shard.workspace.put(output.absolute(), offer.pack(site_files.for_peer(shard, name)), is_secret=True)

    ports = ProxyConfig(shard).ports
    shard.notes += invitation.sender_notes(shard)
    commands.setup(shard, state, None, mode)
    if mode.dry_run:
        return

    if is_new:
        print(f"\nAllow TCP {MESH_PORT}, {ports.shard} and {ports.peer} between {offer.sender_address} and {address}.")
    print(
        f"\nCopy the invitation to {address}, and run there:\n  sudo roompin-shard join {output.name}\n"
        f"Delete both copies afterwards, because they contain the site's keys and accounts."
    )


def join(state: State, content: bytes, mode: Mode) -> None:
    offer, received = Invitation.unpack(content)
    before = Shard(replace(state.options, domain=offer.domain))
    misplaced = [f"The invitation must not contain {it}." for it in received if not site_files.is_allowed(before, it)]
    _refuse([*offer.obstacles(before), *misplaced])

    copies = site_files.changes(before, received)
    if mode.dry_run:
        commands.finish(Outcome(copies, ["The edits of `setup` follow."], {}), mode)
        return

    # The first run replaces a Jitsi that is not in use yet.
    mode = replace(mode, restart=mode.restart or state.options.local is None)
    state.options = replace(offer.options(), public_host=state.options.public_host)
    state.changed_at |= commands.changed_now(copies)
    copies = _backup(copies) + copies
    for copy in copies:
        _create_directory(copy.path.parent, copy.after)

    shard, switch = Shard(state.options), Switch(offer.domain)
    outcomes = []

    def set_up() -> None:
        renewal.report_missing(shard)
        outcomes.append(commands.apply(shard, state, module.local_keys(), mode, switch, copies))

    with switch.reverting():
        commands.commit(copies, set_up)
    commands.finish(outcomes[0], mode)


def _refuse(obstacles: list[str]) -> None:
    if obstacles:
        raise Refusal({obstacle: [] for obstacle in obstacles})


def _backup(changes: list[Change]) -> list[Change]:
    replaced = {change.path: change.before for change in changes if change.before}
    path = link.BACKUPS / f"roompin-join-{time.time_ns()}.tgz"
    return [Change(path, None, archive.pack(replaced), is_secret=True)] if replaced else []


def _create_directory(path: Path, content: files.Entry) -> None:
    """Creates a directory and its parents for the owner of a file. Prosody must be able to add accounts."""
    if path.exists():
        return

    _create_directory(path.parent, content)
    path.mkdir()
    path.chmod(0o755)
    if isinstance(content, File):
        os.chown(path, content.uid, content.gid)
