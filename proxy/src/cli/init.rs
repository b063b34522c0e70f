//! `roompin-proxy init`: asks the shards what they are, and writes a configuration and its keys.

mod advice;
mod args;
mod compose;
mod host;
mod inquiry;
mod local;
mod service_access;
mod template;

use std::{
    io::{self, Write},
    net::{IpAddr, SocketAddr, UdpSocket},
    process::ExitCode,
};

use common::manual;
use proxy_config::{
    Config, ConfigErrors, Finding,
    new_site::{self, NewFiles, WriteError},
    report_warnings,
};

pub(super) use self::args::Init;
use self::{host::Host, inquiry::Site};
use super::{EXIT_UNAVAILABLE, EXIT_USAGE};

/// `EX_CANTCREAT` of sysexits.h.
const EXIT_CANNOT_CREATE: u8 = 73;
/// The fields of the configuration whose values come from the command line.
const OPTIONS: [(&str, &str); 8] = [
    ("jitsi.domain", "DOMAIN"),
    ("jitsi.path", "DOMAIN"),
    ("jitsi.xmpp_domain", "--xmpp-domain"),
    ("jitsi.credentials_file", "--credentials-file"),
    ("shards.tls.ca", "--shard-ca"),
    ("tls.acme.email", "--acme"),
    ("tls.certificates[0].chain", "--certificate"),
    ("tls.certificates[0].key", "--key"),
];

#[derive(Debug, thiserror::Error)]
enum InitError {
    #[error("{0}")]
    Usage(String),
    #[error("{0}")]
    Shards(String),
    #[error("{0}")]
    File(String),
}

/// Reports errors in generated text by their options or fields, because the operator has not seen that text's lines.
impl From<ConfigErrors> for InitError {
    fn from(errors: ConfigErrors) -> Self {
        let option_of = |field: &str| OPTIONS.iter().find(|(own, _)| *own == field).map(|(_, option)| *option);
        let line = |it: &Finding| format!("{}: {}", option_of(&it.field).unwrap_or(&it.field), it.message);

        let lines: Vec<_> = errors.findings.iter().map(line).collect();
        Self::Usage(lines.join("\n"))
    }
}

impl From<WriteError> for InitError {
    fn from(error: WriteError) -> Self {
        Self::File(error.to_string())
    }
}

/// Everything that the configuration and the advice depend on.
struct Plan<'a> {
    options: &'a Init,
    site: Site,
    host: Host,
    has_room_key: bool,
    /// The addresses of all replicas, starting with this one.
    proxies: Vec<IpAddr>,
    /// `None` unless the proxy shares this machine with its Jitsi.
    local_ports: Option<local::Ports>,
}

/// Executes `init` and returns its exit code.
pub(super) fn run(options: &Init, out: &mut impl Write, err: &mut impl Write) -> ExitCode {
    let (result, outcome) = match &options.compose {
        Some(directory) => (compose::initialise(options, directory, out), "The site is unchanged."),
        None => (initialise(options, out, err), "Nothing was written."),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };

    let _ = writeln!(err, "{}\n{outcome}", manual::for_this_machine(&error.to_string()));
    ExitCode::from(match error {
        InitError::Usage(_) => EXIT_USAGE,
        InitError::Shards(_) => EXIT_UNAVAILABLE,
        InitError::File(_) => EXIT_CANNOT_CREATE,
    })
}

fn initialise(options: &Init, out: &mut impl Write, err: &mut impl Write) -> Result<(), InitError> {
    let path = options.config_file();
    let host = Host::of(&path);
    if options.shares_machine() {
        local::check(options, host)?;
    }
    let mut files = NewFiles::beside(&path)?;

    let site = inspect(options)?;
    let proxies = proxies(options, &site)?;
    let local_ports = options.shares_machine().then(local::Ports::choose);
    let plan = Plan { options, site, host, has_room_key: new_site::gets_room_key(&path), proxies, local_ports };
    refuse_own_port(&plan)?;
    let text = template::render(&plan);

    files.add_keys(&template::keys(&plan))?;

    let checked = Config::parse(&text, &path)?;
    if plan.host == Host::Systemd {
        service_access::check(&checked, options)?;
    }
    let written = files.finish(&text)?;

    let _ = report_warnings(&path, &checked.warnings, err);
    let _ = write!(out, "{}", manual::for_this_machine(&advice::render(&plan, &written)));
    Ok(())
}

fn inspect(options: &Init) -> Result<Site, InitError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| InitError::Shards(format!("cannot inspect the shards: {error}")))?;
    runtime.block_on(inquiry::inspect_site(options))
}

/// Refuses a shard on this machine that has a port on which the proxy would listen.
fn refuse_own_port(plan: &Plan<'_>) -> Result<(), InitError> {
    let options = plan.options;
    if options.shares_machine() || !options.terminates_tls() {
        return Ok(());
    }

    for shard in &plan.site.shards {
        let ip = shard.resolved.ip();
        let is_own = ip.is_loopback() || own_address_towards(shard.resolved).is_ok_and(|own| own == ip);

        if is_own && [80, options.site.port].contains(&shard.resolved.port()) {
            return Err(InitError::Usage(format!(
                "{} is on this machine, and the proxy needs that port.\nTo share the machine with its Jitsi, run \
                 'roompin-proxy init {}' without shards and certificates.",
                shard.address, options.site.host
            )));
        }
    }
    Ok(())
}

fn proxies(options: &Init, site: &Site) -> Result<Vec<IpAddr>, InitError> {
    let mut proxies = Vec::from_iter(options.address);
    if proxies.is_empty() {
        for shard in &site.shards {
            let own = own_address_towards(shard.resolved).map_err(|error| {
                InitError::Usage(format!("cannot find this machine's address: {error}; use --address"))
            })?;
            proxies.push(own);
        }
    }
    proxies.extend(&options.replicas);

    let mut seen = std::collections::HashSet::new();
    proxies.retain(|address| seen.insert(*address));
    Ok(proxies)
}

/// Returns the source address of this machine's connections to `peer`. No packet is sent.
fn own_address_towards(peer: SocketAddr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind(if peer.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
    socket.connect(peer)?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests;
