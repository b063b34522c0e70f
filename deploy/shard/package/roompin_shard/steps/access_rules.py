"""Checks nginx's `allow` and `deny`, which will apply to each participant's address, and to the proxies' own checks."""

from ipaddress import ip_network

from ..formats.nginx import Directive
from ..problem import Problem
from ..shard import Shard, xmpp_locations


def plan(shard: Shard) -> None:
    if "client-address" in shard.options.skipped:
        return

    blocks = [block for server in shard.servers for block in (server, *_entry_points(server))]
    blocks = [block for block in blocks if not any(it.value == "any" for it in block.effective("satisfy"))]
    for rules in dict.fromkeys(_rules(block) for block in blocks):
        _check(shard, rules)


def _entry_points(server: Directive) -> list[Directive]:
    return xmpp_locations(server) + [location for location in server.all("location") if location.value == "/"]


def _rules(block: Directive) -> tuple[Directive, ...]:
    rules = tuple(child for child in block.children if child.name in ("allow", "deny"))
    return rules if rules or block.parent is None else _rules(block.parent)


def _check(shard: Shard, rules: tuple[Directive, ...]) -> None:
    allowed = [rule for rule in rules if rule.name == "allow"]
    default = next((rule for rule in rules if rule.value == "all"), None)
    if not allowed or default is None or default.name == "allow":
        return

    fronts = [*shard.options.proxies, *shard.options.load_balancers]
    if all(any(_contains(front, rule.value) for front in [*fronts, "127.0.0.0/8", "::1"]) for rule in allowed):
        admitted = " ".join(f"{proxy} 0;" for proxy in shard.options.proxies)
        raise Problem(
            f"{default.where}: `deny all` would refuse every participant, because nginx will apply it to their own "
            f"addresses. Use a firewall instead. Or replace `allow` and `deny` with `if ($stranger) {{ return 403; }}`, "
            f"and put `geo $realip_remote_addr $stranger {{ default 1; {admitted} }}` above the server."
        )

    for proxy in shard.options.proxies:
        if not any(_contains(rule.value, proxy) or _contains(proxy, rule.value) for rule in allowed):
            raise Problem(f"{default.where}: this would refuse the proxy's checks. Add `allow {proxy};` above it.")

    shard.notes.append(
        f"{default.where}: `allow` and `deny` apply to the participants' own addresses, so only those in "
        f"{', '.join(rule.value for rule in allowed)} can use the site."
    )


def _contains(outer: str, inner: str) -> bool:
    try:
        large, small = ip_network(outer, strict=False), ip_network(inner, strict=False)
    except ValueError:
        return False
    return small.network_address in large and small.prefixlen >= large.prefixlen
