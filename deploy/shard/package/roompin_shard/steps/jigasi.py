"""Sends Jigasi's incoming calls through the proxy, and keeps its outgoing calls and transcribers on this shard."""

import re

from .. import files, marks, network, services
from ..formats import properties
from ..formats.hocon import Setting
from ..problem import Problem
from ..proxy_config import ProxyConfig
from ..shard import Shard

# Jigasi rejects the shard's self-signed certificate, so nginx offers it BOSH without TLS on this address.
LOCAL_ADDRESS = "127.0.0.1:5279"

_PATTERN = "BOSH_URL_PATTERN"
_CALLS = "org.jitsi.jigasi.xmpp.acc"
_ACCOUNTS = "net.java.sip.communicator.impl.protocol"
_PATH = "{subdomain}/http-bind?room={roomName}"
_CALL_MARK = "roompin=gateway"


def plan(shard: Shard) -> None:
    path = shard.etc / "jitsi/jigasi/sip-communicator.properties"
    if not path.exists():
        return

    source = shard.workspace.open(path, services.JIGASI)
    settings = properties.parse(source)
    lines = _incoming_calls(shard, settings) + _outgoing_calls(shard, settings)
    if lines:
        source.edit(marks.add_properties(source.text, lines))
    _report(shard, settings)


def _incoming_calls(shard: Shard, settings: dict[str, Setting]) -> list[str]:
    # The URL avoids Jigasi's `{host}`, because a caller could choose that host with a SIP header.
    url = f"https://{shard.domain}{_PATH}&{_CALL_MARK}"
    # In older versions of Jigasi, the pattern of a SIP account takes precedence.
    names = [name for name in settings if name.startswith(f"{_ACCOUNTS}.sip.") and name.endswith(f".{_PATTERN}")]

    lines = []
    for name in [f"{_CALLS}.{_PATTERN}", *names]:
        current = settings.get(name)
        if current and _CALL_MARK in re.split("[?&]", current.value):
            continue
        if current and not _is_default(current, shard.domain):
            raise Problem(
                f"{current.where}: cannot tell whether this URL leads to the proxy. If it does, append "
                f"`&{_CALL_MARK}`. Otherwise, remove the line."
            )
        lines.append(f"{name}={url}")

    user, allows_insecure = settings.get(f"{_CALLS}.USER_ID"), settings.get(f"{_CALLS}.ALLOW_NON_SECURE")
    if lines and user and (allows_insecure is None or allows_insecure.value.lower() != "true"):
        raise Problem(
            f"{user.where}: Jigasi treats BOSH as unencrypted even with HTTPS, so it would refuse to log in through "
            f"the proxy. Add `{_CALLS}.ALLOW_NON_SECURE=true`."
        )
    return lines


def _outgoing_calls(shard: Shard, settings: dict[str, Setting]) -> list[str]:
    """Returns a pattern for each account through which Jicofo starts calls. It takes precedence for those calls."""
    lines = []
    for name, brewery in settings.items():
        if not name.startswith(f"{_ACCOUNTS}.jabber.") or not name.endswith(".BREWERY"):
            continue

        account = name.removesuffix(".BREWERY")
        current = settings.get(f"{account}.{_PATTERN}")
        if current and not _is_default(current, shard.domain):
            continue

        server = settings.get(f"{account}.SERVER_ADDRESS")
        if server is None or server.value not in network.LOOPBACK_HOSTS:
            raise Problem(
                f"{(server or brewery).where}: cannot tell which shard this account belongs to. If it is this one, set "
                f"its SERVER_ADDRESS to 127.0.0.1. Otherwise, set its {_PATTERN} to a URL of that shard."
            )
        lines.append(f"{account}.{_PATTERN}=http://{LOCAL_ADDRESS}{_PATH}")

    if lines:
        shard.add_to_own_nginx_file(_local_server(shard))
    return lines


def _is_default(pattern: Setting, domain: str) -> bool:
    """Returns whether a pattern is empty, or names the site's public URL as the packaged one does."""
    public = rf"https://(\{{host\}}|{re.escape(domain)})(\{{subdomain\}})?/http-bind\?room=\{{roomName\}}"
    return not pattern.value or re.fullmatch(public, pattern.value) is not None


def _local_server(shard: Shard) -> list[str]:
    if any(it.program != services.NGINX for it in network.sockets("listening", LOCAL_ADDRESS.partition(":")[2])):
        raise Problem(f"Jigasi's outgoing calls need {LOCAL_ADDRESS}, but another program listens there.")

    return [
        "",
        "# Jigasi joins the rooms of outgoing calls and transcribers here, so that they stay on this shard.",
        "server {",
        f"    listen {LOCAL_ADDRESS};",
        "    access_log off;",
        "    location / { return 404; }",
        "    location ~ ^(/[^/]+)?/http-bind$ {",
        f"        proxy_pass {_site_origin(shard)};",
        f"        proxy_set_header Host {shard.domain};",
        "        proxy_http_version 1.1;",
        "        proxy_read_timeout 120s;",
        f"        proxy_ssl_name {shard.domain};",
        "        proxy_ssl_protocols TLSv1.2 TLSv1.3;",
        "        proxy_ssl_server_name on;",
        "    }",
        "}",
    ]


def _site_origin(shard: Shard) -> str:
    """Returns the local URL of Jitsi's site, which knows how to handle tenants and visitors."""
    if shard.options.local:
        return f"https://127.0.0.1:{ProxyConfig(shard).ports.shard}"

    named = [server for server in shard.servers if any(shard.domain in n.arguments for n in server.all("server_name"))]
    servers = named or shard.servers
    for server in servers:
        for listen in server.all("listen"):
            address = re.fullmatch(r"(?:([0-9.]+|\*):)?([0-9]+)", listen.value.partition(" ")[0])
            if not address or "proxy_protocol" in listen.arguments:
                continue
            host = "127.0.0.1" if address[1] in (None, "*", "0.0.0.0") else address[1]
            scheme = "https" if "ssl" in listen.arguments else "http"
            return f"{scheme}://{host}:{address[2]}"
    raise Problem(f"{servers[0].where}: Jigasi needs a `listen` with an IPv4 port and without `proxy_protocol`.")


def _report(shard: Shard, settings: dict[str, Setting]) -> None:
    hosts = shard.etc / "hosts"
    for number, line in enumerate(files.read_text(hosts).splitlines(), 1):
        words = line.partition("#")[0].split()
        if shard.domain in words[1:] and words[0] not in shard.options.proxies + shard.options.load_balancers:
            shard.notes.append(
                f"{hosts}:{number}: Jigasi must reach the proxy at {shard.domain}. Remove that name from this line, "
                f"unless {words[0]} is the proxy's address."
            )

    if user := settings.get(f"{_CALLS}.USER_ID"):
        shard.notes.append(f"{user.where}: register {user.value} with the same password on all shards.")
