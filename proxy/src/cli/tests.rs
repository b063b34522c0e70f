use std::{cell::Cell, fs, os::unix::fs::PermissionsExt};

use clap::CommandFactory;
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

use super::*;

struct CliOutput {
    code: ExitCode,
    out: String,
    err: String,
    served: Option<Start>,
}

fn roompin(args: &[&str]) -> CliOutput {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let served = Cell::new(None);
    let serve = |start: Start| {
        let succeeds = start.path.file_name() != Some("taken.yaml".as_ref());
        served.set(Some(start));
        if succeeds { ExitCode::SUCCESS } else { ExitCode::from(EXIT_UNAVAILABLE) }
    };
    let args = std::iter::once("roompin-proxy").chain(args.iter().copied()).map(OsString::from);
    let code = dispatch(args, &mut out, &mut err, serve);
    let text = |bytes| String::from_utf8(bytes).unwrap();
    CliOutput { code, out: text(out), err: text(err), served: served.into_inner() }
}

fn file(content: &str) -> (tempfile::TempDir, String) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("roompin.yaml");
    fs::write(&path, content).unwrap();
    let path = path.to_str().unwrap().to_owned();
    (directory, path)
}

const GOOD: &str = "shards: {static: [{name: alpha, address: '10.0.0.1:80'}]}\nprobes: {tcp: off}\n";

#[test]
fn check_prints_a_summary_of_a_valid_file() {
    let (_directory, path) = file(GOOD);
    let outcome = roompin(&["check", "--config", &path]);
    assert_eq!(outcome.code, ExitCode::SUCCESS);
    assert!(outcome.out.starts_with(&format!("{path}: ok\n")), "{}", outcome.out);
    assert!(outcome.out.contains("shard    alpha at 10.0.0.1:80; weight 100, ready\n"), "{}", outcome.out);
    let warning = format!("{path}:2:9: probes: tcp and http are off");
    assert!(outcome.err.starts_with(&warning) && outcome.err.ends_with(" (warning)\n"), "{}", outcome.err);
    assert_eq!(outcome.served, None);
}

#[test]
fn check_and_run_exit_with_64_for_an_invalid_file() {
    let (_directory, path) = file("threads: x\nlisten: y\n");
    for command in ["check", "run"] {
        let outcome = roompin(&[command, "-c", &path]);
        assert_eq!(outcome.code, ExitCode::from(EXIT_USAGE));
        assert!(outcome.err.contains(&format!("\n{path}:2:9: listen: ")), "{}", outcome.err);
        assert!(outcome.err.ends_with("\n3 errors\n"), "{}", outcome.err);
        assert_eq!((outcome.out.as_str(), outcome.served), ("", None));
    }
}

#[test]
fn run_serves_the_configuration_or_exits_with_69() {
    let (directory, path) = file(GOOD);
    let taken = directory.path().join("taken.yaml");
    fs::copy(&path, &taken).unwrap();
    assert_eq!(roompin(&["run", "--config", taken.to_str().unwrap()]).code, ExitCode::from(EXIT_UNAVAILABLE));
    let outcome = roompin(&["run", "--config", &path]);
    assert_eq!(outcome.code, ExitCode::SUCCESS);
    let start = outcome.served.unwrap();
    assert_eq!(start.path, Path::new(&path));
    assert_eq!(start.config, Config::load(Path::new(&path)).unwrap().config);
}

#[test]
fn command_line_is_consistent_and_help_is_complete() {
    Cli::command().debug_assert();
    let help = Cli::command().render_long_help().to_string();
    for word in ["check roompin.yaml", "reload", "SIGHUP", "SIGTERM", "64", "docs/reference/configuration.md"] {
        assert!(help.contains(word), "{word} is missing from\n{help}");
    }
    assert_eq!(roompin(&["--help"]).code, ExitCode::SUCCESS);
    assert_eq!(roompin(&["--version"]).code, ExitCode::SUCCESS);
    assert_eq!(roompin(&["serve"]).code, ExitCode::from(EXIT_USAGE));
    assert_eq!(roompin(&[]).code, ExitCode::from(EXIT_USAGE));
}

#[test]
fn run_takes_the_address_to_advertise_and_check_does_not() {
    let (_directory, path) = file(GOOD);
    let advertise = |text: &str| roompin(&["run", "--config", &path, "--advertise", text]);
    let start = advertise("10.1.2.3:7947").served.expect("served");
    assert_eq!(start.advertise, Some("10.1.2.3:7947".parse().unwrap()));
    assert!(advertise("0.0.0.0").served.is_none());
    assert!(roompin(&["check", "--config", &path, "--advertise", "10.1.2.3"]).served.is_none());
}

#[test]
fn examples_are_not_wrapped_on_a_terminal_of_80_columns() {
    let cli = Cli::command();
    for command in cli.get_subcommands().chain([&cli]) {
        let help = command.clone().term_width(80).render_long_help().to_string();
        let examples = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        assert!(help.contains(&examples), "{help}");
    }
}

#[test]
fn file_is_an_argument_or_an_option() {
    let (_directory, path) = file(GOOD);
    assert_eq!(roompin(&["check", &path]).out, roompin(&["check", "--config", &path]).out);
    assert_eq!(roompin(&["run", &path]).served.unwrap().path, Path::new(&path));
    assert_eq!(roompin(&["check", &path, "--config", &path]).code, ExitCode::from(EXIT_USAGE));
}

#[test]
fn check_mentions_systemd_only_for_absent_settings() {
    for off in ["upgrade: off\nsnapshot: off", "upgrade: {socket: off}\nsnapshot: {path: off}"] {
        let (_directory, path) = file(&format!("{GOOD}{off}"));
        let out = roompin(&["check", &path]).out;
        assert!(out.contains("upgrade  off") && out.contains("in memory only") && !out.contains("systemd"), "{out}");
    }
}

#[test]
fn unreadable_snapshot_fails_the_check_and_the_start() {
    let test = || {
        // Root can read any file. Capabilities belong to a thread, so other tests keep theirs.
        let mut sets = capabilities(None).unwrap();
        sets.effective = CapabilitySet::empty();
        set_capabilities(None, sets).unwrap();

        for name in ["pins", "pins.overrides"] {
            let (directory, path) = file(&format!("{GOOD}snapshot: {{path: pins}}\n"));
            let stored = directory.path().join(name);
            fs::write(&stored, "").unwrap();
            assert!(roompin(&["run", "--config", &path]).served.is_some());

            fs::set_permissions(&stored, fs::Permissions::from_mode(0o000)).unwrap();
            for command in ["check", "run"] {
                let outcome = roompin(&[command, "--config", &path]);

                assert_eq!(outcome.code, ExitCode::from(EXIT_USAGE), "{command} {name}");
                assert!(outcome.err.contains(&format!("{name}: Permission denied")), "{}", outcome.err);
                assert!(outcome.served.is_none() && outcome.out.is_empty());
            }
        }
    };

    std::thread::spawn(test).join().unwrap();
}
