//! Reads the certificates of a shard, and of the TURN servers that it advertises.

use std::{
    io::{self, ErrorKind},
    net::{IpAddr, SocketAddr, UdpSocket},
    sync::{Arc, LazyLock},
};

use futures_util::future::join_all;
use proxy_config::{
    Config, ShardTls,
    certificate::{self, Validity},
    shard_tls::ClientTls,
};
use proxy_routing::shards::connect::Connector;
use rustls::{
    RootCertStore,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier, verify_server_name},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use tokio::{net::lookup_host, time::timeout};
use tokio_rustls::TlsConnector;

use crate::meeting_check::client::{TIMEOUT, Target};

/// Maximum number of a shard's addresses, of its TURN servers, and of each server's addresses that are checked.
pub(super) const MAX_SERVERS: usize = 8;

/// `None` if the system trusts no authority.
static SYSTEM_VERIFIER: LazyLock<Option<Arc<WebPkiServerVerifier>>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    WebPkiServerVerifier::builder_with_provider(roots.into(), certificate::provider().into()).build().ok()
});

/// How the shards' certificates are verified, by the proxy or by browsers.
#[derive(PartialEq, Eq)]
pub(in crate::meeting_check) struct Verification {
    name: Option<ServerName<'static>>,
    /// The certificates that are accepted even after their expiry.
    pinned: Vec<CertificateDer<'static>>,
    /// Whether only a shard on this machine matters. Its nginx is also in front of the proxy, so browsers see its
    /// certificate.
    is_only_local: bool,
}

impl Verification {
    pub(in crate::meeting_check) fn new(config: &Config) -> Option<Self> {
        let tls = config.shards.tls.as_ref()?;

        (tls.verify || config.has_local_front()).then(|| Self {
            name: tls.sni.clone().or(tls.name.clone()).and_then(|name| name.try_into().ok()),
            pinned: tls.ca.as_deref().and_then(|path| certificate::read_chain(path).ok()).unwrap_or_default(),
            is_only_local: !tls.verify,
        })
    }
}

#[derive(Debug)]
pub struct TurnCheck {
    /// The advertised host and port, followed by the address that was tried.
    pub server: String,
    pub result: TurnResult,
}

#[derive(Debug)]
pub enum TurnResult {
    Valid(Validity),
    /// The certificate has the server's name, but this machine cannot verify it. Browsers may trust its authority.
    Unverified(Validity),
    WrongName,
    /// The server does not speak TLS, or the shard's or the proxy's own machine refuses the connection.
    Failed(io::Error),
    /// Clients may well reach the server, because they come from the outside.
    Unreachable(io::Error),
}

pub(super) async fn of_shard(target: Target<'_>, verification: &Verification) -> Option<Validity> {
    let connector = target.connector.without_tls();
    let read = |&address: &SocketAddr| {
        read_chain(&connector, address, verification.name.clone().unwrap_or_else(|| address.ip().into()))
    };

    let addresses = target.addresses.iter().filter(|it| !verification.is_only_local || it.ip().is_loopback());
    let chains = join_all(addresses.map(read)).await;
    let leaves = chains.iter().flatten().filter_map(|chain| chain.first());
    leaves.filter(|leaf| !verification.pinned.contains(leaf)).filter_map(Validity::of).min_by_key(|it| it.not_after)
}

/// Tests each address of a TURN server, because a client may use any of them.
pub(super) async fn of_turn(target: Target<'_>, host: &str, port: u16) -> Vec<TurnCheck> {
    let server = format!("{host:.100}:{port}");
    let (name, addresses) = match resolve(host.trim_matches(['[', ']']), port).await {
        Ok(resolved) => resolved,
        Err(error) => return vec![TurnCheck { server, result: TurnResult::Unreachable(error) }],
    };

    let results = join_all(addresses.iter().map(|&address| test_turn(target, address, &name))).await;
    let check = |(address, result): (SocketAddr, _)| match name {
        ServerName::DnsName(_) => TurnCheck { server: format!("{server} ({})", address.ip()), result },
        _ => TurnCheck { server: server.clone(), result },
    };
    addresses.into_iter().zip(results).map(check).collect()
}

async fn resolve(host: &str, port: u16) -> io::Result<(ServerName<'static>, Vec<SocketAddr>)> {
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let addresses = timeout(TIMEOUT, lookup_host((host, port))).await??;

    Ok((name, addresses.take(MAX_SERVERS).collect()))
}

async fn test_turn(target: Target<'_>, address: SocketAddr, name: &ServerName<'static>) -> TurnResult {
    match read_chain(&Connector::default(), address, name.clone()).await {
        Ok(chain) => check_chain(&chain, name).unwrap_or(TurnResult::WrongName),
        Err(error) if error.kind() == ErrorKind::InvalidData => TurnResult::Failed(error),
        Err(error) if error.kind() == ErrorKind::ConnectionRefused && is_of_site(address.ip(), target.addresses) => {
            TurnResult::Failed(error)
        }
        Err(error) => TurnResult::Unreachable(error),
    }
}

/// Returns whether an address belongs to the shard or to this machine, so that no router or NAT can have refused it.
fn is_of_site(address: IpAddr, of_shard: &[SocketAddr]) -> bool {
    // `/etc/hosts` often gives the site's name a loopback address, on which the TURN server need not listen.
    if address.is_loopback() {
        return false;
    }
    of_shard.iter().any(|own| own.ip() == address) || UdpSocket::bind((address, 0)).is_ok()
}

/// Returns `None` if the certificate is not for `name`.
fn check_chain(chain: &[CertificateDer<'_>], name: &ServerName<'_>) -> Option<TurnResult> {
    let (leaf, intermediates) = chain.split_first()?;
    verify_server_name(&ParsedCertificate::try_from(leaf).ok()?, name).ok()?;

    let validity = Validity::of(leaf)?;
    let verified =
        SYSTEM_VERIFIER.as_ref().map(|it| it.verify_server_cert(leaf, intermediates, name, &[], UnixTime::now()));
    Some(if matches!(verified, Some(Ok(_))) { TurnResult::Valid(validity) } else { TurnResult::Unverified(validity) })
}

/// Returns a server's certificates without verifying them. Each call has its own configuration, because a resumed
/// session would show those from before a renewal.
async fn read_chain(
    connector: &Connector,
    address: SocketAddr,
    name: ServerName<'static>,
) -> io::Result<Vec<CertificateDer<'static>>> {
    let settings = ShardTls { verify: false, ca: None, name: None, sni: None, alpn: Vec::new() };
    let config = ClientTls::new(&settings).map_err(io::Error::other)?.config;

    let plain = timeout(TIMEOUT, connector.connect(address)).await??;
    let stream = timeout(TIMEOUT, TlsConnector::from(config).connect(name, plain)).await??;
    Ok(stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec())
}
