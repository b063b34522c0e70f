"""Validates the services' configuration, finds the services that have not loaded it yet, and restarts them."""

import os
import time
from pathlib import Path

from . import system
from .problem import Problem

# In the order of their restart. nginx is only reloaded, which interrupts no connection.
UNITS = ("nginx", "prosody", "jicofo", "jitsi-videobridge2", "jigasi", "coturn")
NGINX, PROSODY, JICOFO, BRIDGE, JIGASI, COTURN = UNITS
PROXY = "roompin-proxy"
RELOADED = (NGINX, PROXY)

_MODULE = Path("/usr/lib/prosody/modules/mod_roompin_loader.lua")
_AS_PROSODY = ("runuser", "-u", "prosody", "--")


def validation_error(*, with_nginx: bool) -> str | None:
    """Returns the message of the first service that rejects its configuration."""
    if with_nginx:
        result = system.run("nginx", "-t", "-q")
        if not result.succeeded:
            return f"`nginx -t` fails:\n{result.output}"

    # Any command fails if the configuration cannot be loaded. `check config` would also fail for a deprecated option,
    # and Jitsi's own file has one.
    result = system.run(*_AS_PROSODY, "prosodyctl", "about")
    if not result.succeeded:
        lines = [line for line in result.output.splitlines() if line.strip("* ")]
        return "\n".join(["Prosody cannot load its configuration:", *lines[:4]])
    return None


def proxy_error() -> str | None:
    result = system.run(PROXY, "check", "--config", "/etc/roompin/roompin.yaml")
    return None if result.succeeded else f"The proxy rejects its configuration:\n{result.output}"


def is_running(unit: str) -> bool:
    return system.run("systemctl", "is-active", unit).succeeded


def prosody_can_read(path: Path) -> bool:
    return system.run(*_AS_PROSODY, "test", "-r", str(path)).succeeded


def module_installed_at() -> float:
    return _MODULE.stat().st_ctime if _MODULE.exists() else 0


def outdated(changed_at: dict[str, float]) -> list[str]:
    """Returns the running services that loaded their configuration before it was changed."""
    # Jicofo must reconnect to a restarted Prosody, and forget that Prosody's conferences.
    changed_at = {**changed_at, JICOFO: max(changed_at.get(unit, 0) for unit in (PROSODY, JICOFO))}
    return [unit for unit in UNITS if (at := loaded_at(unit)) is not None and at < changed_at.get(unit, 0)]


def restart_commands(units: list[str]) -> list[list[str]]:
    commands = [["systemctl", "reload", unit] for unit in units if unit in RELOADED]
    if others := [unit for unit in units if unit not in RELOADED]:
        commands.append(["systemctl", "restart", *others])
    return commands


def restart(units: list[str]) -> None:
    for command in restart_commands(units):
        result = system.run(*command)
        if not result.succeeded:
            raise Problem(f"The files are in place, but `{' '.join(command)}` failed:\n{result.output}")

    for unit in units:
        if loaded_at(unit) is None:
            raise Problem(f"The files are in place, but {unit} is not running. See `journalctl --unit {unit}`.")


def loaded_at(unit: str) -> float | None:
    """Returns the Unix time at which a service last read its configuration, or None if it is not running."""
    since = "StateChangeTimestampMonotonic" if unit == PROXY else "InactiveExitTimestampMonotonic"
    result = system.run("systemctl", "show", f"--property=ActiveState,MainPID,{since}", unit)
    if not result.succeeded:
        # Without systemd, nothing shows that the service has been restarted.
        return 0

    status = dict(line.partition("=")[::2] for line in result.output.splitlines())
    if status.get("ActiveState") not in ("active", "activating", "reloading"):
        return None

    age = time.monotonic() - int(status[since]) / 1e6
    if unit == NGINX:
        # A reload replaces the workers.
        age = min([age, *_ages_of_children(status["MainPID"])])
    return time.time() - age


def _ages_of_children(parent: str) -> list[float]:
    ages = []
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = path.read_bytes().rpartition(b")")[2].decode().split()
        except OSError:
            continue
        if fields[1] == parent:
            ages.append(time.clock_gettime(time.CLOCK_BOOTTIME) - int(fields[19]) / os.sysconf("SC_CLK_TCK"))
    return ages
