"""The service that keeps the second machine equal to the first, and the command that ends a conflict between them.

The first machine publishes an encrypted invitation whenever its site changes, and the second fetches it. Each also
publishes its findings for the proxies. nginx serves both files on the shard's port. While they are in conflict, the
second publishes its site too, for `keep`.
"""

import json
import math
import time
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from cryptography.fernet import Fernet, InvalidToken

from .. import commands, files, lost_edits, network, report, state
from ..commands import Mode, Outcome
from ..files import File
from ..options import LocalProxy, Options
from ..problem import Problem, Refusal
from ..proxy_config import ProxyConfig
from ..shard import Shard
from ..state import State
from . import history, site_files, trial
from .archive import Entries
from .commands import backup, describe_site, install, refuse, replacements
from .follow import REPEAT, Finding, Rejection, follow, may_write, pending_work
from .invitation import Invitation

PUBLISHED = Path("/run/roompin-shard")

# Seconds.
INTERVAL = 10
RETRY_INTERVAL = 3
# Without news from the first machine for this long, the second may have outdated accounts.
MAX_SILENCE = 60

_WITHOUT_KEY = Finding(
    "it lacks the key with which to follow the first machine",
    f"To discard its accounts, {REPEAT}. To keep them, see docs/second-server.md#losing-a-machine.",
    is_critical=True,
)
_UNREACHABLE = Finding(
    "it gets nothing from the first machine, so its accounts may be outdated",
    "Check that machine, its firewall and its service roompin-follow. If it is lost for good, see "
    "docs/second-server.md#losing-a-machine.",
)


def run() -> None:
    """Returns once the machine has no proxy."""
    service = Service()
    while True:
        with state.lock(math.inf):
            stored = state.load()
            if not stored.options.local:
                return
            is_current = service.update(stored, stored.options.local)

        time.sleep(INTERVAL if is_current else RETRY_INTERVAL)


def keep(stored: State, name: str, mode: Mode) -> None:
    """The first machine takes the second's files if those are chosen. The second then follows it again."""
    local, shard = stored.options.local, Shard(stored.options)
    if not local or not local.peer or local.is_copy or name not in (stored.options.name, local.peer_name):
        raise Problem("Run this command on the first of two machines, with the name of one of their shards.")

    outcome = Outcome([], [], {})
    if name == local.peer_name:
        if not (opened := _decrypt(_fetch(shard, "site").body, stored.pair_key)):
            raise Problem(f"{name} offers its files only while `roompin-proxy ctl status` asks you to choose.")

        offer, received = opened
        refuse([*offer.obstacles(Shard(Options())), *site_files.misplaced(shard, received)])
        copies = replacements(shard, stored, site_files.with_own_certificate(shard, received))
        foreign = [it.path for it in copies if it.after and not may_write(shard, stored, it.path)]
        refuse([f"{path} is outside the site's directories. Copy it from {name} yourself." for path in foreign])

        stored.options.load_balancers = offer.options().load_balancers
        outcome = Outcome(copies, [], {}) if mode.dry_run else install(stored, backup(copies) + copies, mode)

    describe_site(Shard(stored.options), stored, local, dry_run=mode.dry_run, choice=name)
    outcome.notes.append(f"Both machines get the accounts and settings of {name}. Replaced files go to /var/backups.")
    commands.finish(outcome, mode)


def _fetch(shard: Shard, name: str, entity_tag: str = "") -> network.Response:
    """Requests a file that the other machine publishes."""
    port = ProxyConfig(shard).ports.shard
    return network.get(shard.options.peer, port, shard.options.domain, f"/roompin-shard/{name}", entity_tag)


def _reported(shard: Shard, name: str) -> object:
    """Returns a field of the other machine's report, or None."""
    with suppress(KeyError, TypeError, ValueError):
        return json.loads(_fetch(shard, "status").body)[name]
    return None


def _decrypt(token: bytes, key: str) -> tuple[Invitation, Entries] | None:
    with suppress(InvalidToken):
        return Invitation.unpack(Fernet(key).decrypt(token)) if key else None
    return None


