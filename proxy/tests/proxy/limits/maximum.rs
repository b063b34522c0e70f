//! Settings at the upper end of their documented ranges.

use std::fs;

use testkit::stub::ice::Peer;
use tokio::net::TcpListener;

use super::addresses::DeadPort;
use crate::{
    support::{
        Port, RawShard, TestProxy,
        cluster::{write_key, yaml_list},
        dns::DnsServer,
        poll_until, raise_file_limit, stub, until,
        wire::{Wire, chunked, get, upgrade},
    },
    tls::{certificates::Certificates, client::Tls},
    upgrade::upgrades::Upgrades,
};

/// Every number, size and time at its maximum, except for `threads`.
const SCALARS: &str = "
front: {head_timeout: 5m, head_max_bytes: 64KiB, keepalive: 1h, keepalive_requests: 4294967295, body_timeout: 1h,
  body_rate: 1000000000, write_timeout: 5m, max_connections: 10000000, source_connections: 10000000,
  source_requests: 10000000, trusted_proxies: [@NETWORKS@]}
tunnels: {idle: 7d, buffer_max_bytes: 64KiB, handshake_timeout: 5m}
upstream: {connect_timeout: 1m, connect_attempts: 20, response_timeout: 1h, pool_size: 65536, pool_idle: 1h,
  shard_connections: 10000000, queue: 1000000, queue_timeout: 5m}
snapshot: {path: pins, interval: 1h}
shutdown: {drain_delay: 1h, drain_window: 1h}
upgrade: {socket: upgrade.sock, window: 7d}
";
const PROBE: &str = "interval: 1h, timeout: 1h, rise: 100, fall: 100";

fn items(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(", ")
}

