"""Parses the command line, and reports errors."""

import argparse
import fcntl
import getpass
import io
import os
import signal
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from . import commands, files, options, report, state
from .options import Options
from .problem import Problem, Refusal
from .steps import module

_VERSION = Path(__file__).resolve().parent.parent / "version"
_LOCK = "/run/roompin-shard.lock"

_SETUP = """\
Prepares this Jitsi Meet as a shard, and installs the key of the shard module.
If any step fails, nothing is changed. A later run remembers the options.

steps that --skip accepts:
  link            repair a file in Prosody's conf.d that is a copy, not a link
  client-address  make nginx and Prosody see the client's address
  connections     raise nginx's limits on connections and open files
  bridge          name the bridge after the shard, if it uses WebSockets
  turn            advertise the shard's own host for STUN and TURN
  rejoin          hide the shard's name, which would make moved clients reload
  jigasi          send incoming telephone calls through the proxy"""
_EXAMPLE = """\
example:
  sudo roompin-shard setup --name shard-1 --proxy 10.0.0.1 --key-file - --restart"""


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.exit(os.EX_USAGE, f"{report.paragraph('error', message)}\nSee `{self.prog} --help`.\n")


def main() -> int:
    # End quietly if the output goes to `head`. Nothing is printed during a transaction.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)

    # A configuration file can contain bytes that are not UTF-8.
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace", line_buffering=True)

    try:
        _run(_parser().parse_args())
    except Refusal as refusal:
        for message, steps in refusal.problems.items():
            _print_error(message)
            if steps and all(step in options.STEPS for step in steps):
                print(f"  To do this step yourself, add: --skip {' --skip '.join(steps)}", file=sys.stderr)
        print("Nothing was changed.", file=sys.stderr)
    except files.RollbackFailed as error:
        _print_error(f"The command failed, and could not restore {error}. Remove the cause, and run it again.")
    except (Problem, OSError) as error:
        _print_error(str(error))
    except KeyboardInterrupt:
        return 130
    else:
        return 0
    return 1


def _run(arguments: argparse.Namespace) -> None:
    if os.geteuid() != 0:
        raise Problem("Run this command with sudo. Only root can read Jitsi's configuration.")

    with open(_LOCK, "w", opener=lambda path, flags: os.open(path, flags, 0o600)) as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise Problem("Another roompin-shard is running.") from error

        stored = state.load()
        mode = commands.Mode(arguments.dry_run, arguments.restart)
        if arguments.command == "undo":
            commands.undo(stored, mode)
            return

        stored.options = merge(stored.options, arguments)
        for option, value in (("--name", stored.options.name), ("--proxy", stored.options.proxies)):
            if not value:
                arguments.parser.error(f"the first run needs {option}")
        keys = None if arguments.key_file is None else _read_keys(arguments.key_file)
        commands.setup(stored, keys, mode, use_conf_avail=arguments.use_conf_avail)


def merge(remembered: Options, arguments: argparse.Namespace) -> Options:
    """Returns the remembered options, with each given option in the place of its earlier values."""

    def values(given: list[str] | None, earlier: list[str]) -> list[str]:
        if given is None:
            return earlier
        return [value for value in dict.fromkeys(given) if value != options.NONE]

    public_host = arguments.public_host or remembered.public_host
    return Options(
        name=arguments.name or remembered.name,
        proxies=values(arguments.proxy, remembered.proxies),
        load_balancers=values(arguments.load_balancer, remembered.load_balancers),
        public_host="" if public_host == options.NONE else public_host,
        domain=arguments.domain or remembered.domain,
        skipped=values(arguments.skip, remembered.skipped),
    )


def _read_keys(name: str) -> list[str]:
    limit = module.MAX_KEY_FILE_BYTES + 1
    if name == "-" and sys.stdin.isatty():
        try:
            text = getpass.getpass("Paste the text of /etc/roompin/module.key on the proxy (it stays hidden): ")
        except EOFError:
            text = ""
        return module.parse_keys(text.encode(errors="replace"), "standard input")
    if name == "-":
        return module.parse_keys(sys.stdin.buffer.read(limit), "standard input")

    try:
        with open(name, "rb") as file:
            return module.parse_keys(file.read(limit), name)
    except OSError as error:
        # The argument is not repeated, because it may be the key itself.
        raise Problem(f"Cannot read --key-file: {error.strerror}. Give a path, or - to paste the key.") from error


def _parser() -> argparse.ArgumentParser:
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

    setup = subparsers.add_parser(
        "setup",
        help="prepare this shard",
        description=_SETUP,
        epilog=_EXAMPLE,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    setup.set_defaults(parser=setup)
    _add_setup_options(setup)

    undo = subparsers.add_parser(
        "undo",
        help="revert the changes of setup",
        description="Reverts the changes of setup, and keeps all other changes to the same files.",
        allow_abbrev=False,
    )
    for command in (setup, undo):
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


def _print_error(message: str) -> None:
    print(report.paragraph("error", message), file=sys.stderr)
