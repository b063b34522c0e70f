"""Defines the command line."""

import argparse
import os
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NoReturn

from . import files, options, report
from .pairing.commands import INVITATION_FILE

_VERSION = Path(__file__).resolve().parent.parent / "version"

_SETUP = """\
Prepares this Jitsi Meet as a shard, and installs the key of the shard module.
If any step fails, nothing is changed. A later run remembers the options.

After `roompin-proxy init DOMAIN` on this machine, it needs only --restart. It
then also starts the proxy, and makes Jitsi's site pass its requests to it.

steps that --skip accepts:
  link            repair a file in Prosody's conf.d that is a copy, not a link
  client-address  make nginx and Prosody see the client's address
  access-rules    stop if nginx's allow and deny would lock participants out
  connections     raise nginx's limits on connections and open files
  websocket       turn on the XMPP WebSocket and stream management
  bridge          name the bridge after the shard, if it uses WebSockets
  turn            advertise the shard's own host for STUN and TURN
  turn-tls        stop if that would break TURN over TLS
  rejoin          hide the shard's name, which would make moved clients reload
  jigasi          send incoming telephone calls through the proxy
  xmpp-clients    stop if a service here reaches Prosody by the site's domain
  follow          copy the first machine's changes to the second"""
_EXAMPLE = """\
examples:
  sudo roompin-shard setup --restart
  sudo roompin-shard setup --name shard-1 --proxy 10.0.0.1 --key-file - --restart"""


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.exit(os.EX_USAGE, f"{report.paragraph('error', message)}\nSee `{self.prog} --help`.\n")


def create_parser() -> argparse.ArgumentParser:
    parser = _Parser(
        prog="roompin-shard",
        description="Prepares a Jitsi Meet from Debian's packages as a shard behind Roompin.",
        epilog=_EXAMPLE,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    version = files.read_text(_VERSION).strip() or "(not installed from a package)"
    parser.add_argument("--version", action="version", version=f"roompin-shard {version}")
    subparsers = parser.add_subparsers(dest="command", metavar="COMMAND", title="commands", required=True)
    add_command = partial(subparsers.add_parser, allow_abbrev=False)

    setup = add_command("setup", help="prepare this shard", description=_SETUP, epilog=_EXAMPLE)
    setup.formatter_class = argparse.RawDescriptionHelpFormatter
    setup.set_defaults(parser=setup)
    _add_setup_options(setup)

    invite = add_command(
        "invite",
        help="admit a second machine, and write the file that it needs",
        description="Admits a second machine, and writes this site's configuration, keys and accounts to a file.",
    )
    invite.add_argument("address", type=_checked(options.peer_address), help="the other machine's IPv4 address")
    invite.add_argument("--output", type=Path, default=INVITATION_FILE, metavar="FILE", help="default: %(default)s")

    join = add_command(
        "join",
        help="make this machine a copy of the one that has invited it",
        description="Replaces this Jitsi's configuration and accounts with those in an invitation, and starts the "
        "proxy. The replaced files are saved in /var/backups. The first run restarts Jitsi.",
    )
    join.add_argument("file", help="the file that `invite` has written, or - for standard input")
    join.add_argument("--delete", action="store_true", help="delete the file afterwards")

    keep = add_command("keep", help="choose whose accounts and settings both machines keep after a restore")
    keep.add_argument("name", help="the name of either machine's shard; run this on the first machine")

    bridge = add_command("bridge", help="print the settings with which a bridge on another machine serves this shard")
    bridge.add_argument("address", type=_checked(options.peer_address), help="that machine's private IPv4 address")
    bridge.add_argument("public", type=_checked(options.peer_address), help="its public one, which coturn may reach")

    add_command("follow", help="keep the second machine equal to the first; a service runs this")
    add_command("list-scripts", help="print the path of each config.js")

    undo = add_command("undo", help="revert the changes of setup, and keep all other changes to the same files")
    for command in (setup, invite, join, keep, undo):
        command.add_argument("--dry-run", action="store_true", help="show the changes as a diff, and make none")
        command.add_argument(
            "--restart", action="store_true", help="restart the services that need it, which interrupts meetings"
        )
    return parser


def _add_setup_options(setup: argparse.ArgumentParser) -> None:
    setup.add_argument("--name", type=_checked(options.shard_name), help="the name that the proxy has for this shard")
    setup.add_argument(
        "--proxy",
        action="append",
        type=_checked(options.network),
        metavar="ADDRESS",
        help="the address or CIDR from which a proxy connects; repeat it for each proxy",
    )
    setup.add_argument(
        "--load-balancer",
        action="append",
        type=_checked(lambda text: text if text == options.NONE else options.network(text)),
        metavar="ADDRESS",
        help="the address or CIDR of a load balancer in front of the proxies; repeat it, or forget all with 'none'",
    )
    setup.add_argument(
        "--key-file",
        metavar="FILE",
        help="a copy of the proxy's /etc/roompin/module.key, or - to read its text from standard input",
    )
    setup.add_argument(
        "--public-host",
        type=_checked(options.host),
        metavar="HOST",
        help="the DNS name or IPv4 address at which participants reach this shard for STUN and TURN; the default, "
        "and 'none', is the machine's public address",
    )
    setup.add_argument("--alone", action="store_true", help="forget the other machine of `invite` or `join`")
    setup.add_argument("--domain", type=_checked(options.host), help="Jitsi's domain, if this machine has several")
    setup.add_argument(
        "--skip",
        action="append",
        choices=[*options.STEPS, options.NONE],
        metavar="STEP",
        help="leave a step to you; repeat it, or forget all with 'none'",
    )
    setup.add_argument(
        "--use-conf-avail",
        action="store_true",
        help="restore the link in Prosody's conf.d although the copy there differs from the file in conf.avail",
    )


def _checked(check: Callable[[str], str]) -> Callable[[str], str]:
    """Makes argparse print the message of a check's ValueError."""

    def convert(text: str) -> str:
        try:
            return check(text)
        except ValueError as error:
            raise argparse.ArgumentTypeError(f"{text!r}: {error}") from error

    return convert
