//! `upgrade --if-needed`, which `systemctl reload` runs, and the restart of a single proxy.

use std::{fs, os::unix::fs::symlink, time::Duration};

use tokio::process::Command;

use super::upgrades::{UPGRADE_SOCKET, Upgrades, generation};
use crate::support::{TestProxy, proxy::config_for_shards, stub, until};

const BINARY: &str = env!("CARGO_BIN_EXE_roompin-proxy");

#[tokio::test]
async fn process_is_replaced_only_for_a_fixed_setting_or_another_binary() {
    let (shard, directory, mut upgrades) = (stub("s1").await, tempfile::tempdir().unwrap(), Upgrades::default());
    let config = |more: &str| config_for_shards(&[("s1", shard.addr)], &format!("{UPGRADE_SOCKET}{more}\n"));
    let program = directory.path().join("roompin-proxy");
    symlink(BINARY, &program).unwrap();
    let mut proxy = TestProxy::launch_binary(&program, &config(""));
    proxy.ready().await;
    let apply = async |more: &str| {
        proxy.write(&config(more));
        let output = Command::new(BINARY)
            .args(["upgrade", "--if-needed"])
            .arg(proxy.file("roompin.yaml"))
            .output()
            .await
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    };

    apply("rooms: {banned: spam}").await;
    assert_eq!((proxy.get("/spam").await.status, generation(&proxy).await), (403, 0.0));

    apply("threads: 1").await;
    upgrades.started(&proxy).await;

    fs::remove_file(&program).unwrap();
    // A copy that this process wrote could still be open in the child process of another test.
    assert!(Command::new("cp").arg(BINARY).arg(&program).status().await.unwrap().success());
    apply("threads: 1").await;
    upgrades.started(&proxy).await;
    proxy.metric_reaches("roompin_upgrade_generation", 2.0).await;
}

/// The default window of a replica would keep the port closed for 23 s.
#[tokio::test]
async fn single_proxy_exits_without_waiting_for_tunnels_or_long_polls() {
    let (mut proxy, shard) = TestProxy::with_stub("shutdown: {drain_delay: 0s}\n").await;
    let (mut tunnels, mut poll) = ([proxy.tunnel("a").await, proxy.tunnel("b").await], proxy.connect().await);
    poll.send("POST /http-bind?room=a&hold=60 HTTP/1.1\r\nHost: meet\r\nContent-Length: 0\r\n\r\n").await;
    until("the poll to arrive", async || shard.hits() == 3).await;
    proxy.process.signal("TERM");
    assert!(proxy.process.wait(Duration::from_secs(9)).await.success());
    for tunnel in &mut tunnels {
        tunnel.closes_with(1012).await;
    }
}
