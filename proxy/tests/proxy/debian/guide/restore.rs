//! A pair of machines through a mistake, the restore of each machine, a renewal and the removal of Roompin.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::{
    LONG_LIFETIME, PROSODY_SITE,
    internet::{BASE, Internet, PUBLIC_ADDRESS},
    text::blocks,
    two_machines::{RENEW, invite, server},
};
use crate::{
    debian::machine::Machine,
    media::namespace::{isolated_as_root, shell},
    prosody::conference::Conference,
    support::{poll_until, until},
};

const SECOND_ADDRESS: &str = "203.0.113.12";
const LOG_IN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/tests/guide/log-in");
const STAFF: &str = r#"VirtualHost "staff.meet.test"
    authentication = "internal_hashed"
    modules_enabled = { "bosh" }"#;

const DATA: &str = "/etc/{nginx,prosody,jitsi,roompin,letsencrypt} /var/lib/{prosody,roompin,roompin-shard}";
const SERVICES: &str = "roompin-follow roompin-proxy nginx prosody";
const CONFIG_JS: &str = "/etc/jitsi/meet/meet.test-config.js";
const CERTIFICATE: &str = "openssl s_client -connect 127.0.0.1:443 -servername meet.test | openssl x509";
const MAX_CATCH_UP_TIME: Duration = Duration::from_secs(60);

/// Logs in to twenty rooms through each machine, and returns the distinct results, such as `shard-1 success`.
fn log_in(prefix: &str, user: &str) -> BTreeSet<String> {
    let [first, second] = [PUBLIC_ADDRESS, SECOND_ADDRESS]
        .map(|address| shell(&format!("for room in $(seq 20); do {LOG_IN} {address} {prefix}$room {user}; done")));

    assert_eq!(first, second, "the machines send a room to different shards");
    first.lines().map(String::from).collect()
}

