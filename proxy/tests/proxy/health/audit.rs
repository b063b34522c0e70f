//! What differs between shards or will expire: recorders, TURN servers, certificates and addresses.

use std::{
    fs,
    net::SocketAddr,
    time::{Duration, UNIX_EPOCH},
};

use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, date_time_ymd};

use super::{
    run,
    shard::{OPEN, SITE, Shard, Shards},
    until_status,
};
use crate::{
    media::namespace::isolated,
    support::{Port, Process, TestProxy, nginx, until},
    tls::certificates::authority,
};

const HOUR: Duration = Duration::from_secs(3600);

/// A TLS server in front of `upstream`. Its directory has the certificate as `tls.crt`, and its issuer as `ca.crt`.
async fn tls_server(name: &str, hours_left: i32, upstream: SocketAddr) -> (Port, Process) {
    let authority = authority();

    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    let (now, time) = (date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed().unwrap(), HOUR * hours_left.unsigned_abs());
    params.not_after = if hours_left < 0 { now - time } else { now + time };
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
    let certificate = params.signed_by(&key, &authority).unwrap();

    let directory = tempfile::tempdir().unwrap();
    for (file, text) in [("tls.crt", certificate.pem()), ("tls.key", key.serialize_pem()), ("ca.crt", authority.pem())]
    {
        fs::write(directory.path().join(file), text).unwrap();
    }

    let port = Port::reserve();
    let process = nginx(directory, port.address(), upstream, true).await;
    (port, process)
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn each_advertised_turn_server_is_tested_for_its_name_and_expiry() {
    let b = Shard::start("b", OPEN).await;
    let other_name = tls_server("meet.example", 2000, b.address()).await;
    let expiring = tls_server("127.0.0.1", 130, b.address()).await;
    let private = tls_server("127.0.0.1", 2000, b.address()).await;
    let closed = Port::reserve();

    let cases = [
        (other_name.0.address(), "WARNING ", "has a certificate for another name"),
        (expiring.0.address(), "WARNING ", "has a certificate that expires in 5 days"),
        (b.address(), "", "fails: "),
        (private.0.address(), "INFO    ", "is not checked: this machine does not trust"),
        (closed.address(), "INFO    ", "is not checked: the proxy cannot reach it"),
    ];
    let services = cases.map(|(at, ..)| format!("{{ type = 'turns', host = '{}', port = {} }}", at.ip(), at.port()));
    let advertise = |configuration| format!("external_services = {{ {} }}\n{configuration}", services.join(", "));

    let shards = Shards(Shard::edited("a", OPEN, SITE, advertise).await, b);
    let proxy = shards.proxy("", true).await;
    for (address, label, text) in cases {
        until_status(&proxy, 1, &format!("{label}  a: TURN over TLS at {address} {text}")).await;
    }
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn turn_server_that_has_stopped_on_this_machine_is_a_fault() {
    isolated(&["address add 203.0.113.11/32 dev lo"], async {
        let service = "external_services = { { type = 'turns', host = '203.0.113.11', port = 5349 } }\n";
        let a = Shard::edited("a", OPEN, SITE, |configuration| format!("{service}{configuration}")).await;
        let shards = Shards(a, Shard::start("b", OPEN).await);

        until_status(&shards.proxy("", true).await, 1, "a: TURN over TLS at 203.0.113.11:5349 fails").await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn expiry_of_a_shards_certificate_is_announced_only_if_it_would_matter() {
    let shard = Shard::start("a", OPEN).await;
    let (port, server) = tls_server("meet.example", 130, shard.address()).await;

    let list = format!("static: [{{name: a, address: '{}'}}]", port.address());
    let with = |tls: &str| format!("shards: {{{list}, tls: {{{tls}}}}}\njitsi: {{domain: meet.example}}\n");
    let [by_issuer, pinned] =
        ["ca.crt", "tls.crt"].map(|file| format!("ca: {}", server.directory().join(file).display()));

    let proxy = TestProxy::start(&with(&by_issuer)).await;
    let series = "roompin_tls_certificate_expiry_timestamp_seconds{certificate=\"shard:a\"}";
    let has_metric = async || proxy.admin_request("GET", "/metrics").await.body.contains(series);

    for harmless in [&pinned, "verify: false"] {
        assert!(proxy.reload(&with(&by_issuer)).await);
        until_status(&proxy, 1, "a: its certificate expires in 5 days").await;
        assert!(has_metric().await);

        assert!(proxy.reload(&with(harmless)).await);
        until_status(&proxy, 0, "Healthy").await;
        assert!(!has_metric().await);
    }

    // The shard's nginx is also in front of the proxy.
    assert!(proxy.reload(&(with("verify: false") + "front: {trusted_proxies: [127.0.0.1]}\n")).await);
    until_status(&proxy, 1, "a: its certificate expires in 5 days").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn expired_certificate_is_critical_if_browsers_get_it() {
    let packaged = format!("{SITE}\nlocation = /colibri-ws/server-id {{ return 200 server-id=a; }}");
    let (a, b) = tokio::join!(Shard::with_site("a", OPEN, &packaged), Shard::with_site("b", OPEN, SITE));
    let (expired, valid) =
        tokio::join!(tls_server("meet.example", -1, a.address()), tls_server("meet.example", 2000, b.address()));

    let list =
        format!("[{{name: a, address: '{}'}}, {{name: b, address: '{}'}}]", expired.0.address(), valid.0.address());
    let site = "jitsi: {domain: meet.example}\nfront: {trusted_proxies: [127.0.0.1]}";
    let configuration = format!("shards: {{static: {list}, tls: {{verify: false}}}}\n{site}\n");

    // Without the shard module, nothing shows that this nginx is the one in front.
    let plain = TestProxy::start(&configuration).await;
    until_status(&plain, 1, "a: its certificate has expired").await;

    let module = format!("shard_module: {{key_file: {}}}\n", a.prosody.key_file().display());
    let proxy = TestProxy::start(&(configuration + &module)).await;

    // The nginx of a drained shard still receives the site's visitors.
    for command in ["ctl ready a", "ctl drain a"] {
        assert_eq!(run(&proxy, command).await.0, 0);
        until_status(&proxy, 2, "a: its certificate has expired, so browsers refuse the site").await;
        assert_eq!(proxy.get("/roompin:health").await.status, 503);
    }
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn addresses_of_one_shard_must_lead_to_one_prosody() {
    let (Shards(a, b), c) = tokio::join!(Shards::start(OPEN, OPEN), Shard::start("c", OPEN));
    let second_web = Port::reserve();
    let _nginx = nginx(tempfile::tempdir().unwrap(), second_web.address(), a.address(), false).await;

    let with = |other| {
        let shard = format!("{{name: jitsi, addresses: ['{}', '{other}']}}", a.address());
        let sound = format!("{{name: c, address: '{}'}}", c.address());
        format!("shards: {{static: [{shard}, {sound}]}}\njitsi: {{domain: meet.example}}\n")
    };
    let proxy = TestProxy::start(&with(b.address())).await;
    until_status(&proxy, 2, "lead to different Prosodys").await;
    proxy.until_state("jitsi", "draining").await;

    assert!(proxy.reload(&with(second_web.address())).await);
    until_status(&proxy, 0, "Healthy").await;
    proxy.until_state("jitsi", "ready").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn recorder_on_only_some_shards_is_named() {
    let shards = Shards::start(OPEN, OPEN).await;
    let proxy = shards.proxy("", true).await;

    shards.0.set_fault("with-recorder");
    until_status(&proxy, 0, "PENDING   a recorder is connected on a, but missing on b").await;

    shards.1.set_fault("with-recorder");
    until("the finding ends", async || !run(&proxy, "ctl status").await.1.contains("recorder")).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn status_counts_the_recorders_of_each_shard() {
    let shards = Shards::start(OPEN, OPEN).await;
    let proxy = shards.proxy("", true).await;
    assert!(!run(&proxy, "ctl status").await.1.contains("RECORDERS"));

    shards.0.set_fault("with-recorder with-second-recorder");
    shards.1.set_fault("with-recorder");
    until("the last column has the counts", async || {
        let status = run(&proxy, "ctl status").await.1;
        let rows = status.lines().skip_while(|line| !line.starts_with("SHARD")).take(3);
        rows.filter_map(|row| row.split_whitespace().last()).eq(["RECORDERS", "2", "1"])
    })
    .await;
}
