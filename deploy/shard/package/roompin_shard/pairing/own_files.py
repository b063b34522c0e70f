"""Finds the files that Jitsi's site and Prosody can use, and that no package has installed in that form."""

import hashlib
import os
import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import islice
from pathlib import Path

from .. import files
from ..formats import prosody
from ..formats.nginx import Directive
from ..shard import Shard

DPKG_INFO = Path("/var/lib/dpkg/info")

MAX_FILES_PER_DIRECTORY = 20_000
# A larger file is compared only by its size.
MAX_FILE_BYTES = 64 << 20

_PREFIX = re.compile(r"(?:= |\^~ |~ \^)?/([\w-]+(?:/[\w-]+)*)")


def find(shard: Shard) -> dict[Path, str]:
    """Returns the digest of each such file."""
    paths = {path for top in _directories(shard) for path in islice(_walk(top), MAX_FILES_PER_DIRECTORY)}
    originals = packaged(shard)

    # A package has no digests for its links.
    digests = {path: digest(path) for path in paths if path.is_file() and not path.is_symlink()}
    return {path: digest for path, digest in digests.items() if digest != originals.get(path)}


def packaged(shard: Shard) -> dict[Path, str]:
    """Returns the digests with which packages have installed files in the site's directories."""
    return _packaged(_directories(shard), DPKG_INFO.stat().st_mtime_ns)


def is_as_installed(shard: Shard, path: Path) -> bool:
    """dpkg keeps the digests of configuration files in its status file, and those of other files in `info`."""
    current = digest(path)
    if current == packaged(shard).get(path):
        return True
    return f"\n {path} {current}\n" in files.read_text(DPKG_INFO.with_name("status"))


def digest(path: Path) -> str:
    """Returns the digest in the form that dpkg has, or an empty string unless the path leads to a regular file."""
    if not path.is_file():
        return ""

    status = path.stat()
    return f"{status.st_size} bytes" if status.st_size > MAX_FILE_BYTES else _md5(path, status.st_ctime_ns)


def is_temporary(path: Path) -> bool:
    """Returns whether this is a file of an editor, of dpkg or of an ACME client, whose directory is hidden."""
    return path.name.startswith((".", "#")) or path.name.endswith("~") or ".dpkg-" in path.name


def _directories(shard: Shard) -> tuple[Path, ...]:
    paths = [path for server in shard.servers for it in server.walk() for path in _served(it)]
    paths += prosody.module_directories(shard.prosody) + prosody.named_files(shard.prosody)
    return tuple(sorted({path for path in paths if path.is_absolute() and len(path.parts) > 2}))


def _served(directive: Directive) -> list[Path]:
    top = Path(directive.value.partition("$")[0])
    # Unlike `alias`, `root` is followed by the path of its location.
    if directive.name == "root" and directive.parent and (prefix := _PREFIX.match(directive.parent.value)):
        return list(top.glob(f"{prefix[1]}*"))
    return [top] if directive.name in ("root", "alias") else []


def _walk(top: Path) -> Iterator[Path]:
    yield top
    for directory, subdirectories, names in os.walk(top):
        subdirectories[:] = sorted(name for name in subdirectories if not is_temporary(Path(name)))
        yield from (Path(directory, name) for name in sorted(names) if not is_temporary(Path(name)))


@lru_cache(maxsize=1)
def _packaged(directories: tuple[Path, ...], _changed_at: int) -> dict[Path, str]:
    prefixes = tuple(str(directory)[1:] for directory in directories)
    lines = (line for path in DPKG_INFO.glob("*.md5sums") for line in os.fsdecode(path.read_bytes()).splitlines())

    pairs = (line.partition("  ") for line in lines)
    return {Path("/", name): digest for digest, _, name in pairs if name.startswith(prefixes)}


@lru_cache(maxsize=4 * MAX_FILES_PER_DIRECTORY)
def _md5(path: Path, _changed_at: int) -> str:
    return hashlib.md5(path.read_bytes(), usedforsecurity=False).hexdigest()
