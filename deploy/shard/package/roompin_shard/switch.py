"""Passes ports 80 and 443 between nginx and a local proxy, and switches back if the site does not respond."""

import http.client
import socket
import ssl
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from . import network, system
from .problem import Problem, Refusal
from .services import NGINX, PROXY

# Seconds. The proxy serves a shard only after its Jicofo and bridge have started.
SITE_TIMEOUT = 90
PORTS_TIMEOUT = 15
REQUEST_TIMEOUT = 5

_PATHS = ("/config.js", "/http-bind")


class Switch:
    def __init__(self, domain: str) -> None:
        self._domain = domain
        self.had_proxy = _is_proxy_running()
        self._statuses = {path: self._status(path) for path in _PATHS}
        # The services that have loaded the new files.
        self.units: list[str] = []

    def to_proxy(self, outdated: list[str]) -> None:
        """Loads the new files into these services, and starts the proxy unless it runs."""
        result = system.run(PROXY, "check", "--config", "/etc/roompin/roompin.yaml")
        if not result.succeeded:
            raise Problem(f"The proxy rejects its configuration:\n{result.output}")

        self.units = outdated if self.had_proxy else list(dict.fromkeys([*outdated, NGINX, PROXY]))
        self._load(with_proxy=True)
        self._await_site()

    def to_nginx(self) -> None:
        self.units = [NGINX, PROXY]
        self._load(with_proxy=False)
        self._await_site()

    @contextmanager
    def reverting(self) -> Iterator[None]:
        """Makes the services load the earlier files, after a failed transaction has restored those."""
        try:
            yield
        except Refusal as refusal:
            try:
                self._load(with_proxy=self.had_proxy)
            except Problem as problem:
                raise Problem(*refusal.problems, f"The files are restored, but not the services. {problem}") from problem
            raise

    def _load(self, *, with_proxy: bool) -> None:
        # Prosody comes first, so that no proxy reaches it while it has an earlier login.
        if others := [unit for unit in self.units if unit not in (NGINX, PROXY)]:
            _systemctl("restart", *others)

        if PROXY in self.units and not with_proxy and system.is_installed(PROXY):
            _systemctl("disable", "--now", PROXY)
        if NGINX in self.units:
            _systemctl("reload-or-restart", NGINX)

        if PROXY in self.units and with_proxy:
            if not _wait_until(_has_nginx_left, PORTS_TIMEOUT):
                raise Problem("nginx has not released ports 80 and 443. See /var/log/nginx/error.log.")
            _systemctl("reload-or-restart", PROXY)
            _systemctl("enable", PROXY)

    def _await_site(self) -> None:
        def failures() -> list[str]:
            # A site with a password responds with 401. One that had already failed must not prevent its repair.
            statuses = {path: self._status(path) for path, before in self._statuses.items() if 0 < before < 500}
            return [path for path, status in statuses.items() if status not in (200, self._statuses[path])]

        if self.units and not _wait_until(lambda: not failures(), SITE_TIMEOUT):
            status = system.run(PROXY, "ctl", "status").output
            raise Problem(f"The site did not respond within {SITE_TIMEOUT} s, so it was switched back.\n{status}")

    def _status(self, path: str) -> int:
        """Requests a path from this machine's port 443. Returns 0 if there is no response."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE

        connection = http.client.HTTPConnection(self._domain)
        try:
            plain = socket.create_connection(("127.0.0.1", 443), REQUEST_TIMEOUT)
            connection.sock = context.wrap_socket(plain, server_hostname=self._domain)
            connection.request("GET", path)
            return connection.getresponse().status
        except (OSError, http.client.HTTPException):
            return 0
        finally:
            connection.close()


def _is_proxy_running() -> bool:
    return any(listener.program == PROXY for listener in network.sockets("listening", "443"))


def _has_nginx_left() -> bool:
    return all(listener.program != NGINX for port in ("80", "443") for listener in network.sockets("listening", port))


def _systemctl(*arguments: str) -> None:
    result = system.run("systemctl", *arguments)
    if not result.succeeded:
        log = system.run("journalctl", "--unit", arguments[-1], "--lines", "6", "--output", "cat").output
        raise Problem(f"`systemctl {' '.join(arguments)}` failed:\n{result.output}\n{log}")


def _wait_until(condition: Callable[[], bool], timeout: float) -> bool:
    deadline = time.monotonic() + timeout
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.2)
    return True
