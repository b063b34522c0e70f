//! Command line of `roompin-proxy`: argument parsing and every subcommand except the server itself.

pub(crate) mod ctl;
mod glibc_tunables;
mod help;
mod hints;
mod init;
mod link;
mod shard_files;

use std::{
    ffi::OsString,
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

use clap::{Args, CommandFactory, Parser, Subcommand};
use proxy_api::reload::RefusedReload;
use proxy_base::{installation::Installation, log::StderrWriter};
use proxy_config::{Advertise, Config, ConfigErrors, Loaded, Login, report_warnings};
use proxy_routing::snapshot;
use proxy_status::findings::Advice;

use self::ctl::{Connection, Ctl};
use crate::{
    app::{self, Start},
    upgrade,
};

/// The admin port that `init` chooses on a machine with Jitsi, whose bridge has the default port.
const ADMIN_PORT_BESIDE_JITSI: u16 = 9091;
/// `EX_USAGE` of sysexits.h: the command line or the configuration is invalid, so a restart will not help.
pub(crate) const EXIT_USAGE: u8 = 64;

/// `EX_UNAVAILABLE` of sysexits.h: a configured resource, such as a port, is unavailable.
pub(crate) const EXIT_UNAVAILABLE: u8 = 69;

/// The configuration file that the Debian package and the systemd unit use.
const DEFAULT_CONFIG: &str = "/etc/roompin/roompin.yaml";

/// Reverse proxy that pins conference rooms to Jitsi shards, so all participants of a room reach the same shard.
#[derive(Debug, Parser)]
#[command(name = "roompin-proxy", version = common::build::description(), about, after_help = help::MAIN)]
#[command(arg_required_else_help = true, subcommand_required = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Inspect the shards, and write a configuration with which meetings survive the loss of a shard.
    #[command(after_help = help::INIT)]
    Init(Box<init::Init>),
    /// Run the proxy until it receives SIGTERM.
    #[command(after_help = help::MAIN)]
    Run(Run),
    /// Make the running proxy reload its configuration, and print the errors if it rejects the file.
    #[command(after_help = help::RELOAD)]
    Reload {
        /// Configuration file, as an alternative to --config.
        #[arg(value_name = "FILE", conflicts_with = "config")]
        file: Option<PathBuf>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Replace the running process with a new one, and wait for the handover. Requires upgrade.socket.
    #[command(after_help = help::MAIN)]
    Upgrade {
        #[command(flatten)]
        file: ConfigFile,
        /// Only reload the configuration, unless the binary or a changed setting requires a new process.
        #[arg(long, env = "ROOMPIN_UPGRADE_IF_NEEDED", value_parser = clap::builder::BoolishValueParser::new())]
        if_needed: bool,
    },
    /// Validate a configuration. Print a summary if it is valid, or print all errors and exit with status 64.
    #[command(after_help = help::MAIN)]
    Check(ConfigFile),
    /// Convert an HAProxy configuration for Jitsi, and report the result for each line.
    #[command(after_help = help::IMPORT)]
    Import(haproxy_import::command::Import),
    /// Inspect and manage rooms and shards through the admin port.
    #[command(after_help = help::CTL)]
    Ctl(Ctl),
    /// Write the manual pages to a directory.
    #[command(hide = true)]
    Man {
        /// Output directory, which must exist.
        directory: PathBuf,
    },
    /// Write the shard module and the scripts for docker-jitsi-meet to a directory.
    #[command(hide = true)]
    ShardFiles {
        /// Output directory, which must exist.
        directory: PathBuf,
    },
    /// Pass the other hosts' connections from the private address to the ports of a Compose project.
    #[command(hide = true)]
    Link(link::Link),
    /// Print a shell completion script: source <(roompin-proxy completions bash).
    Completions {
        /// Shell to generate the script for.
        shell: clap_complete::Shell,
    },
}

#[derive(Args, Debug)]
struct ConfigFile {
    /// Configuration file (YAML). Defaults to ROOMPIN_CONFIG if set, and otherwise to /etc/roompin/roompin.yaml.
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Configuration file, as an alternative to the FILE argument.
    #[arg(short, long, value_name = "FILE", conflicts_with = "file")]
    config: Option<PathBuf>,
}

impl ConfigFile {
    fn path(self) -> PathBuf {
        self.file.or(self.config).unwrap_or_else(default_config_file)
    }
}

/// Returns the configuration file to use if the command line names none.
fn default_config_file() -> PathBuf {
    std::env::var_os("ROOMPIN_CONFIG").filter(|path| !path.is_empty()).map_or(DEFAULT_CONFIG.into(), PathBuf::from)
}

#[derive(Args, Debug)]
struct Run {
    #[command(flatten)]
    file: ConfigFile,
    /// Address at which other replicas reach this one, such as the pod's IP. Overrides cluster.advertise.
    #[arg(long, value_name = "IP[:PORT]", env = "ROOMPIN_ADVERTISE")]
    advertise: Option<Advertise>,
    /// Take over from the process that listens on upgrade.socket. If there is no such process, start normally.
    #[arg(long)]
    upgrade: bool,
}

/// Action to perform once the configuration is validated.
enum Task {
    Run { advertise: Option<Advertise>, upgrade: bool },
    Check,
    Upgrade { if_needed: bool },
}

/// Runs the program with the arguments of the process.
pub fn main() -> ExitCode {
    glibc_tunables::apply();
    dispatch(std::env::args_os(), &mut io::stdout(), &mut StderrWriter::detect(), run)
}

fn run(start: Start) -> ExitCode {
    if app::run(start) { ExitCode::SUCCESS } else { ExitCode::from(EXIT_UNAVAILABLE) }
}

fn report_write(result: io::Result<()>, what: &str, err: &mut impl Write) -> ExitCode {
    let Err(error) = result else { return ExitCode::SUCCESS };

    let _ = writeln!(err, "cannot write {what}: {error}");
    ExitCode::from(EXIT_UNAVAILABLE)
}

/// Executes a command line, which starts with the program name. `serve` runs the server. Output errors, such as a closed
/// pipe, do not affect the exit code.
fn dispatch(
    args: impl IntoIterator<Item = OsString>,
    out: &mut impl Write,
    err: &mut impl Write,
    serve: impl FnOnce(Start) -> ExitCode,
) -> ExitCode {
    let command = match Cli::try_parse_from(args) {
        Ok(cli) => cli.command,
        Err(mut error) => {
            hints::suggest_ctl(&Cli::command(), &mut error);

            // clap reports --help and --version as errors, but they go to stdout and count as success.
            let _ = error.print();
            return if error.use_stderr() { ExitCode::from(EXIT_USAGE) } else { ExitCode::SUCCESS };
        }
    };

    let (file, task) = match command {
        Command::Run(Run { file, advertise, upgrade }) => (file.path(), Task::Run { advertise, upgrade }),
        Command::Check(file) => (file.path(), Task::Check),
        Command::Upgrade { file, if_needed } => (file.path(), Task::Upgrade { if_needed }),
        Command::Init(args) => return init::run(&args, out, err),
        Command::Import(args) => {
            return haproxy_import::command::run(&args, out, err).unwrap_or_else(|error| {
                let _ = writeln!(err, "{error}");
                ExitCode::from(EXIT_USAGE)
            });
        }
        Command::Ctl(args) => return ctl::run(args, out, err),
        Command::Reload { file, connection } => return ctl::reload(&connection.with_file(file), out, err),
        Command::Man { directory } => {
            return report_write(clap_mangen::generate_to(Cli::command(), directory), "the manual pages", err);
        }
        Command::ShardFiles { directory } => {
            return report_write(shard_files::write(&directory), "the shard's files", err);
        }
        Command::Link(args) => return link::run(args, err),
        Command::Completions { shell } => {
            let _ = out.write_all(hints::completions(shell, &mut Cli::command()).as_bytes());
            return ExitCode::SUCCESS;
        }
    };

    let Some((Loaded { config, warnings, systemd_defaults }, refused)) = load(&file, &task, err) else {
        return ExitCode::from(EXIT_USAGE);
    };
    let _ = report_warnings(&file, &warnings, err);

    // `upgrade` skips the check that the snapshot is readable. It only sends a command to the running process, and may
    // run as another user.
    let stored = if matches!(task, Task::Upgrade { .. }) { None } else { config.snapshot.as_ref() };
    if let Some(Err(error)) = stored.map(|stored| snapshot::check_readable(&stored.path)) {
        let _ = writeln!(err, "{}: {error}", file.display());
        if matches!(task, Task::Run { upgrade: false, .. }) {
            app::notify_failure(&error.to_string());
        }
        return ExitCode::from(EXIT_USAGE);
    }

    match task {
        Task::Check => {
            let _ = write!(out, "{}: ok\n{}", file.display(), config.summary());
            let _ = summarise_meetings(&config, out);
            let _ = summarise_systemd(&systemd_defaults, out);
            ExitCode::SUCCESS
        }
        Task::Upgrade { if_needed } => match upgrade(&config, if_needed) {
            Ok(None) => {
                let _ = writeln!(out, "configuration reloaded; no new process was needed");
                ExitCode::SUCCESS
            }
            Ok(Some(pid)) => {
                let _ = writeln!(out, "process {pid} is now serving");
                ExitCode::SUCCESS
            }
            Err(reason) => {
                let _ = writeln!(err, "upgrade failed, the old process keeps serving: {reason}");
                ExitCode::from(EXIT_UNAVAILABLE)
            }
        },
        Task::Run { advertise, upgrade } => serve(Start { path: file, config, refused, advertise, upgrade }),
    }
}

/// Loads the configuration, and prints its errors. If it returns an earlier version instead, it also returns them.
fn load(file: &Path, task: &Task, err: &mut impl Write) -> Option<(Loaded, Option<RefusedReload>)> {
    let errors = match Config::load(file) {
        Ok(loaded) => return Some((loaded, None)),
        Err(errors) => errors,
    };
    let _ = report_errors(&errors, err);

    if matches!(task, Task::Run { upgrade: false, .. }) {
        if let Some((loaded, refused)) = app::last_valid::load(file, &errors) {
            let _ = writeln!(err, "starting with the last valid configuration");
            return Some((loaded, Some(refused)));
        }
        app::notify_failure(&errors.to_string());
    }
    if file == Path::new(DEFAULT_CONFIG) && !file.exists() {
        let _ =
            writeln!(err, "create it with 'roompin-proxy init', or name another file with --config or ROOMPIN_CONFIG");
    }
    if matches!(task, Task::Upgrade { .. }) {
        let _ = writeln!(err, "upgrade failed, the old process keeps serving; fix the configuration and try again");
    }
    None
}

/// Writes the part of `check`'s summary that concerns meetings.
fn summarise_meetings(config: &Config, out: &mut impl Write) -> io::Result<()> {
    if config.shards.is_empty() {
        return Ok(());
    }

    if let Some(jitsi) = &config.jitsi {
        let login = jitsi.login.map_or("not stated", Login::as_str);
        writeln!(out, "  jitsi    meetings on {} are checked; login: {login}", jitsi.domain)?;
    }

    let muc_domains = &config.tunnels.rejoin.muc_domains;
    if config.tunnels.rejoin.is_automatic {
        writeln!(out, "  rejoin   on, if the web application of all shards can rejoin")?;
    } else if muc_domains.is_empty() {
        writeln!(out, "  rejoin   off, so pages reload when their room moves (tunnels.rejoin)")?;
    } else {
        writeln!(out, "  rejoin   on for rooms at {}", muc_domains.join(", "))?;
    }

    match &config.shard_module {
        Some(module) => {
            writeln!(out, "  module   followed on all shards, with the keys in {}", module.key_file.display())
        }
        None => writeln!(out, "  module   off, so a room that moves loses its password and lobby (shard_module)"),
    }
}

/// Prints how the service differs from the summary, if `check` itself does not run under systemd.
fn summarise_systemd(settings: &[&str], out: &mut impl Write) -> io::Result<()> {
    let (relocated, enabled): (Vec<&str>, Vec<&str>) = settings.iter().partition(|it| it.starts_with("snapshot"));

    if !relocated.is_empty() {
        writeln!(out, "  systemd  keeps the pins in its StateDirectory, usually /var/lib/roompin")?;
    }
    if !enabled.is_empty() {
        writeln!(out, "  systemd  enables by default: {}", enabled.join(", "))?;
    }
    Ok(())
}

fn upgrade(config: &Config, if_needed: bool) -> Result<Option<u32>, String> {
    let upgrade = config.upgrade.as_ref().ok_or_else(|| {
        format!("upgrade.socket is not configured. {}", Advice::StartNewProcess.text(Installation::detect()))
    })?;
    upgrade::operator::upgrade(&upgrade.socket, if_needed)
}

fn report_errors(errors: &ConfigErrors, err: &mut impl Write) -> io::Result<()> {
    writeln!(err, "{errors}")?;
    match errors.findings.len() {
        1 => writeln!(err, "1 error"),
        n => writeln!(err, "{n} errors"),
    }
}

#[cfg(test)]
mod tests;
