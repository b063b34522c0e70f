//! The proxy finds the working address of a shard, and the working DNS server, even if all others refuse connections or
//! time out.

use std::net::{SocketAddr, TcpStream, UdpSocket};

use futures_util::future::join_all;
use socket2::{Domain, Socket, Type};
use testkit::stub::StubShard;

use crate::support::{
    TestProxy,
    cluster::yaml_list,
    dns::{DnsBehaviour, DnsServer},
    raise_file_limit, stub,
    wire::{chunked, get, upgrade},
};

/// A loopback port that accepts no connection.
pub(super) struct DeadPort {
    pub(super) address: SocketAddr,
    _socket: Socket,
    _queued: Option<TcpStream>,
}

impl DeadPort {
    pub(super) fn refusing() -> Self {
        Self::new(false)
    }

    /// Creates a port on which connections time out: the kernel drops SYNs while a listener's queue is full.
    fn timing_out() -> Self {
        Self::new(true)
    }

    fn new(silent: bool) -> Self {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
        let address = socket.local_addr().unwrap().as_socket().unwrap();
        let queued = silent.then(|| {
            socket.listen(0).unwrap();
            TcpStream::connect(address).unwrap()
        });
        Self { address, _socket: socket, _queued: queued }
    }
}

/// Starts a proxy whose only shard lists the dead addresses first, and checks that every forwarding path reaches a live
/// address.
async fn all_requests_succeed(dead: &[DeadPort], live: usize, more: &str) {
    let stubs = join_all((0..live).map(|_| stub("s1"))).await;
    let addresses: Vec<_> = dead.iter().map(|port| port.address).chain(stubs.iter().map(|stub| stub.addr)).collect();
    let shards = format!("shards: {{static: [{{name: s1, addresses: {}}}]}}\n", yaml_list(&addresses));
    let proxy = TestProxy::start(&format!("{shards}probes: {{tcp: off}}\n{more}")).await;
    let room = "/http-bind?room=a";
    for (request, status) in [(get(room), 200), (upgrade("a", ""), 101), (chunked(room, &["<body/>"]), 200)] {
        for response in join_all((0..20).map(|_| proxy.send_raw(&request))).await {
            assert_eq!(response.status, status, "{request}");
        }
    }
}

#[tokio::test]
async fn requests_succeed_if_six_of_eight_addresses_refuse() {
    all_requests_succeed(&[(); 6].map(|()| DeadPort::refusing()), 2, "upstream: {connect_attempts: 1}").await;
}

#[tokio::test]
async fn requests_succeed_if_six_of_eight_addresses_time_out() {
    all_requests_succeed(&[(); 6].map(|()| DeadPort::timing_out()), 2, "upstream: {connect_timeout: 300ms}").await;
}

/// Tried one after another, these addresses would take up to two minutes, which exceeds the test's response timeout.
#[tokio::test]
async fn requests_succeed_if_63_of_64_addresses_time_out() {
    raise_file_limit(4096);
    all_requests_succeed(&[(); 63].map(|()| DeadPort::timing_out()), 1, "upstream: {connect_attempts: 1}").await;
}

#[tokio::test]
async fn request_without_a_room_tries_all_addresses_before_it_changes_shards() {
    let (dead, live) = ([(); 3].map(|()| DeadPort::refusing()), stub("s1").await);
    let [mixed, down] = [[dead[0].address, live.addr], [dead[1].address, dead[2].address]].map(|pair| yaml_list(&pair));
    let shards = format!("shards: {{static: [{{name: s1, addresses: {mixed}}}, {{name: s2, addresses: {down}}}]}}");
    let proxy = TestProxy::start(&format!("{shards}\nprobes: {{tcp: off}}\nupstream: {{pool_size: 0}}")).await;
    for request in [get("/static/app.js"), chunked("/http-bind", &["<body/>"])] {
        for response in join_all((0..30).map(|_| proxy.send_raw(&request))).await {
            assert_eq!(response.status, 200, "{request}");
        }
    }
}

#[tokio::test]
async fn shard_is_healthy_and_serves_if_only_its_last_address_responds() {
    // Give the live shard a higher IP address than the dead ports, so that it stays last even if the list is sorted.
    let live = StubShard::start("s1", "127.0.0.2:0".parse().unwrap()).await.unwrap();
    let dead = [(); 63].map(|()| DeadPort::refusing());
    let addresses: Vec<_> = dead.iter().map(|port| port.address).chain([live.addr]).collect();
    let shards = format!("shards: {{static: [{{name: s1, addresses: {}}}]}}\n", yaml_list(&addresses));
    let proxy = TestProxy::start(&format!("{shards}probes: {{http: off, tcp: {{interval: 500ms}}}}")).await;
    proxy.until_metrics("a successful probe", |all| all.sum("roompin_probe_results_total", "\"ok\"") > 0.0).await;
    for room in ["a", "b", "c", "d"] {
        assert_eq!(proxy.tunnel(room).await.shard_name().await, "s1");
        assert_eq!(proxy.visit(room).await, "s1");
    }
}

#[tokio::test]
async fn last_of_64_dns_servers_is_used() {
    let (shard, good, broken) = (stub("s1").await, DnsServer::start().await, DnsServer::start().await);
    good.host("web.test", 30, &["127.0.0.1"]);
    broken.set_behaviour("web.test", DnsBehaviour::ServFail);
    let silent = [(); 62].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
    let servers = silent.iter().map(|socket| socket.local_addr().unwrap());
    let servers = yaml_list(&servers.chain([broken.address(), good.address()]).collect::<Vec<_>>());
    let port = shard.addr.port();
    let config = format!("shards: {{dns: [{{host: web.test, shard: s1, port: {port}, servers: {servers}}}]}}");
    let proxy = TestProxy::launch(&config);
    proxy.until_logged(&["shard added", "s1"]).await;
    assert_eq!(proxy.visit("a").await, "s1");
}
