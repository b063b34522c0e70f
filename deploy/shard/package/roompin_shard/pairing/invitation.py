"""What the first machine tells the second, and the conditions under which a copy of its Jitsi works there."""

import json
import re
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path

from .. import network, options, system
from ..files import File
from ..formats import prosody
from ..options import LocalProxy, Options
from ..problem import Problem
from ..shard import Shard
from ..steps import turn, xmpp_clients
from . import archive, site_files
from .archive import Entries

_MANIFEST = Path("/invitation.json")
# Pages load their files from both shards, and config.js contains the script of roompin-shard.
_SAME_VERSION = ("jitsi-meet-web", "roompin-shard")
_PACKAGES = (*_SAME_VERSION, "roompin", "coturn", "jitsi-meet-tokens", "lua-cyrussasl", "lua-ldap", "sasl2-bin")
_JITSI_PACKAGES = ("jitsi-meet*", "jicofo", "jitsi-videobridge2")
# Those of Prosody, Jicofo and the bridge.
_JITSI_PORTS = ("5280", "8888", "9090")
_COPIED_LOGINS = ("anonymous", "jitsi-anonymous", "token", "internal_hashed", "internal_plain")


@dataclass(frozen=True)
class Invitation:
    domain: str
    name: str
    address: str
    sender_name: str
    sender_address: str
    load_balancers: list[str]
    skipped: list[str]
    # The versions of the packages, and the files of the Prosody modules, that the site needs.
    packages: dict[str, str]
    modules: list[str]
    # Version 0.3.0 sent none of the following.
    key: str = field(default="", repr=False)
    # The site's versions up to this one.
    versions: list[str] = field(default_factory=lambda: [""])
    # The digest of each file that is not copied.
    uncopied: dict[str, str] = field(default_factory=dict)
    # The settings that would mean something else on the other machine.
    differences: list[str] = field(default_factory=list)

    @staticmethod
    def of(shard: Shard, local: LocalProxy, versions: list[str], entries: Entries) -> "Invitation":
        own_address = network.own_address_towards(local.peer)
        # Prosody starts without a module that is missing, even if that module protects meetings.
        modules = prosody.module_files(shard.prosody, prosody.module_names(shard.prosody))
        packages = [name for name in _PACKAGES if name != "coturn" or site_files.has_coturn(shard)]
        return Invitation(
            domain=shard.domain.lower(),
            name=local.peer_name,
            address=local.peer,
            sender_name=shard.options.name,
            sender_address=own_address,
            load_balancers=shard.options.load_balancers,
            skipped=shard.options.skipped,
            packages={name: version for name in packages if (version := _installed_version(name))},
            modules=sorted({str(it) for it in modules if not any(path.is_relative_to(it) for path in entries)}),
            versions=versions,
            uncopied=site_files.uncopied(shard),
            differences=list(sender_obstacles(shard, own_address)),
        )

    def pack(self, entries: Entries) -> File:
        return archive.pack({**entries, _MANIFEST: File(json.dumps(asdict(self), indent=2))})

    @staticmethod
    def unpack(content: bytes) -> tuple["Invitation", Entries]:
        entries = archive.unpack(content)
        manifest = entries.pop(_MANIFEST, None)
        try:
            invitation = Invitation(**json.loads(manifest.text if isinstance(manifest, File) else ""))
            invitation.options()
        except (TypeError, ValueError) as error:
            raise Problem("The file is not an invitation from this version of roompin-shard.") from error
        return invitation, entries

    def options(self, public_host: str = "") -> Options:
        # The first machine says each time whether files are to be copied.
        skipped = [step for step in self.skipped if step != options.FOLLOW]
        chosen = Options(options.shard_name(self.name), domain=options.host(self.domain), skipped=skipped)
        chosen.public_host = public_host
        chosen.load_balancers = [options.network(address) for address in self.load_balancers]

        sender = options.peer_address(self.sender_address)
        chosen.use_local_proxy(LocalProxy(sender, options.shard_name(self.sender_name), is_copy=True))
        return chosen

    def obstacles(self, shard: Shard) -> Iterator[str]:
        """Yields the reasons why this machine cannot accept the invitation."""
        local = shard.options.local
        if self.address not in network.interface_addresses():
            yield f"This invitation is for {self.address}, which is not an address of this machine."
        if shard.options.name and not (local and local.is_copy):
            yield "This machine has its own setup. If you want to replace its Jitsi, first run `roompin-shard undo`."
        if self.domain not in (domain.lower() for domain in shard.domains):
            yield f"Install Jitsi Meet's packages for {self.domain} first, with a self-signed certificate."

        for name, theirs in self.packages.items():
            ours = _installed_version(name)
            if not ours:
                yield f"The other machine has the package {name}. Install it here too."
            elif name in _SAME_VERSION and ours != theirs:
                yield f"{name} is {theirs} on {self.sender_name}, and {ours} on {self.name}. Upgrade the older one."

        for path in self.modules:
            if not Path(path).exists():
                yield f"The site uses the Prosody module {path}. Install it here too."


