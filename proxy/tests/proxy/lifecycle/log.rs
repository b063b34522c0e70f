//! Logging to a pipe that is never read.

use std::process::{Command, Stdio};

use crate::support::{TestProxy, stub, until};

/// Far more than the roughly 250 log lines that a pipe can buffer.
const REQUESTS: usize = 2_000;

#[tokio::test]
async fn blocked_log_does_not_block_requests() {
    let a = stub("a").await;
    let more = "log: {access: all}\n";
    let mut proxy = TestProxy::for_shards(&[("a", a.addr)], more).await;
    // Restart the proxy with its log going to a pipe.
    proxy.process.kill();
    let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
    command.arg("run").arg("--config").arg(proxy.file("roompin.yaml")).stderr(Stdio::piped());
    let mut process = command.spawn().unwrap();
    let ready = proxy.admin_url("/readyz");
    until("the proxy is ready", async || reqwest::get(&ready).await.is_ok_and(|response| response.status() == 200))
        .await;
    for _ in 0..REQUESTS {
        proxy.visit("standup").await;
    }
    assert_eq!(proxy.admin_request("GET", "/healthz").await.status, 200);
    process.kill().unwrap();
    process.wait().unwrap();
}

#[tokio::test]
async fn debug_messages_of_a_tunnel_name_its_client_and_room() {
    let (proxy, _shard) = TestProxy::with_stub("log: {level: 'info,proxy=debug', access: all}\n").await;
    drop(proxy.tunnel("board").await);

    proxy.until_logged(&["tunnel{client=127.0.0.1:", " room=", "tunnel closed"]).await;
    let access = proxy.until_logged(&["roompin_access", "to_shard_bytes"]).await;
    assert!(!access.contains("tunnel{"), "{access}");
}
