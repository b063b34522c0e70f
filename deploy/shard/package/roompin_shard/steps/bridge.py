"""Names the bridge after its shard, if clients reach it through a WebSocket.

The URL of that WebSocket contains the bridge's `server-id` instead of a room. With the default, the proxy has to try
each shard in turn.
"""

import re
from contextlib import suppress
from pathlib import Path

from .. import files, marks, services
from ..formats import hocon, properties
from ..formats.hocon import Setting
from ..formats.nginx import Directive
from ..problem import Problem
from ..shard import Shard

_DEFAULT_ID = "default-id"
# The proxy reads the ID here, and reports one that would lead to another shard.
_ID_PATH = "/colibri-ws/server-id"
_ENABLED = "videobridge.websockets.enabled"
_SERVER_ID = "videobridge.websockets.server-id"
# These properties of older installations take precedence over jvb.conf.
_LEGACY_DISABLED = "org.jitsi.videobridge.rest.COLIBRI_WS_DISABLE"
_LEGACY_SERVER_ID = "org.jitsi.videobridge.rest.COLIBRI_WS_SERVER_ID"


def plan(shard: Shard) -> None:
    path = configuration_path(shard)
    if path.exists():
        _name_local_bridge(shard, path)

    # Without nginx, there are no `location` blocks to check. Two machines have the same ones, and both reach a bridge.
    with suppress(Problem):
        if not shard.options.local:
            _report_other_bridges(shard)


def _name_local_bridge(shard: Shard, path: Path) -> None:
    source = shard.workspace.open(path, services.BRIDGE)
    document = hocon.parse(source)
    legacy = legacy_properties(shard)
    if not _uses_websockets(document, legacy):
        return

    name = shard.options.name
    server_id = legacy.get(_LEGACY_SERVER_ID) or document.settings.get(_SERVER_ID)
    if server_id and _leads_to_shard(server_id.value, name):
        return
    if server_id and (server_id.value != _DEFAULT_ID or _LEGACY_SERVER_ID in legacy):
        raise Problem(
            f"{server_id.where}: the proxy cannot tell the shard from the server-id {server_id.value}. Change it to "
            f"{name}, here and in nginx's `location` for /colibri-ws/."
        )

    if document.includes:
        raise Problem(f"{document.includes[0]}: cannot tell whether the included file sets {_SERVER_ID}.")
    if document.has_root_braces:
        raise Problem(f"{source.where(0)}: cannot append {_SERVER_ID} to a file that is enclosed in braces.")

    _copy_locations(shard)
    source.edit(marks.add_line(source.text, len(source.text), f'{_SERVER_ID} = "{name}"'))


def configuration_path(shard: Shard) -> Path:
    environment = files.read_text(shard.etc / "jitsi/videobridge/config")
    paths = re.findall(r"""^[^#\n]*-Dconfig\.file=(/[^\s"']+)""", environment, re.MULTILINE)
    return Path(paths[-1]) if paths else shard.etc / "jitsi/videobridge/jvb.conf"


def legacy_properties(shard: Shard) -> dict[str, Setting]:
    path = shard.etc / "jitsi/videobridge/sip-communicator.properties"
    return properties.parse(shard.workspace.open(path)) if path.exists() else {}


def _uses_websockets(document: hocon.Document, legacy: dict[str, Setting]) -> bool:
    if disabled := legacy.get(_LEGACY_DISABLED):
        return disabled.value.lower() != "true"

    enabled = document.settings.get(_ENABLED)
    if enabled is None and document.includes:
        raise Problem(f"{document.includes[0]}: cannot tell whether the included file sets {_ENABLED}.")
    if enabled is None or enabled.value in ("false", "no", "off"):
        return False
    if enabled.value not in ("true", "yes", "on"):
        raise Problem(f"{enabled.where}: cannot tell whether the bridge's WebSocket is enabled. Write true or false.")
    return True


def _leads_to_shard(server_id: str, name: str) -> bool:
    """Returns whether the ID is an IPv4 address or contains the name as a word, which is what the proxy looks for."""
    pattern = rf"^\d+(\.\d+){{3}}$|(?<![a-z0-9]){re.escape(name)}(?![a-z0-9])"
    return re.search(pattern, server_id, re.IGNORECASE) is not None


def _accepts_any_id(location: Directive) -> bool:
    return re.fullmatch(r"(\^~ |~\*? \^?)?/colibri-ws(/|\(/\?\))?(\(\.\*\)\$?)?", location.value) is not None


def _report_other_bridges(shard: Shard) -> None:
    name = shard.options.name
    for server in shard.servers:
        for location in server.descendants("location"):
            match = re.search(r"/colibri-ws/([\w.-]+)/", location.value)
            if match and match[1] != _DEFAULT_ID and not _leads_to_shard(match[1], name):
                shard.notes.append(
                    f"{location.where}: the proxy cannot tell the shard of the bridge {match[1]}. Change its ID to "
                    f"{name}-{match[1]}, here and in that bridge's server-id."
                )


def _copy_locations(shard: Shard) -> None:
    """Adds a `location` for the new ID. The old one stays, because the bridge uses it until its restart."""
    is_forwarded = False
    for server in shard.servers:
        locations = list(server.descendants("location"))
        patterns = [location.value for location in locations]
        is_announced = f"= {_ID_PATH}" in patterns
        for location in locations:
            is_forwarded |= _accepts_any_id(location)
            if not re.search(rf"colibri(-relay)?-ws/{_DEFAULT_ID}", location.value):
                continue
            is_forwarded = True
            if location.value.replace(_DEFAULT_ID, shard.options.name) in patterns:
                continue

            added = location.on_one_line().replace(_DEFAULT_ID, shard.options.name)
            if not is_announced:
                added = f'location = {_ID_PATH} {{ return 200 "server-id={shard.options.name}"; }} {added}'
                is_announced = True
            location.add_after(added)

    if not is_forwarded:
        raise Problem(
            f"{shard.servers[0].where}: the bridge's WebSocket is enabled, but this site has no `location` for "
            f"/colibri-ws/{_DEFAULT_ID}/. Set {_SERVER_ID} to {shard.options.name} in {configuration_path(shard)}, "
            f"and make sure that nginx forwards /colibri-ws/{shard.options.name}/."
        )
