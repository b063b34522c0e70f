"""A machine on which version 0.3.0 has given ports 80 and 443 to the proxy, until the next `setup` converts it."""

import re

from .problem import Problem
from .shard import Shard
from .workspace import Source

# The proxy loads its copies of nginx's certificates from this directory.
CERTIFICATES = "roompin/nginx-certificates"

_HTTP_ROUTE = r'^  - \{ listen: ":80", to: "127\.0\.0\.1:(\d+)".*\n'
_OBSOLETE = (
    r'^tls:\n  listen: ":443"\n  certificates: \[\{ directory: nginx-certificates \}\]\n(?![ \t])'
    rf"|^# nginx still handles .*\n|{_HTTP_ROUTE}|copies nginx's certificates, and "
)


def convert(source: Source) -> None:
    """Rewrites the proxy's file. The edits have no marks, because `undo` must keep them."""
    route = re.search(_HTTP_ROUTE, source.text, re.MULTILINE)
    if not route:
        return

    text = re.sub(_OBSOLETE, "", source.text, flags=re.MULTILINE)
    text = re.sub(r"^routes:\n(?![ \t-])", "", text, flags=re.MULTILINE)
    text = re.sub(r"^listen: .*", f'listen: "127.0.0.1:{int(route[1]) + 2}"', text, flags=re.MULTILINE)
    text = re.sub(r"trusted_proxies: \[.*?\]", "trusted_proxies: [127.0.0.1]", text)

    routes = re.search(r"^routes:.*\n([ \t#-].*\n)*", text, re.MULTILINE)
    if re.search("^tls:", text, re.MULTILINE) or routes and re.search(r"\b(host|listen):", routes[0]):
        raise Problem(
            f"{source.path}: nginx gets ports 80 and 443 back, and will send only Jitsi's requests to the proxy. Move "
            f"what you have added to `tls`, and your routes with `host` or `listen`, to nginx."
        )
    source.text = text


def remove_certificates(shard: Shard) -> None:
    for path in sorted((shard.etc / CERTIFICATES).glob("*.pem")):
        shard.workspace.put(path, None, is_secret=True)
