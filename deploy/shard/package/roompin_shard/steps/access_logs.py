"""Logs each request once, on the machine that its client uses, because that is where fail2ban must see it.

That machine forwards the request before it selects a location, so a `map` selects the location's logs instead.
"""

import re
import zlib

from ..formats.nginx import Directive
from ..shard import Shard

_IS_PUBLIC = "$roompin_is_public"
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
            change = _condition(shard, log, key, f"1:{number}" if blocks[1:] else "1")
            if log.parent is not server:
                server.children[0].add_before(log.on_one_line().replace(*change, 1))
            if log.parent is block:
                log.replace_text(*(change if block is server else _condition(shard, log, _IS_PUBLIC, "1")))


def _selection(locations: list[Directive], blocks: list[Directive]) -> str:
    """Returns the entries that map a path to the number of the block whose logs apply."""
    numbers = {block.value: number for number, block in enumerate(blocks)}
    entries = []
    for location in locations:
        match = _LOCATION.fullmatch(" ".join(location.words[1:]))
        assert match
        modifier, quote, path = match.groups()
        is_regex = modifier.startswith("~")
        pattern = modifier + path if is_regex else rf"~^\Q{path}\E" + ("$" if modifier == "=" else "")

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
