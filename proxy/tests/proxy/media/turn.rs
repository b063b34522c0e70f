//! TURN on port 443 with the files in `deploy/examples/turn`, Debian's coturn, Chromium and Firefox.
//!
//! The tests need root, because the example's firewall rule identifies coturn by its user.

pub(crate) mod client;
mod site;

use std::{fs, path::Path, time::Duration};

use futures_util::future::join_all;
use serde_json::{Value, json};
use testkit::stub::ice::Peer;
use tokio::time::{Instant, sleep};

use self::{
    client::TurnClient,
    site::{DOMAIN, PRIVATE_ADDRESS, PUBLIC_ADDRESS, SECRET, Site, credentials, nft, setting},
};
use super::{
    namespace::isolated_as_root,
    peers::{Bridge, Browser},
};
use crate::{support::proxy::TEST_TIMEOUT, upgrade::upgrades::Upgrades};

/// Validity of credentials in seconds.
const CREDENTIALS_TTL: i64 = 3600;
/// One second of audio.
const PACKETS: u64 = 50;
const UNAUTHORIZED: u16 = 401;
const FORBIDDEN: u16 = 403;

/// Returns the text of a file in `deploy/examples/turn`.
pub(crate) fn example(name: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/examples/turn").join(name)).unwrap()
}

