//! Tests that the load subcommands detect a proxy that splits rooms.

use std::{fs, net::SocketAddr, process::Command};

use serde_json::Value;
use testkit::stub::StubShard;

use super::{LOADTEST, output_text, run};

/// Runs a command with `--json`, and returns its exit code and parsed output.
async fn json(line: String) -> (Option<i32>, Value) {
    let output = tokio::task::spawn_blocking(move || run(&format!("{line} --json"), &[])).await.unwrap();
    let value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{error}: {}", output_text(&output)));
    (output.status.code(), value)
}

async fn stub(name: &str) -> StubShard {
    StubShard::start(name, SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn split_rooms_fail_run() {
    let (a, b, dir) = (stub("a").await, stub("b").await, tempfile::tempdir().unwrap());
    let free = || std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap().local_addr().unwrap();
    let (proxy, admin, config) = (free(), free(), dir.path().join("config"));
    let shards = format!("[{{ name: a, address: \"{}\" }}, {{ name: b, address: \"{}\" }}]", a.addr, b.addr);
    let text = format!("listen: [\"{proxy}\"]\nshards: {{ static: {shards} }}\nadmin: {{ address: \"{admin}\" }}\n");
    fs::write(&config, text).unwrap();
    let mut process = Command::new(LOADTEST).args(["random-proxy", "run", "--config"]).arg(config).spawn().unwrap();
    while tokio::net::TcpStream::connect(admin).await.is_err() {
        assert!(process.try_wait().unwrap().is_none());
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }

    let (code, run) = json(format!("conferences --target {} --rooms 30 --by websocket", a.addr)).await;
    assert_eq!((code, &run["splits"], &run["disconnects"]), (Some(0), &0.into(), &0.into()), "{run}");
    let (code, run) = json(format!("requests --target {} --rate 1000 --warm-up 10ms --max 100", a.addr)).await;
    assert_eq!((code, &run["wrong_shard"]), (Some(0), &0.into()), "{run}");

    let line = format!("conferences --target {proxy} --rooms 60 --seed 3");
    let (code, run) = json(line.clone()).await;
    assert_eq!((code, &run["rooms"], &run["errors"]), (Some(1), &60.into(), &0.into()), "{run}");
    assert!(run["splits"].as_u64() > Some(5), "{run}");
    assert_eq!(json(format!("{line} --allow-splits")).await.0, Some(0));
    let (code, run) = json(format!("requests --target {proxy} --warm-up 10ms --max 1000")).await;
    assert!(code == Some(1) && run["wrong_shard"].as_u64() > Some(0), "{run}");
    process.kill().unwrap();
    process.wait().unwrap();
}
