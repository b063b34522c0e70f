"""Checks that Prosody will load the shard module, and installs the module's key."""

import hashlib
import os
import re
from dataclasses import replace
from pathlib import Path

from .. import files, system
from ..files import File
from ..formats import prosody
from ..problem import Problem
from ..shard import Shard
from ..state import InstalledKey, State
from ..workspace import Workspace

# The limits of the module.
MAX_KEY_FILE_BYTES = 4096
MIN_KEY_LENGTH = 32


def parse_keys(content: bytes, origin: str) -> list[str]:
    """Returns the keys in a key file, by the module's rules. No error message quotes the file."""
    if len(content) > MAX_KEY_FILE_BYTES:
        raise Problem(f"{origin} is too long for a key file.")

    # Keys are ASCII, so this also decodes UTF-16.
    text = re.sub(rb"^[\x80-\xff]+|\0", b"", content)
    keys = []
    for number, line in enumerate((line.strip() for line in text.splitlines()), 1):
        if not line or line.startswith(b"#"):
            continue
        if not re.fullmatch(rb"[!-~]{%d,}" % MIN_KEY_LENGTH, line):
            raise Problem(
                f"{origin}:{number}: a key has at least {MIN_KEY_LENGTH} visible ASCII characters, and no spaces. Use "
                f"the text of /etc/roompin/module.key on the proxy."
            )
        keys.append(line.decode())

    if not keys:
        raise Problem(f"{origin} contains no key. Use the text of /etc/roompin/module.key on the proxy.")
    return keys


def local_keys() -> list[str]:
    """Returns the keys of the proxy on this machine."""
    path = Path("/etc/roompin/module.key")
    return parse_keys(path.read_bytes(), str(path))


def check_loader(shard: Shard) -> None:
    loader = shard.etc / "prosody/conf.d/roompin.cfg.lua"
    if not loader.exists():
        raise Problem(f"{loader} is missing. Install the package roompin-shard again.")
    if not any(source.path == loader.resolve() for source in shard.prosody):
        raise Problem(f'{shard.prosody[0].path} does not load the module. Append `Include "conf.d/*.cfg.lua"` to it.')

    bases = prosody.settings(shard.prosody, "muc_mapper_domain_base")
    if not bases and not prosody.settings(shard.prosody, "muc_mapper_domain"):
        raise Problem(
            f'The module cannot find the rooms. Add `muc_mapper_domain_base = "{shard.domain}"` to '
            f"{shard.prosody[0].path}, above the first VirtualHost."
        )

    others = [base for base in bases if base.value.first.value != bases[0].value.first.value]
    if others:
        shard.notes.append(
            f"{bases[0].where} and {others[0].where} set different values for muc_mapper_domain_base. The module "
            f"protects the meetings of only one domain, and Prosody reads its files in no fixed order."
        )


def key_path(shard: Shard) -> Path:
    settings = prosody.settings(shard.prosody, "roompin_key_file")
    if not settings:
        return Path(os.path.realpath(shard.etc / "roompin/shard.key"))

    path = settings[0].value.string
    if len(settings) > 1 or path is None or not path.startswith("/"):
        raise Problem(f"{settings[-1].where}: set roompin_key_file only once, and to a plain, absolute path.")
    return Path(os.path.realpath(path))


def plan_key(shard: Shard, state: State, keys: list[str] | None) -> None:
    """Installs `keys`, or checks the existing file if there are none."""
    path = key_path(shard)
    entry = files.read(path)
    current = entry if isinstance(entry, File) else None
    if keys is None:
        if current is None:
            raise Problem(f"{path} does not exist. Add --key-file with the proxy's /etc/roompin/module.key.")
        parse_keys(current.text.encode(errors="surrogateescape"), str(path))
        return

    if current and _holds(current, keys):
        return

    text = "".join(f"{key}\n" for key in keys)
    new = replace(current, text=text) if current else File(text, 0o640, 0, system.group_id("prosody", "prosody"))
    shard.workspace.put(path, new, is_secret=True)

    # After a rotation, `undo` still restores the file from before the first run.
    previous = replace(current, attributes=()) if current else None
    if state.key and state.key.path == str(path) and current and _digest(current) == state.key.digest:
        previous = state.key.previous
    state.key = InstalledKey(str(path), _digest(new), previous)


def undo_key(workspace: Workspace, key: InstalledKey) -> str | None:
    """Restores the earlier key file. Returns a note instead if the operator has changed the file."""
    path = Path(key.path)
    current = files.read(path)
    if current is None:
        return None
    if not isinstance(current, File) or _digest(current) != key.digest:
        return f"{path} is kept, because it was changed after `setup`."

    workspace.put(path, replace(current, text=key.previous.text) if key.previous else None, is_secret=True)
    return None


def _holds(file: File, keys: list[str]) -> bool:
    try:
        return parse_keys(file.text.encode(errors="surrogateescape"), "") == keys
    except Problem:
        return False


def _digest(file: File) -> str:
    return hashlib.sha256(file.text.encode(errors="surrogateescape")).hexdigest()
