"""Gives ports 80 and 443 to a proxy on this machine. nginx gets other ports, on which it serves only the proxies."""

import json
import re
from collections.abc import Iterator

from .. import network, services
from ..formats.nginx import Directive, listen_address, listens_on, server_names
from ..problem import Problem
from ..proxy_config import ProxyConfig
from ..shard import Shard

_WILDCARDS = ("", "*", "0.0.0.0", "[::]")
_ELSEWHERE = "or run the proxy on a machine of its own."


def plan(shard: Shard) -> None:
    config = ProxyConfig(shard)
    obstacles = [*_other_listeners(shard, config), *_site_obstacles(shard)]
    obstacles += [obstacle for server in shard.public_servers for obstacle in _server_obstacles(server)]
    if obstacles:
        raise Problem(*dict.fromkeys(obstacles))

    new_ports = {"80": config.http_port, "443": config.https_port}
    for server in shard.public_servers:
        # `allow` would test the forwarded address, and a `location` could override it.
        server.children[0].add_before("if ($roompin_bypasses_proxy) { return 444; }")
        for listen in server.all("listen"):
            port = listen_address(listen)[1]
            listen.replace_text(port, new_ports[port])

        if server not in shard.servers and listens_on(server, "443"):
            _route_site(shard, server, config)

    proxies = " ".join(f"{address} 0;" for address in shard.options.proxies)
    shard.add_to_own_nginx_file([f"geo $realip_remote_addr $roompin_bypasses_proxy {{ default 1; {proxies} }}"])
    if not shard.http.all("port_in_redirect"):
        shard.add_to_own_nginx_file(["port_in_redirect off;"])


def _route_site(shard: Shard, server: Directive, config: ProxyConfig) -> None:
    """Keeps another site's requests on this machine."""
    names = [name for name in server_names(server) if name not in ("", "_", shard.domain.lower())]
    if not names:
        return

    # nginx prefers an exact name to a wildcard, whereas the route would also take Jitsi's requests.
    for name in names:
        hides_jitsi = name.startswith("*.") and shard.domain.lower().endswith(name[1:])
        if hides_jitsi or not re.fullmatch(r"(\*\.)?[a-z0-9][a-z0-9.-]*", name):
            raise Problem(f"{server.where}: the proxy cannot route {name}. List the site's names in `server_name`.")

    # nginx applies its own timeouts.
    target = f'to: "127.0.0.1:{config.https_port}", tls: {{ verify: false }}, timeout: 1h'
    config.add_route(f'listen: ":443", host: {json.dumps(names)}, {target}')
    shard.notes.append(f"{server.where}: the proxy also serves {', '.join(names)}, but only on this machine.")


def _other_listeners(shard: Shard, config: ProxyConfig) -> Iterator[str]:
    new_ports = (config.http_port, config.relay_port, config.https_port)
    change = f"Choose another port for nginx in {shard.etc}/roompin/roompin.yaml."

    for port in ("80", "443", *new_ports):
        programs = {socket.program for socket in network.sockets("listening", port)} - {services.NGINX, services.PROXY}
        for program in sorted(programs):
            cure = change if port in new_ports else f"Give it another port, {_ELSEWHERE}"
            yield f"The program {program} listens on port {port}. {cure}"

    for block in shard.nginx.root.children:
        for listen in block.descendants("listen"):
            port = listen_address(listen)[1]
            if port in new_ports:
                yield f"{listen.where}: port {port} is in use. {change}"
            elif port in ("80", "443") and block is not shard.http and "udp" not in listen.arguments:
                yield (
                    f"{listen.where}: the proxy needs port {port}. Give it back to Jitsi's site, and let the proxy "
                    f"serve TURN later (docs/debian-options.md#turn-on-port-443), {_ELSEWHERE}"
                )


def _site_obstacles(shard: Shard) -> Iterator[str]:
    if "client-address" in shard.options.skipped:
        yield "The step client-address cannot be skipped, because nginx would take all clients for this machine."

    for server in shard.servers:
        if listens_on(server, "80") or not listens_on(server, "443"):
            yield f"{server.where}: participants could bypass the proxy. Serve Jitsi only on port 443, {_ELSEWHERE}"

    for server in shard.http.all("server"):
        if not server.all("listen"):
            yield f"{server.where}: this server uses port 80 by default. Add `listen 80;`, so that it can be changed."

    fronts = list(shard.http.descendants("set_real_ip_from"))
    if fronts and not shard.options.load_balancers:
        yield (
            f"{fronts[0].where}: all clients would have the address of this load balancer. Name it with --behind for "
            f"`roompin-proxy init`, and with --load-balancer here."
        )


def _server_obstacles(server: Directive) -> Iterator[str]:
    for listen in server.all("listen"):
        host, port = listen_address(listen)
        if port not in ("80", "443"):
            yield f"{listen.where}: this server will admit only the proxies. Move this line into a server of its own."
        elif host not in _WILDCARDS or port not in listen.value:
            yield f"{listen.where}: the proxy will listen on all addresses. Name only the port here, {_ELSEWHERE}"

        for parameter in sorted({"quic", "proxy_protocol"}.intersection(listen.arguments)):
            yield f"{listen.where}: `{parameter}` does not work behind the proxy. Remove it, {_ELSEWHERE}"

    for directive in server.effective("ssl_verify_client"):
        if directive.value != "off":
            yield f"{directive.where}: the proxy does not support client certificates. Move this site, {_ELSEWHERE}"

    for directive in server.walk():
        # Debian's files for FastCGI and the like all pass the port on, but applications use the Host header.
        if "$server_port" in directive.value and not directive.name.endswith("_param"):
            yield f"{directive.where}: $server_port will no longer be the public port. Replace it with 80 or 443."
