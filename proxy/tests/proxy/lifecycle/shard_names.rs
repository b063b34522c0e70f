//! Two SRV names both list a shard `web-0`. The second source in the configuration has had the name first.

use testkit::stub::StubShard;

use crate::support::{
    Port, TestProxy,
    cluster::TestCluster,
    dns::{DnsBehaviour, DnsServer},
    poll_until, stub,
};
use crate::upgrade::upgrades::{UPGRADE_SOCKET, Upgrades};

const ADDED: &str = "_http._tcp.added.test";
const IN_USE: &str = "_http._tcp.in-use.test";

fn announce(dns: &DnsServer, shard: &StubShard) {
    let target = format!("web-0.{}.test", shard.name);
    dns.host(&target, 0, &[&shard.addr.ip().to_string()]);
    dns.service(&format!("_http._tcp.{}.test", shard.name), 0, &[(0, 0, shard.addr.port(), &target)]);
}

fn sources(dns: &DnsServer) -> String {
    let source =
        |name| format!("{{srv: {name}, servers: ['{}'], min_refresh: 100ms, max_refresh: 200ms}}", dns.address());
    format!("shards: {{dns: [{}, {}]}}\n", source(ADDED), source(IN_USE))
}

async fn until_conflict_is_reported(proxy: &TestProxy) {
    let cause = format!("the shard web-0 of dns:{ADDED} gets no rooms, because dns:{IN_USE} has a shard of that name");
    let status = async || proxy.json("/v1/status").await.to_string();
    poll_until("the conflict is reported", status, |status| status.contains(&cause)).await;
}

#[tokio::test]
async fn replica_whose_lookup_fails_does_not_use_another_shard_of_the_same_name() {
    let mut cluster = TestCluster::with(vec![stub("in-use").await, stub("added").await]);
    let dns = DnsServer::start().await;
    announce(&dns, &cluster.shards[0]);
    cluster.start_replicas(1, |_, config| config.shards = sources(&dns)).await;
    assert_eq!(cluster.proxy(0).tunnel("call").await.shard_name().await, "in-use");

    announce(&dns, &cluster.shards[1]);
    dns.set_behaviour(IN_USE, DnsBehaviour::ServFail);
    let mut config = cluster.replica_config(cluster.mesh_addresses());
    config.shards = sources(&dns);
    cluster.launch(Port::reserve(), &config);
    cluster.proxy(1).until_logged(&["serving"]).await;
    cluster.wait_for_full_mesh().await;

    until_conflict_is_reported(cluster.proxy(0)).await;
    cluster.proxy(1).until_shard("web-0", "has no address", |shard| shard["addresses"][0].is_null()).await;

    dns.set_behaviour(IN_USE, DnsBehaviour::Normal);
    cluster.proxy(1).until_state("web-0", "ready").await;
    assert_eq!(cluster.proxy(1).tunnel("call").await.shard_name().await, "in-use");
    assert!(cluster.shards[1].rooms_seen().is_empty());
}

#[tokio::test]
async fn shard_keeps_its_name_through_an_upgrade_and_a_restart_while_its_lookup_fails() {
    let (in_use, added) = (stub("in-use").await, stub("added").await);
    let dns = DnsServer::start().await;
    announce(&dns, &in_use);
    let more = "snapshot: { path: pins }\nshutdown: { drain_delay: 0s }\n";
    let mut proxy = TestProxy::start(&(sources(&dns) + more + UPGRADE_SOCKET)).await;
    proxy.put("call", "web-0").await;
    announce(&dns, &added);
    until_conflict_is_reported(&proxy).await;

    dns.set_behaviour(IN_USE, DnsBehaviour::ServFail);
    proxy.process.terminate().await;
    proxy.restart().await;
    assert_eq!(proxy.tunnel("call").await.shard_name().await, "in-use");

    dns.set_behaviour(IN_USE, DnsBehaviour::Normal);
    proxy.until_state("web-0", "ready").await;
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    assert_eq!(proxy.tunnel("call").await.shard_name().await, "in-use");
}