def sender_obstacles(shard: Shard, own_address: str) -> Iterator[str]:
    """Yields the settings that would mean something else on another machine."""
    for path, line, host in xmpp_clients.servers(shard, "jicofo"):
        if host not in network.LOOPBACK_HOSTS:
            cure = xmpp_clients.use_localhost(path, line, host)
            yield f"{path}:{line}: the other machine's Jicofo would connect to {host} too. Run `{cure}`."

    sources = [*shard.prosody, *(directive.source for server in shard.servers for directive in server.walk())]
    for path in sorted({path.resolve() for path in shard.config_scripts} | {source.path for source in sources}):
        if not site_files.is_allowed(shard, path) and path.name != "roompin.cfg.lua":
            yield f"The site uses {path}, which would not be copied. Move it below {shard.etc}."

    upstreams = {upstream.value: upstream.all("server") for upstream in shard.http.all("upstream")}
    for directive in (it for server in shard.servers for it in server.walk() if it.name.endswith("_pass")):
        for target in upstreams.get(_authority(directive.value), [directive]):
            host, _, port = _authority(target.value).rpartition(":")
            if host in (*network.LOOPBACK_HOSTS, "unix") and port not in _JITSI_PORTS:
                yield (
                    f"{target.where}: half of the requests would look for this service on the other machine. Let it "
                    f"listen on {own_address}, and name that address here."
                )


def sender_notes(shard: Shard, offer: Invitation) -> Iterator[str]:
    """Yields what the operator has to set up on the other machine."""
    line = "--showformat=${db:Status-Status} ${Package}=${Version}\n"
    listed = system.run("dpkg-query", "--show", line, *_JITSI_PACKAGES).output
    if releases := " ".join(re.findall(r"^installed (\S+=\S+)$", listed, re.MULTILINE)):
        yield f"To give the other machine this release of Jitsi, run `sudo apt install {releases}` there."

    if offer.uncopied:
        directories = ", ".join(sorted({str(Path(path).parent) for path in offer.uncopied})[:10])
        yield f"Files in {directories} are not copied. {site_files.COPY_YOURSELF}"

    logins = [it for it in prosody.settings(shard.prosody, "authentication") if it.value.string not in _COPIED_LOGINS]
    stores = [it for name in ("storage", "default_storage") for it in prosody.settings(shard.prosody, name)]
    databases = [it for it in stores if (it.value.field("accounts") or it.value).string == "sql"]
    paths = prosody.settings(shard.prosody, "data_path")
    for setting in logins + databases + [it for it in paths if Path(it.value.first.value) != site_files.PROSODY_DATA]:
        yield f"{setting.where}: these accounts are not copied. Give the other machine access to them."

    if "allowed-peer-ip" in turn.coturn_settings(shard):
        yield f"{shard.etc}/turnserver.conf: make sure that allowed-peer-ip covers the bridges of both machines."
    if (shard.etc / "jitsi/jibri/jibri.conf").exists():
        yield "Jibri must connect to both shards: docs/second-server.md#recorders."


def _authority(url: str) -> str:
    return re.split(r"[/ $]", url.partition("://")[2] or url)[0]


def require_finished_upgrades() -> None:
    """Until dpkg has finished, a package's new files look like the operator's."""
    for package in ("jitsi-meet-web", "jitsi-meet-prosody", "prosody", "roompin-shard"):
        if _package_state(package)[0] in ("half-installed", "unpacked", "half-configured"):
            raise Problem(f"The installation of {package} has not finished. Wait for it, or run `dpkg --configure -a`.")


def _installed_version(package: str) -> str:
    status, version = _package_state(package)
    return version if status in ("installed", "triggers-pending", "triggers-awaited") else ""


def _package_state(package: str) -> tuple[str, str]:
    output = system.run("dpkg-query", "--show", "--showformat=${db:Status-Status} ${Version}", package).output
    return output.partition(" ")[::2]
