"""Lets nginx hold the participants of a failed shard in addition to its own.

Each WebSocket takes two connections and two files, and one worker can receive nearly all of them. With Debian's limit,
that worker is full at 384 participants. This step never stops the command, because a small shard works without it.
"""

from ..formats.nginx import Directive
from ..problem import Problem
from ..shard import Shard

DEBIAN_CONNECTIONS = 768
CONNECTIONS = 8192
# Enough for 1,000 participants who also have a WebSocket to the bridge.
MIN_CONNECTIONS = 4000
# A connection can also have a static or temporary file open.
FILES_PER_CONNECTION = 2
# The limit on open files that goes with CONNECTIONS. It is not doubled for a local proxy, because a worker that asks
# for more than the system's hard limit keeps its default of 1,024.
FILES = CONNECTIONS * FILES_PER_CONNECTION
# With a proxy on this machine, each WebSocket passes through nginx twice.
LOCAL_PROXY_FACTOR = 2


def plan(shard: Shard) -> None:
    try:
        _ = shard.servers
    except Problem:
        # The step `client-address` reports a site that nginx does not serve.
        return

    factor = LOCAL_PROXY_FACTOR if shard.options.local else 1
    try:
        for events in shard.nginx.root.all("events"):
            _raise_limits(shard.nginx.root, events, factor)
    except Problem as problem:
        shard.notes.append(
            f"{problem} nginx may refuse the participants of a failed shard, unless it has `worker_connections "
            f"{CONNECTIONS * factor};` and `worker_rlimit_nofile {FILES};`."
        )


def _raise_limits(root: Directive, events: Directive, factor: int) -> None:
    limits = events.all("worker_connections")
    if not limits:
        raise Problem(f"{events.where}: this block sets no limit, and the default is low.")

    if limits[0].value == str(DEBIAN_CONNECTIONS):
        connections, files = CONNECTIONS * factor, FILES
        limits[0].replace_number(connections)
    else:
        connections = _sufficient_value(limits[0], MIN_CONNECTIONS)
        files = connections * FILES_PER_CONNECTION

    # Without this directive, a worker has systemd's limit of 1,024 files.
    if file_limits := root.all("worker_rlimit_nofile"):
        _sufficient_value(file_limits[0], MIN_CONNECTIONS * factor)
    else:
        events.add_after(f"worker_rlimit_nofile {files};")

    # This check comes last, because a limit that is too low only for a local proxy still needs its files.
    if connections < MIN_CONNECTIONS * factor:
        raise Problem(f"{limits[0].where}: your limit of {connections} is kept.")


def _sufficient_value(limit: Directive, minimum: int) -> int:
    if not limit.value.isdecimal() or int(limit.value) < minimum:
        raise Problem(f"{limit.where}: your limit of {limit.value} is kept.")
    return int(limit.value)
