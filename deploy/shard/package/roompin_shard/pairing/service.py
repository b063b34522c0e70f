"""The service that keeps the second machine equal to the first.

The first machine publishes an encrypted invitation whenever its site changes, and the second fetches it. Each also
publishes its findings for the proxies. nginx serves both files on the shard's port.
"""

import json
import math
import time
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from cryptography.fernet import Fernet, InvalidToken

from .. import files, network, report, state
from ..files import File
from ..options import LocalProxy
from ..problem import Problem, Refusal
from ..proxy_config import ProxyConfig
from ..shard import Shard
from ..state import State
from .commands import describe_site
from .follow import REPEAT, Finding, Rejection, follow, pending_work
from .invitation import Invitation

PUBLISHED = Path("/run/roompin-shard")

# Seconds.
INTERVAL = 10
RETRY_INTERVAL = 3
# Without news from the first machine for this long, the second may have outdated accounts.
MAX_SILENCE = 60

_WITHOUT_KEY = Finding("it lacks the key with which to follow the first machine", f"Once, {REPEAT}.")
_UNREACHABLE = Finding(
    "it gets nothing from the first machine, so its accounts may be outdated",
    "Check that machine, its firewall and its service roompin-follow. If it is lost for good, see "
    "docs/second-server.md#losing-a-machine.",
)


def run() -> None:
    """Returns once the machine has no other."""
    service = Service()
    while True:
        with state.lock(math.inf):
            stored = state.load()
            if not stored.options.local or not stored.options.peer:
                return
            is_current = service.update(stored, stored.options.local)

        time.sleep(INTERVAL if is_current else RETRY_INTERVAL)


@dataclass
class Service:
    # The invitation that was published last.
    published: Invitation | None = None
    # The entity tag and the content of the file that was fetched last.
    fetched: tuple[str, bytes] = ("", b"")
    followed_at: float = -math.inf
    rejection: Rejection = field(default_factory=Rejection)
    findings: list[Finding] = field(default_factory=list)

    def update(self, stored: State, local: LocalProxy) -> bool:
        """Publishes or follows once. Returns whether this machine has the current accounts."""
        try:
            findings = self._follow(stored) if local.is_copy else self._publish(stored, local)
        except (Problem, Refusal, OSError, files.RollbackFailed) as error:
            task = "follow the first machine" if local.is_copy else "send its changes to the second machine"
            reason = str(error) if isinstance(error, OSError) else " ".join(error.args)
            findings = [Finding(f"it cannot {task}", reason)]

            self.published = None
            files.write(PUBLISHED / "site", None)

        for finding in (it for it in findings if it not in self.findings):
            print(report.with_links(f"{finding.cause}. {finding.cure}"))
        self.findings = findings

        is_current = not local.is_copy or self._has_followed()
        status = {"is_current": is_current, "findings": [asdict(finding) for finding in findings]}
        files.write(PUBLISHED / "status", File(json.dumps(status)))
        return is_current

    def _has_followed(self) -> bool:
        return time.monotonic() - self.followed_at < MAX_SILENCE

    def _publish(self, stored: State, local: LocalProxy) -> list[Finding]:
        if not stored.pair_key:
            return []

        offer, entries = describe_site(Shard(stored.options), local)
        offer = replace(offer, key=stored.pair_key)
        if offer != self.published:
            content = offer.pack(entries).text.encode(errors="surrogateescape")
            files.write(PUBLISHED / "site", File(Fernet(stored.pair_key).encrypt(content).decode()))
            self.published = offer
        return []

    def _follow(self, stored: State) -> list[Finding]:
        if stored.pair_key and not self._fetch(stored):
            # A restart or an upgrade of the first machine is no problem yet.
            return self.findings if self._has_followed() else [_UNREACHABLE]

        findings = [_WITHOUT_KEY]
        if stored.pair_key:
            with suppress(InvalidToken):
                offer, received = Invitation.unpack(Fernet(stored.pair_key).decrypt(self.fetched[1]))
                findings = list(follow(stored, offer, received, self.rejection))

        # Without the right key, nothing shows which machine is behind, so both keep getting rooms.
        self.followed_at = time.monotonic()
        return findings + list(pending_work(state.load().changed_at))

    def _fetch(self, stored: State) -> bool:
        """Returns whether `fetched` is now what the first machine publishes."""
        port = ProxyConfig(Shard(stored.options)).ports.shard
        response = network.get(stored.options.peer, port, stored.options.domain, "/roompin-shard/site", self.fetched[0])

        if response.status == 200 and "ETag" in response.headers:
            self.fetched = (response.headers["ETag"], response.body)
            return True
        return response.status == 304
