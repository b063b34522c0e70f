"""Connects a local proxy to the shard and the proxy on the other machine."""

from .. import network, x509
from ..problem import Problem
from ..proxy_config import ProxyConfig
from ..shard import Shard
from . import certificate

_CHALLENGES = "/.well-known/acme-challenge/"


def plan(shard: Shard) -> None:
    local = shard.options.local
    if not local or not local.peer:
        return

    config = ProxyConfig(shard)
    config.add_peer(local.peer_name, local.peer)
    _relay_challenges(shard, config, local.peer)

    if not network.public([local.peer]):
        return
    chain, _ = certificate.files_of(shard, shard.servers[0])
    if not x509.is_trusted(str(chain), shard.domain):
        raise Problem(
            f"{local.peer} is a public address, so the machines must verify each other, but {chain} is not a valid "
            f"certificate for {shard.domain}. Obtain one, or connect the machines through a private network."
        )
    config.verify_shards(shard.domain)


def _relay_challenges(shard: Shard, config: ProxyConfig, peer: str) -> None:
    """Lets each machine renew its own certificate, whichever of them the certificate authority asks."""
    config.add_route(f'listen: ":80", path: {_CHALLENGES}, to: "127.0.0.1:{config.relay_port}"')

    shard.add_to_own_nginx_file(
        [
            "",
            "# Looks for an ACME challenge on this machine, and then on the other one.",
            "upstream roompin_challenges {",
            f"    server 127.0.0.1:{config.http_port} max_fails=0;",
            f"    server {peer}:{config.http_port} max_fails=0 backup;",
            "}",
            "server {",
            f"    listen 127.0.0.1:{config.relay_port};",
            "    access_log off;",
            "    location / { return 404; }",
            f"    location {_CHALLENGES} {{",
            "        proxy_pass http://roompin_challenges;",
            "        proxy_set_header Host $host;",
            "        proxy_next_upstream error timeout http_404;",
            "        proxy_connect_timeout 3s;",
            "    }",
            "}",
        ]
    )
