//! Each domain has its own certificate.

use std::fs;

use super::fixture::*;
use crate::support::{Port, TestProxy, pebble::Pebble, proxy::config_for_shards, stub, until};

#[tokio::test]
#[ignore = "needs pebble: make test-all"]
async fn one_of_three_domains_fails_for_good_while_the_others_renew() {
    let (plain, stub, state) = (Port::reserve(), stub("s1").await, tempfile::tempdir().unwrap());
    let pebble = Pebble::start(plain.address().port(), NINETY_DAYS).await;
    let [meet, old, pad] = ["meet.example", "old.example", "pad.example"];
    pebble.resolve(meet, "127.0.0.1");
    pebble.resolve(pad, "127.0.0.1");
    let shared = store_shared_certificate(state.path(), &pebble.directory(), &[meet, old, pad], 70);
    let config = |domains: [&str; 3]| {
        let fields = format!("domains: {domains:?}, state: '{}'", state.path().display());
        config_for_shards(&[("s1", stub.addr)], &sections(plain.address(), &pebble.directory(), &pebble.ca(), &fields))
    };
    let mut proxy = TestProxy::start(&config([meet, old, pad])).await;
    proxy.metric_reaches(ISSUED, 2.0).await;
    assert_eq!(proxy.metric(FAILED).await, 1.0);

    // The certificates and the delay outlast restarts, whichever domain comes first.
    for domains in [[old, pad, meet], [pad, meet, old]] {
        proxy.write(&config(domains));
        proxy.restart().await;
        until_next_order_is_after(&proxy, 60).await;
        for name in [meet, pad] {
            assert_eq!(issued_names(&chain_for(&proxy, name).await), [name]);
        }
        assert_eq!(chain_for(&proxy, old).await[0], shared);
        assert_eq!((proxy.metric(FAILING).await, pebble.orders()), (1.0, 3));
        assert!(page_and_events(&proxy).await[0].contains("cannot validate old.example"));
    }
    let lifetime = proxy.metrics().await.sum("roompin_tls_certificate_lifetime_seconds", old);
    assert_eq!(lifetime, NINETY_DAYS.as_secs_f64());
}

#[tokio::test]
#[ignore = "needs pebble: make test-all"]
async fn certificate_is_reused_after_its_domain_or_authority_was_changed_and_changed_back() {
    let plain = Port::reserve();
    let stub = stub("s1").await;
    let state = tempfile::tempdir().unwrap();
    let pebble = Pebble::start(plain.address().port(), NINETY_DAYS).await;
    let other = super::gateway::Gateway::start(&pebble).await;
    let [meet, video] = ["meet.example", "video.example"];
    pebble.resolve(meet, "127.0.0.1");
    pebble.resolve(video, "127.0.0.1");

    let original = store_shared_certificate(state.path(), &pebble.directory(), &[meet], 1);
    let stored =
        || ["certificate.pem", "certificate.backup.pem"].map(|name| fs::read(state.path().join(name)).unwrap());
    let original_files = stored();
    let config = |domain: &str, directory: &str| {
        let fields = format!("domains: [{domain}], state: '{}'", state.path().display());
        config_for_shards(&[("s1", stub.addr)], &sections(plain.address(), directory, &pebble.ca(), &fields))
    };

    for changed in [config(video, &pebble.directory()), config(meet, &other.directory)] {
        let mut proxy = TestProxy::start(&changed).await;
        proxy.metric_reaches(ISSUED, 1.0).await;

        proxy.write(&config(meet, &pebble.directory()));
        proxy.restart().await;
        until_next_order_is_after(&proxy, 60).await;
        assert_eq!(chain_for(&proxy, meet).await[0], original);

        // The proxy serves the certificate before it has stored it, and is killed at the end of this iteration.
        until("the original certificate is stored again", async || stored() == original_files).await;
    }

    let proxy = TestProxy::start(&config(meet, "https://127.0.0.1:1/unreachable")).await;
    assert_eq!(chain_for(&proxy, meet).await[0], original, "the other authority's certificate stays retired");
}
