//! Runs the attempts of `abuse` to exhaust a resource against the proxy.

use std::process::Command;

use super::{LOADTEST, output_text, proxy};

/// The user namespace lets the test run without root.
#[test]
fn calls_continue_while_200_addresses_exhaust_memory_and_files() {
    let output = Command::new("unshare")
        .args(["--user", "--map-root-user", LOADTEST])
        .args("abuse --exhaust downloads,files --addresses 200 --exhaust-duration 8s --proxy".split(' '))
        .arg(proxy())
        .output()
        .unwrap();
    let text = output_text(&output);
    assert!(output.status.success() && text.matches("survived").count() == 2, "{text}");
}
