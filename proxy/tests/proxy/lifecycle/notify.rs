//! Notifications to systemd, with a socket of the test in its place.

use std::process::Command;

use tokio::{net::UnixDatagram, time::timeout};

use crate::support::{Process, TestProxy, wire::STEP_TIMEOUT};

async fn next_notification(socket: &UnixDatagram) -> String {
    let mut message = [0; 1024];
    let length = timeout(STEP_TIMEOUT, socket.recv(&mut message)).await.unwrap().unwrap();
    str::from_utf8(&message[..length]).unwrap().trim_end().to_owned()
}

#[tokio::test]
async fn systemd_is_notified_of_readiness_failure_and_shutdown() {
    let (mut proxy, _shard) = TestProxy::with_stub("").await;
    proxy.process.kill();
    let socket = UnixDatagram::bind(proxy.file("notify")).unwrap();
    let start = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
        command.arg("run").arg("--config").arg(proxy.file("roompin.yaml")).env("NOTIFY_SOCKET", proxy.file("notify"));
        Process::start("roompin-proxy", tempfile::tempdir().unwrap(), command)
    };

    let mut first = start();
    assert_eq!(next_notification(&socket).await, format!("READY=1\nSTATUS=serving\nMAINPID={}", first.id()));

    // The ports are in use.
    let _second = start();
    let failure = next_notification(&socket).await;
    assert!(failure.starts_with("STATUS=failed: ") && !failure.contains('\n'), "{failure}");

    first.terminate().await;
    assert_eq!(next_notification(&socket).await, "STOPPING=1");
}
