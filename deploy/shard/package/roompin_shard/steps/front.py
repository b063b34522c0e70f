"""Makes Jitsi's site pass its requests to the proxy on this machine, and connects that proxy to the other machine.

The site's `server` receives each request twice. On a public port, it only forwards the request to the proxy. On the
shard's port, which admits only the proxies, it applies its own rules and responds.
"""

from collections.abc import Iterator
from pathlib import Path

from .. import network, services, x509
from ..formats.nginx import Directive, listen_address, listens_on
from ..problem import Problem
from ..proxy_config import Ports, ProxyConfig
from ..shard import SITE_FILE, Shard
from . import access_logs

_CHALLENGES = "/.well-known/acme-challenge/"
_CA_FILE = "/etc/ssl/certs/ca-certificates.crt"
# The proxy keeps this file while its configuration restricts access.
_RESTRICTED = "/var/lib/roompin/restricted"
# The proxy trusts nginx, so these headers of a client must not reach it.
_HEADERS = "Forwarded X-Forwarded-Host X-Client-IP X-Original-Forwarded-For X-Original-URL X-Rewrite-URL"


def plan(shard: Shard) -> None:
    config = ProxyConfig(shard)
    if obstacles := list(dict.fromkeys(_obstacles(shard, config.ports))):
        raise Problem(*obstacles)

    if shard.options.local and shard.options.peer:
        config.add_peer(shard.options.local.peer_name, shard.options.peer)
        _relay_challenges(shard)
    if network.public([shard.options.peer]):
        _require_trusted_certificate(shard)
        config.verify_shards(shard.domain)

    for server in shard.servers:
        server.children[0].add_before(f"include {shard.etc / SITE_FILE};")
        access_logs.plan(shard, server)

    shard.site_lines += _site(config.ports) + _published_files(shard)
    shard.add_to_own_nginx_file(_variables(shard, config.ports) + _fallback(shard, config.ports))


def _shared(name: str) -> list[str]:
    """Returns the lines of a file that Compose uses too."""
    return (Path(__file__).parents[2] / name).read_text().splitlines()


def _forwarding() -> list[str]:
    return [
        *_shared("forwarding.conf"),
        "auth_request off; proxy_connect_timeout 3s; proxy_request_buffering off; proxy_next_upstream error;",
        *(f"proxy_set_header {name} '';" for name in _HEADERS.split()),
        "error_log /var/log/nginx/error.log crit;  # While the proxy is down, each error would contain a token.",
    ]


def _site(ports: Ports) -> list[str]:
    redirects = [f"proxy_redirect https://{it}:{ports.shard}/ https://{it}/;" for it in ("$host", "$server_name")]

    return [
        # The other machine uses this port too, and the site's own rules and redirects depend on `$scheme`.
        f"listen {ports.shard} ssl;",
        f"listen {ports.peer} ssl;",
        "if ($roompin_upstream = refuse) { return 444; }",
        "if ($roompin_upstream) { set $roompin_uri $uri; rewrite ^ roompin last; }",
        *_block("location ^~ roompin", *_forwarding(), *redirects),
        "location @roompin_close { return 444; }",
    ]


def _published_files(shard: Shard) -> list[str]:
    """The proxies take status 425 to mean that a pair's service, which writes these files, has not run yet."""
    allowed = " ".join(f"allow {address};" for address in shard.options.proxies)
    return _block(
        "location ^~ /roompin-shard/",
        f"root /run; try_files $uri ={425 if shard.options.peer else 404}; default_type application/octet-stream;",
        f"{allowed} deny all; auth_basic off; auth_request off;",
    )


def _variables(shard: Shard, ports: Ports) -> list[str]:
    # A `stream` server connects from the proxy's address too, but its clients must not choose their own.
    has_front = shard.options.load_balancers or any(shard.http.descendants("set_real_ip_from"))

    return [
        *_block("geo $realip_remote_addr $roompin_is_proxy", *(f"{address} 1;" for address in shard.options.proxies)),
        *_block(
            "map $server_port:$roompin_is_proxy:$uri $roompin_upstream",
            f"~^{ports.shard}:1: '';",
            f"~^{ports.peer}:1: 127.0.0.1:{ports.proxy};",
            f"~^({ports.shard}|{ports.peer}): refuse;",
            *([f"~^[0-9]+:1?:{_CHALLENGES} 127.0.0.1:{ports.fallback};"] if shard.options.peer else []),
            "default roompin;",
        ),
        *_block(
            "map $server_port $roompin_client",
            f"~^({ports.peer}|{ports.fallback})$ $http_x_forwarded_for;",
            f"default {'$remote_addr' if has_front else '$realip_remote_addr'};",
        ),
        f"map $server_port $roompin_is_public {{ {ports.shard} 0; {ports.peer} 0; default 1; }}",
        "map $http_upgrade $roompin_connection { '' ''; default upgrade; }",
        *_shared("forwarding-http.conf"),
    ]


