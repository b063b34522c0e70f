//! Finds the port and protocol of each shard, and checks that the shards form one site.

use std::{
    collections::BTreeMap,
    fmt::Write,
    net::{IpAddr, SocketAddr},
    path::Path,
};

use common::net::is_private;
use futures_util::future::join_all;
use proxy_config::{Config, Jitsi, shard_tls::ClientTls};
use proxy_meetings::meeting_check::{Access, Survey, SurveyError};
use proxy_routing::shards::connect::Connector;

use super::{Init, InitError, args::ShardArgument, local, template};

/// The ports of Jitsi's Debian packages and of docker-jitsi-meet, in the order of preference. A site has 4444 if a
/// `stream` server shares 443 with TURN, which would hide the proxy's address.
pub(super) const TLS_PORTS: &[u16] = &[4444, 443, 8443];
const PLAIN_PORTS: &[u16] = &[8000, 80];

/// The shards, which have the same protocol and login.
pub(super) struct Site {
    pub(super) shards: Vec<Shard>,
    pub(super) uses_tls: bool,
    /// `None` if a shard lacks the WebSocket through which the login is tested.
    pub(super) access: Option<Access>,
}

#[derive(Clone, Debug)]
pub(super) struct Shard {
    pub(super) name: String,
    /// The host as the operator has written it, and the port.
    pub(super) address: String,
    pub(super) resolved: SocketAddr,
    pub(super) survey: Survey,
}

/// The result of inspecting a shard at one port.
pub(super) struct Attempt {
    pub(super) uses_tls: bool,
    pub(super) port: u16,
    pub(super) result: Result<Survey, SurveyError>,
}

/// All attempts to inspect one shard.
pub(super) struct Inquiry {
    pub(super) name: String,
    pub(super) host: String,
    pub(super) ip: IpAddr,
    pub(super) attempts: Vec<Attempt>,
}

pub(super) async fn inspect_site(options: &Init) -> Result<Site, InitError> {
    let checked = Config::parse(&template::for_inquiry(options), Path::new(""))?;
    let jitsi = checked.config.jitsi.unwrap_or_default();

    let (secure, plain) = (Connector::default(), Connector::default());
    secure.set(ClientTls::from_shards(&checked.config.shards).map_err(|error| InitError::Usage(error.to_string()))?);
    let connectors = if options.shard_ca.is_some() { vec![secure] } else { vec![secure, plain] };

    let shards = if options.shares_machine() { vec![local::shard()] } else { options.shards.clone() };
    let mut resolved = Vec::new();
    for shard in &shards {
        resolved.push(resolve(shard, options).await?);
    }

    let inquiries = shards.iter().zip(&resolved).enumerate().map(async |(index, (shard, ips))| Inquiry {
        name: shard.name.as_ref().map_or_else(|| format!("shard-{}", index + 1), ToString::to_string),
        host: shard.host.clone(),
        ip: ips[0],
        attempts: try_ports(shard, ips, &connectors, &jitsi).await,
    });
    conclude(&join_all(inquiries).await).map_err(InitError::Shards)
}

/// Returns the shard's addresses, of which there is at least one.
async fn resolve(shard: &ShardArgument, options: &Init) -> Result<Vec<IpAddr>, InitError> {
    let host = &shard.host;
    if *host == options.site.host && !options.site.is_ip_address() && host != "localhost" {
        return Err(InitError::Usage(format!(
            "{host} will lead to the proxy, so it cannot name a shard.\nUse that server's IP address. If it is this \
             machine, name no shard."
        )));
    }

    let found = tokio::net::lookup_host(format!("{host}:0")).await;
    let ips: Vec<_> = found.into_iter().flatten().map(|address| address.ip().to_canonical()).collect();
    if ips.is_empty() {
        return Err(InitError::Shards(format!("{host}: the name cannot be resolved")));
    }

    let may_be_public = options.shard_ca.is_some() || options.trusted_network;
    if !may_be_public && !ips.iter().all(|ip| is_private(*ip)) {
        return Err(InitError::Usage(format!(
            "{host} has a public address, so others could intercept the passwords and tokens that are sent to it.\n\
             Use its private address, or put the shards' certificates into one file and add --shard-ca FILE. If the \
             network is yours, add --trusted-network."
        )));
    }
    Ok(ips)
}

