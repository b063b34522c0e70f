"""Finds the certificates that certbot or acme.sh could no longer renew once a proxy receives the ACME challenges."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .. import files, x509
from ..formats.nginx import listens_on, server_names
from ..problem import Problem
from ..shard import Shard

# Jitsi's installer uses the first directory, and acme.sh's own installer the second.
ACME_SH_HOMES = (Path("/opt/acmesh/.acme.sh"), Path("/root/.acme.sh"))
INSTALLER = "/usr/share/jitsi-meet/scripts/install-letsencrypt-cert.sh"
_WEBROOT = "/usr/share/jitsi-meet"


@dataclass(frozen=True)
class Renewal:
    path: Path
    client: str
    is_for_domain: bool
    uses_dns: bool
    # Whether the client listens on port 80 or 443, or makes nginx do so.
    needs_port: bool
    stop_command: str
    # The command that makes it put its challenges into a directory, without that last argument.
    webroot_command: str


def find(shard: Shard) -> list[Renewal]:
    return [*_of_certbot(shard), *_of_acme_sh(shard)]


def plan(shard: Shard) -> None:
    renewals = [renewal for renewal in find(shard) if not renewal.uses_dns]
    if shard.options.local:
        _check_local(shard, renewals)
        return

    shard.notes += [
        f"{renewal.client} cannot renew the certificate for {shard.domain} once that name leads to the proxy. To stop "
        f"its attempts, run `{renewal.stop_command}`. Keep the certificate's files, because nginx needs them to start. "
        f"With `verify: false`, the proxy accepts an expired certificate."
        for renewal in renewals
        if renewal.is_for_domain
    ]


def report_missing(shard: Shard) -> None:
    if not any(renewal.is_for_domain for renewal in find(shard)):
        shard.notes.append(
            f"Neither certbot nor acme.sh renews this machine's certificate for {shard.domain}. For Let's Encrypt, "
            f"run `sudo {INSTALLER} EMAIL`."
        )


def _check_local(shard: Shard, renewals: list[Renewal]) -> None:
    obstacles = [
        f"{renewal.path}: {renewal.client} needs a port that the proxy will have. Let nginx serve its challenges: "
        f"`sudo {renewal.webroot_command} {_WEBROOT if renewal.is_for_domain else 'DIRECTORY_OF_THAT_SITE'}`."
        for renewal in renewals
        if renewal.needs_port
    ]
    if obstacles:
        raise Problem(*obstacles)

    if not shard.options.peer or not any(renewal.is_for_domain for renewal in renewals):
        return

    # After a redirect to HTTPS, the request would reach either shard.
    for server in shard.public_servers:
        if not listens_on(server, "80") or shard.domain.lower() not in server_names(server):
            continue
        redirects = server.all("return") or any(block.all("return") for block in server.all("if"))
        if redirects or not any(".well-known" in location.value for location in server.all("location")):
            raise Problem(
                f"{server.where}: with two machines, this server must respond to ACME challenges itself. Redirect only "
                f"in `location /`, and add `location ^~ /.well-known/acme-challenge/ {{ root {_WEBROOT}; }}`."
            )


def _of_certbot(shard: Shard) -> Iterator[Renewal]:
    for path in sorted(shard.etc.glob("letsencrypt/renewal/*.conf")):
        settings = _settings(path)
        if settings.get("autorenew") == "False":
            continue

        method = settings.get("authenticator", "")
        yield Renewal(
            path,
            "certbot",
            is_for_domain=path.stem == shard.domain or x509.covers(settings.get("cert", ""), shard.domain),
            uses_dns="dns" in method + settings.get("pref_challs", ""),
            needs_port=method in ("nginx", "standalone") and settings.get("http01_port", "80") == "80",
            stop_command=f"mv {path} {path}.disabled",
            webroot_command=(
                f"certbot certonly --cert-name {path.stem} --force-renewal --post-hook 'systemctl reload-or-restart "
                f"nginx' --pre-hook true --webroot --webroot-path"
            ),
        )


def _of_acme_sh(shard: Shard) -> Iterator[Renewal]:
    for home in ACME_SH_HOMES:
        for path in sorted(home.glob("*/*.conf")):
            settings = _settings(path)
            name, method = settings.get("Le_Domain", ""), settings.get("Le_Webroot", "")
            names = [name, *(other for other in settings.get("Le_Alt", "no").split(",") if other != "no")]
            program = f"{home}/acme.sh --home {home}"
            ecc = " --ecc" if path.parent.name.endswith("_ecc") else ""

            yield Renewal(
                path,
                "acme.sh",
                is_for_domain=shard.domain in names,
                uses_dns=method.startswith("dns"),
                needs_port=method in ("no", "alpn") and not settings.get("Le_HTTPPort"),
                stop_command=f"{program} --remove --domain {name}{ecc}",
                webroot_command=f"{program} --issue --force --domain {' --domain '.join(names)} --webroot",
            )


def _settings(path: Path) -> dict[str, str]:
    pairs = re.findall(r"^(\w+) *= *(.*)$", files.read_text(path), re.MULTILINE)
    return {name: value.strip("'\" ") for name, value in pairs}
