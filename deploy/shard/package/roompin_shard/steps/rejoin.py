"""Hides the shard's name from clients. A client that knows it reloads when its room moves, instead of rejoining."""

from .. import marks
from ..formats import prosody, tokens
from ..formats.tokens import Value
from ..problem import Problem
from ..shard import Shard
from ..workspace import Source

_UNSET = ("nil", "null", "undefined", "false", "''", '""')


def plan(shard: Shard) -> None:
    for setting in prosody.settings(shard.prosody, "shard_name"):
        _unset(setting.source, setting.value, "shard_name", "nil", marks.LUA)

    for path in shard.config_scripts:
        source = shard.workspace.open(path)
        code = tokens.javascript(source.text)
        for value in tokens.nested_assignments(code, "deploymentInfo", "shard"):
            _unset(source, value, "deploymentInfo.shard", "''", marks.JAVASCRIPT)

        prejoin = tokens.nested_assignments(code, "prejoinConfig", "enabled")
        if prejoin and prejoin[-1].first.text == "false":
            shard.notes.append(
                f"{source.where(prejoin[-1].first.start)}: the prejoin screen is disabled, so a page that reloads "
                f"after a move enters the new room without a click. Enable it if you use the silent rejoin."
            )
        if "// BEGIN roompin-shard" not in source.text:
            shard.notes.append(
                f"{path} lacks Roompin's script, so moved participants reload. Run `dpkg-reconfigure roompin-shard`."
            )


def _unset(source: Source, value: Value, name: str, empty: str, comment: tuple[str, str]) -> None:
    old = value.first
    if old.text in _UNSET and value.is_single_token:
        return
    if value.string is None or not marks.can_replace(old.text, comment):
        raise Problem(
            f"{source.where(old.start)}: {name} makes clients reload when their room moves. It is not a plain string, "
            f"so remove it yourself."
        )
    source.edit(marks.replace_value(old.start, old.text, empty, comment))
