//! The network around the machines: a certificate authority, its DNS server, and the clients' access to the proxy.

use std::{fs, io, process::Command, sync::Arc, time::Duration};

use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, ServerName, pem::PemObject as _},
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::{
    debian::machine::BRIDGE,
    media::namespace::shell,
    support::{DOMAIN, Process, dns::DnsServer, require},
};

/// The address of the domain, as in the keepalived example.
pub(super) const PUBLIC_ADDRESS: &str = "203.0.113.10";
/// The address of the clients and of the certificate authority.
pub(super) const CLIENT_ADDRESS: &str = "203.0.113.1";
/// Base URL for the XMPP clients, which have no TLS. It leads to a local relay that connects to the proxy with TLS, and
/// verifies its certificate.
pub(super) const BASE: &str = "http://meet.test:8080";
/// The address of that relay.
pub(super) const RELAY: &str = "127.0.0.1:8080";

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Internet {
    /// The authority's root certificate, and the certificate of its own HTTPS port.
    trusted_certificates: String,
    connector: TlsConnector,
    _pebble: Process,
    _dns: DnsServer,
}

impl Internet {
    /// Creates the network, with an authority whose certificates are valid for `lifetime` seconds.
    pub(super) async fn start(lifetime: u64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        file("hosts", &format!("127.0.0.1 localhost {DOMAIN}\n"));
        // A fixed MAC address keeps the machines' ARP caches valid while ports are added to the bridge.
        shell(&format!(
            "mount --bind {}/hosts /etc/hosts
            mount -t tmpfs tmpfs /run
            ip link set lo up
            ip link add {BRIDGE} up address 02:00:00:00:00:fe type bridge
            ip address add {CLIENT_ADDRESS}/24 dev {BRIDGE}
            ip address add 10.0.0.254/24 dev {BRIDGE}",
            directory.path().display()
        ));
        let dns = DnsServer::start().await;
        dns.host(DOMAIN, 0, &[PUBLIC_ADDRESS]);

        let own = rcgen::generate_simple_self_signed([CLIENT_ADDRESS.to_owned()]).unwrap();
        file("https.crt", &own.cert.pem());
        file("https.key", &own.signing_key.serialize_pem());
        let configuration = serde_json::json!({"pebble": {
            "listenAddress": format!("{CLIENT_ADDRESS}:14000"),
            "managementListenAddress": format!("{CLIENT_ADDRESS}:15000"),
            "certificate": "https.crt",
            "privateKey": "https.key",
            "httpPort": 80,
            "certificateValidityPeriod": lifetime,
        }});
        file("pebble.json", &configuration.to_string());
        let mut command = Command::new(require("pebble", "pebble"));
        command.args(["-config", "pebble.json", "-dnsserver", &dns.address().to_string()]);
        // Turn off pebble's random delays and rejections, and have it validate every order.
        command.envs([("PEBBLE_VA_NOSLEEP", "1"), ("PEBBLE_WFE_NONCEREJECT", "0"), ("PEBBLE_AUTHZREUSE", "0")]);
        let mut pebble = Process::start("pebble", directory, command);
        pebble.ready(async || TcpStream::connect((CLIENT_ADDRESS, 15_000)).await.is_ok()).await;
        let root = shell(&format!("curl --fail --insecure --noproxy '*' https://{CLIENT_ADDRESS}:15000/roots/0"));

        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(root.as_bytes()).unwrap()).unwrap();
        let config = ClientConfig::builder_with_provider(Arc::new(testkit::tls::provider()));
        let mut config =
            config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots).with_no_client_auth();
        // A resumed session would report the certificate of the earlier handshake.
        config.resumption = rustls::client::Resumption::disabled();
        let connector = TlsConnector::from(Arc::new(config));
        tokio::spawn(relay(TcpListener::bind(RELAY).await.unwrap(), connector.clone()));
        Self { trusted_certificates: root + &own.cert.pem(), connector, _pebble: pebble, _dns: dns }
    }

    /// Returns the URL of the authority's ACME directory.
    pub(super) fn directory() -> String {
        format!("https://{CLIENT_ADDRESS}:14000/dir")
    }

    pub(super) fn trusted_certificates(&self) -> &str {
        &self.trusted_certificates
    }

    /// Returns the certificate at the public address, if it is valid for the domain.
    pub(super) async fn certificate(&self) -> Option<CertificateDer<'static>> {
        Some(connect(&self.connector).await.ok()?.get_ref().1.peer_certificates()?[0].clone())
    }
}

async fn connect(connector: &TlsConnector) -> io::Result<TlsStream<TcpStream>> {
    let handshake = async {
        let tcp = TcpStream::connect((PUBLIC_ADDRESS, 443)).await?;
        tcp.set_nodelay(true)?;
        connector.connect(ServerName::try_from(DOMAIN).unwrap(), tcp).await
    };
    timeout(HANDSHAKE_TIMEOUT, handshake).await?
}

/// Relays each connection over its own TLS connection, and closes it when the proxy closes that one.
async fn relay(listener: TcpListener, connector: TlsConnector) {
    while let Ok((mut client, _)) = listener.accept().await {
        let connector = connector.clone();
        tokio::spawn(async move {
            client.set_nodelay(true)?;
            copy_bidirectional(&mut client, &mut connect(&connector).await?).await
        });
    }
}
