//! TLS handshakes: versions, ALPN, resumption, timeouts, and clients that do not use TLS.

use std::{process::Stdio, time::Duration};

use rustls::{
    NamedGroup,
    version::{TLS12, TLS13},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    process::Command,
    time::{Instant, timeout},
};

use super::{
    client::Tls,
    secure::{TlsProxy, echoed_header},
};
use crate::support::{
    until,
    wire::{STEP_TIMEOUT, Wire, get, post, upgrade},
};

/// The plain listener keeps working, and `X-Forwarded-Proto` tells the shard which listener was used.
#[tokio::test]
async fn requests_and_upgrades_over_tls_are_forwarded_as_https() {
    let (secure, _stub) = TlsProxy::with_stub("", "front: {trusted_proxies: []}\n").await;
    for tls in [Tls::of(&[&TLS12]), Tls::of(&[&TLS13]), Tls::new().alpn(&["http/1.1"])] {
        let mut wire = tls.wire(secure.proxy.front()).await;
        // Send several requests on one connection, some with a body.
        for _ in 0..3 {
            let response = wire.request(get("/_head?room=a")).await;
            assert_eq!((response.status, response.stub()), (200, "s1"));
            assert_eq!(echoed_header(&response.text(), "x-forwarded-proto"), ["https"], "{}", response.text());
            assert_eq!(wire.request(post("/http-bind?room=a", "<body/>")).await.status, 200);
        }
        assert_eq!(wire.request(upgrade("a", "")).await.status, 101);
    }
    let response = Wire::connect(secure.plain).await.request(get("/_head?room=a")).await;
    assert_eq!(echoed_header(&response.text(), "x-forwarded-proto"), ["http"]);
}

#[tokio::test]
async fn key_exchange_is_post_quantum_unless_the_client_lacks_it() {
    let (secure, _stub) = TlsProxy::with_stub("", "").await;
    let address = secure.proxy.front();

    let stream = Tls::new().connect(address).await;
    assert_eq!(stream.get_ref().1.negotiated_key_exchange_group().unwrap().name(), NamedGroup::X25519MLKEM768);

    for (version, group) in [("-tls1_3", "X25519"), ("-tls1_3", "P-384"), ("-tls1_2", "P-256")] {
        let arguments = ["s_client", "-connect", &address.to_string(), version, "-groups", group];
        let output = Command::new("openssl").args(arguments).stdin(Stdio::null()).output().await.unwrap();
        assert!(output.status.success(), "{arguments:?}: {output:?}");
    }
}

#[tokio::test]
async fn unsupported_versions_and_protocols_fail_and_are_counted() {
    let (secure, _stub) = TlsProxy::with_stub(", min_version: 1.3, http2: false", "").await;
    let addr = secure.proxy.front();
    assert!(Tls::of(&[&TLS12]).try_connect(addr).await.is_err(), "TLS 1.2 is too old here");
    assert!(Tls::new().alpn(&["gopher"]).try_connect(addr).await.is_err(), "no such protocol");
    assert!(Tls::new().alpn(&["h2"]).try_connect(addr).await.is_err(), "HTTP/2 is off");
    let both = Tls::new().alpn(&["h2", "http/1.1"]).connect(addr).await;
    assert_eq!(both.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    secure.proxy.metric_reaches(r#"roompin_tls_handshakes_total{result="failed"}"#, 3.0).await;
}

#[tokio::test]
async fn returning_client_resumes_its_session() {
    let (secure, _stub) = TlsProxy::with_stub("", "").await;
    for versions in [[&TLS12], [&TLS13]] {
        let tls = Tls::of(&versions).resuming();
        for _ in 0..2 {
            // Session tickets follow the handshake, so reading a response ensures that they have arrived.
            let mut stream = tls.connect(secure.proxy.front()).await;
            stream.write_all(get("/").as_bytes()).await.unwrap();
            assert!(stream.read(&mut [0; 100]).await.unwrap() > 0);
        }
    }
    secure.proxy.metric_reaches(r#"roompin_tls_handshakes_total{result="resumed"}"#, 2.0).await;
    assert_eq!(secure.proxy.metric(r#"roompin_tls_handshakes_total{result="full"}"#).await, 2.0);
}

#[tokio::test]
async fn plain_http_gets_400_and_garbage_fails_the_handshake() {
    let (secure, stub) = TlsProxy::with_stub("", "").await;
    let mut wire = Wire::connect(secure.proxy.front()).await;
    let response = wire.request(get("/http-bind?room=a")).await;
    assert_eq!((response.status, response.text().as_str()), (400, "this port requires HTTPS\n"));
    wire.assert_closed().await;
    secure.proxy.metric_reaches(r#"roompin_front_refusals_total{reason="plain_http"}"#, 1.0).await;
    secure.proxy.metric_reaches(r#"roompin_tls_handshakes_total{result="plain_http"}"#, 1.0).await;
    for garbage in [&b"\x00\x00\x00\x00"[..], b"PROXY TCP4 1.1.1.1", b"\x16\x03\x01\xff\xff\xff\xff\xff"] {
        let mut wire = Wire::connect(secure.proxy.front()).await;
        wire.send(garbage).await;
        let _ = wire.read_to_eof().await;
    }
    secure.proxy.metric_reaches(r#"roompin_tls_handshakes_total{result="failed"}"#, 2.0).await;
    assert_eq!(stub.hits(), 0);
}

#[tokio::test]
async fn slow_handshake_holds_a_slot_until_it_times_out() {
    let more = "front: {head_timeout: 3s, max_connections: 6}\n";
    let (secure, _stub) = TlsProxy::with_stub("", more).await;
    let started = Instant::now();
    let mut slow = Vec::new();
    for hello in [&b""[..], b"\x16", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc", b"\x16\x03\x01"] {
        let mut wire = Wire::connect(secure.proxy.front()).await;
        wire.send(hello).await;
        slow.push(wire);
    }
    until("the connections are accepted", async || secure.proxy.metric("roompin_connections_open").await >= 4.0).await;
    // Other clients are served in the meantime.
    assert_eq!(Tls::new().wire(secure.proxy.front()).await.request(get("/")).await.status, 200);
    for wire in &mut slow {
        wire.assert_closed().await;
    }
    assert!(started.elapsed() >= Duration::from_secs(3));
    secure.proxy.metric_reaches(r#"roompin_tls_handshakes_total{result="timed_out"}"#, 4.0).await;
    secure.proxy.until_no_connections().await;
}

/// Shutdown does not wait for clients that stall during the handshake.
#[tokio::test]
async fn shutdown_does_not_wait_for_a_stalled_handshake() {
    let more = "shutdown: {drain_delay: 0s, drain_window: 20s}\nfront: {head_timeout: 1m}\n";
    let (mut secure, _stub) = TlsProxy::with_stub("", more).await;
    let mut wire = Wire::connect(secure.proxy.front()).await;
    wire.send(b"\x16\x03\x01").await;
    until("the connection is accepted", async || secure.proxy.metric("roompin_connections_open").await >= 1.0).await;
    secure.proxy.process.signal("TERM");
    timeout(STEP_TIMEOUT, wire.assert_closed()).await.expect("the connection did not close");
    // This limit is longer than the one second that a pending handshake is given during shutdown, but far shorter than
    // the drain window.
    let status = secure.proxy.process.wait(Duration::from_secs(12)).await;
    assert!(status.success());
}
