//! The command line of `init`.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
};

use clap::Args;
use ipnet::IpNet;
use proxy_config::Peer;
use router_core::shard::ShardName;

#[derive(Args, Clone, Debug)]
pub(in crate::cli) struct Init {
    /// The site, as it appears in meeting links, such as meet.example.org. It may have a port and a path.
    #[arg(value_name = "DOMAIN", value_parser = SiteName::parse)]
    pub(super) site: SiteName,
    /// A shard, as HOST, HOST:PORT or NAME=HOST:PORT. The default names are shard-1, shard-2 and so on. Without a
    /// port, those of Jitsi's packages and containers are tried. Without a shard, the proxy shares this machine with
    /// its Jitsi, and runs behind nginx.
    #[arg(value_name = "SHARD", value_parser = ShardArgument::parse)]
    pub(super) shards: Vec<ShardArgument>,

    /// Add the proxy to the docker-jitsi-meet project in this directory. Reads the output of 'docker compose config
    /// --format json' from standard input. For two hosts, give both as SHARD, and this one as --address.
    #[arg(long, value_name = "DIRECTORY")]
    #[arg(conflicts_with_all = ["acme", "certificate", "behind", "replicas", "shard_ca", "trusted_network", "config"])]
    pub(super) compose: Option<PathBuf>,

    /// Serve HTTPS with a certificate from Let's Encrypt, whose terms of service you accept with this option.
    #[arg(long, value_name = "EMAIL")]
    pub(super) acme: Option<String>,
    /// Serve HTTPS with this certificate chain (PEM). With --acme, it is served until the first one is issued.
    #[arg(long, value_name = "FILE", value_parser = absolute_path)]
    pub(super) certificate: Option<String>,
    /// The private key of --certificate, unless it is in the same file.
    #[arg(long, value_name = "FILE", requires = "certificate", value_parser = absolute_path)]
    pub(super) key: Option<String>,
    /// Trust a load balancer, web server or CDN at this address or in this network. Without a certificate, the proxy
    /// serves plain HTTP to it. May be repeated.
    #[arg(long, value_name = "ADDRESS", value_parser = network)]
    pub(super) behind: Vec<IpNet>,
    /// Share the rooms with another proxy at this IP address. May be repeated.
    #[arg(long = "replica", value_name = "IP", value_parser = ip_address)]
    pub(super) replicas: Vec<IpAddr>,
    /// This machine's IP address, as the shards and replicas see it. Needed only behind NAT, as in a container.
    #[arg(long, value_name = "IP")]
    pub(super) address: Option<IpAddr>,

    /// Verify the shards' certificates with this PEM file, which holds them or their CA. Shards with public addresses
    /// need this option or --trusted-network.
    #[arg(long, value_name = "FILE", value_parser = absolute_path)]
    pub(super) shard_ca: Option<String>,
    /// Do not verify the shards although they have public addresses, because nobody else can intercept their traffic.
    #[arg(long, conflicts_with = "shard_ca")]
    pub(super) trusted_network: bool,
    /// File with user:password, if the shards' web server requires a login for the whole site.
    #[arg(long, value_name = "FILE", value_parser = absolute_path)]
    pub(super) credentials_file: Option<String>,
    /// Prosody's main domain, if it cannot be read from config.js.
    #[arg(long, value_name = "DOMAIN")]
    pub(super) xmpp_domain: Option<String>,

    /// Configuration file to write. Defaults to ROOMPIN_CONFIG if set, and otherwise to /etc/roompin/roompin.yaml.
    #[arg(short, long, value_name = "FILE")]
    pub(super) config: Option<PathBuf>,
}

impl Init {
    pub(super) fn config_file(&self) -> PathBuf {
        self.config.clone().unwrap_or_else(crate::cli::default_config_file)
    }

    pub(super) fn terminates_tls(&self) -> bool {
        self.acme.is_some() || self.certificate.is_some() || self.shares_machine()
    }

    /// Returns whether the proxy will run behind the nginx of the Jitsi on this machine.
    pub(super) fn shares_machine(&self) -> bool {
        self.shards.is_empty()
    }
}