#[tokio::test]
#[ignore = "needs root: run `make test-turn`"]
async fn browsers_use_the_relay_only_while_udp_is_blocked() {
    isolated_as_root(async {
        let site = Site::start().await;
        let ([chromium, firefox], [first, second]) = (site.start_browsers(), [1, 2].map(|n| site.start_bridge(n)));
        let mut calls = [
            Call { name: "Chromium", browser: chromium.connect().await, bridge: first },
            Call { name: "Firefox", browser: firefox.connect().await, bridge: second },
        ];
        let relayed = json!({"relay": "tls", "remote": "192.0.2.1:10000"});
        join_all(calls.iter_mut().map(Call::connect)).await;
        assert_audio_flows(&mut calls, [&relayed; 2], "behind the firewall").await;

        site.renew_certificate().await;
        assert_audio_flows(&mut calls, [&relayed; 2], "after the renewal").await;
        let mut upgrades = Upgrades::default();
        upgrades.upgrade(&site.proxy).await;
        site.proxy.until_logged(&["routing media", "restored=2"]).await;
        assert_audio_flows(&mut calls, [&relayed; 2], "after the upgrade").await;
        // The new process also relays, so the next calls have a choice.
        let (username, password) = credentials(SECRET, CREDENTIALS_TTL);
        TurnClient::allocate(PUBLIC_ADDRESS, &username, &password).await.unwrap();

        nft("delete table inet firewall");
        for call in &mut calls {
            call.bridge.write_line("").await;
        }
        join_all(calls.iter_mut().map(Call::connect)).await;
        let direct = ["10.0.0.11:10000", "10.0.0.12:10000"].map(|bridge| json!({"relay": null, "remote": bridge}));
        assert_audio_flows(&mut calls, direct.each_ref(), "with UDP open").await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root: run `make test-turn`"]
async fn relay_needs_valid_credentials_and_reaches_only_the_router() {
    isolated_as_root(async {
        let site = Site::start().await;
        let allocate = async |secret, ttl| {
            let (username, password) = credentials(secret, ttl);
            TurnClient::allocate(PUBLIC_ADDRESS, &username, &password).await
        };
        assert_eq!(allocate("another-secret", CREDENTIALS_TTL).await.err(), Some(UNAUTHORIZED));
        assert_eq!(allocate(SECRET, -CREDENTIALS_TTL).await.err(), Some(UNAUTHORIZED));
        let mut turn = allocate(SECRET, CREDENTIALS_TTL).await.unwrap();
        turn.send("192.0.2.1:10000".parse().unwrap(), b"to the router").await.unwrap();
        site.proxy.metric_reaches(r#"roompin_media_drops_total{reason="no_flow"}"#, 1.0).await;

        let service = Peer::bind("0.0.0.0:0").unwrap();
        // coturn stops using an allocation's socket once the rule has dropped a packet, so each packet gets its own.
        let send = async |host: &str, text: &str| {
            let peer = format!("{host}:{}", service.address.port()).parse().unwrap();
            allocate(SECRET, CREDENTIALS_TTL).await.unwrap().send(peer, format!("{text} {host}").as_bytes()).await
        };
        // coturn allows these two addresses, so only the firewall rule protects the service.
        let allowed = ["127.0.0.1", "192.0.2.1"];
        for host in allowed {
            send(host, "confined").await.unwrap();
        }
        nft("delete table inet roompin_turn");
        for host in ["127.0.0.2", PRIVATE_ADDRESS, &PUBLIC_ADDRESS.ip().to_string()] {
            assert_eq!(send(host, "denied").await, Err(FORBIDDEN), "{host}");
        }
        // Without the rule, packets arrive. Any earlier packet that had passed would be received before them.
        for host in allowed {
            send(host, "unconfined").await.unwrap();
            assert_eq!(String::from_utf8_lossy(&service.receive().unwrap().0), format!("unconfined {host}"));
        }
    })
    .await;
}

/// A browser that shows `turn/client.html`, and the bridge that it calls.
struct Call {
    name: &'static str,
    browser: Browser,
    bridge: Bridge,
}

impl Call {
    /// Signals a call in which the bridge offers its own address and the example's static mapping.
    ///
    /// The bridge nominates the path of the first check that it receives. With UDP open, that is always the direct one:
    /// the browser checks it before it has even set up the relay, and this network loses no packets.
    async fn connect(&mut self) {
        let offer: String = serde_json::from_str(&self.bridge.read_line().await).unwrap();
        let (address, port) = (setting("public-address"), setting("public-port"));
        let mapped = format!("a=candidate:2 1 udp 1694498815 {address} {port} typ srflx raddr 0.0.0.0 rport 9\r\n");
        let offer = offer.replace("a=end-of-candidates", &(mapped + "a=end-of-candidates"));
        let (username, credential) = credentials(SECRET, CREDENTIALS_TTL);
        let server = json!({
            "urls": format!("turns:{DOMAIN}:443?transport=tcp"), "username": username, "credential": credential,
        });
        let response = self.request(json!({"offer": offer, "iceServers": [server]})).await;
        self.bridge.write_line(&response["answer"].to_string()).await;
    }

    async fn request(&mut self, request: Value) -> Value {
        self.browser.send(request.to_string()).await;
        let response: Value = serde_json::from_str(&self.browser.receive().await).unwrap();
        assert!(response["error"].is_null(), "{}: {response}", self.name);
        response
    }

    /// Waits until the browser has received another second of audio while `path` was its selected pair. The bridge
    /// only returns the audio that it receives, so this covers both directions.
    async fn until_audio(&mut self, path: &Value, phase: &str) {
        let (deadline, mut first) = (Instant::now() + TEST_TIMEOUT, None);
        loop {
            let state = self.request(json!({})).await;
            let packets = state["packets"].as_u64().unwrap();
            if state["connection"] != "connected" || ["relay", "remote"].iter().any(|&key| state[key] != path[key]) {
                first = None;
            } else if packets >= *first.get_or_insert(packets) + PACKETS {
                return;
            }
            assert!(Instant::now() < deadline, "{} {phase}: expected audio on {path}, got {state}", self.name);
            sleep(Duration::from_millis(250)).await;
        }
    }
}

async fn assert_audio_flows(calls: &mut [Call; 2], paths: [&Value; 2], phase: &str) {
    join_all(calls.iter_mut().zip(paths).map(|(call, path)| call.until_audio(path, phase))).await;
}
