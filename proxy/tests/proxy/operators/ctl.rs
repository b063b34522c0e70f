//! Tests the text and JSON output of `roompin-proxy ctl` against running proxies.

use std::{
    io::{BufRead, BufReader},
    net::SocketAddr,
    process::{Command, Stdio},
};

use serde_json::{Value, json};

use crate::support::{TestProxy, Tunnel, cluster::TestCluster, stub, until};

/// Builds a `ctl` command for the given admin address.
fn ctl(admin: SocketAddr, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
    for variable in ["ROOMPIN_ADMIN", "ROOMPIN_TOKEN", "ROOMPIN_TOKEN_FILE"] {
        command.env_remove(variable);
    }
    command.args(["ctl", "--address", &admin.to_string()]).args(args).stdin(Stdio::null());
    command
}

/// Runs `ctl` and returns its stdout. Asserts that it succeeds and prints nothing to stderr.
pub(crate) fn ctl_text(admin: SocketAddr, args: &[&str]) -> String {
    let output = ctl(admin, args).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && stderr.is_empty(), "{args:?}: {} {stderr}", output.status);
    String::from_utf8(output.stdout).unwrap()
}

/// Runs `ctl --json` and parses each output line.
fn ctl_json(admin: SocketAddr, args: &[&str]) -> Vec<Value> {
    let text = ctl_text(admin, &[&["--json"], args].concat());
    text.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))).collect()
}

/// Returns the value that follows `title` in the output of `explain`.
fn line<'t>(text: &'t str, title: &str) -> &'t str {
    let found = text.lines().find_map(|line| line.strip_prefix(title).filter(|rest| rest.starts_with(' ')));
    found.unwrap_or_else(|| panic!("{title} is not in\n{text}")).trim_start()
}

