//! Error output and exit code when the proxy cannot start, and defaults from its environment. The rest of the command
//! line is tested in `src/cli/tests.rs`.

use std::{fs, net::TcpListener, process::Command};

#[test]
fn port_in_use_is_logged_and_exits_with_69() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    let directory = tempfile::tempdir().unwrap();
    let [file, pins] = ["roompin.yaml", "pins"].map(|name| directory.path().join(name));
    // A second proxy that is accidentally started with the files of a running proxy must not modify those files.
    fs::write(&pins, "not a snapshot").unwrap();
    for [listen, admin] in [[taken.as_str(), "127.0.0.1:0"], ["127.0.0.1:0", &taken]] {
        let shards = "shards: {static: [{name: a, address: \"127.0.0.1:9\"}]}\nsnapshot: {path: pins}";
        fs::write(&file, format!("listen: \"{listen}\"\nadmin: {{address: \"{admin}\"}}\n{shards}\n")).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
        let output = command.args(["run", "--config"]).arg(&file).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(69), "{stderr}");
        let named = |line: &str| line.contains(&taken) && line.contains("ERROR") && line.contains("in use");
        assert!(stderr.lines().any(named), "{stderr}");
        assert_eq!(fs::read(&pins).unwrap(), b"not a snapshot", "{stderr}");
    }
}

#[test]
fn sections_without_a_path_use_the_directories_of_systemd() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("roompin.yaml");
    let shards = "shards: {static: [{name: a, address: \"127.0.0.1:9\"}]}";
    fs::write(&file, format!("{shards}\nsnapshot: {{interval: 5s}}\nupgrade: on\n")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
    command.args(["check", "--config"]).arg(&file);
    let output = command.env("STATE_DIRECTORY", "/state").env("RUNTIME_DIRECTORY", "/runtime").output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(stdout.contains("/state/pins every 5s") && stdout.contains("/runtime/upgrade.sock"), "{output:?}");

    let by_hand = command.env_remove("STATE_DIRECTORY").output().unwrap();
    assert!(String::from_utf8_lossy(&by_hand.stdout).contains("pins in its StateDirectory"), "{by_hand:?}");
}

#[test]
fn bash_completes_subcommands_and_options() {
    let script = r#"source <("$0" completions bash)
        COMP_WORDS=(roompin-proxy "$@") COMP_CWORD=$#
        $(complete -p roompin-proxy | grep -oP -- '-F \K\S+') roompin-proxy "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"
        echo "${COMPREPLY[*]}""#;

    for (typed, expected) in
        [("ct", "ctl"), ("ctl sta", "status"), ("init --ac", "--acme"), ("ctl status --wa", "--wait")]
    {
        let mut bash = Command::new("bash");
        let output =
            bash.args(["-c", script, env!("CARGO_BIN_EXE_roompin-proxy")]).args(typed.split(' ')).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), expected, "{typed}: {output:?}");
    }
}

#[test]
fn command_without_ctl_names_the_right_one() {
    for (typed, expected) in [("status", "'ctl status'"), ("undrain", "'ctl ready'"), ("chek", "'check'")] {
        let output = Command::new(env!("CARGO_BIN_EXE_roompin-proxy")).arg(typed).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{output:?}");
    }
}
