//! Runs the example configurations of the importer's golden files.

use std::{collections::BTreeSet, fs};

use super::{
    Imported,
    comparison::assert_agreement,
    mock::NAME_HEADER,
    site::{EXAMPLES, Site},
};
use crate::support::{TestProxy, stub};

fn example(name: &str) -> String {
    fs::read_to_string(format!("{EXAMPLES}/{name}.cfg")).unwrap()
}

/// Covers the ACME exception of a redirect, a certificate directory, and SNI, ALPN and the PROXY protocol to shards.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy: make test-all"]
async fn edge_configuration_needs_no_decision_and_behaves_like_haproxy() {
    let agreement = assert_agreement(&mut Site::new(), &example("edge")).await;
    assert!(agreement.is_exact && agreement.decisions == 0, "{agreement:?}");
    let expected = ["200", "301", "302", "403", "404", "certbot", "oidc", "pad", "shards"];
    assert_eq!(agreement.outcomes, expected.map(String::from).into());
}

/// Covers prefixes, headers, the timeout and the body limit. The limit is a decision because of chunked bodies.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy: make test-all"]
async fn route_settings_behave_like_haproxy() {
    let agreement = assert_agreement(&mut Site::new(), &example("sites")).await;
    assert!(agreement.is_exact && agreement.decisions == 1, "{agreement:?}");
    let expected = ["200", "301", "413", "504", "files", "login", "meet", "pad", "wiki"];
    assert_eq!(agreement.outcomes, expected.map(String::from).into());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy: make test-all"]
async fn turn_detected_by_its_first_byte_needs_no_decision_and_behaves_like_haproxy() {
    let agreement = assert_agreement(&mut Site::new(), &example("multiplexed")).await;
    assert!(agreement.is_exact && agreement.decisions == 0, "{agreement:?}");
    assert_eq!(agreement.outcomes, ["meet", "relay"].map(String::from).into());
}

/// Covers the choice of server by name, the PROXY header to it, and the client's address in rules.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy: make test-all"]
async fn port_shared_with_turn_needs_no_decision_and_behaves_like_haproxy() {
    let agreement = assert_agreement(&mut Site::new(), &example("turn")).await;
    assert!(agreement.is_exact && agreement.decisions == 0, "{agreement:?}");
    assert_eq!(agreement.outcomes, ["403", "meet", "relay", "turn"].map(String::from).into());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy: make test-all"]
async fn other_examples_behave_like_haproxy_except_for_their_decisions() {
    let files = fs::read_dir(EXAMPLES).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    // HAProxy accepts no server of `unknown`, and `two` needs the second instance that another test starts.
    let names = files.filter_map(|file| file.strip_suffix(".cfg").map(str::to_owned));
    let names: BTreeSet<_> = names
        .filter(|name| !["edge", "turn", "sites", "multiplexed", "unknown", "two"].contains(&name.as_str()))
        .collect();
    assert!(names.len() >= 13, "{names:?}");
    for name in names {
        let (mut site, mut text) = (Site::new(), example(&name));
        if !text.contains("bind ") {
            let backend = text.lines().find_map(|line| line.strip_prefix("backend ")).unwrap();
            text += &format!("frontend web\nbind *:80\ndefault_backend {backend}\n");
        }
        if !text.contains("mode http") {
            text = format!("defaults\n{text}").replace("defaults\n", "defaults\nmode http\n");
        }
        let text = site.without_rejected_lines(&text).await;
        let agreement = assert_agreement(&mut site, &text).await;
        println!("{name}: {agreement:?}");
        let is_backend = |outcome: &String| outcome.parse::<u16>().is_err();
        assert!(agreement.outcomes.iter().any(is_backend), "{name}: no request reached a backend");
        assert!(agreement.is_exact || !["hash", "lists", "store"].contains(&name.as_str()), "{name}");
    }
}

#[tokio::test]
async fn two_jitsis_stay_apart_in_the_instances_that_the_report_describes() {
    let mut site = Site::new();
    let adapted = site.adapt(&example("two")).await;
    let first = Imported::of(&adapted.text, site.directory(), &[]);
    assert!(first.report.contains("systemctl enable --now roompin-proxy@school-meet"), "{}", first.report);
    let (_, arguments) = first.report.split_once("repeat the import with: ").unwrap();
    let second = Imported::of(&adapted.text, site.directory(), &arguments.split(' ').take(2).collect::<Vec<_>>());
    let yaml = second.yaml.replace("127.0.0.1:8081", "@LISTEN@").replace("127.0.0.1:9091", "@ADMIN@");
    let second = TestProxy::start(&yaml).await;
    let _first = TestProxy::start(&first.yaml.replace("127.0.0.1:8081", &second.front().to_string())).await;
    let client = crate::support::proxy::client();
    for (host, backend) in [("school.example.org", "school_meet"), ("meet.example.org", "office")] {
        let mut shards = BTreeSet::new();
        for room in 0..20 {
            let url = format!("http://{}/http-bind?room=r{room}", adapted.listeners[0].address);
            let response = client.get(url).header("host", host).send().await.unwrap();
            assert_eq!(response.headers()[NAME_HEADER], backend);
            shards.insert(response.headers()["x-jitsi-shard"].to_str().unwrap().to_owned());
        }
        assert_eq!(shards.len(), 2, "{shards:?}");
    }
}

#[tokio::test]
async fn room_has_one_shard_in_every_tenant_if_haproxy_ignored_the_tenant() {
    let (mut site, stubs) = (Site::new(), [stub("a").await, stub("b").await, stub("c").await]);
    let servers: String = stubs.iter().map(|stub| format!("server {} {}\n", stub.name, stub.addr)).collect();
    let listen = site.reserve().to_string();
    let text = format!("listen web\nbind {listen}\nstick-table type string size 1k\nstick on urlp(room)\n{servers}");
    let proxy = TestProxy::start(&Imported::of(&text, site.directory(), &[]).yaml.replace(&listen, "@LISTEN@")).await;
    for room in 0..30 {
        let shard = proxy.get(&format!("/sales/http-bind?room=call{room}")).await.shard;
        for target in [format!("/room-size?room=call{room}&subdomain=sales"), format!("/http-bind?room=call{room}")] {
            assert_eq!(proxy.get(&target).await.shard.as_ref(), Some(shard.as_ref().unwrap()), "{target}");
        }
    }
}
