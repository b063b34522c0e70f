//! The proxy machine of `deploy/examples/turn`, and the networks around it.
//!
//! The test's own namespace is the proxy machine. It also routes between the browsers' namespace and those of the
//! bridges, and applies the browsers' firewall.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    os::unix::fs::PermissionsExt as _,
    process::Command,
};

use aws_lc_rs::hmac;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use jiff::Timestamp;
use rcgen::{CertificateParams, CertifiedIssuer, KeyPair};
use serde_json::{Value, json};
use testkit::netns::{Netns, hub};
use tokio::net::TcpStream;

use super::example;
use crate::{
    media::{
        namespace::shell,
        peers::{Bridge, Browser, StartingBrowser, fixture},
    },
    support::{Process, TestProxy, require, until},
    tls::{
        certificates::{Certificates, authority},
        client::Tls,
    },
};

pub(super) const DOMAIN: &str = "meet.example.org";
pub(super) const PUBLIC_ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(hub::ADDRESS), 443);
pub(super) const PRIVATE_ADDRESS: &str = "10.0.0.1";
pub(super) const SECRET: &str = "the-secret-of-prosody-and-coturn";
const BROWSER_ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 2);

pub(super) struct Site {
    pub(super) proxy: TestProxy,
    _coturn: Process,
    network: Netns,
    authority: CertifiedIssuer<'static, KeyPair>,
    certificates: Certificates,
}

impl Site {
    pub(super) async fn start() -> Self {
        let (network, certificates) = (Netns::move_here().unwrap(), Certificates::new());
        let authority = authority();
        fs::write(certificates.path().join("authority.pem"), authority.pem()).unwrap();
        issue(&authority, &certificates);
        shell(&format!(
            "cd {}
            echo '{} {DOMAIN} {DOMAIN}.' >hosts
            mount --bind hosts /etc/hosts
            mount --bind /dev/null /etc/resolv.conf
            ip address add {PRIVATE_ADDRESS}/16 dev hub
            echo 1 >/proc/sys/net/ipv4/ip_forward",
            certificates.path().display(),
            hub::ADDRESS
        ));
        let coturn = start_coturn().await;

        // The only changes to the example: certificate files replace ACME, and systemd does not provide a socket path.
        let mut configuration: Value = serde_saphyr::from_str(&example("roompin.yaml")).unwrap();
        configuration["tls"].as_object_mut().unwrap().remove("acme").unwrap();
        let directory = certificates.path().join(DOMAIN);
        configuration["tls"]["certificates"] =
            json!([{"chain": directory.join("tls.crt"), "key": directory.join("tls.key")}]);
        configuration["upgrade"] = json!({"socket": "upgrade.sock"});
        let sections = configuration.as_object().unwrap().iter().map(|(name, value)| format!("{name}: {value}\n"));
        let mut proxy = TestProxy::launch(&sections.collect::<String>());
        // The shards have no web servers, so the log shows that the proxy has started.
        proxy.until_logged(&["routing media"]).await;
        proxy.process.ready(async || Tls::new().try_connect(PUBLIC_ADDRESS).await.is_ok()).await;
        Self { proxy, _coturn: coturn, network, authority, certificates }
    }

    /// Starts Chromium and Firefox behind a firewall that passes only TCP 443.
    pub(super) fn start_browsers(&self) -> [StartingBrowser; 2] {
        nft(&format!(
            "add table inet firewall
            add chain inet firewall prerouting {{ type filter hook prerouting priority filter; }}
            add rule inet firewall prerouting ip saddr {BROWSER_ADDRESS} tcp dport 443 accept
            add rule inet firewall prerouting ip saddr {BROWSER_ADDRESS} drop"
        ));
        let (page, authority) = ("turn/client.html", self.certificates.path().join("authority.pem"));
        let start = || {
            shell(&format!("ip route add default via {}", hub::ADDRESS));
            [Browser::chromium(page, &authority), Browser::firefox(page, Some(&authority))]
        };
        self.network.attach("browsers", BROWSER_ADDRESS).unwrap().enter(start).unwrap()
    }

    /// Starts `turn/bridge.py` at 10.0.0.1N:10000, where the example expects the bridge of shard N.
    pub(super) fn start_bridge(&self, shard: u8) -> Bridge {
        let prefix = setting("videobridge.ice.ufrag-prefix").replace("shard1", &format!("shard{shard}"));
        let runtime = tokio::runtime::Handle::current();
        let start = || {
            // aiortc cannot be configured with a port, so the kernel gets only one to choose from.
            shell(&format!(
                "ip route add default via {PRIVATE_ADDRESS}
                echo 10000 10000 >/proc/sys/net/ipv4/ip_local_port_range"
            ));
            // Another Python in PATH would not find Debian's python3-aiortc.
            let mut command = Command::new("/usr/bin/python3");
            command.arg(fixture("turn/bridge.py")).arg(prefix);
            let _context = runtime.enter();
            Bridge::start(command)
        };
        let network = self.network.attach(&format!("shard{shard}"), Ipv4Addr::new(10, 0, 0, 10 + shard));
        network.unwrap().enter(start).unwrap()
    }

    /// Replaces the certificate, and waits until the proxy serves the new one.
    pub(super) async fn renew_certificate(&self) {
        let old = Tls::new().server_certificate(PUBLIC_ADDRESS).await;
        issue(&self.authority, &self.certificates);
        until("the new certificate", async || Tls::new().server_certificate(PUBLIC_ADDRESS).await != old).await;
    }
}

fn issue(authority: &CertifiedIssuer<'static, KeyPair>, certificates: &Certificates) {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let certificate = CertificateParams::new([DOMAIN.to_owned()]).unwrap().signed_by(&key, authority).unwrap();
    certificates.swap(DOMAIN, &certificate.pem(), &key.serialize_pem());
}

/// Loads the example's firewall rule, and starts coturn as Debian's unit does.
async fn start_coturn() -> Process {
    let (program, directory) = (require("turnserver", "coturn"), tempfile::tempdir().unwrap());
    nft(&example("coturn.nft"));
    let file = directory.path().join("turnserver.conf");
    fs::write(&file, example("turnserver.conf") + &format!("static-auth-secret={SECRET}\n")).unwrap();
    for (path, mode) in [(directory.path(), 0o755), (&file, 0o644)] {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }
    shell("mount -t tmpfs -o mode=1777 tmpfs /var/lib/turn");
    let mut command = Command::new(require("setpriv", "util-linux"));
    command.args(["--reuid=turnserver", "--regid=turnserver", "--init-groups"]);
    command.arg(program).args(["-c", "turnserver.conf", "--pidfile="]);
    let mut coturn = Process::start("coturn", directory, command);
    coturn.ready(async || TcpStream::connect("127.0.0.1:3479").await.is_ok()).await;
    coturn
}

pub(super) fn nft(script: &str) {
    shell(&format!("{} --file - <<'END'\n{script}\nEND", require("nft", "nftables").display()));
}

/// Returns the value of a setting in the example's `jvb.conf`.
pub(super) fn setting(name: &str) -> String {
    let text = example("jvb.conf");
    let value = text.split_once(&format!("{name} = ")).unwrap().1.split([',', '\n']).next().unwrap();
    value.trim_matches('"').to_owned()
}

/// Returns a user name and password as Prosody creates them, which expire `ttl` seconds from now.
pub(super) fn credentials(secret: &str, ttl: i64) -> (String, String) {
    let username = (Timestamp::now().as_second() + ttl).to_string();
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
    let password = STANDARD.encode(hmac::sign(&key, username.as_bytes()));
    (username, password)
}
