//! Obtaining, keeping and renewing a certificate.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, time::Duration};

use rcgen::{Certificate, CertificateParams, CertifiedIssuer, KeyPair};
use serde_json::json;
use testkit::repository::{read, released};

use super::fixture::*;
use crate::{
    support::{
        Port, TestProxy, Tunnel,
        cluster::TestCluster,
        pebble::Pebble,
        proxy::config_for_shards,
        relay::{Relay, RelayState},
        stub, until,
    },
    tls::client::Tls,
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

#[tokio::test]
#[ignore = "needs pebble: make test-all"]
async fn certificate_is_ordered_once_and_survives_restarts_and_failures() {
    let (plain, stub) = (Port::reserve(), stub("s1").await);
    let pebble = Pebble::start(plain.address().port(), NINETY_DAYS).await;
    pebble.resolve("meet.example", "127.0.0.1");
    let link = Relay::start(pebble.address()).await;
    let directory = format!("https://localhost:{}/dir", link.address.port());
    let config = |domains: &str| {
        let fields = format!("domains: [{domains}], email: admin@example.org, state: acme");
        config_for_shards(&[("s1", stub.addr)], &sections(plain.address(), &directory, &pebble.ca(), &fields))
    };

    // While the authority is unreachable, the proxy serves a self-signed certificate and reports the cause.
    link.set(RelayState::Broken);
    let mut proxy = TestProxy::start(&config("meet.example")).await;
    proxy.metric_reaches(FAILED, 1.0).await;
    assert_eq!((chain(&proxy).await.len(), proxy.metric(FAILING).await, proxy.metric(EXPIRY).await), (1, 1.0, 0.0));
    for text in page_and_events(&proxy).await {
        assert!(text.contains(&format!("request to {directory} failed")), "{text}");
    }

    link.set(RelayState::Up);
    assert!(proxy.send_sighup().await);
    proxy.metric_reaches(ISSUED, 1.0).await;
    let first = chain(&proxy).await;
    assert_eq!(issued_names(&first), ["meet.example"]);
    assert_eq!(proxy.metric(FAILING).await, 0.0);
    let days_left_at_renewal = (proxy.metric(EXPIRY).await - proxy.metric(NEXT_ORDER).await) / 86_400.0;
    assert!((29.9..33.0).contains(&days_left_at_renewal), "{days_left_at_renewal}");
    proxy.until_logged(&["accepts the authority's terms of service"]).await;
    until("the event is listed", async || page_and_events(&proxy).await[1].contains("issued for meet.example")).await;
    assert!(!proxy.process.log().contains("tls.acme.email"), "the address was rejected");
    for file in fs::read_dir(proxy.file("acme")).unwrap().map(Result::unwrap) {
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600, "{file:?}");
    }

    // A restart needs no order, even if files are damaged.
    proxy.process.kill();
    let stored = fs::read(proxy.file("acme/certificate.pem")).unwrap();
    for name in ["certificate.pem", "history.json", "account.key"] {
        fs::write(proxy.file("acme").join(name), "damaged").unwrap();
    }
    proxy.restart().await;
    assert_eq!(chain(&proxy).await, first);
    until("the file is repaired", async || fs::read(proxy.file("acme/certificate.pem")).unwrap() == stored).await;
    until_next_order_is_after(&proxy, 50 * 86_400).await;
    assert_eq!(pebble.orders(), 1);

    // The validation of a new domain fails. The certificate stays, and a restart does not shorten the delay.
    assert!(proxy.reload(&config("meet.example, www.example")).await);
    proxy.until_logged(&["cannot validate www.example", "port 80", "reload the configuration to retry"]).await;
    proxy.restart().await;
    proxy.metric_reaches(FAILING, 1.0).await;
    until_next_order_is_after(&proxy, 60).await;
    assert_eq!((chain(&proxy).await, pebble.orders()), (first, 2));
    assert!(page_and_events(&proxy).await[0].contains("cannot validate www.example"));

    pebble.resolve("www.example", "127.0.0.1");
    assert!(proxy.send_sighup().await);
    proxy.metric_reaches(ISSUED, 1.0).await;
    assert_eq!(issued_names(&chain_for(&proxy, "www.example").await), ["www.example"]);
}

