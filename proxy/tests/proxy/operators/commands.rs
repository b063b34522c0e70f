//! Runs the commands in the documentation verbatim: every fenced block that follows `<!-- run: NAME -->`. All blocks of
//! a page run in one shell in a temporary directory, with only this build's binaries added to `PATH`.

use std::{env, fs, os::unix::fs::PermissionsExt, path::Path, process::Command, time::Duration};

use testkit::repository::file;

use crate::{
    media::namespace::map_root_user,
    support::{Process, require},
};

/// Returns the name and text of each block that is marked to run.
fn blocks(text: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for part in text.split("<!-- run: ").skip(1) {
        let (name, rest) = part.split_once(" -->\n").expect("a marker ends with -->");
        let body =
            rest.strip_prefix("```sh\n").unwrap_or_else(|| panic!("{name}: the marker must be followed by ```sh"));
        let (block, _) = body.split_once("\n```").unwrap_or_else(|| panic!("{name}: the code block is not closed"));
        found.push((name.to_owned(), block.to_owned()));
    }
    found
}

/// A stand-in for `cargo`. The binaries are already built, and rebuilding them in a temporary directory would take ten
/// minutes.
const CARGO_SHIM: &str = r#"#!/bin/sh
case "$1" in
  build) exit 0 ;;
  *) echo "cargo $1 is not in the docs' test" >&2; exit 1 ;;
esac
"#;

/// Runs a page's blocks and returns the output, in which each block is preceded by its name.
async fn run(page: &str, limit: Duration) -> String {
    let blocks = blocks(&fs::read_to_string(file(page)).unwrap());
    assert!(blocks.len() > 2, "{page}: {blocks:?}");
    let directory = tempfile::tempdir().unwrap();
    let programs = Path::new(env!("CARGO_BIN_EXE_roompin-proxy")).parent().unwrap();
    assert!(
        programs.join("roompin-loadtest").exists(),
        "roompin-loadtest is not built: run the tests of the whole workspace"
    );
    let shims = directory.path().join("shims");
    fs::create_dir(&shims).unwrap();
    fs::write(shims.join("cargo"), CARGO_SHIM).unwrap();
    fs::set_permissions(shims.join("cargo"), fs::Permissions::from_mode(0o755)).unwrap();
    for name in ["Makefile", ".ci"] {
        std::os::unix::fs::symlink(file(name), directory.path().join(name)).unwrap();
    }
    fs::create_dir(directory.path().join("target")).unwrap();
    std::os::unix::fs::symlink(programs, directory.path().join("target/debug")).unwrap();
    // The script runs in its own network namespace, because the documented ports may be in use on this machine. The
    // trap stops its background jobs.
    let mut script =
        "set -euo pipefail\nip link set lo up\ntrap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n".to_owned();
    for (name, block) in &blocks {
        script += &format!("echo '== {name}'\n{block}\n");
    }
    script += "echo '== all done'\n";
    fs::write(directory.path().join("commands.sh"), script).unwrap();
    let (unshare, path) = (require("unshare", "util-linux"), env::var("PATH").unwrap());
    require("jq", "jq");
    let path = format!("{}:{}:{path}", shims.display(), programs.display());
    let mut command = Command::new(&unshare);
    // Use new network and PID namespaces, so that all child processes terminate with the shell.
    command.args(map_root_user()).args("--net --pid --fork --kill-child --mount-proc bash commands.sh".split(' '));
    command.env_clear().env("PATH", &path).env("HOME", directory.path());
    let mut process = Process::start("the commands", directory, command);
    let status = process.wait(limit).await;
    let log = process.log();
    assert!(status.success() && log.ends_with("== all done\n"), "{page}: {status}\n{log}");
    log
}

#[tokio::test]
#[ignore = "needs user namespaces: make test-all"]
async fn quick_start_commands_work_as_written() {
    let log = run("docs/quick-start.md", Duration::from_secs(90)).await;
    assert!(log.contains(r#""splits":0,"errors":0}"#), "{log}");
    let shard = log.lines().find_map(|line| line.to_lowercase().strip_prefix("x-jitsi-shard: ").map(str::to_owned));
    let shard = shard.expect("the response names its shard");
    assert!(log.contains(&format!("\"{}\"", shard.trim())), "{log}");
    assert!(log.contains(" and shard-"), "{log}");
}

#[tokio::test]
#[ignore = "needs user namespaces: make test-all"]
async fn drill_commands_work_as_written() {
    let log = run("docs/reference/drills.md", Duration::from_secs(90)).await;
    for what in ["keys changed", "nobody moved"] {
        assert!(log.contains(what), "{what}\n{log}");
    }
}

#[test]
fn only_marked_blocks_are_run() {
    let text = "```sh\nrm -r x\n```\n<!-- run: a -->\n```sh\ntrue\nfalse\n```\ntext\n";
    assert_eq!(blocks(text), [("a".to_owned(), "true\nfalse".to_owned())]);
}