@dataclass
class Service:
    # The invitation that was published last.
    published: Invitation | None = None
    # The entity tag and the content of the file that was fetched last.
    fetched: tuple[str, bytes] = ("", b"")
    # Whether the first machine has lost the second's version. Only the second gets new rooms then.
    is_lost: bool = False
    followed_at: float = -math.inf
    rejection: Rejection = field(default_factory=Rejection)
    findings: list[Finding] = field(default_factory=list)

    def update(self, stored: State, local: LocalProxy) -> bool:
        """Publishes or follows once. Returns whether this machine has the current accounts."""
        try:
            shard = Shard(stored.options)
            findings = self._follow(shard, stored, local) if local.is_copy else self._lead(shard, stored, local)
        except (Problem, Refusal, OSError, files.RollbackFailed) as error:
            task = "follow the first machine" if local.is_copy else "send its changes to the second machine"
            reason = str(error) if isinstance(error, OSError) else " ".join(error.args)
            findings = [Finding(f"it cannot {task}", reason)]
            self._withdraw()

        for finding in (it for it in findings if it not in self.findings):
            print(report.with_links(f"{finding.cause}. {finding.cure}"))
        self.findings = findings

        is_equal = self._has_followed() and not any(finding.is_critical for finding in findings)
        is_current = (self.is_lost or is_equal) if local.is_copy else not self.is_lost
        status = {"is_current": is_current, "version": state.load().version, "findings": list(map(asdict, findings))}
        status |= {"is_restored": self.is_lost and not local.is_copy, "is_alone": not local.peer}
        status |= {"lost_edits": lost_edits.find()}
        files.write(PUBLISHED / "status", File(json.dumps(status)))
        return is_current

    def _has_followed(self) -> bool:
        return time.monotonic() - self.followed_at < MAX_SILENCE

    def _lead(self, shard: Shard, stored: State, local: LocalProxy) -> list[Finding]:
        if not stored.pair_key or not local.peer:
            self.is_lost = False
            self._withdraw()
            return []

        if isinstance(version := _reported(shard, "version"), str):
            self.is_lost = history.is_lost(version, history.History.load().versions)

        offer, entries = describe_site(shard, stored, local)
        differences = offer.differences + trial.obstacles(shard, stored, entries)
        self._publish(stored.pair_key, replace(offer, differences=differences), entries)
        return []

    def _publish(self, key: str, offer: Invitation, entries: Entries) -> None:
        offer = replace(offer, key=key)
        if offer != self.published:
            content = offer.pack(entries).text.encode(errors="surrogateescape")
            files.write(PUBLISHED / "site", File(Fernet(key).encrypt(content).decode()))
            self.published = offer

    def _withdraw(self) -> None:
        self.published = None
        files.write(PUBLISHED / "site", None)

    def _follow(self, shard: Shard, stored: State, local: LocalProxy) -> list[Finding]:
        response = _fetch(shard, "site", self.fetched[0])
        if response.status == 200 and "ETag" in response.headers:
            self.fetched = (response.headers["ETag"], response.body)
        elif response.status != 304 and stored.pair_key:
            self._withdraw()
            # A restart or an upgrade of the first machine is no problem yet.
            return self.findings if self._has_followed() else [_UNREACHABLE]

        if not (opened := _decrypt(self.fetched[1], stored.pair_key)):
            self._withdraw()
            self.is_lost = _reported(shard, "is_current") is False
            return [_WITHOUT_KEY]

        findings = list(follow(stored, *opened, self.rejection))
        stored = state.load()
        self.is_lost = history.is_lost(stored.version, opened[0].versions)

        if any(finding.is_critical for finding in findings):
            self._publish(stored.pair_key, *describe_site(Shard(stored.options), stored, local, dry_run=True))
        else:
            self._withdraw()

        self.followed_at = time.monotonic()
        return findings + list(pending_work(stored.changed_at))
