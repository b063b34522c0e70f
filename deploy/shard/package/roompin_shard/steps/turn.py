"""Makes Prosody advertise the shard's own host for STUN and TURN, because Jitsi's domain will lead to the proxy."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from .. import files, marks, network, services, x509
from ..formats import hocon, prosody
from ..formats.tokens import Value
from ..problem import Problem
from ..shard import Shard
from ..workspace import Source
from . import bridge

# The proxy can serve TURN on this port, so an entry with it is meant to lead there.
_PROXY_PORT = "443"


@dataclass(frozen=True)
class Service:
    """An entry in Prosody's list of STUN and TURN servers."""

    where: str
    table: Value
    # The entry's `host`, or the option that gives its default. None if there is neither.
    host: prosody.Setting | None

    @property
    def host_name(self) -> str | None:
        return self.host.value.string if self.host else None

    def get(self, name: str) -> str:
        value = self.table.field(name)
        return value.first.value if value else ""

    def leads_to(self, domain: str) -> bool:
        return self.get("port") != _PROXY_PORT and (self.host_name or "").lower() == domain.lower()


def listed_services(sources: list[Source]) -> Iterator[Service]:
    default_hosts = prosody.settings(sources, "external_service_host")
    for option in ("external_services", "turncredentials"):
        for setting in prosody.settings(sources, option):
            for table in setting.value.tables():
                host = default_hosts[0] if len(default_hosts) == 1 else None
                if own_host := table.field("host"):
                    host = prosody.Setting(setting.source, own_host)
                yield Service(setting.source.where(table.first.start), table, host)


def plan(shard: Shard) -> None:
    host = shard.options.public_host
    if shard.options.local and not host:
        # The domain still leads to a machine with coturn.
        return
    if host == shard.domain.lower():
        raise Problem(f"--public-host must lead to this shard, but {host} will lead to the proxy.")

    listed = list(listed_services(shard.prosody))
    _report_unchanged(shard, listed)

    stale = [service for service in listed if service.leads_to(shard.domain)]
    if not stale:
        if host and not any(service.host_name == host for service in listed):
            shard.notes.append("--public-host has no effect, because no STUN or TURN entry needs a change.")
        return

    coturn = coturn_settings(shard)
    if not host and not coturn.keys() & {"use-auth-secret", "static-auth-secret", "lt-cred-mech", "stun-only"}:
        shard.notes.append(
            f"{stale[0].where}: Prosody advertises {shard.domain} for STUN and TURN, but coturn is not set up on this "
            f"machine, so the list is left as it is. To name another server, use --public-host."
        )
        return

    host = host or _public_address(shard, coturn, stale[0])
    for service in stale:
        assert service.host
        old = service.host.value.first
        service.host.source.edit(marks.replace_value(old.start, old.text, f'"{host}"', marks.LUA))

    if re.fullmatch(r"[0-9.]+", host) and not network.public([host]):
        shard.notes.append(f"{host} is a private address, so STUN and TURN work only within your network.")
    if secure := [service for service in stale if service.get("type") == "turns"]:
        _check_certificate(shard, coturn, host, secure[0])


def coturn_settings(shard: Shard) -> dict[str, list[str]]:
    settings: dict[str, list[str]] = {}
    text = files.read_text(shard.etc / "turnserver.conf")
    for name, value in re.findall(r"^[ \t]*([\w-]+)[ \t]*=?[ \t]*(\S*)", text, re.MULTILINE):
        settings.setdefault(name, []).append(value.strip('"'))
    return settings


def _public_address(shard: Shard, coturn: dict[str, list[str]], service: Service) -> str:
    """Returns the address that coturn or the bridge is configured to announce, or the only public address."""
    addresses = network.public([value.partition("/")[0] for value in coturn.get("external-ip", [])])
    addresses = addresses or network.public(coturn.get("listening-ip", []))
    addresses = addresses or network.public(_bridge_addresses(shard))
    addresses = addresses or network.public(network.interface_addresses())
    if len(addresses) == 1:
        return addresses[0]

    found = f"several public addresses ({', '.join(addresses)})" if addresses else "no public IPv4 address"
    raise Problem(
        f"{service.where}: STUN and TURN need the shard's own name or address, because {shard.domain} will lead to the "
        f"proxy. This machine has {found}. Add --public-host with the name or address at which participants reach it."
    )


def _bridge_addresses(shard: Shard) -> list[str]:
    settings = bridge.legacy_properties(shard)
    addresses = [setting.value for name, setting in settings.items() if name.endswith("NAT_HARVESTER_PUBLIC_ADDRESS")]

    path = bridge.configuration_path(shard)
    if path.exists():
        addresses += hocon.values_in_lists(shard.workspace.open(path, services.BRIDGE), "public-address")
    return addresses


def _check_certificate(shard: Shard, coturn: dict[str, list[str]], host: str, service: Service) -> None:
    """Stops if the new host would break TURN over TLS, and otherwise reports that it does not work."""
    path = coturn.get("cert", [""])[-1]
    if re.fullmatch(r"[0-9.]+", host):
        cure = "Give this shard a DNS name with --public-host, set a certificate for that name"
    elif not x509.covers(path, host):
        cure = f"Set a certificate for {host}"
    else:
        return
    cure += f" in {shard.etc}/turnserver.conf, and restart coturn (docs/reference/shard-setup.md#stun-and-turn)."

    assert service.host
    was_replaced = f"was {service.host.value.first.text}" in service.host.source.file.text
    works = not was_replaced and x509.covers(path, shard.domain) and not x509.is_self_signed(path)
    if works and "turn-tls" not in shard.options.skipped:
        raise Problem(
            f"{service.where}: TURN over TLS would stop working, because {shard.domain} will lead to the proxy. "
            f"Participants whose network blocks UDP need it. {cure} To do without it, add `--skip turn-tls`."
        )
    shard.notes.append(f"TURN over TLS does not work. Only participants whose network blocks UDP need it. {cure}")


def _report_unchanged(shard: Shard, listed: list[Service]) -> None:
    """Reports the entries that may lead to the proxy, and that this step leaves as they are."""
    for service in listed:
        if service.host_name is None:
            shard.notes.append(
                f"{service.where}: cannot tell the host of this STUN or TURN server. If it is {shard.domain}, replace "
                f"it with the shard's own name."
            )
        elif service.host_name.lower() == shard.domain.lower() and service.get("port") == _PROXY_PORT:
            shard.notes.append(
                f"{service.where}: this entry will lead to the proxy. Set tls.turn there "
                f"(docs/debian-options.md#turn-on-port-443), or give the entry another host."
            )

    for domain in shard.domains:
        others = [service for service in listed if service.leads_to(domain)]
        if others and domain != shard.domain:
            shard.notes.append(
                f"{others[0].where}: if {domain} will lead to the proxy too, replace it in this list of STUN and TURN "
                f"servers with the shard's own name."
            )
