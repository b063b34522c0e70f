use std::sync::Mutex;

use router_core::{
    registry::{Registry, RegistrySettings, ShardEvent},
    time::Timestamp,
};

use super::*;
use crate::fixtures::{dns, name, shard};

fn listed(input: ShardInput) -> (String, Vec<String>, Duration) {
    match input {
        ShardInput::Discovered { source, shards, hold_down } => {
            (source.to_string(), shards.iter().map(|shard| shard.name.to_string()).collect(), hold_down)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn sources_have_distinct_names() {
    let service = |name: &str| dns(DnsRecord::Srv { service: name.into() });
    let host = DnsRecord::Host { shard: name("one"), host: "Web.Test".into(), port: 80 };
    let config = Shards {
        fixed: vec![shard("a")],
        dns: vec![service("_h._tcp.X.test."), service("_h._tcp.x.test"), dns(host)],
        ..Shards::default()
    };
    let names: Vec<_> = sources(&config).into_iter().map(|(name, _)| name.to_string()).collect();
    assert_eq!(names, ["static", "dns:_h._tcp.x.test", "dns:_h._tcp.x.test#2", "dns:web.test:80"]);
    assert_eq!(sources(&Shards::default()), []);
}

#[tokio::test]
async fn static_list_is_sent_once_without_hold_down_and_replaced_on_reload() {
    let (sender, mut inputs) = mpsc::channel(8);
    let reports = Arc::new(Mutex::new(Vec::new()));
    let sink = reports.clone();
    let mut config = Shards { fixed: vec![shard("a"), shard("b")], dns: Vec::new(), ..Shards::default() };
    let mut handle = Discovery::spawn(
        &config,
        watch::channel(Arc::default()).1,
        sender,
        Arc::new(move |event| sink.lock().unwrap().push(event)),
    );
    handle.settled().await;
    assert_eq!(listed(inputs.try_recv().unwrap()), ("static".into(), vec!["a".into(), "b".into()], Duration::ZERO));
    assert_eq!(*reports.lock().unwrap(), [DiscoveryEvent::Answered { source: "static".into(), shards: 2 }]);

    handle.replace(&config).await;
    handle.settled().await;
    assert!(inputs.try_recv().is_err(), "an equal configuration changes nothing");

    config.fixed.pop();
    handle.replace(&config).await;
    handle.settled().await;
    assert_eq!(listed(inputs.try_recv().unwrap()).1, ["a"]);

    handle.replace(&Shards::default()).await;
    assert_eq!(listed(inputs.try_recv().unwrap()), ("static".into(), vec![], Duration::ZERO));
    assert!(inputs.try_recv().is_err());
}

#[tokio::test]
async fn new_source_takes_over_shards_of_removed_source() {
    let (sender, mut inputs) = mpsc::channel(8);
    // The host is an IP address, so no DNS query is sent.
    let host = DnsRecord::Host { shard: name("a"), host: "127.0.0.1".into(), port: 80 };
    let config = Shards { fixed: vec![shard("a")], dns: Vec::new(), ..Shards::default() };
    let mut handle = Discovery::spawn(&config, watch::channel(Arc::default()).1, sender, Arc::new(|_| ()));
    handle.settled().await;
    handle.replace(&Shards { fixed: Vec::new(), dns: vec![dns(host)], ..Shards::default() }).await;
    handle.settled().await;

    let mut registry = Registry::new(RegistrySettings::default());
    let mut events = Vec::new();
    while let Ok(input) = inputs.try_recv() {
        events.extend(registry.handle(input, Timestamp(0)));
    }
    events.extend(registry.handle(ShardInput::Tick, Timestamp(0) + 2 * MIN_HANDOVER_DELAY));
    assert!(
        !events.iter().any(|event| matches!(event, ShardEvent::Gone(_) | ShardEvent::Refused { .. })),
        "{events:?}"
    );
    assert_eq!(&*registry.view().by_name("a").unwrap().source, "dns:127.0.0.1:80");
}

#[tokio::test]
async fn shards_of_removed_source_are_kept_until_new_source_responds() {
    let (sender, mut inputs) = mpsc::channel(8);
    let config = Shards { fixed: vec![shard("a")], ..Shards::default() };
    let mut handle = Discovery::spawn(&config, watch::channel(Arc::default()).1, sender, Arc::new(|_| ()));
    handle.settled().await;
    inputs.try_recv().unwrap();
    let silent = dns(DnsRecord::Srv { service: "_http._tcp.web.test".into() });
    let hold_down = silent.hold_down;
    handle.replace(&Shards { dns: vec![silent], ..Shards::default() }).await;
    assert_eq!(listed(inputs.try_recv().unwrap()), ("static".into(), vec![], hold_down));
}

#[test]
fn each_error_has_a_kind_label() {
    let query = || "SRV x".to_owned();
    let errors = [
        DiscoveryError::Timeout { query: query() },
        DiscoveryError::NoSuchName { query: query() },
        DiscoveryError::NoRecords { query: query() },
        DiscoveryError::Response { query: query(), code: "SERVFAIL".into() },
    ];
    assert_eq!(errors.each_ref().map(DiscoveryError::kind), ["timeout", "nxdomain", "empty", "response"]);
    assert_eq!(errors[3].to_string(), "SRV x: the DNS server returned SERVFAIL");
}

#[tokio::test]
async fn static_shard_is_kept_when_its_address_becomes_a_host_name() {
    let (sender, mut inputs) = mpsc::channel(8);
    let mut config = Shards { fixed: vec![shard("a"), shard("b"), shard("c")], ..Shards::default() };
    let mut handle = Discovery::spawn(&config, watch::channel(Arc::default()).1, sender, Arc::new(|_| ()));
    handle.settled().await;
    let silent_server = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let host = dns(DnsRecord::Host { shard: name("b"), host: "web.test".into(), port: 80 });
    config.dns.push(DnsSource { servers: vec![silent_server.local_addr().unwrap()], ..host });
    config.fixed.pop();
    config.fixed[1].addresses.clear();
    handle.replace(&config).await;

    let mut registry = Registry::new(RegistrySettings::default());
    for _ in 0..3 {
        registry.handle(inputs.recv().await.unwrap(), Timestamp(0));
    }
    let events = registry.handle(ShardInput::Tick, Timestamp(0) + Duration::from_secs(31));
    assert_eq!(events.iter().filter(|event| matches!(event, ShardEvent::Gone(_))).count(), 1, "{events:?}");
    assert!(registry.view().by_name("a").is_some() && registry.view().by_name("b").is_none());
}