def _fallback(shard: Shard, ports: Ports) -> list[str]:
    """While the proxy is down, one machine is plain Jitsi, unless that would lift a restriction.

    Two machines use the other's proxy, because a room must not split.
    """
    peer = shard.options.peer
    target = f"{peer}:{ports.peer}" if peer else f"127.0.0.1:{ports.shard}"
    verify = f"proxy_ssl_verify on; proxy_ssl_verify_depth 5; proxy_ssl_trusted_certificate {_CA_FILE};"
    relay = "proxy_pass https://roompin_shards; proxy_next_upstream error timeout http_404;"
    close = "add_header X-Accel-Redirect @roompin_close always;"

    return [
        _upstream("roompin", f"127.0.0.1:{ports.proxy}", f"127.0.0.1:{ports.fallback}"),
        *([_upstream("roompin_shards", f"127.0.0.1:{ports.shard}", f"{peer}:{ports.shard}")] if peer else []),
        "# This server takes the requests while the proxy is down.",
        *_block(
            "server",
            f"listen 127.0.0.1:{ports.fallback};",
            "access_log off;",
            *([] if peer else [f"open_file_cache off; if (-e {_RESTRICTED}) {{ return 503; }}"]),
            f"location / {{ proxy_pass https://{target}; proxy_redirect off; }}",
            *([f"location {_CHALLENGES} {{ {relay} }}"] if peer else []),
            f"proxy_ssl_name {shard.domain}; proxy_ssl_server_name on; proxy_ssl_protocols TLSv1.2 TLSv1.3;",
            verify if network.public([peer]) else "proxy_ssl_verify off;",
            *_forwarding(),
            "# If the site closes the connection, so does the block that has forwarded the request.",
            "error_page 502 = @failed;",
            f"location @failed {{ if ($upstream_connect_time ~ [0-9]$) {{ {close} }} return 502; }}",
        ),
    ]


def _upstream(name: str, first: str, backup: str) -> str:
    return f"upstream {name} {{ server {first} max_fails=0; server {backup} backup max_fails=0; keepalive 32; }}"


def _block(head: str, *lines: str) -> list[str]:
    return [f"{head} {{", *(f"    {line}" for line in lines), "}"]


def _relay_challenges(shard: Shard) -> None:
    """Lets each machine renew its certificate. A challenge that one lacks goes to HTTPS, which asks both shards."""
    plain = [server for server in shard.domain_servers if listens_on(server, "80")]
    for server in plain:
        server.children[0].add_before("error_page 404 =301 https://$host$request_uri;")

    webroots = [it.on_one_line() for server in plain for it in _challenge_locations(server)]
    for server in shard.servers:
        if not _challenge_locations(server):
            server.children[0].add_before(webroots[0] if webroots else f"location ^~ {_CHALLENGES} {{ }}")


def _challenge_locations(server: Directive) -> list[Directive]:
    return [it for it in server.all("location") if "acme-challenge" in it.value and it.arguments[0] != "="]


def _require_trusted_certificate(shard: Shard) -> None:
    chain, _ = shard.certificate_of(shard.servers[0])
    if not x509.is_trusted(str(chain), shard.domain):
        raise Problem(
            f"{shard.options.peer} is a public address, so the machines must verify each other, but {chain} is not a "
            f"valid certificate for {shard.domain}. Obtain one, or connect the machines through a private network."
        )


def _obstacles(shard: Shard, ports: Ports) -> Iterator[str]:
    if "client-address" in shard.options.skipped:
        yield "The step client-address cannot be skipped, because nginx would take all clients for this machine."

    for server in shard.servers:
        if listens_on(server, "80") or not server.effective("ssl_certificate"):
            yield f"{server.where}: the proxy needs a site with only HTTPS. Give port 80 a `server` of its own."
        for it in server.effective("ssl_verify_client"):
            if it.value != "off":
                yield f"{it.where}: the proxy has no client certificate. Use another login for Jitsi."

    cure = f"Choose other ports in {shard.etc}/roompin/roompin.yaml."
    for port in map(str, ports):
        for program in {it.program for it in network.sockets("listening", port)} - {services.NGINX, services.PROXY}:
            yield f"The program {program} listens on port {port}. {cure}"
        for listen in shard.nginx.root.descendants("listen"):
            if listen_address(listen)[1] == port:
                yield f"{listen.where}: port {port} is in use. {cure}"