async fn status(machine: &Machine) -> String {
    let text = machine.try_run("roompin-proxy ctl status").await.unwrap_or_else(|text| text);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

async fn until_status(machine: &Machine, expected: &str) {
    poll_until(expected, async || status(machine).await, |text| text.contains(expected)).await;
}

/// Waits until both machines get new rooms, and no finding compares them.
async fn until_equal(machines: [&Machine; 2]) {
    let is_equal = |text: &String| text.contains("2 of 2 shards ready, 2 replicas") && !text.contains("first machine");
    for machine in machines {
        poll_until("equal machines", async || status(machine).await, is_equal).await;
    }
}

/// Asserts that both machines are ready, and accept only the account `valid`.
async fn assert_equal(machines: [&Machine; 2], prefix: &str, valid: &str, deleted: &str) {
    until_equal(machines).await;
    // All new rooms would go to one shard while the other has the sessions of earlier logins.
    machines[0].run(&format!("for n in 1 2; do roompin-proxy ctl --yes move {prefix}$n shard-$n; done")).await;

    assert_eq!(log_in(prefix, valid), ["shard-1 success".into(), "shard-2 success".into()].into());
    assert_eq!(log_in(prefix, deleted), ["shard-1 failure".into(), "shard-2 failure".into()].into());
}

async fn restore(machine: &Machine) -> Instant {
    machine.run(&format!("systemctl stop {SERVICES}; rm -r {DATA}; tar --extract --file /root/backup")).await;
    machine.run(&format!("systemctl start {SERVICES}")).await;
    Instant::now()
}

/// Makes a mistake in a file that passes every validation, and then corrects it.
async fn assert_mistake_stays_on_first(first: &Machine, second: &Machine, path: &str, edit: &str, load: &str) {
    let good = second.run(&format!("cat {path}")).await;
    first.run(&format!("cp {path} /root/good; sed -i '{edit}' {path}; {load}")).await;

    until_status(second, "The first machine's shard does not work").await;
    assert_eq!(second.run(&format!("cat {path}")).await, good);

    first.run(&format!("cat /root/good >{path}; {load}")).await;
    until_equal([first, second]).await;
}

async fn assert_renewal_reaches(first: &Machine, machines: &[&Machine]) {
    let old = first.run(CERTIFICATE).await;
    first.run(RENEW).await;
    let new = first.run("openssl x509 -in /etc/letsencrypt/live/meet.test/cert.pem").await;

    assert_ne!(old, new);
    for machine in machines {
        until("the new certificate", async || machine.try_run(CERTIFICATE).await.as_ref() == Ok(&new)).await;
    }
}

#[tokio::test]
#[ignore = "needs root and the package: run `make test-package`"]
async fn either_machine_returns_from_an_old_backup() {
    isolated_as_root(async {
        let internet = Internet::start(LONG_LIFETIME).await;
        let (first, second) = tokio::join!(server(1, &internet), server(2, &internet));
        let both = [&first, &second];
        first.run(&format!("ip address add {PUBLIC_ADDRESS}/24 dev eth0")).await;
        second.run(&format!("ip address add {SECOND_ADDRESS}/24 dev eth0")).await;

        first.run("certbot --nginx --non-interactive --agree-tos --email admin@example.org --domains meet.test").await;
        first.run(&format!("echo '{STAFF}' >>{PROSODY_SITE}; prosodyctl register ann staff.meet.test ann")).await;
        first.run(&blocks("first machine")).await;
        invite(&first, &second).await;
        second.run(&blocks("join")).await;
        assert_equal(both, "joined", "ann", "bob").await;
        for machine in both {
            // Status 1 means that a file has changed meanwhile.
            machine.run(&format!("tar --create --file /root/backup {DATA} || (($? == 1))")).await;
        }

        assert_mistake_stays_on_first(&first, &second, CONFIG_JS, "1s/ }, websocket/ } websocket/", ":").await;
        assert_mistake_stays_on_first(
            &first,
            &second,
            PROSODY_SITE,
            "s/conference/konference/",
            "systemctl restart prosody",
        )
        .await;

        first.run("prosodyctl deluser ann@staff.meet.test; prosodyctl register bob staff.meet.test bob").await;
        first.run("echo '# Own' >>/etc/nginx/sites-available/meet.test.conf; systemctl reload nginx").await;
        first.run("echo '# Own' >>/etc/roompin/roompin.yaml; systemctl reload roompin-proxy").await;
        let log = async || second.run("journalctl --unit roompin-follow").await;
        poll_until("the changes", log, |log| log.contains("ann.dat") && log.contains("roompin.yaml")).await;

        assert!(log_in("pinned", "ann").contains("shard-1 failure"));

        let restored = restore(&first).await;
        for machine in both {
            until_status(machine, "shard-1 draining").await;
        }
        assert!(restored.elapsed() < MAX_CATCH_UP_TIME);
        assert_eq!(log_in("restored", "ann"), ["shard-2 failure".into()].into());

        let attempts =
            async || shell(&format!("for room in $(seq 20); do {LOG_IN} {SECOND_ADDRESS} pinned$room ann; done"));
        poll_until("the rooms to move", attempts, |results| !results.contains("shard-1")).await;
        eprintln!("no room was on the restored first machine after {:?}", restored.elapsed());
        assert_eq!(log_in("pinned", "ann"), ["shard-2 failure".into()].into());

        let conference = Conference::with_participants(BASE, "restore", 2, 1).await;
        conference.together().await;
        until_status(&first, "CRITICAL shard-2: it does not follow the first machine").await;
        first.run(&blocks("keep")).await;
        assert_equal(both, "kept", "bob", "ann").await;
        first.run("grep -q Own /etc/nginx/sites-available/meet.test.conf").await;
        assert_renewal_reaches(&first, &both).await;
        conference.exchange_messages("kept").await;
        conference.assert_undisturbed();
        drop(conference);

        let restored = restore(&second).await;
        until_equal(both).await;
        assert!(restored.elapsed() < MAX_CATCH_UP_TIME);
        eprintln!("the restored second machine was equal after {:?}", restored.elapsed());
        assert_equal(both, "caught-up", "bob", "ann").await;

        restore(&first).await;
        first.run("roompin-shard keep shard-1").await;
        let has_ann = "test -e /var/lib/prosody/staff%2emeet%2etest/accounts/ann.dat";
        until("the old accounts", async || second.try_run(has_ann).await.is_ok()).await;
        assert_equal(both, "reverted", "ann", "bob").await;

        drop(second);
        first.run(&blocks("alone")).await;
        first.run(&blocks("removal")).await;
        assert_renewal_reaches(&first, &[&first]).await;
        Conference::with_participants(BASE, "plain", 2, 1).await.together().await;
    })
    .await;
}
