"""Logs each request once, on the machine that its client uses, because that is where fail2ban must see it.

That machine forwards the request before it selects a location, so a `map` selects the location's logs instead. A log
that uses a variable from the site's `set` is written on the shard's port, because the variable has no value before.
"""

import re
import zlib

from ..formats.nginx import Directive
from ..shard import Shard

_IS_PUBLIC = "$roompin_is_public"
# This key and value select a request that is not being forwarded, and is not a check of the proxy.
_ON_SHARD = ("$roompin_uri:$roompin_is_public$http_x_forwarded_for", "~^:(1|0.)")
_LOCATION = re.compile(r"""(?P<modifier>=|\^~|~\*?|) ?(?P<quote>["']?)(?P<path>.*)(?P=quote)""", re.DOTALL)
# The order in which nginx tries the kinds of locations.
_PRECEDENCE = {"=": 0, "^~": 1, "~": 2, "~*": 2, "": 3}


def plan(shard: Shard, server: Directive) -> None:
    if any(log.value == "off" for log in server.all("access_log")):
        return

    locations = [it for it in server.all("location") if not it.value.startswith("@") and not it.all("internal")]
    blocks = [server, *(it for it in locations if it.all("access_log"))]
    key = _IS_PUBLIC
    if blocks[1:]:
        key += _map(shard, "$roompin_uri", f"default :0; '' :0; {_selection(locations, blocks)}")

    for number, block in enumerate(blocks):
        for log in (it for it in block.effective("access_log") if it.value != "off"):
            is_late = _uses_set_variable(shard, server, log)
            selector = _ON_SHARD if is_late else (key, f"1:{number}" if blocks[1:] else "1")
            change = _condition(shard, log, *selector)

            if log.parent is server or is_late and log.parent is block:
                log.replace_text(*change)
                continue
            server.children[0].add_before(log.on_one_line().replace(*change, 1))
            if log.parent is block:
                log.replace_text(*_condition(shard, log, _IS_PUBLIC, "1"))


def _uses_set_variable(shard: Shard, server: Directive, log: Directive) -> bool:
    """Follows the log's condition and format through the maps that define their variables."""
    texts = [log.value, *(it.value for it in shard.http.all("log_format") if it.arguments[:1] == log.arguments[1:2])]
    used = set(re.findall(r"\$\{?(\w+)", " ".join(texts)))
    maps = shard.http.all("map")
    while sources := [it for it in maps if it.words[-1].removeprefix("$") in used]:
        maps = [it for it in maps if it not in sources]
        used.update(re.findall(r"\$\{?(\w+)", " ".join(it.on_one_line() for it in sources)))

    assignments = [it for it in server.walk() if it.name in ("set", "auth_request_set")]
    return any(it.words[1].removeprefix("$") in used for it in assignments if it.arguments)


def _selection(locations: list[Directive], blocks: list[Directive]) -> str:
    """Returns the entries that map a path to the number of the block whose logs apply."""
    numbers = {block.value: number for number, block in enumerate(blocks)}
    entries = []
    for location in locations:
        match = _LOCATION.fullmatch(" ".join(location.words[1:]))
        assert match
        modifier, quote, path = match.groups()
        is_regex = modifier.startswith("~")
        # A longer prefix without `^~` lets the regular expressions compete again.
        longer = "".join(rf"(?!\Q{it.value}\E)" for it in locations if it.value.startswith(path) and it.value != path)
        pattern = modifier + path if is_regex else rf"~^\Q{path}\E$" if modifier == "=" else rf"~^{longer}\Q{path}\E"

        # Jitsi rewrites a tenant's BOSH and WebSocket to the site's own locations.
        targets = [f"= {path}" for rewrite in location.all("rewrite") for path in rewrite.arguments[1:2]]
        number = next((numbers[it] for it in [*targets, location.value] if it in numbers), 0)
        entries.append(((_PRECEDENCE[modifier], 0 if is_regex else -len(path)), f"{quote}{pattern}{quote} :{number};"))
    return " ".join(entry for _, entry in sorted(entries, key=lambda it: it[0]))


def _condition(shard: Shard, log: Directive, key: str, value: str) -> tuple[str, str]:
    """Returns the old and the new text with which a log is written only if `key` has this value."""
    own = next((it.removeprefix("if=") for it in log.arguments if it.startswith("if=")), "")
    variable = key if key == _IS_PUBLIC and not own else _map(shard, key, f"{value} '{own or 1}';")
    if own:
        return f"if={own}", f"if={variable}"
    return ";", f"{'' if log.arguments[1:] else ' combined'} if={variable};"


def _map(shard: Shard, key: str, entries: str) -> str:
    """Defines a variable, and returns it. Its name follows from its content, because a file can be included twice."""
    variable = f"$roompin_{zlib.crc32((key + entries).encode(errors='surrogateescape')):08x}"
    shard.add_to_own_nginx_file([f"map {key} {variable} {{ {entries} }}"])
    return variable
