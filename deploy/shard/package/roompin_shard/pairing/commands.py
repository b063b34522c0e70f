"""The commands `invite`, for the first machine, and `join`, for the second."""

import base64
import os
import time
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

from .. import commands, network, services, system
from ..commands import Mode, Outcome
from ..files import Change, File
from ..options import LocalProxy
from ..problem import Problem, Refusal
from ..proxy_config import MESH_PORT, ProxyConfig
from ..shard import Shard
from ..state import State
from ..steps import link, module
from ..switch import Switch
from . import archive, history, invitation, own_files, site_files
from .archive import Entries
from .history import History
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
    if local.is_copy:
        raise Problem(f"This machine follows {local.peer}. If that is lost, first run `roompin-shard setup --alone`.")
    if local.peer not in ("", address):
        raise Problem(f"The other machine is {local.peer}. To replace it, first run `roompin-shard setup --alone`.")

    is_new = not local.peer
    name = local.peer_name or ("shard-2" if state.options.name != "shard-2" else "shard-1")
    local = replace(local, peer=address, peer_name=name)
    state.options.use_local_proxy(local)

    shard = Shard(state.options)
    offer, entries = describe_site(shard, state, local, dry_run=mode.dry_run)
    refuse(offer.differences)

    if is_new or not state.pair_key:
        state.pair_key = base64.urlsafe_b64encode(os.urandom(32)).decode()
    offer = replace(offer, key=state.pair_key)
    state.received = history.digests(entries)

    # The operator copies the file as the user who has run sudo.
    file = replace(offer.pack(entries), uid=int(os.environ.get("SUDO_UID", "0")))
    shard.workspace.put(output.absolute(), file, is_secret=True)

    ports = ProxyConfig(shard).ports
    shard.notes += invitation.sender_notes(shard, offer)
    commands.setup(shard, state, None, mode)
    if mode.dry_run:
        return

    if is_new:
        print(f"\nAllow TCP {MESH_PORT}, {ports.shard} and {ports.peer} between {offer.sender_address} and {address}.")
    print(
        f"\nCopy the invitation to {address}, and run there:\n  sudo roompin-shard join --delete {output.name}\n"
        f"Delete this copy too, because it contains the site's keys and accounts. Later changes arrive by themselves."
    )


def describe_site(
    shard: Shard, state: State, local: LocalProxy, *, dry_run: bool = False, choice: str = ""
) -> tuple[Invitation, Entries]:
    """Returns what the other machine needs, and records it as a version of the site."""
    # A package's file that has once differed is still sent, so that its restoration arrives too.
    replaced = list(own_files.packaged(shard).keys() & map(Path, state.received))
    entries = site_files.for_peer(shard, local.peer_name, replaced)
    invitation.require_finished_upgrades()

    known = History.load()
    known.record(entries, choice)
    if not dry_run:
        known.save()
    return Invitation.of(shard, local, known.versions, entries), entries


def join(state: State, content: bytes, mode: Mode) -> None:
    offer, received = Invitation.unpack(content)
    before = Shard(replace(state.options, domain=offer.domain))
    refuse([*offer.obstacles(before), *site_files.misplaced(before, received)])

    received = site_files.with_own_certificate(before, received)
    copies = replacements(before, state, received)
    if mode.dry_run:
        commands.finish(Outcome(copies, ["The edits of `setup` follow."], {}), mode)
        return

    # The first run replaces a Jitsi that is not in use yet.
    mode = replace(mode, restart=mode.restart or state.options.local is None)
    state.options = offer.options(state.options.public_host)
    state.pair_key, state.version, state.received = offer.key, offer.versions[-1], history.digests(received)
    commands.finish(install(state, backup(copies) + copies, mode), mode)


def replacements(shard: Shard, state: State, received: Entries) -> list[Change]:
    """Other files that only this machine has, such as recordings, are reported later."""
    changes = site_files.changes(shard, received)
    own = [it for it in own_only(shard, state, changes) if not it.path.is_relative_to(shard.etc)]
    return [it for it in changes if it not in own or site_files.is_account(it.path)]


def own_only(shard: Shard, state: State, changes: list[Change]) -> list[Change]:
    """Returns the deletions of files that the machines have never shared, or that belong to a package."""
    packaged = own_files.packaged(shard)
    return [it for it in changes if not it.after and (str(it.path) not in state.received or it.path in packaged)]


def install(state: State, copies: list[Change], mode: Mode, *, is_unattended: bool = False) -> Outcome:
    """Writes the other machine's files and repeats the edits of `setup`, or changes nothing."""
    state.changed_at |= commands.changed_now(copies)
    shard = Shard(state.options)
    scripts = [copy.before for copy in copies if copy.path.suffix == ".js"]
    shard.replaced_text = "".join(script.text for script in scripts if isinstance(script, File))

    # A switch would start a service that the operator has stopped.
    may_switch = not is_unattended or services.is_running(services.NGINX) and services.is_running(services.PROXY)
    switch = Switch(state.options.domain) if may_switch else None

    outcomes = []

    def set_up() -> None:
        outcomes.append(commands.apply(shard, state, module.local_keys(), mode, switch, copies))

    with switch.reverting() if switch else nullcontext():
        commands.commit(copies, set_up)

    # This loads a new certificate, and interrupts no call.
    if any(copy.path.is_relative_to(shard.etc / "coturn/certs") for copy in copies):
        system.run("systemctl", "kill", "--signal", "USR2", services.COTURN)
    return outcomes[0]


def refuse(obstacles: list[str]) -> None:
    if obstacles:
        raise Refusal({obstacle: [] for obstacle in obstacles})


def backup(changes: list[Change]) -> list[Change]:
    replaced = {change.path: change.before for change in changes if change.before}
    path = link.BACKUPS / f"roompin-join-{time.time_ns()}.tgz"
    return [Change(path, None, archive.pack(replaced), is_secret=True)] if replaced else []
