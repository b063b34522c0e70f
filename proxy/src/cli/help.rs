//! Text that follows the options in `--help`.
//!
//! clap wraps it at the terminal's width, so each line must fit into 80 columns for the examples to stay intact.

pub(super) const MAIN: &str = "\
Examples:
  roompin-proxy init DOMAIN SHARD...  # write a configuration for these shards
  roompin-proxy check roompin.yaml    # validate and summarize a configuration
  roompin-proxy run -c roompin.yaml   # serve until SIGTERM
  roompin-proxy reload                # apply the changed configuration
  roompin-proxy upgrade               # switch to the installed binary
  roompin-proxy import haproxy.cfg    # convert an HAProxy configuration
  roompin-proxy ctl top               # monitor a running proxy

Signals:
  SIGHUP           reload the configuration, unless the file is invalid
  SIGUSR2          upgrade: a new process takes over the ports, and the old
                   one keeps its tunnels for up to upgrade.window
  SIGTERM          shut down: report not ready, then close the tunnels; with
                   a cluster section, they are closed gradually
  SIGINT           shut down at once

Exit codes:
  0   success
  64  the command line or the configuration is invalid
  69  a resource such as a port is unavailable, or an upgrade has failed

Configuration reference: docs/reference/configuration.md
The package installs the contents of docs/ in /usr/share/doc/roompin/.";

pub(super) const INIT: &str = "\
Examples:
  roompin-proxy init meet.example.org    # on an existing Jitsi server
  roompin-proxy init meet.example.org 10.0.0.11 10.0.0.12 --acme me@example.org
  roompin-proxy init meet.example.org a=10.0.0.11:8000 b=10.0.0.12:8000 \\
      --behind 127.0.0.1 --config roompin.yaml

The shards must be running. Keys are written beside the configuration. No file
is overwritten, and an existing key is used. With --compose, the command can be
repeated, and rewrites its own files: see docs/docker-compose.md.

Exit codes:
  0   success
  64  the command line is invalid
  69  a shard cannot be inspected, or the shards do not fit together
  73  a file cannot be written, or the configuration file exists";

pub(super) const IMPORT: &str = "\
Examples:
  roompin-proxy import haproxy.cfg > roompin.yaml
  roompin-proxy import haproxy.cfg --out roompin.yaml --join roompin-1

Variables such as \"${HOSTNAME}\" are taken from the environment. The result is
written to stdout or --out, and a report on every line to stderr.
See /usr/share/doc/roompin/migrate-haproxy.md for the complete migration.

Exit codes:
  0   success, and the result passes 'roompin-proxy check'
  64  the input cannot be read or converted to a valid configuration
  73  the result cannot be written; --out never overwrites a file";

pub(super) const CTL: &str = "\
Examples:
  roompin-proxy ctl status --wait 30s
  roompin-proxy ctl shards
  roompin-proxy ctl explain acme/standup
  roompin-proxy ctl move acme/standup shard-2
  roompin-proxy ctl -c roompin.yaml drain shard-1 --wait
  roompin-proxy ctl --token-file admin.token weight shard-1 50
  roompin-proxy ctl --json rooms --shard shard-1
  roompin-proxy ctl --address 10.0.0.21:9090 top

Exit codes:
  0   success
  1   the proxy rejected the request, you did not confirm it, a shard is not
      empty after --wait, or status has found a warning
  2   status has found a critical problem
  64  the command line or the file in --config is invalid
  69  the admin port is unreachable, or its response is invalid
  77  the token is missing or wrong";

pub(super) const RELOAD: &str = "\
Examples:
  roompin-proxy reload
  roompin-proxy reload roompin.yaml
  roompin-proxy reload --address 10.0.0.21:9090 --token-file admin.token

The proxy reloads the file that it was started with. FILE only provides
the address of the admin port and the token.

Exit codes:
  0   the configuration was reloaded
  1   the proxy rejected the file, or cannot reload at the moment
  64  the command line or the file in --config is invalid
  69  the admin port is unreachable, or its response is invalid
  77  the token is missing or wrong";
