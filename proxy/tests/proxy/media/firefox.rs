//! Firefox connects through the router to ice4j, the bridge's ICE agent, while packets are lost.
//!
//! Unlike Chromium, Firefox stops sending once its own connectivity check has succeeded, and waits for the bridge's
//! check. Packets are dropped between the router and the browser, so the router counts the bridge's lost packets as
//! sent.

use std::{net::SocketAddr, path::Path, process::Command, time::Duration};

use tokio::{net::UdpSocket, time::timeout};

use self::Stun::{BridgeCheck, BridgeResponse, ClientCheck, ClientResponse};
use super::{
    namespace::isolated,
    peers::{Bridge, Browser, fixture},
};
use crate::support::{TestProxy, require};

/// Firefox ignores loopback for ICE, and uses the interface of the default route. These commands create such an
/// interface, with a route that reaches no other host.
const NETWORK: &[&str] = &[
    "link add eth0 type veth peer name eth1",
    "address add 192.0.2.1/24 dev eth0",
    "link set eth0 up",
    "link set eth1 up",
    "route add default via 192.0.2.2",
];
const HOST: &str = "192.0.2.1";
const ROUTER_PORT: u16 = 10_000;
const BRIDGE_PORT: u16 = 10_001;
/// First byte of a DTLS handshake record.
const DTLS_HANDSHAKE: &str = "22";

#[tokio::test]
#[ignore = "needs Firefox and ice4j: make test-all"]
async fn connects_despite_lost_packets() {
    let calls: [&[Stun]; 4] = [
        &[BridgeCheck],
        &[BridgeCheck; 4],
        &[ClientResponse; 2],
        &[ClientCheck, BridgeResponse, BridgeCheck, ClientResponse],
    ];
    run(&calls, Duration::ZERO).await;
}

#[tokio::test]
#[ignore = "needs Firefox and ice4j: make test-all"]
async fn connects_when_the_bridge_gets_its_credentials_late() {
    run(&[&[]], Duration::from_secs(12)).await;
}

/// Connects one call for each entry of `calls`, which lists the packets to drop in that call. Signalling takes `delay`
/// to deliver the client's credentials to the bridge.
async fn run(calls: &[&[Stun]], delay: Duration) {
    isolated(NETWORK, async {
        let router = TestProxy::start(&format!(
            "media: {{listen: '{HOST}:{ROUTER_PORT}', bridges: {{static: [{{name: first, address: '{HOST}:{BRIDGE_PORT}'}}]}}}}\n"
        ))
        .await;
        let (mut bridge, mut firefox) = (start_bridge(), Browser::firefox("firefox/client.html", None).connect().await);
        for losses in calls {
            println!("call with losses {losses:?}");
            let (link, mut remaining) = (UdpSocket::bind((HOST, 0)).await.unwrap(), losses.to_vec());
            tokio::select! {
                () = forward(&link, &mut remaining) => {}
                () = connect(&mut firefox, &mut bridge, link.local_addr().unwrap(), delay) => {}
            }
            assert_eq!(remaining, [], "these packets were never sent");
        }
        router.metric_reaches(r#"roompin_media_flows{bridge="first",state="open"}"#, 1.0).await;
    })
    .await;
}

/// Signals one call as Jicofo does: the bridge offers one candidate, and learns only the client's credentials.
async fn connect(firefox: &mut Browser, bridge: &mut Bridge, candidate: SocketAddr, delay: Duration) {
    let credentials = bridge.read_line().await;
    let (ufrag, password) = credentials.split_once(' ').unwrap();
    firefox.send(offer(ufrag, password, candidate)).await;
    let answer = firefox.receive().await;
    let attribute = |name| answer.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    // Reading during the delay also responds to Firefox's pings.
    assert_eq!(timeout(delay, firefox.receive()).await.ok(), None, "ICE ended before the bridge had the credentials");
    bridge.write_line(&format!("{} {}", attribute("a=ice-ufrag:"), attribute("a=ice-pwd:"))).await;
    assert_eq!(bridge.read_line().await, "Completed", "ICE state of the bridge");
    assert_eq!(firefox.receive().await, "connected", "ICE state of Firefox");
    assert_eq!(bridge.read_line().await, DTLS_HANDSHAKE);
}

/// The fingerprint is arbitrary, because the bridge does not continue the DTLS handshake.
fn offer(ufrag: &str, password: &str, candidate: SocketAddr) -> String {
    let (ip, port, fingerprint) = (candidate.ip(), candidate.port(), ["AB"; 32].join(":"));
    format!(
        "v=0\r\no=- 1 1 IN IP4 0.0.0.0\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0\r\n\
         m=audio 9 UDP/TLS/RTP/SAVPF 111\r\nc=IN IP4 0.0.0.0\r\na=mid:0\r\na=sendrecv\r\na=rtcp-mux\r\n\
         a=rtpmap:111 opus/48000/2\r\na=setup:actpass\r\na=fingerprint:sha-256 {fingerprint}\r\n\
         a=ice-ufrag:{ufrag}\r\na=ice-pwd:{password}\r\na=candidate:1 1 udp 2130706431 {ip} {port} typ host\r\n"
    )
}

/// The STUN messages of ICE, by sender.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Stun {
    ClientCheck,
    ClientResponse,
    BridgeCheck,
    BridgeResponse,
}

/// Forwards packets between one client and the router forever. Each entry of `losses` drops one packet and is then
/// removed.
///
/// Until the client has sent its first response, only one of its checks is forwarded. Firefox sends no more than that
/// if the bridge responds promptly. On a busy machine, its retransmissions would raise the router's anti-amplification
/// budget and hide a budget that is too small.
async fn forward(link: &UdpSocket, losses: &mut Vec<Stun>) {
    let router = SocketAddr::new(HOST.parse().unwrap(), ROUTER_PORT);
    let (mut client, mut buffer) = (None, [0; 2048]);
    let mut forwarded = Vec::new();
    loop {
        let (len, from) = link.recv_from(&mut buffer).await.unwrap();
        let (to, check, response) = if from == router {
            (client.unwrap(), BridgeCheck, BridgeResponse)
        } else {
            client = Some(from);
            (router, ClientCheck, ClientResponse)
        };
        let kind = match buffer[..len] {
            [0, 1, ..] => Some(check),
            [1, 1, ..] => Some(response),
            _ => None,
        };
        let repeated =
            kind == Some(ClientCheck) && forwarded.contains(&ClientCheck) && !forwarded.contains(&ClientResponse);
        let lost =
            repeated || losses.iter().position(|&loss| Some(loss) == kind).map(|index| losses.remove(index)).is_some();
        println!("{kind:?}, {len} bytes{}", if lost { ", lost" } else { "" });
        if !lost {
            forwarded.extend(kind);
            link.send_to(&buffer[..len], to).await.unwrap();
        }
    }
}

/// Starts `firefox/Bridge.java`. That file documents its input and output.
fn start_bridge() -> Bridge {
    let jars = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/ice4j/dependency");
    assert!(jars.is_dir(), "{} is missing, and this test needs it: run `make test-tools`", jars.display());
    let mut command = Command::new(require("java", "default-jdk-headless"));
    command.args(["-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "--class-path"]);
    command.args([jars.join("*"), fixture("firefox/Bridge.java")]).args([HOST, &BRIDGE_PORT.to_string(), "first+"]);
    Bridge::start(command)
}