/// Checks direct forwarding, pingora and tunnels.
async fn assert_serves(proxy: &TestProxy) {
    let room = "/http-bind?room=a";
    for (request, status) in [(get(room), 200), (chunked(room, &["<body/>"]), 200), (upgrade("a", ""), 101)] {
        assert_eq!(proxy.send_raw(&request).await.status, status, "{request}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxy_serves_and_upgrades_with_settings_at_their_maximum() {
    raise_file_limit(4096);
    let (shard, last, bridge) = (stub("other").await, stub("last").await, Peer::bind("127.0.0.1:0").unwrap());
    let (listeners, [mesh, media]) = ([(); 63].map(|()| Port::reserve()), [(); 2].map(|()| Port::reserve()));
    let listen = items(63, |n| format!("'{}'", listeners[n].address()));
    let (dead, last_peer) = ([(); 63].map(|()| DeadPort::refusing()), Port::reserve());
    let peers: Vec<_> = dead.iter().map(|peer| peer.address).chain([last_peer.address()]).collect();
    let listener = TcpListener::bind(last_peer.address()).await.unwrap();
    let dialled = tokio::spawn(async move { drop(listener.accept().await) });
    let certificates = Certificates::new();
    let issued: Vec<_> = (0..256).map(|n| certificates.issue(&n.to_string(), &format!("h{n}.example"))).collect();
    let files = certificates.path().display();
    write_key(&certificates.path().join("mesh.key"));
    let (token, release) = ("t".repeat(4096), "r".repeat(63));
    fs::write(certificates.path().join("token"), &token).unwrap();
    let parameter = |n: usize| format!("{n:p>64}");
    let config = [
        SCALARS.replace("@NETWORKS@", &items(1024, |n| format!("127.1.{}.{}", n / 256, n % 256))),
        format!("listen: ['@LISTEN@', {listen}]"),
        format!("admin: {{address: '@ADMIN@', token_file: {files}/token}}"),
        format!(
            "tls: {{listen: [{listen}], certificates: [{}]}}",
            items(256, |n| format!("{{chain: {files}/{n}/tls.crt, key: {files}/{n}/tls.key}}"))
        ),
        format!(
            "rooms: {{ttl: 7d, max_pins: 100000000, key_file: {files}/token, other_parameters: [{}], banned: [{}],\n  \
             prefer: {{shard_suffix: '-_.~', tenants: {{{}, last: {release}}}}}}}",
            items(16, parameter),
            items(1000, |n| format!("{n:b>255}*")),
            items(9999, |n| format!("t{n}: r")),
        ),
        format!(
            "shards: {{static: [{{name: {}, address: '{}', weight: 256, release: {release}}},\n  \
             {{name: first, address: &a '{}', release: r}}, {}]}}",
            "n".repeat(253),
            last.addr,
            shard.addr,
            items(4094, |n| format!("{{name: s{n}, address: *a, weight: 256, release: r}}")),
        ),
        format!(
            "probes: {{grace: 1m, tcp: {{{PROBE}}}, http: {{{PROBE}, path: /{}, expect: [{}, 200]}}}}",
            "p".repeat(1023),
            items(31, |n| (569 + n).to_string()),
        ),
        format!(
            "cluster: {{listen: '{}', key_file: {files}/mesh.key, claim_timeout: 10s, peers: {}}}",
            mesh.address(),
            yaml_list(&peers),
        ),
        format!(
            "media: {{listen: '{}', max_flows: 30000, source_asking: 30000, drain: 30d, bridges: {{static: [{}]}}}}",
            media.address(),
            items(4096, |n| format!("{{name: {n:b>16}, address: '{}'}}", bridge.address)),
        ),
        "log: {level: error}".to_owned(),
    ];
    let proxy = TestProxy::start(&config.join("\n")).await;
    assert_serves(&proxy).await;

    // The last entry of each list takes effect.
    assert_eq!(proxy.get(&format!("/http-bind?room={:b>255}x", 999)).await.status, 403);
    assert_eq!(proxy.send_raw(get("/last/http-bind?room=a")).await.stub(), "last");
    proxy.visit("a-_.~s4093").await;
    assert_eq!(proxy.json("/v1/rooms/a-_.~s4093").await["shard"], "s4093");
    until("the last peer is dialled", async || dialled.is_finished()).await;
    let pins = proxy.pins().await.len();
    proxy.get(&format!("/x?{}=pad", parameter(15))).await;
    assert_eq!(proxy.pins().await.len(), pins + 1);
    assert_eq!(proxy.json("/v1/shards").await["shards"].as_array().unwrap().len(), 4096);
    assert_eq!(proxy.admin_request_with("POST", "/v1/shards/s4093/drain", Some(&token), None).await.status, 200);
    let client = Peer::bind("127.0.0.1:0").unwrap();
    client.connect(media.address(), &bridge, &format!("{:b>16}+1f9c", 4095)).unwrap();

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    assert_serves(&proxy).await;
    let tls = Tls::new().host("h255.example").connect(listeners[62].address()).await;
    assert_eq!(tls.get_ref().1.peer_certificates().unwrap()[0], issued[255]);
    assert_eq!(Wire::new(tls).request(get("/http-bind?room=a")).await.status, 200);
}

#[tokio::test]
async fn proxy_serves_with_1024_threads() {
    raise_file_limit(8192);
    let (proxy, _stub) = TestProxy::with_stub("threads: 1024\n").await;
    assert_serves(&proxy).await;
}

#[tokio::test]
async fn largest_request_head_reaches_the_shard_on_every_path() {
    let shard = RawShard::responding_with("HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "front: {head_max_bytes: 64KiB}\n").await;
    for request in [get("/?room=a"), upgrade("a", "")] {
        // A hop-by-hop header sends an ordinary request through pingora.
        for extra in ["", "TE: trailers\r\n"] {
            let start = format!("{}{extra}", request.strip_suffix("\r\n").unwrap());
            let fields = start.lines().count() - 1;
            let start = start + &"X-Small: a\r\n".repeat(99 - fields) + "X-Large: ";
            let value = "a".repeat(65_536 - start.len() - 4);
            assert_eq!(proxy.send_raw(format!("{start}{value}\r\n\r\n")).await.status, 200, "{request}{extra}");
            assert!(shard.heads().last().unwrap().contains(&value));
            assert_eq!(proxy.send_raw(format!("{start}{value}a\r\n\r\n")).await.status, 431);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn maximum_numbers_of_dns_sources_and_srv_targets_are_discovered() {
    raise_file_limit(4096);
    let (shard, dns) = (stub("s").await, DnsServer::start().await);
    let (port, server) = (shard.addr.port(), dns.address());
    let targets: Vec<_> = (0..1024).map(|n| format!("t{n}.web.test")).collect();
    for target in &targets {
        dns.host(target, 60, &["127.0.0.1"]);
    }
    dns.service("_http._tcp.web.test", 60, &targets.iter().map(|name| (0, 0, port, name.as_str())).collect::<Vec<_>>());
    let common = format!("servers: '{server}', hold_down: 1d, max_refresh: 1d, weight: 256");
    let hosts = items(255, |n| format!("{{host: t{n}.web.test, shard: h{n}, port: {port}, {common}}}"));
    let sources = format!("[{hosts}, {{srv: _http._tcp.web.test, {common}}}]");
    let proxy = TestProxy::start(&format!("shards: {{dns: {sources}}}\nprobes: {{tcp: off}}")).await;
    for name in ["h254", "t1023"] {
        proxy.until_state(name, "ready").await;
    }
    let count = async || proxy.json("/v1/shards").await["shards"].as_array().unwrap().len();
    poll_until("all shards", count, |count| *count == 255 + 1024).await;
    assert_serves(&proxy).await;
}

/// Tested separately from the other settings, because the `haproxy` section rules out in-place upgrades.
#[tokio::test]
async fn last_of_64_haproxy_peers_is_accepted() {
    let (port, name) = (Port::reserve(), |n: usize| format!("{n:p>255}"));
    let (own, address) = (name(64), port.address());
    let config = format!(
        "haproxy: {{listen: '{address}', name: {own}, table: {own}, max_rooms: 10000000, peers: [{}], servers: [{}],\n  \
         allow: [{}, 127.0.0.1]}}\n",
        items(64, |n| format!("{{name: {}}}", name(n))),
        items(4096, |n| format!("{{server: web{n}, shard: s1}}")),
        items(1023, |n| format!("127.1.{}.{}", n / 256, n % 256)),
    );
    let (proxy, _stub) = TestProxy::with_stub(&config).await;
    let mut peer = Wire::connect(address).await;
    peer.send(format!("HAProxyS 2.1\n{own}\n{} 4194304 1\n", name(63))).await;
    assert_eq!(peer.read_bytes(4).await, b"200\n");
    drop(peer);
    assert_serves(&proxy).await;
}
