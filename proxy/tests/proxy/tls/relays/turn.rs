//! `tls.turn` with a mock TURN server.

use std::net::SocketAddr;

use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use super::{MockServer, read_proxy_header, transfer};
use crate::{
    operators::ctl::ctl_text,
    support::{
        Port, TestProxy,
        proxy::TEST_TIMEOUT,
        until,
        wire::{Wire, get, pattern},
    },
    tls::{certificates::Certificates, client::Tls, secure::TlsProxy},
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

/// An Allocate request without attributes.
const ALLOCATE: &[u8] = b"\x00\x03\x00\x00\x21\x12\xa4\x42transaction!";
/// A `ChannelData` message. As a WebSocket frame, it would be incomplete.
const CHANNEL_DATA: &[u8] = b"\x40\x70\x00\x04data";

/// Both ends of a relayed connection.
struct Call {
    client: Wire<TlsStream<TcpStream>>,
    server: Wire,
}

impl Call {
    async fn open(front: SocketAddr, turn: &MockServer) -> Self {
        let client = Tls::new().wire(front).await;
        let source = client.tcp.get_ref().0.local_addr().unwrap();
        Self::over(client, [source, front], turn).await
    }

    /// Sends the first request, and asserts that the server receives it after a PROXY header with these addresses.
    async fn over(mut client: Wire<TlsStream<TcpStream>>, addresses: [SocketAddr; 2], turn: &MockServer) -> Self {
        client.send(ALLOCATE).await;
        let mut server = turn.accept().await;
        assert_eq!(read_proxy_header(&mut server).await, addresses);
        assert_eq!(server.read_bytes(ALLOCATE.len()).await, ALLOCATE);
        Self { client, server }
    }

    async fn exchange(&mut self, bytes: &[u8]) {
        transfer(&mut self.client, &mut self.server, bytes).await;
        transfer(&mut self.server, &mut self.client, bytes).await;
    }

    async fn assert_closed(mut self) {
        self.client.assert_closed().await;
        self.server.assert_closed().await;
    }
}

/// Sends a TURN request, and asserts that the proxy closes the connection.
async fn assert_not_relayed(mut client: Wire<TlsStream<TcpStream>>) {
    client.send(ALLOCATE).await;
    client.assert_closed().await;
}

#[tokio::test]
async fn turn_shares_the_port_with_http_and_is_reported() {
    let turn = MockServer::start().await;
    let (secure, _stub) = TlsProxy::with_stub(&format!(", turn: '{}'", turn.address), "").await;
    let (proxy, front) = (&secure.proxy, secure.proxy.front());
    let mut call = Call::open(front, &turn).await;
    call.exchange(&pattern(1_000_000)).await;

    let mut web = Tls::new().wire(front).await;
    assert_eq!(web.request(get("/")).await.status, 200);
    let invalid = [ALLOCATE, b"\r\n\r\n"].concat();
    assert_eq!(web.request(&invalid).await.status, 400, "only the first byte of a connection selects TURN");
    assert_eq!(Wire::connect(secure.plain).await.request(&invalid).await.status, 400, "TURN requires TLS");
    assert_eq!(Tls::new().alpn(&["http/1.1"]).wire(front).await.request(&invalid).await.status, 400);

    proxy.metric_reaches(r#"roompin_relay_bytes_total{direction="to_client",server="turn"}"#, 1e6).await;
    let table = ctl_text(proxy.admin(), &["relays"]);
    let row: Vec<_> = table.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(row, ["turn", &turn.address.to_string(), "1", "1", "0", "1000020", "1000000", "-"]);
    assert!(proxy.admin_request("GET", "/").await.body.contains(&turn.address.to_string()));

    let Call { mut client, server } = call;
    drop(server);
    client.assert_closed().await;
    drop(client);
    proxy.until_logged(&["relay client=", r#"server="turn" end="server" to_server_bytes=1000020"#]).await;
    let metrics = proxy.metrics().await;
    assert_eq!(metrics.get(r#"roompin_relay_connections_open{server="turn"}"#), Some(0.0));
    assert_eq!(metrics.get(r#"roompin_relay_closed_total{reason="server",server="turn"}"#), Some(1.0));

    // coturn's test client offers both protocols.
    let client = Tls::new().alpn(&["http/1.1", "stun.turn"]).wire(front).await;
    let source = client.tcp.get_ref().0.local_addr().unwrap();
    Call::over(client, [source, front], &turn).await;
}

#[tokio::test]
async fn turn_survives_a_reload_a_renewal_and_an_upgrade() {
    let (first, second) = (MockServer::start().await, MockServer::start().await);
    let (mut secure, _stub) = TlsProxy::with_stub(&format!(", turn: '{}'", first.address), UPGRADE_SOCKET).await;
    let (front, mut upgrades) = (secure.proxy.front(), Upgrades::default());
    let mut call = Call::open(front, &first).await;

    assert!(secure.reload(&format!(", turn: '{}'", second.address)).await);
    Call::open(front, &second).await;
    call.exchange(CHANNEL_DATA).await;

    let renewed = secure.certificates.issue("meet", "meet.example");
    until("the new certificate is served", async || Tls::new().server_certificate(front).await == renewed).await;
    call.exchange(CHANNEL_DATA).await;

    upgrades.upgrade(&secure.proxy).await;
    secure.proxy.until_logged(&["handed over: this process serves"]).await;
    let mut new_call = Call::open(front, &second).await;
    call.exchange(CHANNEL_DATA).await;
    drop(call);
    assert!(secure.proxy.process.wait(TEST_TIMEOUT).await.success(), "the old process exits after its last call");
    new_call.exchange(CHANNEL_DATA).await;
}

#[tokio::test]
async fn process_without_shards_keeps_turn_while_media_drains() {
    let (turn, certificates, ports) =
        (MockServer::start().await, Certificates::new(), [(); 2].map(|()| Port::reserve()));
    certificates.issue("meet", "meet.example");
    let ([media, bridge], at) = (ports.each_ref().map(Port::address), certificates.path().display());
    let config = |drain: &str| {
        format!(
            "listen: '@LISTEN@'\nshutdown: {{drain_delay: 0}}\n\
             tls: {{listen: '@LISTEN@', certificates: [{{chain: {at}/meet/tls.crt, key: {at}/meet/tls.key}}], turn: '{}'}}\n\
             media: {{listen: '{media}', drain: {drain}, bridges: {{static: [{{name: first, address: '{bridge}'}}]}}}}\n",
            turn.address
        )
    };
    let mut proxy = TestProxy::start(&config("1h")).await;
    assert_eq!(Tls::new().wire(proxy.front()).await.request(get("/http-bind?room=a")).await.status, 404);
    let mut call = Call::open(proxy.front(), &turn).await;
    proxy.process.signal("TERM");
    proxy.until_logged(&["draining media", "relays=1"]).await;
    // Without a TURN connection, the drain would end after half a second.
    tokio::time::sleep(std::time::Duration::from_millis(1500)).await;
    assert_eq!(proxy.admin_request("GET", "/readyz").await.status, 200);
    call.exchange(CHANNEL_DATA).await;
    Call::open(proxy.front(), &turn).await.exchange(CHANNEL_DATA).await;
    drop(call);
    assert!(proxy.process.wait(TEST_TIMEOUT).await.success());

    let mut proxy = TestProxy::start(&config("100ms")).await;
    let mut call = Call::open(proxy.front(), &turn).await;
    call.exchange(CHANNEL_DATA).await;
    proxy.process.signal("TERM");
    call.assert_closed().await;
    assert!(proxy.process.wait(TEST_TIMEOUT).await.success());
    assert!(proxy.process.log().contains(r#"end="drain""#));
}

#[tokio::test]
async fn limits_and_proxy_header_use_the_address_from_the_load_balancer() {
    let turn = MockServer::start().await;
    let front =
        "front: {accept_proxy: '@LISTEN@', trusted_proxies: 127.0.0.1, source_connections: 1, deny: 192.0.2.9}\n";
    let (secure, _stub) = TlsProxy::with_stub(&format!(", turn: '{}'", turn.address), front).await;
    let (proxy, front) = (&secure.proxy, secure.proxy.front());
    let connect = async |ip: &str| {
        let mut wire = Wire::connect(front).await;
        wire.send(format!("PROXY TCP4 {ip} 192.0.2.100 4000 443\r\n")).await;
        Tls::new().handshake(wire.tcp).await.map(Wire::new)
    };
    let _call =
        Call::over(connect("192.0.2.1").await.unwrap(), ["192.0.2.1:4000".parse().unwrap(), front], &turn).await;
    assert!(connect("192.0.2.1").await.is_err());
    assert_not_relayed(connect("192.0.2.9").await.unwrap()).await;
    assert_eq!((proxy.refused("source_connections").await, proxy.refused("denied").await), (1.0, 1.0));
    proxy.until_metrics("only the call is open", |metrics| metrics.get("roompin_connections_open") == Some(1.0)).await;
}

#[tokio::test]
async fn unreachable_server_is_reported_and_idle_connections_are_closed() {
    let (closed, turn) = (Port::reserve(), MockServer::start().await);
    let (secure, _stub) = TlsProxy::with_stub(&format!(", turn: '{}'", closed.address()), "").await;
    let (proxy, front) = (&secure.proxy, secure.proxy.front());
    assert_not_relayed(Tls::new().wire(front).await).await;
    let address = closed.address().to_string();
    proxy.until_logged(&["WARN", "cannot connect to the server in tls.turn", "refused", &address]).await;
    assert_eq!(proxy.metric(r#"roompin_relay_connections_total{result="connect_failed",server="turn"}"#).await, 1.0);
    assert!(proxy.json("/v1/relays").await["relays"][0]["error"].as_str().unwrap().contains("refused"));

    assert!(secure.reload(&format!(", turn: '{}', relay_idle: 1s", turn.address)).await);
    assert!(proxy.json("/v1/relays").await["relays"][0]["error"].is_null());
    let mut client = Tls::new().wire(front).await;
    client.send(ALLOCATE).await;
    let server = turn.accept().await;
    client.assert_closed().await;
    drop((client, server));
    proxy.metric_reaches(r#"roompin_relay_closed_total{reason="idle",server="turn"}"#, 1.0).await;
}
