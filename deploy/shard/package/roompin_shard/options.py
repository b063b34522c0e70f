"""The options that `setup` remembers. Only text that passes these checks reaches a configuration file."""

import ipaddress
import re
from dataclasses import dataclass, field

MAX_NAME_LENGTH = 253
# The steps that `--skip` accepts.
STEPS = (
    "link",
    "client-address",
    "access-rules",
    "connections",
    "websocket",
    "bridge",
    "turn",
    "turn-tls",
    "rejoin",
    "jigasi",
    "xmpp-clients",
    "follow",
)
FOLLOW = STEPS[-1]
# The value that empties a remembered list.
NONE = "none"

_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"


@dataclass
class LocalProxy:
    """The settings of a shard whose machine also runs a proxy."""

    # The other machine's IPv4 address and the name of its shard, if there is one.
    peer: str = ""
    peer_name: str = ""
    # Whether `join` has copied this machine's Jitsi from the other one.
    is_copy: bool = False


@dataclass
class Options:
    name: str = ""
    proxies: list[str] = field(default_factory=list)
    load_balancers: list[str] = field(default_factory=list)
    public_host: str = ""
    domain: str = ""
    skipped: list[str] = field(default_factory=list)
    local: LocalProxy | None = None

    @property
    def peer(self) -> str:
        return self.local.peer if self.local else ""

    def use_local_proxy(self, local: LocalProxy) -> None:
        self.local = local
        self.proxies = ["127.0.0.1", local.peer] if local.peer else ["127.0.0.1"]


def shard_name(text: str) -> str:
    if not re.fullmatch(rf"[A-Za-z0-9._-]{{1,{MAX_NAME_LENGTH}}}", text):
        raise ValueError("expected the shard's name in the proxy's configuration: letters, digits, '.', '_' and '-'")
    return text


def network(text: str) -> str:
    """Returns an address or a network in its canonical form."""
    if "," in text:
        raise ValueError("repeat the option for each address, instead of a list with commas")
    if not re.fullmatch(r"[0-9A-Fa-f:.]+(/[0-9]+)?", text):
        raise ValueError("expected an IP address such as 10.0.0.1, or a network such as 10.0.0.0/29")

    parsed = ipaddress.ip_network(text)
    if parsed.prefixlen == 0:
        raise ValueError("this would let any client choose the address under which it appears")
    return str(parsed.network_address if parsed.num_addresses == 1 else parsed)


def peer_address(text: str) -> str:
    try:
        address = ipaddress.IPv4Address(text)
    except ValueError as error:
        raise ValueError("expected the other machine's IPv4 address, such as 10.0.0.12") from error

    if address.is_loopback or address.is_unspecified or address.is_multicast:
        raise ValueError("this is not the address of another machine")
    return str(address)


def host(text: str) -> str:
    """Returns a DNS name in lower case, or an IPv4 address."""
    name = text.lower().removesuffix(".")
    if len(name) > MAX_NAME_LENGTH or not re.fullmatch(rf"{_LABEL}(\.{_LABEL})*", name):
        raise ValueError("expected a DNS name or an IPv4 address, without a scheme or a port")
    if re.fullmatch(r"[0-9.]+", name):
        ipaddress.IPv4Address(name)
    return name
