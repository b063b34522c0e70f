//! `init --compose`: adds the proxy to a docker-jitsi-meet project.
//!
//! The project is read as Compose has merged it, so it does not matter which of its files holds a setting. Jitsi's
//! containers get `deploy/compose/start` as their entry point, which does the rest each time that they start.

mod activation;
mod directory;
mod project;
mod text;

use std::{
    fmt::Write as _,
    io::{self, IsTerminal, Read, Write},
    net::{IpAddr, Ipv4Addr, ToSocketAddrs},
    path::Path,
};

use common::net::is_private;
use proxy_config::check_without_files;
use proxy_meetings::meeting_check::Application;

use self::{directory::Directory, project::Project};
use super::{Init, InitError, args::ShardArgument, template};

const MAX_INPUT_BYTES: u64 = 16 << 20;
const GUIDE: &str = "docs/docker-compose.md";
/// The copy of `--credentials-file`, beside the configuration.
const CREDENTIALS_FILE: &str = "credentials";

/// The private addresses of two hosts.
#[derive(Clone, Copy, Debug)]
struct Pair {
    own: Ipv4Addr,
    other: Ipv4Addr,
    is_first: bool,
}

pub(super) fn initialise(options: &Init, path: &Path, out: &mut impl Write) -> Result<(), InitError> {
    let pair = pair(options).map_err(InitError::Usage)?;
    let project = Project::parse(&read_input()?).map_err(InitError::Usage)?;
    let options = &Init { site: project.site(&options.site), ..options.clone() };
    let mut directory = Directory::open(path, &project)?;

    let mut obstacles = project.obstacles(pair.is_some());
    if !options.site.path.is_empty() {
        obstacles.push("A site below a path is not supported. Give Jitsi a domain of its own.".into());
    }
    if let Some(pair) = pair
        && let (Some(copied), Some(own)) = (directory.copied_config(pair)?, project.config_directory())
        && copied != own
    {
        obstacles.push(format!(
            "Jitsi's CONFIG is {own} on this host, but the copy from {} is in {copied}. Set CONFIG={copied} in .env. \
             If you have moved the copy, delete {} instead.",
            pair.other,
            directory::PEER
        ));
    }
    if !obstacles.is_empty() {
        return Err(InitError::Usage(obstacles.join("\n")));
    }

    let mut report = String::new();
    let existing = directory.configuration()?;
    let configuration = match &existing {
        Some(existing) => text::replace_hosts(existing, &project, pair).map_err(InitError::File)?,
        None => new_configuration(options, &project, pair, directory.gets_room_key(), &mut report)?,
    };
    if let Some(error) = check_without_files(&configuration).0.first() {
        return Err(InitError::Usage(format!("{}: {}: {}", directory::CONFIGURATION, error.field, error.message)));
    }

    if pair.is_some() && project.has_local_gateway() {
        let variables = text::gateway_variables(&project, &options.site.authority());
        directory.add_variables(&variables)?;
        if !directory.has_own_env() {
            let _ = write!(report, "First add these lines to the file that you name with --env-file:{variables}");
        }
        report +=
            "Jigasi's calls will pass through the proxy. The next commands restart Jigasi, which ends its calls.\n";
    }
    directory.write(&project, pair, &configuration, options.credentials_file.as_deref())?;

    for note in project.notes() {
        let _ = writeln!(report, "Note: {note}");
    }
    report += &text::next_steps(&project, existing.is_none(), directory.has_own_env());
    let _ = write!(out, "{}", common::manual::with_urls(&report));
    Ok(())
}

fn read_input() -> Result<Vec<u8>, InitError> {
    let mut input = Vec::new();
    if !io::stdin().is_terminal() {
        let read = io::stdin().take(MAX_INPUT_BYTES).read_to_end(&mut input);
        read.map_err(|error| InitError::Usage(format!("cannot read standard input: {error}")))?;
    }
    Ok(input)
}

fn pair(options: &Init) -> Result<Option<Pair>, String> {
    let address = |shard: &ShardArgument| match shard {
        ShardArgument { name: None, host, port: None } => host.parse::<Ipv4Addr>().ok(),
        _ => None,
    };
    let hosts: Vec<_> = options.shards.iter().map(address).collect();

    let pair = match (&hosts[..], options.address) {
        ([], None) => return Ok(None),
        (&[Some(first), Some(second)], Some(IpAddr::V4(own))) if first != second && [first, second].contains(&own) => {
            Pair { own, other: if own == first { second } else { first }, is_first: own == first }
        }
        _ => {
            return Err(
                "For two hosts, give both IPv4 addresses in the same order on each, and this host's again with \
                        --address. For one host, give no address."
                    .into(),
            );
        }
    };

    match [pair.own, pair.other].into_iter().find(|ip| ip.is_loopback() || !is_private((*ip).into())) {
        Some(ip) => Err(format!(
            "{ip} is not in a private network, but the hosts exchange passwords and tokens over plain HTTP. Connect \
             them through one, for example with WireGuard."
        )),
        None => Ok(Some(pair)),
    }
}

/// Asks the running site for its login, and adds what it has found to `report`.
fn new_configuration(
    options: &Init,
    project: &Project,
    pair: Option<Pair>,
    has_room_key: bool,
    report: &mut String,
) -> Result<String, InitError> {
    let web = ShardArgument { name: None, host: own_address().to_string(), port: None };
    let site = super::inspect(&Init { shards: vec![web], ..options.clone() }).map_err(|error| match error {
        InitError::Shards(text) => InitError::Shards(format!(
            "{text}\nThis command inspects the running site, through the network of its service {}: see {GUIDE}.",
            project.web
        )),
        other => other,
    })?;

    for survey in site.shards.iter().map(|shard| &shard.survey) {
        if survey.application == Application::TooOld {
            let text = "Jitsi Meet is older than stable-10590, so its pages cannot rejoin. Upgrade it first.";
            return Err(InitError::Shards(text.into()));
        }

        let _ =
            writeln!(report, "Found Jitsi with XMPP domain {}, login: {}", survey.xmpp_domain, survey.describe_login());
    }
    if site.access.is_none() {
        *report += "Note: The site has only BOSH, so pages will still reload. Set ENABLE_XMPP_WEBSOCKET=1.\n";
    }

    let credentials_file = options.credentials_file.as_ref().map(|_| CREDENTIALS_FILE.into());
    let meetings = template::meetings(&Init { credentials_file, ..options.clone() }, &site, has_room_key);
    Ok(text::configuration(project, pair, &meetings))
}

/// Returns the address of the web container, whose network this process shares. Unlike 127.0.0.1, it is subject to the
/// same rules of nginx as the proxy's address.
fn own_address() -> IpAddr {
    let name = std::fs::read_to_string("/etc/hostname").unwrap_or_default();
    let addresses = (name.trim(), 0).to_socket_addrs().into_iter().flatten();

    addresses.map(|address| address.ip()).find(IpAddr::is_ipv4).unwrap_or(Ipv4Addr::LOCALHOST.into())
}

#[cfg(test)]
mod tests;
