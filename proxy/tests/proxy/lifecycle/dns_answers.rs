//! Handling of valid and invalid DNS responses. Adding and removing shards through DNS is tested in `dns_shards.rs`.

use serde_json::{Value, json};

use crate::{
    media::namespace::map_root_user,
    support::{
        TestProxy,
        dns::{DnsBehaviour, DnsServer},
    },
};

const SERVICE: &str = "_http._tcp.web.test";

async fn two_shards() -> DnsServer {
    let server = DnsServer::start().await;
    server.host("web-0.web.test", 1, &["127.0.0.2"]);
    server.host("web-1.web.test", 1, &["127.0.0.3", "::1"]);
    server.service(SERVICE, 1, &[(0, 50, 80, "web-0.web.test"), (0, 50, 81, "web-1.web.test")]);
    server
}

/// Starts a proxy that queries these servers, and waits until it has a response.
async fn start_proxy(servers: &[&DnsServer], record: &str) -> TestProxy {
    let servers: Vec<_> = servers.iter().map(|server| server.address().to_string()).collect();
    let source = format!("{record}, servers: {servers:?}, hold_down: 600ms, min_refresh: 100ms, max_refresh: 200ms");
    TestProxy::start(&format!("shards: {{dns: [{{{source}}}]}}\nprobes: {{tcp: off}}\n")).await
}

async fn addresses(proxy: &TestProxy, shards: [&str; 2]) -> [Value; 2] {
    [proxy.shard(shards[0]).await["addresses"].take(), proxy.shard(shards[1]).await["addresses"].take()]
}

