"""The command `bridge`, which lets a bridge on another machine serve this shard. The shard's calls continue."""

import re
from dataclasses import replace
from socket import inet_aton

from . import files, network, services, system
from .formats import hocon
from .problem import Problem
from .shard import Shard
from .steps import bridge, turn

_CONNECTIONS = "videobridge.apis.xmpp-client.configs"
_LEGACY_CONNECTIONS = "org.jitsi.videobridge.xmpp.user"
_LOGIN = ("DOMAIN", "USERNAME", "PASSWORD", "MUC_JIDS")


def settings(shard: Shard, address: str) -> str:
    """Returns lines for the end of that bridge's jvb.conf. They replace earlier lines of the same shard."""
    if not shard.options.name:
        raise Problem("This machine is not a shard yet. Run `roompin-shard setup` first.")
    if address in (*network.interface_addresses(), shard.options.peer):
        raise Problem(f"{address} belongs to a shard. Name the new bridge's machine.")
    if network.public([address]):
        raise Problem(f"{address} is not a private address, but the bridge cannot verify Prosody's certificate.")

    jicofo = shard.etc / "jitsi/jicofo/jicofo.conf"
    sctp = hocon.parse(shard.workspace.open(jicofo)).settings.get("jicofo.sctp.enabled") if jicofo.exists() else None
    if sctp and sctp.value in ("false", "no", "off"):
        raise Problem(f"{sctp.where}: a further bridge needs SCTP. Remove this setting, and restart Jicofo.")

    values = {"HOSTNAME": network.own_address_towards(address), **_login(shard), "MUC_NICKNAME": f"bridge-{address}"}
    return (
        f"\n# The package's own entry connects to a Prosody on the bridge's machine.\n"
        f"{_CONNECTIONS} {{ shard = null, shard = {{}} }}\n"
        f'{_CONNECTIONS}."to-{shard.options.name}" {{\n'
        + "".join(f'    {name} = "{value}"\n' for name, value in values.items())
        + "    DISABLE_CERTIFICATE_VERIFICATION = true\n}\n"
    )


def _login(shard: Shard) -> dict[str, str]:
    """Returns the login of this machine's bridge. Prosody limits the rate of any other account."""
    path = bridge.configuration_path(shard)
    current = hocon.parse(shard.workspace.open(path)).settings if path.exists() else {}
    own_hosts = (*network.LOOPBACK_HOSTS, *network.interface_addresses(), shard.domain)

    for prefix, found in ((_LEGACY_CONNECTIONS, bridge.legacy_properties(shard)), (_CONNECTIONS, current)):
        values = {name.upper(): setting.value for name, setting in found.items() if name.startswith(prefix)}
        for entry in (it.removesuffix("HOSTNAME") for it, host in values.items() if host in own_hosts):
            login = {name: values.get(entry + name, "") for name in _LOGIN}
            if all(re.fullmatch(r'((?!\$\{)[^"\\\s])+', value) for value in login.values()):
                return login
    raise Problem(f"{path}: found no login for this Prosody. Write {', '.join(_LOGIN)} there, without escapes.")


def admit_to_turn(shard: Shard, address: str) -> None:
    """Lets coturn relay to the address. A second machine gets the change from the first."""
    coturn = turn.coturn_settings(shard)
    denied, allowed = (_is_listed(address, coturn.get(f"{it}-peer-ip", [])) for it in ("denied", "allowed"))
    # Behind the proxy's port, coturn relays only to the media router.
    if allowed or not denied or "tcp-proxy-port" in coturn or shard.options.local and shard.options.local.is_copy:
        return

    source = shard.workspace.open(shard.etc / "turnserver.conf")
    files.write(source.path, replace(source.file, text=f"{source.file.text.rstrip()}\nallowed-peer-ip={address}\n"))
    if not system.run("systemctl", "try-restart", services.COTURN).succeeded:
        raise Problem(f"{source.path} now allows {address}, but coturn did not restart. See `journalctl -u coturn`.")


def _is_listed(address: str, entries: list[str]) -> bool:
    """Each of coturn's entries is an address, or two with a hyphen between them."""
    ranges = [entry.split("-") for entry in entries if ":" not in entry]
    return any(inet_aton(ends[0]) <= inet_aton(address) <= inet_aton(ends[-1]) for ends in ranges)
