//! Follows the steps that `import` prints for an HAProxy that balances by a hash and has no stick table.

use std::{fs, net::SocketAddr, process::Command};

use super::{Imported, site::Site, until_ctl_haproxy};
use crate::support::{
    Process, TestProxy, Tunnel, haproxy, require, stub,
    wire::{Wire, get},
};

const CONFERENCES: usize = 100;

/// Sends the keep-alive request of a client in each conference, and returns the shards that responded.
async fn shards_of_conferences(front: SocketAddr) -> Vec<String> {
    let (mut wire, mut shards) = (Wire::connect(front).await, Vec::new());
    for room in 0..CONFERENCES {
        shards.push(wire.request(get(&format!("/_unlock?room=call{room}"))).await.stub().to_owned());
    }
    shards
}

/// Applies the first step of the report to HAProxy's configuration.
fn add_printed_lines(text: &str, report: &str) -> String {
    let step = report.lines().skip_while(|line| !line.contains("1. Append")).skip(1);
    let (mut text, mut section) = (text.to_owned(), None);
    for line in step.map(str::trim).take_while(|line| !line.starts_with("2. ")) {
        match (line.strip_prefix("Add to the section '"), &section) {
            (Some(name), _) => section = Some(name.replace("':", "\n")),
            (None, Some(header)) => text = text.replace(&format!("\n{header}"), &format!("\n{header}{line}\n")),
            (None, None) => text += &format!("{line}\n"),
        }
    }
    text
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy: make test-all"]
async fn printed_steps_split_none_of_100_conferences() {
    let (mut site, stubs) = (Site::new(), [stub("a").await, stub("b").await, stub("c").await]);
    let front = site.reserve();
    let servers: String = stubs.iter().map(|stub| format!("server {} {}\n", stub.name, stub.addr)).collect();
    let text = format!(
        "defaults\nmode http\ntimeout connect 30s\ntimeout client 5m\ntimeout server 5m\n\
         frontend web\nbind {front}\ndefault_backend shards\n\
         backend shards\nbalance url_param room\nhash-type consistent\n{servers}"
    );
    let mut old = haproxy("haproxy", front, |_| text.clone()).await;
    let (mut participants, mut before) = (Vec::new(), Vec::new());
    for room in 0..CONFERENCES {
        let mut tunnel = Tunnel::open(front, &format!("/xmpp-websocket?room=call{room}")).await;
        before.push(tunnel.shard_name().await);
        participants.push(tunnel);
    }

    // Without the steps, many conferences would be split.
    let imported = Imported::of(&text, site.directory(), &[]);
    assert_eq!(imported.decisions().len(), 1, "{}", imported.report);
    let on_free_port = |yaml: &str| yaml.replace(&front.to_string(), "@LISTEN@");
    let unprepared = TestProxy::start(&on_free_port(&imported.yaml)).await;
    let placed = shards_of_conferences(unprepared.front()).await;
    assert!(placed.iter().zip(&before).filter(|(new, old)| new != old).count() > 20);

    // Steps 1 and 2. The old process keeps the WebSockets, and one round of keep-alive requests stands for the wait.
    let mut text = add_printed_lines(&text, &imported.report);
    for printed in ["127.0.0.1:1024", "127.0.0.1:1025"] {
        text = text.replace(printed, &site.reserve().to_string());
    }
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("haproxy.cfg"), &text).unwrap();
    let mut command = Command::new(require("haproxy", "haproxy"));
    command.args(["-db", "-f", "haproxy.cfg", "-sf", &old.id().to_string()]);
    let mut reloaded = Process::start("reloaded haproxy", directory, command);
    reloaded.ready(async || old.log().contains("Proxy web stopped")).await;
    assert_eq!(shards_of_conferences(front).await, before);

    // Steps 3 and 4.
    let (_, arguments) = imported.report.split_once("Repeat the import with: ").unwrap();
    let joined = Imported::of(&text, site.directory(), &arguments.split_whitespace().take(2).collect::<Vec<_>>());
    assert_eq!(joined.decisions(), [0; 0], "{}", joined.report);
    let service = "snapshot: on\nshutdown: {drain_delay: 0s, drain_window: 0s}\n";
    let mut proxy = TestProxy::start(&format!("{service}{}", on_free_port(&joined.yaml))).await;
    until_ctl_haproxy(&proxy, "it is safe to switch").await;
    for participant in &mut participants {
        assert!(participant.is_open().await);
    }

    // Step 5. Participants reconnect in another order than the one in which their rooms were placed.
    old.kill();
    reloaded.kill();
    proxy.write(&format!("{service}{}", joined.yaml.split_once("haproxy:\n").unwrap().0));
    proxy.process.terminate().await;
    proxy.restart().await;
    for room in (0..CONFERENCES).rev() {
        let mut tunnel = Tunnel::open(front, &format!("/xmpp-websocket?room=call{room}")).await;
        assert_eq!(tunnel.shard_name().await, before[room], "call{room}");
    }
}
