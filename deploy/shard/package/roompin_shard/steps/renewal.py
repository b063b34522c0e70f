"""Finds the certificates that certbot or acme.sh could no longer renew once a proxy receives the ACME challenges."""

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .. import files, x509
from ..problem import Problem
from ..shard import Shard

# Jitsi's installer uses the first directory, and acme.sh's own installer the second.
ACME_SH_HOMES = (Path("/opt/acmesh/.acme.sh"), Path("/root/.acme.sh"))
INSTALLER = "/usr/share/jitsi-meet/scripts/install-letsencrypt-cert.sh"


@dataclass(frozen=True)
class Renewal:
    path: Path
    client: str
    is_for_domain: bool
    uses_dns: bool
    # Whether the client listens on port 80 or 443 in the place of nginx.
    needs_port: bool
    stop_command: str
    # The settings and hooks, which name the directories to which the client writes.
    text: str


def find(shard: Shard) -> list[Renewal]:
    return [*_of_certbot(shard), *_of_acme_sh(shard)]


def plan(shard: Shard) -> None:
    for renewal in find(shard):
        if renewal.uses_dns or not renewal.is_for_domain:
            continue

        if not shard.options.local:
            shard.notes.append(
                f"{renewal.client} cannot renew the certificate for {shard.domain} once that name leads to the proxy. "
                f"To stop its attempts, run `{renewal.stop_command}`. Keep the certificate's files, because nginx "
                f"needs them to start. With `verify: false`, the proxy accepts an expired certificate."
            )
        elif shard.options.peer and renewal.needs_port:
            raise Problem(
                f"{renewal.path}: with two machines, nginx must keep running while {renewal.client} renews the "
                f"certificate. Issue it again with `--webroot` and the directory /usr/share/jitsi-meet."
            )


def is_effective(shard: Shard) -> bool:
    """Returns whether a renewal writes to the directory from which nginx reads the certificate."""
    if not (text := "\n".join(renewal.text for renewal in find(shard) if renewal.is_for_domain)):
        return False

    directory = shard.certificate_of(shard.servers[0])[0].resolve().parent
    return bool(re.search(rf"{re.escape(str(directory))}(?![\w.-])", text))


def report_missing(shard: Shard) -> None:
    if not is_effective(shard):
        shard.notes.append(
            f"Neither certbot nor acme.sh renews the certificate that nginx reads for {shard.domain}. For Let's "
            f"Encrypt, run `sudo {INSTALLER} EMAIL`."
        )


def _of_certbot(shard: Shard) -> Iterator[Renewal]:
    for path in sorted(shard.etc.glob("letsencrypt/renewal/*.conf")):
        settings = _settings(path)
        if settings.get("autorenew") == "False":
            continue

        method = settings.get("authenticator", "")
        hooks = [*shard.etc.glob("letsencrypt/renewal-hooks/*/*"), Path(settings.get("renew_hook", ""))]
        yield Renewal(
            path,
            "certbot",
            is_for_domain=path.stem == shard.domain or x509.covers(settings.get("cert", ""), shard.domain),
            uses_dns="dns" in method + settings.get("pref_challs", ""),
            needs_port=method == "standalone" and settings.get("http01_port", "80") == "80",
            stop_command=f"mv {path} {path}.disabled",
            text="\n".join(files.read_text(it) for it in [path, *hooks] if os.path.isfile(it)),
        )


def _of_acme_sh(shard: Shard) -> Iterator[Renewal]:
    for home in ACME_SH_HOMES:
        for path in sorted(home.glob("*/*.conf")):
            settings = _settings(path)
            name, method = settings.get("Le_Domain", ""), settings.get("Le_Webroot", "")
            names = [name, *(other for other in settings.get("Le_Alt", "no").split(",") if other != "no")]
            ecc = " --ecc" if path.parent.name.endswith("_ecc") else ""

            yield Renewal(
                path,
                "acme.sh",
                is_for_domain=shard.domain in names,
                uses_dns=method.startswith("dns"),
                needs_port=method in ("no", "alpn") and not settings.get("Le_HTTPPort"),
                stop_command=f"{home}/acme.sh --home {home} --remove --domain {name}{ecc}",
                text=f"{path} {files.read_text(path)}",
            )


def _settings(path: Path) -> dict[str, str]:
    pairs = re.findall(r"^(\w+) *= *(.*)$", files.read_text(path), re.MULTILINE)
    return {name: value.strip("'\" ") for name, value in pairs}
