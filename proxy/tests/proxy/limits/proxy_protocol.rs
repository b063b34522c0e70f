//! Listeners that accept the PROXY protocol: which senders are trusted, and how the client address is used.

use crate::support::{
    RawShard, TestProxy,
    wire::{Wire, fields, get, upgrade},
};

/// The trusted load balancers are 127.0.0.2 and 127.0.0.3.
const SETTINGS: &str = "front: { accept_proxy: \"@LISTEN@\", trusted_proxies: [127.0.0.2/31], head_timeout: 3s }\n";

const V1: &[u8] = b"PROXY TCP4 203.0.113.7 192.0.2.2 4660 80\r\n";

fn v2(command: u8, family: u8, payload: &[u8]) -> Vec<u8> {
    let length = u16::try_from(payload.len()).expect("short").to_be_bytes();
    [&b"\r\n\r\n\0\r\nQUIT\n"[..], &[command, family], &length, payload].concat()
}

/// Builds a PROXY protocol v2 header for the client [2001:db8::7]:4660. The options after the addresses are longer than
/// the proxy can read in one peek.
fn v2_ipv6() -> Vec<u8> {
    let mut payload = vec![0; 36];
    payload[..4].copy_from_slice(&[0x20, 1, 0xd, 0xb8]);
    payload[15] = 7;
    payload[32..36].copy_from_slice(&[0x12, 0x34, 0, 80]);
    payload.extend([7; 300]);
    v2(0x21, 0x21, &payload)
}

#[tokio::test]
async fn client_address_is_taken_from_the_proxy_header() {
    let shard = RawShard::mirror().await;
    let settings = format!("{SETTINGS}log: {{ level: info, access: all }}\n");
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], &settings).await;
    // Sends a PROXY header in two fragments, directly followed by a request. Returns the client address that the shard
    // receives.
    let forwarded_client = async |header: &[u8], request: &str| {
        let mut wire = Wire::connect_from(2, proxy.front()).await;
        wire.send(&header[..5]).await;
        let head = wire.request([&header[5..], request.as_bytes()].concat()).await.text();
        ["x-forwarded-for", "x-real-ip"].map(|name| fields(&head, name).join("; "))
    };
    // Forwarding headers from the client are replaced, as they are without the PROXY protocol.
    let spoofed_request = "GET /http-bind?room=a HTTP/1.1\r\nHost: m\r\nX-Forwarded-For: 1.1.1.1\r\n\r\n";
    for request in [spoofed_request, &get("/http-bind?room=a"), &upgrade("a", "X-Real-IP: 1.1.1.1\r\n")] {
        assert_eq!(forwarded_client(V1, request).await, ["203.0.113.7"; 2]);
        assert_eq!(forwarded_client(&v2_ipv6(), request).await, ["2001:db8::7"; 2]);
        // If the PROXY header has no client address, the load balancer counts as the client. The load balancer is
        // trusted, so an existing `X-Forwarded-For` chain is kept.
        for header in ["PROXY UNKNOWN 1 2 3\r\n".as_bytes(), &v2(0x20, 0, &[]), &v2(0x21, 0, &[])] {
            let [chain, _] = forwarded_client(header, request).await;
            assert_eq!(chain, if request == spoofed_request { "1.1.1.1" } else { "127.0.0.2" });
        }
    }
    for client in ["client=203.0.113.7:4660", "client=[2001:db8::7]:4660", "client=127.0.0.2:"] {
        proxy.until_logged(&["roompin_access", client]).await;
    }
    assert_eq!(proxy.metric("roompin_front_refusals_total").await, 0.0);
}

#[tokio::test]
async fn missing_invalid_or_untrusted_header_is_rejected() {
    let (proxy, stub) = TestProxy::with_stub(SETTINGS).await;
    let request = get("/http-bind?room=a");
    let malformed = [
        request.clone().into_bytes(),
        [&b"PROXY TCP4 203.0.113.7 192.0.2.2 4660\r\n"[..], request.as_bytes()].concat(),
        [&b"PROXY UNKNOWN "[..], &[b'x'; 200]].concat(),
        [&v2(0x22, 0x11, &[0; 12])[..], request.as_bytes()].concat(),
        [&v2(0x21, 0x11, &[0; 9000])[..16], request.as_bytes()].concat(),
        b"\x16\x03\x01\x02\0".to_vec(),
    ];
    for bytes in &malformed {
        let mut wire = Wire::connect_from(2, proxy.front()).await;
        wire.send(bytes).await;
        wire.assert_closed().await;
    }
    // An incomplete header times out, and a second header is parsed as an invalid request.
    let mut slow = Wire::connect_from(2, proxy.front()).await;
    slow.send(&V1[..20]).await;
    slow.assert_closed().await;
    assert_eq!(proxy.refused("proxy_header").await, malformed.len() as f64 + 1.0);
    let mut twice = Wire::connect_from(2, proxy.front()).await;
    assert_eq!(twice.request([V1, V1, request.as_bytes()].concat()).await.status, 400);

    // A load balancer's TCP health check is not counted as a rejection.
    drop(Wire::connect_from(2, proxy.front()).await);
    // An untrusted source sends a valid header.
    let mut untrusted = Wire::connect_from(9, proxy.front()).await;
    untrusted.send([V1, request.as_bytes()].concat()).await;
    untrusted.assert_closed().await;
    assert_eq!(proxy.refused("proxy_untrusted").await, 1.0);
    assert_eq!(stub.hits(), 0);
    assert_eq!(proxy.refused("proxy_header").await, malformed.len() as f64 + 1.0);
    for setting in ["front.accept_proxy", "front.trusted_proxies"] {
        proxy.until_logged(&[setting]).await;
    }
}

/// Limits apply to the client and not to the load balancer. The request head timeout starts when the connection is
/// accepted.
#[tokio::test]
async fn limits_apply_to_the_client_behind_the_load_balancer() {
    let settings = SETTINGS.replace("head_timeout: 3s", "source_connections: 2, head_timeout: 10s");
    let (proxy, _stub) = TestProxy::with_stub(&settings).await;
    let mut open = Vec::new();
    for (last, served) in [(1, true), (1, true), (2, true), (2, true), (3, true), (1, false)] {
        let mut wire = Wire::connect_from(2, proxy.front()).await;
        wire.send(format!("PROXY TCP4 203.0.113.{last} 192.0.2.2 4660 80\r\n")).await;
        wire.send(get("/http-bind?room=a")).await;
        assert_eq!(wire.try_read_response(false).await.is_some_and(|response| response.status == 200), served);
        open.push(wire);
    }
    assert_eq!(proxy.refused("source_connections").await, 1.0);
}