/// Starts a proxy whose admin API shows room names.
async fn proxy(shards: &[(&str, SocketAddr)]) -> TestProxy {
    TestProxy::for_shards(shards, "admin: {address: \"@ADMIN@\", room_names: true}\n").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_are_found_explained_and_evacuated() {
    let (a, b) = (stub("a").await, stub("b").await);
    let proxy = proxy(&[("a", a.addr), ("b", b.addr)]).await;
    let admin = proxy.admin();
    let mut tunnel = Tunnel::open(proxy.front(), "/acme/xmpp-websocket?room=StandUp").await;
    let at = tunnel.shard_name().await;
    proxy.visit("retro").await;
    let found = ctl_json(admin, &["rooms", "--search", "ACME/Stand%55p"]);
    let [room] = &found[..] else { panic!("{found:?}") };
    assert_eq!((&room["name"], &room["shard"]), (&json!("acme/standup"), &json!(at)));
    let shown = ctl_text(admin, &["rooms", "--search", "stand"]);
    let lines: Vec<Vec<_>> = shown.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(lines[0], ["KEY", "SHARD", "TUNNELS", "AGE", "IDLE", "EXPIRES", "NAME"]);
    let [key, shard, "1", _, _, "in-use", "acme/standup"] = lines[1][..] else { panic!("{shown}") };
    assert!(room["key"] == key && shard == at && lines.len() == 2, "{shown}");
    ctl_text(admin, &["drain", &at]);
    let text = ctl_text(admin, &["explain", "https://meet.example/Acme/standup?jwt=x"]);
    assert_eq!((line(&text, "room"), line(&text, "key")), ("acme/standup", key));
    assert_eq!(line(&text, "reason"), format!("pinned to {at}, which is draining: it stays until it ends"));
    ctl_text(admin, &["evacuate", &at]);
    assert_eq!(tunnel.closed().await.0, Some(1012));
    assert_ne!(proxy.get("/acme/http-bind?room=standup").await.shard.unwrap(), at);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_are_listed_and_followed() {
    let a = stub("a").await;
    let proxy = proxy(&[("a", a.addr)]).await;
    let admin = proxy.admin();
    // The proxy is ready before it records this event.
    until("the start is recorded", async || proxy.admin_request("GET", "/v1/events").await.body.contains("is serving"))
        .await;
    let mut follow = ctl(admin, &["events", "--follow"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut following = BufReader::new(follow.stdout.take().unwrap()).lines();
    ctl_text(admin, &["drain", "a"]);
    ctl_text(admin, &["ready", "a"]);
    let text = ctl_text(admin, &["events"]);
    let shown: Vec<_> = text.lines().collect();
    let events = ctl_json(admin, &["events"]);
    assert_eq!(shown.len(), events.len());
    let version = env!("CARGO_PKG_VERSION");
    let expected = [
        ("shard", "info", "a was added".to_owned()),
        ("proxy", "good", format!("this proxy, version {version}, is serving")),
        ("order", "info", "an operator requested drain for a".to_owned()),
        ("order", "info", "an operator requested ready for a".to_owned()),
    ];
    for (about, weight, text) in &expected {
        let at = events.iter().position(|event| event["text"] == text.as_str());
        let at = at.unwrap_or_else(|| panic!("{text} is not in {events:?}"));
        assert_eq!((&events[at]["about"], &events[at]["weight"]), (&json!(about), &json!(weight)));
        let (time, rest) = shown[at].split_once("  ").unwrap();
        let (category, severity) = (about.replace("order", "admin"), weight.replace("good", "ok"));
        assert_eq!(rest, format!("{category:<6} {severity:<5}  {text}"));
        assert!(time.len() == 9 && time.ends_with('Z') && time.matches(':').count() == 2, "{time}");
    }
    let ids: Vec<_> = events.iter().map(|event| event["id"].as_u64().unwrap()).collect();
    assert!(ids.is_sorted_by(|one, two| one < two), "{ids:?}");
    // `--follow` prints each event exactly once, as it happens. If an event is missing, the test hangs until it times
    // out.
    let followed: Vec<_> = following.by_ref().take(shown.len()).map(Result::unwrap).collect();
    assert_eq!(followed, shown);
    ctl_text(admin, &["drain", "a"]);
    let next = following.find(|line| line.as_ref().unwrap().contains("an operator requested"));
    assert!(next.unwrap().unwrap().ends_with("admin  info   an operator requested drain for a"));
    follow.kill().unwrap();
    follow.wait().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_replicas_report_the_same_owner() {
    let cluster = TestCluster::of(2, 2).await;
    let admins: Vec<_> = cluster.replicas.iter().map(|replica| replica.proxy.admin()).collect();
    let mut own = 0;
    for n in 0..4 {
        let room = format!("room{n}");
        let args = ["explain", &room];
        let owners: Vec<_> = admins.iter().map(|admin| ctl_json(*admin, &args)[0]["owner"].clone()).collect();
        assert_eq!(owners[0]["id"], owners[1]["id"], "{owners:?}");
        assert_eq!(owners.iter().filter(|owner| owner["own"] == true).count(), 1, "{owners:?}");
        for (admin, owner) in admins.iter().zip(&owners) {
            let own_suffix = if owner["own"] == true { " (this replica)" } else { "" };
            let at = format!("{} at {}{own_suffix}", owner["id"].as_str().unwrap(), owner["address"].as_str().unwrap());
            assert_eq!(line(&ctl_text(*admin, &args), "owner"), at);
            own += usize::from(!own_suffix.is_empty());
        }
    }
    assert_eq!(own, 4);
    let members = ctl_text(admins[0], &["members"]);
    assert!(
        members.starts_with("REPLICA") && members.lines().count() == 3 && members.contains("this replica"),
        "{members}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_find_the_configuration_through_the_environment() {
    let (proxy, _shard) = TestProxy::with_stub("").await;
    std::fs::write(proxy.file("token"), "0123456789abcdef").unwrap();
    let file = proxy.file("roompin.yaml");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace("admin: {", "admin: {token_file: token, ")).unwrap();
    assert!(proxy.send_sighup().await);
    let run = |args: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
        let output = command.env_clear().env("ROOMPIN_CONFIG", &file).args(args).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(run(&["check"]).ends_with("systemd  enables by default: upgrade\n"));
    let shards = proxy.json("/v1/shards").await;
    let name = shards["shards"][0]["name"].as_str().unwrap();
    let table = run(&["ctl", "weight", name, "50"]);
    assert_eq!(line(&table, name).split_whitespace().nth(3), Some("50"), "{table}");
    assert_eq!(proxy.shard(name).await["weight"], 5000);
}

#[tokio::test]
#[ignore = "needs script from util-linux: make test-all"]
async fn terminal_is_asked_only_about_a_change_that_can_succeed() {
    let proxy = TestProxy::start("shards: {static: [{name: a, address: '127.0.0.1:9'}]}").await;

    for (action, expected, asks) in [("drain", "gets no new rooms", true), ("evacuate", "no other shard", false)] {
        // `script` provides the terminal, whose input ends without an answer.
        let mut terminal = Command::new("script");
        terminal.args(["--quiet", "--return", "--command", &format!("\"$PROXY\" ctl {action} a"), "/dev/null"]);
        terminal.env("PROXY", env!("CARGO_BIN_EXE_roompin-proxy")).env("ROOMPIN_ADMIN", proxy.admin().to_string());
        let output = terminal.stdin(Stdio::null()).output().unwrap();

        let screen = String::from_utf8_lossy(&output.stdout);
        assert!(screen.contains(expected), "{output:?}");
        assert_eq!((output.status.code(), screen.contains("[y/N]")), (Some(1), asks), "{screen}");
    }
    assert!(proxy.shard("a").await["operator"].is_null());
}

#[tokio::test(flavor = "multi_thread")]
async fn room_is_recognised_in_a_link_or_a_jid() {
    let (proxy, _shard) = TestProxy::with_stub("jitsi: {domain: meet.example}\n").await;

    for (text, room) in [
        ("Meet.example/Team", "team"),
        ("https://meet.example/Team/", "team"),
        ("meet.example/acme/Team#config.a=1", "acme/team"),
        ("team@conference.meet.example/focus", "team"),
        ("team@conference.acme.meet.example", "acme/team"),
        ("%5Bacme%5Dteam%40muc.meet.jitsi", "acme/team"),
        ("acme.org/team", "acme.org/team"),
    ] {
        assert_eq!(line(&ctl_text(proxy.admin(), &["explain", text]), "room"), room, "{text}");
    }
}
