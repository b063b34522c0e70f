"""Makes nginx accept the client's address from the proxies, and pass it on to Prosody.

Otherwise, the logs and Prosody's rate limits use the address of a proxy or of a load balancer.
"""

from ..formats.nginx import Directive, listen_address
from ..problem import Problem
from ..shard import Shard, xmpp_locations

_HEADER = "X-Forwarded-For"
# Both variables end with the address that nginx has determined, and Prosody uses the last one.
_CLIENT_ADDRESSES = ("$remote_addr", "$proxy_add_x_forwarded_for")


def plan(shard: Shard) -> None:
    trusted = dict.fromkeys(shard.options.proxies + shard.options.load_balancers)
    trust = [f"set_real_ip_from {network};" for network in trusted]
    has_load_balancer = bool(shard.options.load_balancers)

    locations = [location for server in shard.servers for location in xmpp_locations(server)]
    for location in locations:
        _forward_address(location)
        _check_existing_settings(location, has_load_balancer)
        _add_to_own_list(location, shard.http, trust)

    # nginx refuses a second `real_ip_header` or `real_ip_recursive` in the same block.
    lines = list(trust)
    if not all(location.effective("real_ip_header") for location in locations):
        lines.append(f"real_ip_header {_HEADER};")
    if has_load_balancer and not all(location.effective("real_ip_recursive") for location in locations):
        lines.append("real_ip_recursive on;")

    # The other sites of a machine with a proxy stay as they are, unless Jitsi's site needs the list that they share.
    if shard.options.local and not shard.http.all("set_real_ip_from"):
        shard.site_lines += lines
    else:
        shard.add_to_own_nginx_file(lines)

    if not shard.options.local:
        _report_stream_server(shard)


def _check_existing_settings(location: Directive, has_load_balancer: bool) -> None:
    headers = location.effective("real_ip_header")
    if headers and headers[0].value.lower() != _HEADER.lower():
        raise Problem(
            f"{headers[0].where}: nginx takes the client's address from {headers[0].value}, but the proxy sends it in "
            f"{_HEADER}. Change or remove this line."
        )

    networks = location.effective("set_real_ip_from")
    if networks and not headers:
        raise Problem(
            f"{networks[0].where}: nginx takes the client's address from X-Real-IP, which is its default, but the "
            f"proxy sends it in {_HEADER}. Add `real_ip_header {_HEADER};`, or remove this line."
        )

    recursive = location.effective("real_ip_recursive")
    if has_load_balancer and recursive and recursive[0].value != "on":
        raise Problem(f"{recursive[0].where}: all clients would have the load balancer's address. Set this to `on`.")


def _add_to_own_list(location: Directive, http: Directive, trust: list[str]) -> None:
    """Extends the trusted addresses of a block that has its own, because it inherits none from `http`."""
    networks = location.effective("set_real_ip_from")
    if not networks or networks[-1].parent is http:
        return

    present = [network.on_one_line() for network in networks]
    for line in trust:
        if line not in present:
            networks[-1].add_after(line)


def _forward_address(location: Directive) -> None:
    line = f"proxy_set_header {_HEADER} $remote_addr;"
    headers = location.effective("proxy_set_header")
    forwarded = [header for header in headers if header.value.lower().startswith(_HEADER.lower() + " ")]

    for header in forwarded:
        if header.arguments[1] not in _CLIENT_ADDRESSES:
            raise Problem(f"{header.where}: Prosody may not get the client's address. Change this to `{line}`.")
    if forwarded:
        return

    if headers and headers[0].parent is not location:
        raise Problem(
            f"{location.where}: this block inherits its headers, and would lose them if one were added to it. Add "
            f"`{line}` at {headers[0].where}."
        )
    location.all("proxy_pass")[0].add_after(line)


def _report_stream_server(shard: Shard) -> None:
    """Reports the usual way to share port 443 with TURN, in which all connections reach the site from 127.0.0.1."""
    for stream in shard.nginx.root.all("stream"):
        for listen in stream.descendants("listen"):
            if listen_address(listen)[1] == "443" and "udp" not in listen.arguments:
                shard.notes.append(
                    f"{listen.where}: port 443 belongs to a `stream` server, which hides the proxy's address from the "
                    f"site. Give the proxy the site's own TLS port instead (see {shard.servers[0].where}), or all "
                    f"clients will have the same address. Keep port 443 open if it also serves TURN."
                )
                return
