"""Puts a local proxy into service or takes it out, and switches back if the site does not respond."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from . import network, system
from .problem import Problem, Refusal
from .services import NGINX, PROXY, is_running

# Seconds. The proxy serves a shard only after its Jicofo and bridge have started.
SITE_TIMEOUT = 90
# The command that reloads nginx does not wait for the result.
NGINX_RELOAD_TIME = 1

_PATHS = ("/config.js", "/http-bind")


class Switch:
    def __init__(self, domain: str) -> None:
        self._domain = domain
        self._had_proxy = is_running(PROXY)
        self._statuses = {path: self._status(path, through_proxy=False) for path in _PATHS}
        # The services that have loaded the new files.
        self.units: list[str] = []

    def to_proxy(self, outdated: list[str]) -> None:
        """Loads the new files into these services, and starts the proxy unless it runs."""
        self.units = outdated if self._had_proxy else list(dict.fromkeys([*outdated, NGINX, PROXY]))
        self._switch(with_proxy=True)

    def to_plain_jitsi(self) -> None:
        self.units = [NGINX, PROXY]
        self._switch(with_proxy=False)

    @contextmanager
    def reverting(self) -> Iterator[None]:
        """Makes the services load the earlier files, after a failed transaction has restored those."""
        try:
            yield
        except Refusal as refusal:
            try:
                self._load([NGINX, PROXY], with_proxy=self._had_proxy)
            except Problem as problem:
                raise Problem(*refusal.problems, f"Only the files could be restored. {problem}") from problem
            raise

    def _switch(self, *, with_proxy: bool) -> None:
        self._load([PROXY, NGINX], with_proxy=with_proxy)

        # A site with a password responds with 401. One that had already failed must not prevent its repair.
        expected = {path: (200, status) for path, status in self._statuses.items() if 0 < status < 500}
        deadline = time.monotonic() + SITE_TIMEOUT
        while self.units and any(self._status(it, through_proxy=with_proxy) not in expected[it] for it in expected):
            if time.monotonic() > deadline:
                status = system.run(PROXY, "ctl", "status").output
                raise Problem(f"The site did not respond within {SITE_TIMEOUT} s, so it was switched back.\n{status}")
            time.sleep(0.2)

    def _load(self, order: list[str], *, with_proxy: bool) -> None:
        """In the layout of version 0.3.0, the first of the two services releases the ports that the second needs."""
        # Prosody comes first, so that no proxy reaches it while it has an earlier login.
        if others := [unit for unit in self.units if unit not in order]:
            _systemctl("restart", *others)

        for unit in (unit for unit in order if unit in self.units):
            if unit == NGINX:
                _systemctl("reload-or-restart", NGINX)
                time.sleep(NGINX_RELOAD_TIME)
            elif with_proxy:
                _systemctl("reload-or-restart", PROXY)
                _systemctl("enable", PROXY)
            elif system.is_installed(PROXY):
                _systemctl("disable", "--now", PROXY)

    def _status(self, path: str, *, through_proxy: bool) -> int:
        """Requests a path from this machine's port 443. Returns 0 if there is no response, or it bypassed the proxy."""
        response = network.get("127.0.0.1", 443, self._domain, path)
        is_bypassed = through_proxy and response.status == 200 and "X-Jitsi-Shard" not in response.headers
        return 0 if is_bypassed else response.status


def _systemctl(*arguments: str) -> None:
    result = system.run("systemctl", *arguments)
    if not result.succeeded:
        log = system.run("journalctl", "--unit", arguments[-1], "--lines", "6", "--output", "cat").output
        raise Problem(f"`systemctl {' '.join(arguments)}` failed:\n{result.output}\n{log}")
