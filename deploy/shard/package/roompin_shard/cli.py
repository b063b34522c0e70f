"""Runs the selected command, and reports errors."""

import argparse
import getpass
import io
import os
import signal
import sys
from dataclasses import replace

from . import commands, files, further_bridge, options, proxy_config, report, state
from .arguments import create_parser
from .options import LocalProxy, Options
from .pairing import commands as pairing
from .problem import Problem, Refusal
from .shard import Shard
from .state import State
from .steps import module, renewal

MAX_INVITATION_BYTES = 256 << 20
# Seconds. An update of the service roompin-follow usually takes less than one.
LOCK_TIMEOUT = 15


def main() -> int:
    # End quietly if the output goes to `head`. Nothing is printed during a transaction.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)

    # A configuration file can contain bytes that are not UTF-8.
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace", line_buffering=True)

    try:
        _run(create_parser().parse_args())
    except Refusal as refusal:
        for message, steps in refusal.problems.items():
            _print_error(message)
            if steps and all(step in options.STEPS for step in steps):
                print(f"  To do this step yourself, add: --skip {' --skip '.join(steps)}", file=sys.stderr)
        print("Nothing was changed.", file=sys.stderr)
    except files.RollbackFailed as error:
        _print_error(f"The command failed, and could not restore {error}. Remove the cause, and run it again.")
    except Problem as problem:
        for message in problem.args:
            _print_error(message)
    except OSError as error:
        _print_error(str(error))
    except KeyboardInterrupt:
        return 130
    else:
        return 0
    return 1


def _run(arguments: argparse.Namespace) -> None:
    if os.geteuid() != 0:
        raise Problem("Run this command with sudo. Only root can read Jitsi's configuration.")

    # This takes no lock, so that an upgrade of Jitsi never waits for it.
    if arguments.command == "list-scripts":
        sys.stdout.writelines(f"{path}\n" for path in Shard(Options()).config_scripts)
        return

    if arguments.command == "bridge":
        shard = Shard(state.load().options)
        settings = further_bridge.settings(shard, arguments.address)
        further_bridge.admit_to_turn(shard, arguments.public)
        print(settings, end="")
        return

    # The package is built without the library that this module needs, and its manual page comes from `--help`.
    from .pairing import service

    if arguments.command == "follow":
        service.run()
        return

    with state.lock(LOCK_TIMEOUT):
        stored = state.load()
        mode = commands.Mode(arguments.dry_run, arguments.restart)
        if arguments.command == "undo":
            commands.undo(stored, mode)
        elif arguments.command == "invite":
            pairing.invite(stored, arguments.address, arguments.output, mode)
        elif arguments.command == "keep":
            service.keep(stored, arguments.name, mode)
        elif arguments.command == "join":
            with sys.stdin.buffer if arguments.file == "-" else open(arguments.file, "rb") as file:
                pairing.join(stored, file.read(MAX_INVITATION_BYTES), mode)
            if arguments.delete and not mode.dry_run and arguments.file != "-":
                os.unlink(arguments.file)
        else:
            _setup(stored, arguments, replace(mode, use_conf_avail=arguments.use_conf_avail))


def _setup(stored: State, arguments: argparse.Namespace, mode: commands.Mode) -> None:
    is_first_run = not stored.options.name
    chosen = stored.options = merge(stored.options, arguments)
    shard = Shard(chosen)

    if chosen.local or is_first_run and proxy_config.is_local(shard.etc):
        _use_local_proxy(shard, arguments)
    elif arguments.alone:
        arguments.parser.error("--alone has no effect, because this machine has no proxy of its own")
    elif proxy_config.is_local(shard.etc):
        raise Problem("This shard is set up for a proxy on another machine. Run `roompin-shard undo` first.")

    for option, value in (("--name", chosen.name), ("--proxy", chosen.proxies)):
        if not value:
            arguments.parser.error(f"the first run needs {option}, or `roompin-proxy init DOMAIN` on this machine")

    keys = None if arguments.key_file is None else _read_keys(arguments.key_file)
    commands.setup(shard, stored, module.local_keys() if chosen.local else keys, mode)


def _use_local_proxy(shard: Shard, arguments: argparse.Namespace) -> None:
    chosen = shard.options
    if arguments.name or arguments.proxy or arguments.key_file:
        arguments.parser.error("omit --name, --proxy and --key-file, because this machine's proxy provides them")
    if not chosen.local and not arguments.restart and not arguments.dry_run:
        arguments.parser.error("the first run needs --restart, which interrupts this server's meetings once")

    chosen.name = proxy_config.ProxyConfig(shard).shard_name
    chosen.domain = shard.domain.lower()
    if arguments.alone and chosen.local and chosen.local.is_copy:
        renewal.report_missing(shard)
    chosen.use_local_proxy(LocalProxy() if arguments.alone or not chosen.local else chosen.local)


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
        local=remembered.local,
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


def _print_error(message: str) -> None:
    print(report.paragraph("error", message), file=sys.stderr)
