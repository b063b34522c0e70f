//! Shards appear in and disappear from DNS. Rooms move only when a shard is missing for longer than the hold-down
//! period, and carries no call.

use std::{collections::BTreeMap, time::Duration};

use testkit::stub::StubShard;

use crate::support::{
    TestProxy,
    cluster::TestCluster,
    dns::DnsServer,
    poll_until,
    proxy::{FAST_HEALTH_CHECKS, client, rooms},
    stub, until,
};
use crate::upgrade::upgrades::{UPGRADE_SOCKET, Upgrades};

const SERVICE: &str = "_http._tcp.web.test";
const HOLD_DOWN: Duration = Duration::from_secs(5);

/// Publishes one SRV target for each stub, named after it.
fn announce(dns: &DnsServer, stubs: &[&StubShard]) {
    let targets: Vec<_> = stubs.iter().map(|stub| (format!("{}.web.test", stub.name), stub.addr)).collect();
    for (target, address) in &targets {
        dns.host(target, 0, &[&address.ip().to_string()]);
    }
    let records: Vec<_> = targets.iter().map(|(target, address)| (0, 0, address.port(), target.as_str())).collect();
    dns.service(SERVICE, 0, &records);
}

fn config(dns: &DnsServer) -> String {
    format!(
        "shards: {{dns: [{{srv: {SERVICE}, servers: [\"{}\"], hold_down: 5s, min_refresh: 100ms, max_refresh: 200ms}}]}}\n\
         {FAST_HEALTH_CHECKS}",
        dns.address()
    )
}

fn count_on(placements: &BTreeMap<String, String>, shard: &str) -> usize {
    placements.values().filter(|&at| at == shard).count()
}

