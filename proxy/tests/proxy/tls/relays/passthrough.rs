//! `tls.passthrough` with mock servers.

use std::{sync::Arc, time::Duration};

use rustls::{ClientConfig, ClientConnection, RootCertStore};
use tokio::io::AsyncWriteExt;

use super::{MockServer, read_proxy_header, transfer};
use crate::{
    support::wire::{Wire, get, pattern},
    tls::{client::Tls, secure::TlsProxy},
};

/// Returns a `ClientHello` for this name, split into records of at most `record_size` bytes.
fn client_hello(name: &'static str, record_size: usize) -> Vec<u8> {
    let config = ClientConfig::builder_with_provider(Arc::new(testkit::tls::provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_root_certificates(RootCertStore::empty());
    let mut hello = Vec::new();
    let mut client = ClientConnection::new(Arc::new(config.with_no_client_auth()), name.try_into().unwrap()).unwrap();
    client.write_tls(&mut hello).unwrap();
    let record = |part: &[u8]| [&hello[..3], &u16::try_from(part.len()).unwrap().to_be_bytes(), part].concat();
    hello[5..].chunks(record_size).flat_map(record).collect()
}

#[tokio::test]
async fn listed_names_are_relayed_unchanged_and_others_are_served() {
    let (exact, wildcard) = (MockServer::start().await, MockServer::start().await);
    let tls = format!(
        ", passthrough: [{{server_name: '*.meet.example', address: '{}', send_proxy: true}}, \
         {{server_name: turn.meet.example, address: '{}'}}]",
        wildcard.address, exact.address
    );
    let (secure, _stub) = TlsProxy::with_stub(&tls, "").await;
    let (proxy, front) = (&secure.proxy, secure.proxy.front());

    let (hello, mut client) = (client_hello("TURN.Meet.example", 50), Wire::connect(front).await);
    for segment in hello.chunks(37) {
        client.send(segment).await;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let mut server = exact.accept().await;
    assert_eq!(server.read_bytes(hello.len()).await, hello);

    let (hello, mut other) = (client_hello("other.meet.example", 16_384), Wire::connect(front).await);
    other.send(&hello).await;
    let mut other_server = wildcard.accept().await;
    assert_eq!(read_proxy_header(&mut other_server).await, [other.tcp.local_addr().unwrap(), front]);
    assert_eq!(other_server.read_bytes(hello.len()).await, hello);

    // No name is sent for an IP address.
    for name in ["meet.example", "a.turn.meet.example", "127.0.0.1"] {
        assert_eq!(Tls::new().host(name).wire(front).await.request(get("/")).await.status, 200, "{name}");
    }
    assert_eq!(proxy.send_raw(get("/")).await.status, 400, "plain HTTP on a TLS port");
    assert_eq!(proxy.metric(r#"roompin_relay_connections_open{server="turn.meet.example"}"#).await, 1.0);

    assert!(secure.reload("").await);
    assert_eq!(Tls::new().host("turn.meet.example").wire(front).await.request(get("/")).await.status, 200);
    transfer(&mut client, &mut server, &pattern(300_000)).await;
    client.tcp.shutdown().await.unwrap();
    server.assert_closed().await;
    transfer(&mut server, &mut client, &pattern(300_000)).await;
}

#[tokio::test]
async fn host_name_that_resolves_to_the_proxy_is_not_relayed() {
    let (secure, _stub) = TlsProxy::with_stub("", "").await;
    let port = secure.proxy.front().port();
    // The proxy treats this as a host name, which the system's resolver converts to 127.0.0.1 without DNS.
    assert!(
        secure.reload(&format!(", passthrough: [{{server_name: turn.example, address: '0x7f000001:{port}'}}]")).await
    );
    let mut client = secure.proxy.connect().await;
    client.send(client_hello("turn.example", 16_384)).await;
    client.assert_closed().await;
    assert_eq!(
        secure.proxy.metric(r#"roompin_relay_connections_total{result="connect_failed",server="turn.example"}"#).await,
        1.0
    );
}

#[tokio::test]
async fn incomplete_or_oversized_client_hello_is_not_relayed() {
    let turn = MockServer::start().await;
    let tls = format!(", passthrough: [{{server_name: turn.example, address: '{}'}}]", turn.address);
    let hello = client_hello("turn.example", 16_384);
    let handshakes = |result: &str| format!("roompin_tls_handshakes_total{{result=\"{result}\"}}");

    let (secure, _stub) = TlsProxy::with_stub(&tls, "front: {head_timeout: 5m}\n").await;
    secure.proxy.connect().await.send(&hello[..100]).await;
    secure.proxy.metric_reaches(&handshakes("client_gone"), 1.0).await;
    // The message declares a length of 60,000 bytes.
    let record = [&[22, 3, 1, 0x30, 0, 1, 0, 0xea, 0x60][..], &[0; 0x3000 - 4]].concat();
    let mut oversized = secure.proxy.connect().await;
    oversized.send(record.repeat(3)).await;
    secure.proxy.metric_reaches(&handshakes("failed"), 1.0).await;
    assert_eq!(secure.proxy.metric("roompin_relay_connections_total").await, 0.0);

    let (secure, _stub) = TlsProxy::with_stub(&tls, "front: {head_timeout: 300ms}\n").await;
    let mut stalled = secure.proxy.connect().await;
    stalled.send(&hello[..100]).await;
    stalled.assert_closed().await;
    assert_eq!(secure.proxy.metric(&handshakes("timed_out")).await, 1.0);
}
