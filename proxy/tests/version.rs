//! The program's version. This target also makes `--test proxy` build the program for the suite of that name.

use std::process::Command;

#[test]
fn program_prints_the_workspace_version() {
    let output = Command::new(env!("CARGO_BIN_EXE_roompin-proxy")).arg("--version").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);

    assert!(text.starts_with(concat!("roompin-proxy ", env!("CARGO_PKG_VERSION"))), "{text}");
}
