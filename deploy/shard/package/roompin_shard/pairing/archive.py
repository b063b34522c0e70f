"""Stores directory entries in a tar archive, with their owners' names, because user IDs differ between machines."""

import grp
import io
import pwd
import tarfile
import time
import zlib
from contextlib import suppress
from gzip import compress, decompress
from pathlib import Path

from ..files import File, Link
from ..problem import Problem

Entries = dict[Path, File | Link]


def pack(entries: Entries) -> File:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for path, entry in sorted(entries.items()):
            member = tarfile.TarInfo(str(path.relative_to("/")))
            member.mtime = int(time.time())
            content = b""
            if isinstance(entry, Link):
                member.type, member.linkname = tarfile.SYMTYPE, entry.target
            else:
                content = entry.text.encode(errors="surrogateescape")
                member.size, member.mode = len(content), entry.mode
                with suppress(KeyError):
                    member.uname = pwd.getpwuid(entry.uid).pw_name
                    member.gname = grp.getgrgid(entry.gid).gr_name
            archive.addfile(member, io.BytesIO(content))

    return File(compress(buffer.getvalue()).decode(errors="surrogateescape"), 0o600)


def unpack(content: bytes) -> Entries:
    # tar alone would accept a truncated file, and the accounts that it lacks would be deleted.
    try:
        with tarfile.open(fileobj=io.BytesIO(decompress(content)), mode="r:") as archive:
            return {Path("/", member.name): _entry(archive, member) for member in archive}
    except (EOFError, OSError, tarfile.TarError, zlib.error) as error:
        raise Problem("The file is incomplete, or `roompin-shard invite` has not written it.") from error


def _entry(archive: tarfile.TarFile, member: tarfile.TarInfo) -> File | Link:
    if member.issym():
        return Link(member.linkname)

    content = archive.extractfile(member) if member.isfile() else None
    if content is None:
        raise tarfile.ReadError(member.name)

    # root gets the files of a user who exists only on the other machine.
    uid = gid = 0
    with suppress(KeyError):
        uid = pwd.getpwnam(member.uname).pw_uid
    with suppress(KeyError):
        gid = grp.getgrnam(member.gname).gr_gid
    return File(content.read().decode(errors="surrogateescape"), member.mode & 0o777, uid, gid)