async fn try_ports(shard: &ShardArgument, ips: &[IpAddr], connectors: &[Connector], jitsi: &Jitsi) -> Vec<Attempt> {
    let mut attempts = Vec::new();

    for connector in connectors {
        let uses_tls = connector.uses_tls();
        let usual_ports = if uses_tls { TLS_PORTS } else { PLAIN_PORTS };

        for port in shard.port.map_or(usual_ports.into(), |port| vec![port]) {
            let addresses: Vec<_> = ips.iter().map(|ip| SocketAddr::new(*ip, port)).collect();
            attempts.push(
                async move { Attempt { uses_tls, port, result: Survey::of(connector, &addresses, jitsi).await } },
            );
        }
    }
    join_all(attempts).await
}

/// Selects the protocol that all shards serve, preferably TLS, and refuses shards that do not fit together.
pub(super) fn conclude(inquiries: &[Inquiry]) -> Result<Site, String> {
    let failures: Vec<_> = inquiries.iter().filter_map(Inquiry::failure).collect();
    if !failures.is_empty() {
        return Err(failures.join("\n"));
    }

    let all_with = |uses_tls| inquiries.iter().map(|inquiry| inquiry.shard(uses_tls)).collect::<Option<Vec<_>>>();
    let Some((uses_tls, shards)) = [true, false].into_iter().find_map(|tls| Some((tls, all_with(tls)?))) else {
        let protocol = |it: &Inquiry| if it.shard(true).is_some() { "HTTPS" } else { "plain HTTP" };
        let protocols = inquiries.iter().map(|it| (protocol(it).to_owned(), it.name.as_str()));
        return Err(format!("the shards must all serve HTTPS or all serve plain HTTP{}", describe_groups(protocols)));
    };

    let tested: Vec<_> = shards.iter().filter(|shard| shard.survey.access.is_some()).cloned().collect();
    require_equal(&tested, "login", Survey::describe_login)?;
    require_equal(&shards, "XMPP domain", |survey| survey.xmpp_domain.to_ascii_lowercase())?;
    require_distinct(&shards)?;

    // The shard that is not tested may be the one with the intended login.
    let access = if tested.len() == shards.len() { tested.first().and_then(|it| it.survey.access) } else { None };
    Ok(Site { shards, uses_tls, access })
}

impl Inquiry {
    fn shard(&self, uses_tls: bool) -> Option<Shard> {
        let mut attempts = self.attempts.iter().filter(|attempt| attempt.uses_tls == uses_tls);
        let (port, survey) = attempts.find_map(|attempt| Some((attempt.port, attempt.result.clone().ok()?)))?;

        let address = format!("{}:{port}", self.host);
        Some(Shard { name: self.name.clone(), address, resolved: SocketAddr::new(self.ip, port), survey })
    }

    /// Describes the failure if no attempt has succeeded. If Jitsi was found at a port, the other ports are omitted.
    fn failure(&self) -> Option<String> {
        let errors = self.attempts.iter().map(|attempt| Some((attempt, attempt.result.as_ref().err()?)));
        let errors: Vec<_> = errors.collect::<Option<_>>()?;
        let url = |it: &Attempt| format!("{}://{}:{}", if it.uses_tls { "https" } else { "http" }, self.host, it.port);

        if let Some((attempt, error)) = errors.iter().find(|(_, error)| error.has_found_site) {
            return Some(format!("{} at {}: {}\n  {}", self.name, url(attempt), error.cause, error.cure));
        }

        let mut text = format!("{}: found no Jitsi at {}", self.name, self.host);
        for (attempt, error) in &errors {
            let _ = write!(text, "\n  {}: {}", url(attempt), error.cause);
        }
        Some(
            text + "\n  Check that the shard runs, and its address, port and firewall. Also check the domain and its path.",
        )
    }
}

fn require_equal(shards: &[Shard], setting: &str, value: impl Fn(&Survey) -> String) -> Result<(), String> {
    if shards.windows(2).all(|pair| value(&pair[0].survey) == value(&pair[1].survey)) {
        return Ok(());
    }

    let values = describe_groups(shards.iter().map(|shard| (value(&shard.survey), shard.name.as_str())));
    Err(format!("a room can be on any shard, so all of them need the same {setting}{values}"))
}

fn require_distinct(shards: &[Shard]) -> Result<(), String> {
    let mut names = BTreeMap::new();

    for shard in shards {
        if let Some(first) = names.insert(shard.resolved, &shard.name) {
            return Err(format!("{first} and {} are the same shard, at {}", shard.name, shard.resolved));
        }
    }
    Ok(())
}

/// Returns one line for each value, with the names of the shards that have it.
fn describe_groups<'a>(values: impl Iterator<Item = (String, &'a str)>) -> String {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (value, name) in values {
        groups.entry(value).or_default().push(name);
    }

    groups.iter().map(|(value, names)| format!("\n  {}: {value}", names.join(", "))).collect::<Vec<_>>().concat()
}
