"""This machine's addresses and sockets, and requests to a site."""

import http.client
import ipaddress
import re
import socket
import ssl
from dataclasses import dataclass, field
from email.message import Message

from . import system

LOOPBACK_HOSTS = ("127.0.0.1", "localhost", "::1", "[::1]")
REQUEST_TIMEOUT = 5
MAX_BODY_BYTES = 256 << 20

# A line of `ss`: two queues, the local address, the peer's address, and the processes.
_SOCKET = re.compile(r'^\d+ +\d+ +\S+ +\[?(?:::ffff:)?(\S+?)\]?:[\d*]+(?: +users:\(\("(.*?)"| *$)', re.MULTILINE)
_PRIVATE_NETWORKS = (
    "0.0.0.0/8",
    "10.0.0.0/8",
    "100.64.0.0/10",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.168.0.0/16",
)


@dataclass(frozen=True)
class Socket:
    peer: str
    program: str


@dataclass(frozen=True)
class Response:
    # 0 if there was no response.
    status: int = 0
    headers: Message = field(default_factory=Message)
    body: bytes = b""


def get(address: str, port: int, domain: str, path: str, entity_tag: str = "") -> Response:
    """Requests a path over TLS, without verifying the certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE

    connection = http.client.HTTPConnection(domain)
    try:
        plain = socket.create_connection((address, port), REQUEST_TIMEOUT)
        connection.sock = context.wrap_socket(plain, server_hostname=domain)
        connection.request("GET", path, headers={"If-None-Match": entity_tag} if entity_tag else {})
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read(MAX_BODY_BYTES))
    except (OSError, http.client.HTTPException):
        return Response()
    finally:
        connection.close()


def interface_addresses() -> list[str]:
    """Returns this machine's IPv4 addresses, from the kernel's routing table."""
    with open("/proc/net/fib_trie", encoding="ascii") as table:
        return re.findall(r"([0-9.]+)\n\s+/32 host LOCAL", table.read())


def own_address_towards(peer: str) -> str:
    """Returns the source address of this machine's connections to `peer`. No packet is sent."""
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        try:
            probe.connect((peer, 1))
        except OSError as error:
            raise OSError(error.errno, error.strerror, peer) from error
        return str(probe.getsockname()[0])


def public(texts: list[str]) -> list[str]:
    """Returns those texts that are public IPv4 addresses."""
    addresses = set()
    for text in texts:
        try:
            address = ipaddress.IPv4Address(text)
        except ValueError:
            continue
        if not any(address in ipaddress.IPv4Network(network) for network in _PRIVATE_NETWORKS):
            addresses.add(text)
    return sorted(addresses)


def sockets(state: str, port: str) -> list[Socket]:
    """Returns the TCP sockets on a local port that are `listening` or `established`."""
    result = system.run("ss", "--no-header", "--numeric", "--tcp", "--processes", "state", state, "sport", f":{port}")
    return [Socket(peer, program) for peer, program in _SOCKET.findall(result.output)]