#[tokio::test]
async fn rooms_survive_dns_gaps_and_address_changes_but_leave_a_removed_shard() {
    let (a, b) = (stub("a").await, stub("b").await);
    let dns = DnsServer::start().await;
    announce(&dns, &[&a, &b]);
    let proxy = TestProxy::start(&config(&dns)).await;
    let rooms = rooms("room", 40);
    let placements = proxy.visit_all(&rooms).await;
    let on_b = count_on(&placements, "b");
    assert!(on_b > 0 && on_b < rooms.len(), "{placements:?}");
    let of_a = rooms.iter().find(|room| placements[*room] == "a").expect("shard a has rooms");
    let mut tunnel = proxy.tunnel(of_a).await;
    assert_eq!(tunnel.shard_name().await, "a");

    // Shard b is briefly missing from the DNS response.
    let queries = dns.queries();
    announce(&dns, &[&a]);
    until("DNS is queried again", async || dns.queries() != queries).await;
    announce(&dns, &[&a, &b]);
    assert_eq!(proxy.visit_all(&rooms).await, placements);

    // Shard b stays missing, but for less than the hold-down period.
    announce(&dns, &[&a]);
    let kept = proxy.until_shard("b", "is missing in DNS", |shard| shard["present"] == false).await;
    assert_eq!((kept["state"].as_str(), kept["rooms"].as_u64()), (Some("ready"), Some(on_b as u64)), "{kept}");
    assert_eq!(proxy.visit_all(&rooms).await, placements, "a shard in its hold-down period keeps serving");
    announce(&dns, &[&a, &b]);
    proxy.until_shard("b", "is back", |shard| shard["present"] == true).await;
    assert_eq!(proxy.visit_all(&rooms).await, placements);

    // The shard gets a new address under the same name. The old address stays up until then, because a late result of
    // a failed check would mark the shard down.
    let previous = b;
    let b = StubShard::start("b", "127.0.0.2:0".parse().unwrap()).await.unwrap();
    announce(&dns, &[&a, &b]);
    let address = b.addr.to_string();
    proxy
        .until_shard("b", "has its new address", |shard| {
            shard["addresses"][0].as_str() == Some(address.as_str()) && shard["state"] == "ready"
        })
        .await;
    previous.stop().await;
    assert_eq!(proxy.visit_all(&rooms).await, placements, "pins follow the name");
    assert_eq!(b.rooms_seen().len(), on_b, "the rooms of b, and no others, are at its new address");
    let metrics = proxy.metrics().await;
    assert_eq!(metrics.sum("roompin_pins_moved_total", ""), 0.0);
    assert_eq!(metrics.sum("roompin_pins_made_total", ""), 40.0);

    // The shard is removed permanently.
    announce(&dns, &[&a]);
    let gone_at = tokio::time::Instant::now();
    proxy.until_shard("b", "is gone", serde_json::Value::is_null).await;
    assert!(gone_at.elapsed() >= HOLD_DOWN, "removed before the hold-down period ended");
    assert_eq!(count_on(&proxy.visit_all(&rooms).await, "a"), rooms.len());
    let metrics = proxy.metrics().await;
    assert_eq!(metrics.get(r#"roompin_pins_moved_total{cause="shard_removed",to="a"}"#), Some(on_b as f64));
    assert_eq!(metrics.sum("roompin_pins_moved_total", ""), on_b as f64, "only the rooms of b moved");
    until("no series names b", async || !proxy.metrics().await.0.contains(r#"shard="b""#)).await;
    assert!(tunnel.is_open().await, "the tunnel of a room that did not move is left alone");
    proxy.until_logged(&["room moved", "from=\"b\" to=\"a\""]).await;
}

#[tokio::test]
async fn call_outlasts_a_dns_outage_and_an_upgrade_before_its_shard_resolves_again() {
    let a = stub("a").await;
    let b = stub("b").await;
    let dns = DnsServer::start().await;
    announce(&dns, &[&a, &b]);
    let proxy = TestProxy::start(&(config(&dns).replace("down: 5s", "down: 500ms") + UPGRADE_SOCKET)).await;
    proxy.put("call", "b").await;
    let mut call = proxy.tunnel("call").await;

    dns.remove(SERVICE);
    proxy.until_shard("a", "is gone", serde_json::Value::is_null).await;
    assert_eq!(proxy.visit("new").await, "b", "meetings can start while no listed shard exists");

    announce(&dns, &[&a]);
    proxy.until_state("b", "draining").await;
    assert_eq!(proxy.visit("call").await, "b");

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    assert_eq!(proxy.tunnel("call").await.shard_name().await, "b");

    announce(&dns, &[&a, &b]);
    proxy.until_state("b", "ready").await;
    assert!(call.is_open().await);
}

#[tokio::test]
async fn restarted_proxy_reaches_the_rooms_of_a_shard_that_dns_omits() {
    let a = stub("a").await;
    let b = stub("b").await;
    let dns = DnsServer::start().await;
    announce(&dns, &[&a, &b]);
    let mut proxy =
        TestProxy::start(&(config(&dns) + "snapshot: { path: pins }\nshutdown: { drain_delay: 0s }\n")).await;
    proxy.put("call", "b").await;

    announce(&dns, &[&a]);
    proxy.process.terminate().await;
    proxy.restart().await;
    assert_eq!(proxy.tunnel("call").await.shard_name().await, "b");
}

async fn until_readiness(proxy: &TestProxy, expected: &str) {
    let url = proxy.admin_url("/readyz");
    let readiness = async || client().get(&url).send().await.ok()?.text().await.ok();
    poll_until(expected, readiness, |text| text.as_ref().is_some_and(|text| text.starts_with(expected))).await;
}

#[tokio::test]
async fn proxy_is_not_ready_before_its_first_shard_and_stays_ready_after_its_last() {
    let a = stub("a").await;
    let dns = DnsServer::start().await;
    let proxy = TestProxy::launch(&config(&dns).replace("down: 5s", "down: 500ms"));
    until_readiness(&proxy, "no shard").await;
    let status = async || proxy.json("/v1/status").await.to_string();
    poll_until("the status is critical", status, |status| status.contains("no shard accepts new rooms")).await;

    announce(&dns, &[&a]);
    until_readiness(&proxy, "ready").await;

    dns.remove(SERVICE);
    proxy.until_shard("a", "is gone", serde_json::Value::is_null).await;
    until_readiness(&proxy, "ready").await;
}

#[tokio::test]
#[ignore = "needs a Kubernetes API server: make test-all"]
async fn proxy_without_services_is_ready_only_if_a_controller_manages_them() {
    let kubeconfig = testkit::ControlPlane::shared().kubeconfig();
    let launch = |selector: &str| {
        let source = format!("namespace: default, selector: '{selector}', kubeconfig: {kubeconfig:?}");
        TestProxy::launch(&format!("shards: {{kubernetes: [{{{source}}}]}}\n"))
    };

    let (managed, mistaken) = (launch("apps.jit.si/shard-state,apps.jit.si/jitsi=empty"), launch("app=misspelt"));
    until_readiness(&managed, "ready").await;
    until_readiness(&mistaken, "no shard").await;
}

/// The restored shards get no new rooms, so the replica would refuse those that it owns.
#[tokio::test]
async fn replica_that_restarts_while_its_discovery_fails_is_not_ready() {
    let mut cluster = TestCluster::new(2).await;
    let dns = DnsServer::start().await;
    announce(&dns, &[&cluster.shards[0], &cluster.shards[1]]);
    cluster
        .start_replicas(2, |replica, settings| {
            if replica == 1 {
                settings.shards = config(&dns) + "snapshot: { path: pins }\n";
                settings.probes = "";
            }
        })
        .await;
    cluster.proxy(1).visit_all(&rooms("old", 10)).await;

    announce(&dns, &[]);
    let proxy = &mut cluster.replicas[1].proxy;
    proxy.process.terminate().await;
    proxy.process.restart();

    until_readiness(proxy, "isolated").await;

    announce(&dns, &[&cluster.shards[0], &cluster.shards[1]]);
    cluster.ready().await;
}

#[tokio::test]
async fn failing_shard_is_looked_up_again_before_its_rooms_move() {
    let (a, b) = (stub("a").await, stub("b").await);
    let dns = DnsServer::start().await;
    let source = format!("{{srv: {SERVICE}, servers: ['{}'], min_refresh: 100ms}}", dns.address());
    for shard in ["a", "b"] {
        dns.host(&format!("{shard}.web.test"), 3_600, &["127.0.0.1"]);
    }
    dns.service(SERVICE, 3_600, &[(0, 0, a.addr.port(), "a.web.test"), (0, 0, b.addr.port(), "b.web.test")]);
    let proxy = TestProxy::start(&format!("shards: {{dns: [{source}]}}\n")).await;
    proxy.put("call", "b").await;

    b.stop().await;
    proxy.until_shard("b", "fails", |shard| shard["health"] == "down").await;
    let b = StubShard::start("b", "127.0.0.2:0".parse().unwrap()).await.unwrap();
    announce(&dns, &[&a, &b]);

    assert_eq!(proxy.visit_all(&["call".to_owned()]).await["call"], "b");
    assert_eq!(proxy.metric("roompin_pins_moved_total").await, 0.0);
}
