"""Runs other programs."""

import grp
import os
import shutil
import subprocess
from dataclasses import dataclass

from .problem import Problem

# systemd waits 90 s for a service to stop, and as long for it to start.
COMMAND_TIMEOUT = 200
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True)
class Result:
    succeeded: bool
    # Standard output and standard error.
    output: str


def is_installed(program: str) -> bool:
    return shutil.which(program, path=_PATH) is not None


def run(*command: str) -> Result:
    """Runs a program without a shell. A missing program counts as a failure."""
    try:
        process = subprocess.run(
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            cwd="/",
            env={**os.environ, "PATH": _PATH, "LC_ALL": "C.UTF-8"},
            timeout=COMMAND_TIMEOUT,
            check=False,
        )
    except FileNotFoundError:
        return Result(False, f"{command[0]} is not installed")
    except subprocess.TimeoutExpired as error:
        raise Problem(f"`{' '.join(command)}` did not finish within {COMMAND_TIMEOUT} s.") from error
    return Result(process.returncode == 0, process.stdout.decode(errors="replace").strip())


def group_id(name: str, package: str) -> int:
    try:
        return grp.getgrnam(name).gr_gid
    except KeyError as error:
        raise Problem(f"The group {name} does not exist. Install the package {package}.") from error
