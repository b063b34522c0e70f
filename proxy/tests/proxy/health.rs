//! The meeting check and the findings, as `ctl status` shows them.

mod advice;
mod alarms;
mod audit;
mod benchmark;
mod busy;
mod differences;
mod failover;
mod init;
mod joins;
mod meetings;
mod new_site;
mod pair;
mod process;
mod replicas;
mod shard;
mod site_access;
mod survival;
mod upgrade;

use tokio::process::Command;

use crate::support::{poll_until, proxy::TestProxy};

/// Returns the exit code and the output of a command for a running proxy.
pub(crate) async fn run(proxy: &TestProxy, command: &str) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"))
        .args(command.split(' '))
        .env("ROOMPIN_ADMIN", proxy.admin().to_string())
        .output()
        .await
        .unwrap();

    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Waits until `ctl status` has this exit code and prints this text.
async fn until_status(proxy: &TestProxy, code: i32, text: &str) {
    let status = async || {
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        run(proxy, "ctl status").await
    };
    poll_until(text, status, |(actual, output)| *actual == code && output.contains(text)).await;
}