/// The public address of the site. The configuration's reader validates the parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SiteName {
    pub(super) host: String,
    pub(super) port: u16,
    /// Empty for the root, and otherwise without a trailing slash.
    pub(super) path: String,
}

impl SiteName {
    const HTTPS_PORT: u16 = 443;

    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let text = text.split_once("://").map_or(text, |(_, rest)| rest).trim_end_matches('/');
        let (authority, path) = text.split_at(text.find('/').unwrap_or(text.len()));
        if !authority.is_ascii()
            && let Ok(url) = reqwest::Url::parse(&format!("https://{authority}"))
        {
            return Err(format!("write the name in ASCII, as Jitsi's configuration does: {}", url.authority()));
        }

        let (host, port) = split_port(authority).map_err(|_| "expected a host such as meet.example.org")?;

        Ok(Self { host, port: port.unwrap_or(Self::HTTPS_PORT), path: path.into() })
    }

    /// Returns the value of `jitsi.domain`.
    pub(super) fn authority(&self) -> String {
        if self.port == Self::HTTPS_PORT { self.host.clone() } else { format!("{}:{}", self.host, self.port) }
    }

    pub(super) fn is_ip_address(&self) -> bool {
        self.host.starts_with('[') || self.host.parse::<IpAddr>().is_ok()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ShardArgument {
    pub(super) name: Option<ShardName>,
    pub(super) host: String,
    pub(super) port: Option<u16>,
}

impl ShardArgument {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        refuse_list(text, "")?;

        let (name, address) = match text.split_once('=') {
            Some((name, address)) => (Some(ShardName::new(name).map_err(|error| error.to_string())?), address),
            None => (None, text),
        };

        let address = address.split_once("://").map_or(address, |(_, rest)| rest).trim_end_matches('/');
        let (host, port) = split_port(address)?;
        Ok(Self { name, host, port })
    }
}

/// Splits `HOST[:PORT]`. The host is returned in lower case, and an IPv6 address in brackets.
fn split_port(text: &str) -> Result<(String, Option<u16>), &'static str> {
    let host_of =
        |peer: &Peer| peer.to_string().rsplit_once(':').map(|(host, _)| host.trim_end_matches('.').to_lowercase());

    let (peer, port) = match (text.parse::<IpAddr>(), text.parse::<Peer>()) {
        (Ok(ip), _) => (SocketAddr::new(ip, 1).to_string().parse().ok(), None),
        (_, Ok(peer)) => (Some(peer), text.rsplit_once(':').and_then(|(_, port)| port.parse().ok())),
        _ => (format!("{text}:1").parse().ok(), None),
    };

    let host = peer.as_ref().and_then(host_of).ok_or("expected an IP address or a host name, with an optional port")?;
    Ok((host, port))
}

fn network(text: &str) -> Result<IpNet, String> {
    refuse_list(text, "--behind ")?;
    if text == "localhost" {
        return Ok(IpAddr::from(Ipv4Addr::LOCALHOST).into());
    }

    let network = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    Ok(network.map_err(|_| "expected an IP address, or a network such as 10.0.0.0/24")?.trunc())
}

fn ip_address(text: &str) -> Result<IpAddr, String> {
    refuse_list(text, "--replica ")?;
    text.parse().map_err(|_| "expected an IP address".into())
}

/// Fails with the correct form if `text` is a list with commas.
fn refuse_list(text: &str, option: &str) -> Result<(), String> {
    if !text.contains(',') {
        return Ok(());
    }

    let items: Vec<_> = text.split_terminator(',').map(|item| format!("{option}{}", item.trim())).collect();
    Err(format!("write it without commas: {}", items.join(" ")))
}

/// Makes a path absolute, because paths in the configuration are relative to that file.
fn absolute_path(text: &str) -> Result<String, String> {
    let path = std::path::absolute(text).map_err(|error| error.to_string())?;
    path.into_os_string().into_string().map_err(|_| "the current directory's name is not UTF-8".into())
}