#[tokio::test]
#[ignore = "needs pebble: make test-all"]
async fn staging_certificate_never_replaces_a_file_and_is_replaced_in_production() {
    let (plain, stub) = (Port::reserve(), stub("s1").await);
    let pebble = Pebble::reusing_authorizations(plain.address().port(), NINETY_DAYS).await;
    pebble.resolve("meet.example", "127.0.0.1");
    pebble.resolve("www.example", "127.0.0.1");
    let (file, key) =
        (tempfile::NamedTempFile::new().unwrap(), KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
    let end = jiff::tz::TimeZone::UTC.to_datetime(jiff::Timestamp::now() + NINETY_DAYS / 3);
    let mut params = CertificateParams::new(["meet.example".to_owned()]).unwrap();
    params.not_after = rcgen::date_time_ymd(end.year().into(), end.month().unsigned_abs(), end.day().unsigned_abs());
    let from_file = params.self_signed(&key).unwrap();
    fs::write(&file, key.serialize_pem() + &from_file.pem()).unwrap();
    let config = |query: &str| {
        let fields = "domains: [meet.example, www.example], state: acme";
        let sections = sections(plain.address(), &(pebble.directory() + query), &pebble.ca(), fields);
        let with_file = format!("certificates: [{{chain: \"{}\"}}], acme: {{", file.path().display());
        config_for_shards(&[("s1", stub.addr)], &sections.replace("acme: {", &with_file))
    };
    let proxy = TestProxy::start(&config("?staging")).await;
    let served = async |name| Tls::new().host(name).server_certificate(proxy.front()).await;
    proxy.metric_reaches(ISSUED, 2.0).await;
    let staging = served("www.example").await;
    assert_ne!(staging, *from_file.der());
    assert_eq!(served("meet.example").await, *from_file.der());

    // This order can only succeed with the authorizations of the first one.
    pebble.remove_address("meet.example");
    assert!(proxy.reload(&config("")).await);
    proxy.metric_reaches(ISSUED, 4.0).await;
    let production = chain(&proxy).await;
    assert_eq!(issued_names(&production), ["meet.example"]);
    assert_ne!(served("www.example").await, staging);
}

#[tokio::test]
#[ignore = "needs pebble: make test-all"]
async fn renewal_after_an_upgrade_keeps_websockets_open() {
    let (plain, stub) = (Port::reserve(), stub("s1").await);
    let pebble = Pebble::start(plain.address().port(), Duration::from_secs(15)).await;
    pebble.resolve("meet.example", "127.0.0.1");
    let sections = sections(plain.address(), &pebble.directory(), &pebble.ca(), MEET) + UPGRADE_SOCKET;
    let proxy = TestProxy::for_shards(&[("s1", stub.addr)], &sections).await;
    let open = async || Tunnel::over(Tls::new().connect(proxy.front()).await, "/xmpp-websocket?room=a").await.unwrap();
    proxy.metric_reaches(ISSUED, 1.0).await;
    let (first, mut in_old_process) = (chain(&proxy).await, open().await);

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    let mut in_new_process = open().await;
    assert_eq!(issued_names(&chain(&proxy).await), ["meet.example"]);
    // The new process can renew only after the old one, which is still running, has given up the state directory.
    proxy
        .until_metrics("the new process renews", |metrics| {
            metrics.get("roompin_upgrade_generation") == Some(1.0) && metrics.get(ISSUED) >= Some(1.0)
        })
        .await;
    let renewed = chain(&proxy).await;
    assert!(renewed != first && issued_names(&renewed) == ["meet.example"]);
    assert!(in_old_process.is_open().await && in_new_process.is_open().await);
    assert_eq!(proxy.metric(FAILED).await, 0.0);
}

#[tokio::test]
#[ignore = "needs pebble: make test-all"]
async fn replica_responds_to_the_challenge_of_another() {
    let (plain, mesh) = ([Port::reserve(), Port::reserve()], [Port::reserve(), Port::reserve()]);
    // The authority only reaches the first replica.
    let pebble = Pebble::start(plain[0].address().port(), NINETY_DAYS).await;
    pebble.resolve("meet.example", "127.0.0.1");
    let mut cluster = TestCluster::new(1).await;
    let mut config = cluster.replica_config(mesh.iter().map(Port::address).collect());
    let fields = replica_fields(&cluster);
    for (replica, (plain, mesh)) in plain.iter().zip(mesh).enumerate() {
        config.more = sections(plain.address(), &pebble.directory(), &pebble.ca(), &fields).leak();
        cluster.launch(mesh, &config);
        cluster.replicas[replica].proxy.ready().await;
        cluster.proxy(replica).metric_reaches(ISSUED, 1.0).await;
    }
    let chains = [chain(cluster.proxy(0)).await, chain(cluster.proxy(1)).await];
    assert!(chains[0] != chains[1] && chains.iter().all(|chain| issued_names(chain) == ["meet.example"]));
    assert_eq!(pebble.orders(), 2);
}

/// Stores a new certificate in `place` in the format of the releases, and returns it.
fn store_released_certificate(
    place: &Path,
    directory: &str,
    domains: &[&str],
    issuer: &CertifiedIssuer<'_, KeyPair>,
) -> Certificate {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let names: Vec<_> = domains.iter().map(ToString::to_string).collect();
    let leaf = CertificateParams::new(names).unwrap().signed_by(&key, issuer).unwrap();
    let origin = json!({"ordered": {"directory": directory, "domains": domains}, "received": 1_798_346_812});
    let stored = format!("{origin}\n{}{}{}", key.serialize_pem(), leaf.pem(), issuer.pem());

    fs::create_dir_all(place).unwrap();
    for name in ["certificate.pem", "certificate.backup.pem"] {
        fs::write(place.join(name), &stored).unwrap();
    }
    leaf
}

#[tokio::test]
async fn certificate_of_an_earlier_release_is_served_without_a_new_order() {
    let domains = ["meet.example.org", "pad.example.org"];
    let second_place = "domains/pad.example.org";

    for release in released("acme") {
        let state = tempfile::tempdir().unwrap();
        let plain = Port::reserve();
        let authority = Port::reserve();
        let directory = format!("https://{}/dir", authority.address());
        let issuer = CertifiedIssuer::self_signed(
            CertificateParams::default(),
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        )
        .unwrap();

        for (name, content) in [
            ("history.json", read(release.join("history.json")).replace("https://127.0.0.1:31010/dir", &directory)),
            ("account.key", KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem()),
            ("ca.pem", issuer.pem()),
        ] {
            fs::write(state.path().join(name), content).unwrap();
        }

        let store = |place: &Path, names: &[&str]| store_released_certificate(place, &directory, names, &issuer);
        let leaves = if read(release.join("layout.txt")).contains(second_place) {
            [store(state.path(), &domains[..1]), store(&state.path().join(second_place), &domains[1..])]
        } else {
            let shared = store(state.path(), &domains);
            [shared.clone(), shared]
        };

        let fields = format!("domains: {domains:?}, state: '{}'", state.path().display());
        let (proxy, _stub) =
            TestProxy::with_stub(&sections(plain.address(), &directory, &state.path().join("ca.pem"), &fields)).await;
        until_next_order_is_after(&proxy, 30 * 86_400).await;

        for (domain, leaf) in domains.into_iter().zip(leaves) {
            assert_eq!((&chain_for(&proxy, domain).await[0], proxy.metric(FAILED).await), (leaf.der(), 0.0));
        }
    }
}