#[tokio::test]
async fn srv_targets_and_hosts_become_shards() {
    let server = two_shards().await;
    for with_additional in [false, true] {
        if with_additional {
            // The additional section may contain only some of a target's addresses.
            server.send_one_additional_address();
        }
        let proxy = start_proxy(&[&server], &format!("srv: {SERVICE}")).await;
        let expected = [json!(["127.0.0.2:80"]), json!(["127.0.0.3:81", "[::1]:81"])];
        assert_eq!(addresses(&proxy, ["web-0", "web-1"]).await, expected);
    }
    let proxy = start_proxy(&[&server], "host: web-1.web.test, shard: one, port: 8080").await;
    assert_eq!(proxy.shard("one").await["addresses"], json!(["127.0.0.3:8080", "[::1]:8080"]));
    // A response too large for UDP is fetched over TCP, and only 64 of its addresses are used.
    let ips: Vec<_> = (0..2_000_u32).map(|i| format!("10.1.{}.{}", i >> 8, i & 255)).collect();
    server.host("many.test", 1, &ips.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(server.queries().1, 0);
    let proxy = start_proxy(&[&server], "host: many.test, shard: many, port: 80").await;
    assert_eq!(proxy.shard("many").await["addresses"].as_array().unwrap().len(), 64);
    assert!(server.queries().1 >= 1, "no query used TCP");
}

/// Covers three failures: the DNS server fails the query for the service, it fails the query for one SRV target, or the
/// response has 5,000 targets and does not fit in a DNS message.
#[tokio::test]
async fn dns_failures_leave_the_shards_unchanged() {
    let names: Vec<_> = (0..5_000).map(|i| format!("s{i}.web.test")).collect();
    let targets: Vec<_> = names.iter().map(|name| (0, 1, 80, name.as_str())).collect();
    let failures: [&dyn Fn(&DnsServer); 3] = [
        &|server| server.set_behaviour(SERVICE, DnsBehaviour::ServFail),
        &|server| server.set_behaviour("web-1.web.test", DnsBehaviour::ServFail),
        &|server| server.service(SERVICE, 1, &targets),
    ];
    for fail in failures {
        let server = two_shards().await;
        let proxy = start_proxy(&[&server], &format!("srv: {SERVICE}")).await;
        let before = proxy.json("/v1/shards").await;
        fail(&server);
        // Wait for longer than the hold-down period.
        proxy.metric_reaches("roompin_discovery_errors_total", 10.0).await;
        assert_eq!(proxy.json("/v1/shards").await, before);
    }
}

/// The alert on stale discovery reads this timestamp.
#[tokio::test]
async fn source_has_a_timestamp_from_its_first_failure_until_a_reload_removes_it() {
    let server = DnsServer::start().await;
    server.set_behaviour("c.test", DnsBehaviour::ServFail);
    let fixed = "probes: {tcp: off}\nshards:\n  static: [{name: a, address: '127.0.0.2:80'}]\n";
    let source = format!("{{host: c.test, shard: c, port: 80, servers: ['{}'], min_refresh: 100ms}}", server.address());
    let proxy = TestProxy::start(&format!("{fixed}  dns: [{source}]\n")).await;
    let timestamp = async || proxy.metrics().await.sum("roompin_discovery_answered_timestamp_seconds", "dns:c.test");

    proxy.metric_reaches("roompin_discovery_errors_total", 2.0).await;
    let first = timestamp().await;
    assert!(first > 0.0);

    let errors = proxy.metric("roompin_discovery_errors_total").await;
    proxy.metric_reaches("roompin_discovery_errors_total", errors + 2.0).await;
    assert_eq!(timestamp().await, first);

    assert!(proxy.reload(fixed).await);
    assert_eq!(timestamp().await, 0.0);
}

#[tokio::test]
async fn second_dns_server_is_used_if_the_first_fails_or_times_out() {
    for behaviour in [DnsBehaviour::ServFail, DnsBehaviour::Silent] {
        let (first, healthy) = (two_shards().await, two_shards().await);
        first.set_behaviour(SERVICE, behaviour);
        let proxy = start_proxy(&[&first, &healthy], &format!("srv: {SERVICE}")).await;
        assert!(!proxy.shard("web-1").await.is_null());
        assert_eq!(proxy.metric("roompin_discovery_errors_total").await, 0.0);
    }
}

/// Runs discovery in this process, because the file cannot set the DNS servers of a static shard.
#[tokio::test]
async fn static_shard_follows_its_host_names_and_keeps_its_settings() {
    use proxy_config::Config;
    use proxy_routing::shards::discovery::Discovery;
    use router_core::{registry::ShardInput, shard::ShardState};

    let server = DnsServer::start().await;
    server.host("one.test", 0, &["127.0.0.1"]);
    server.host("two.test", 0, &["127.0.0.2"]);
    let text = "shards: {static: [{name: a, addresses: [one.test:81, two.test:82, 127.0.0.9:89], weight: 7, \
                state: draining}]}";
    let mut shards = Config::parse(text, "roompin.yaml".as_ref()).unwrap().config.shards;
    for source in &mut shards.dns {
        source.servers = vec![server.address()];
        source.min_refresh = std::time::Duration::from_millis(20);
    }
    let (sender, mut inputs) = tokio::sync::mpsc::channel(1);
    let _discovery = Discovery::spawn(
        &shards,
        tokio::sync::watch::channel(Default::default()).1,
        sender,
        std::sync::Arc::new(|_| ()),
    );
    let mut until_addresses = async |expected: &str| {
        let wait = async {
            while let Some(ShardInput::Discovered { shards, .. }) = inputs.recv().await {
                let shard = &shards[0];
                assert_eq!((shard.name.as_str(), shard.weight, shard.state), ("a", 7, ShardState::Draining));
                if format!("{:?}", shard.addresses) == expected {
                    return;
                }
            }
            panic!("discovery stopped");
        };
        tokio::time::timeout(crate::support::proxy::TEST_TIMEOUT, wait).await.expect(expected);
    };
    until_addresses("[127.0.0.1:81, 127.0.0.2:82, 127.0.0.9:89]").await;
    server.host("one.test", 0, &["127.0.0.3"]);
    server.remove("two.test");
    until_addresses("[127.0.0.3:81, 127.0.0.9:89]").await;
}

#[tokio::test]
async fn static_shard_is_reloaded_while_dns_fails() {
    use proxy_config::Config;
    use proxy_routing::shards::discovery::Discovery;
    use router_core::{registry::ShardInput, shard::ShardState};

    let server = DnsServer::start().await;
    server.host("one.test", 3_600, &["127.0.0.1"]);
    let text = "shards: {static: [{name: a, address: one.test:81}]}";
    let mut shards = Config::parse(text, "roompin.yaml".as_ref()).unwrap().config.shards;
    shards.dns[0].servers = vec![server.address()];
    let (sender, mut inputs) = tokio::sync::mpsc::channel(8);
    let mut discovery = Discovery::spawn(
        &shards,
        tokio::sync::watch::channel(Default::default()).1,
        sender,
        std::sync::Arc::new(|_| ()),
    );
    discovery.settled().await;
    while inputs.try_recv().is_ok() {}

    server.set_behaviour("one.test", DnsBehaviour::ServFail);
    shards.fixed[0].state = ShardState::Draining;
    discovery.replace(&shards).await;
    discovery.settled().await;
    // One list precedes the lookup, and one follows its failure.
    for _ in 0..2 {
        let Ok(ShardInput::Discovered { shards, .. }) = inputs.try_recv() else { panic!("no list was sent") };
        assert_eq!(
            (shards[0].state, &shards[0].addresses[..]),
            (ShardState::Draining, &[([127, 0, 0, 1], 81).into()][..])
        );
    }
}

#[tokio::test]
#[ignore = "needs user namespaces: make test-all"]
async fn hosts_file_lists_shards_without_any_dns_server() {
    let directory = tempfile::tempdir().unwrap();
    let wrapper = format!(
        "#!/bin/sh
        echo 127.0.0.7 web1 >hosts
        exec unshare {} --mount sh -ec \\
            'mount --bind hosts /etc/hosts; mount --bind /dev/null /etc/resolv.conf; exec \"$@\"' - {} \"$@\"",
        map_root_user().join(" "),
        env!("CARGO_BIN_EXE_roompin-proxy")
    );
    let (source, program) = (directory.path().join("source"), directory.path().join("proxy"));
    std::fs::write(&source, wrapper).unwrap();
    // A file that this process has written may still be open in a concurrent fork, and then cannot be executed.
    assert!(std::process::Command::new("install").args([&source, &program]).status().unwrap().success());
    let body = "shards: {static: [{name: a, addresses: [web1:81, other.test:82, 127.0.0.9:89]}], \
                dns: [{host: web1, port: 83, shard: b}]}\nprobes: {tcp: off}\n";
    let mut proxy = TestProxy::launch_binary(&program, body);
    proxy.ready().await;
    assert_eq!(proxy.shard("a").await["addresses"], json!(["127.0.0.7:81", "127.0.0.9:89"]));
    assert_eq!(proxy.shard("b").await["addresses"], json!(["127.0.0.7:83"]));
    proxy.metric_reaches(r#"roompin_discovery_errors_total{kind="setup""#, 1.0).await;
}

#[tokio::test]
async fn shard_that_is_named_after_its_address_is_reported() {
    let server = two_shards().await;
    server.host("127-0-0-4.web.test", 1, &["127.0.0.4"]);
    server.service(SERVICE, 1, &[(0, 50, 80, "web-0.web.test"), (0, 50, 80, "127-0-0-4.web.test")]);
    let proxy = start_proxy(&[&server], &format!("srv: {SERVICE}")).await;

    let status = proxy.json("/v1/status").await;
    let findings = status["findings"].as_array().unwrap().iter().filter(|finding| finding["kind"] == "discovery");
    assert_eq!(
        findings.map(|finding| finding["subjects"][0].as_str()).collect::<Vec<_>>(),
        [Some("127-0-0-4")],
        "{status}"
    );
}

#[tokio::test]
async fn shard_keeps_its_name_when_its_target_loses_the_other_port() {
    let server = two_shards().await;
    server.service(SERVICE, 1, &[(0, 50, 81, "web-0.web.test"), (0, 50, 82, "web-0.web.test")]);
    let proxy = start_proxy(&[&server], &format!("srv: {SERVICE}")).await;

    server.service(SERVICE, 1, &[(0, 7, 82, "web-0.web.test")]);
    proxy.until_shard("web-0_82", "the new weight", |shard| shard["weight"] == 700).await;
    assert!(!proxy.json("/v1/shards").await.to_string().contains("\"web-0\""));
}
