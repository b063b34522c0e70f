//! Imports HAProxy configurations and compares the results with golden files.

mod access;
mod decisions;
mod formats;
mod generated;
mod joining;
mod large_input;
mod meetings;
mod route_settings;
mod shared_port;

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use clap::Parser;
use proxy_config::{Config, Loaded};

use super::*;
use crate::{limits::FileError, verdict::LineVerdict};

/// The maps, lists and error pages that the examples refer to.
const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/tests/files");

/// Creates a directory of PEM files in HAProxy's format: the chain followed by its key.
fn certificates() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    for name in ["one", "two"] {
        let file = directory.path().join(format!("{name}.pem"));
        fs::write(&file, testkit::tls::pem(name, 2099).concat()).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    }
    directory
}

fn imported(text: &str, join: Option<&str>, certificates: &Path) -> Imported {
    let environment = |name: &str| match name {
        "HOSTNAME" => Some("haproxy-0".to_owned()),
        "MY_POD_IP" => Some("10.0.0.5".to_owned()),
        "OTHER_HOSTNAME" => Some("haproxy-1".to_owned()),
        "OTHER_IP" => Some("10.0.0.6".to_owned()),
        "CERTIFICATES" => Some(certificates.display().to_string()),
        "FILES" => Some(FILES.to_owned()),
        _ => None,
    };
    let output_path = Path::new("roompin.yaml");
    let context = ImportContext {
        environment: &environment,
        read: &|name| fs::read_to_string(name).map_err(|_| FileError::Unreadable),
        output_path,
        domain: None,
        locate: &|name| Path::new(name).exists().then(|| name.into()),
        resolve: &|_| vec![[10, 0, 1, 1].into(), [10, 0, 1, 2].into()],
    };
    import(&[text], "haproxy.cfg", join, Selection::Automatic, &context).unwrap()
}

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    import: command::Import,
}

/// Loads a printed result beside the key that it names.
fn checked(yaml: &str) -> Loaded {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("room.key"), Key::Room.generate().unwrap()).unwrap();
    Config::parse(yaml, &directory.path().join("roompin.yaml")).unwrap()
}

/// Runs the command with `--quiet` on a file that holds `text`. Returns the result and the report, or the error.
fn run(text: impl AsRef<[u8]>, arguments: &[&str]) -> Result<(String, String), String> {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("haproxy.cfg");
    fs::write(&file, text).unwrap();

    let cli = Cli::parse_from([&["import", "--quiet", file.to_str().unwrap()], arguments].concat());
    let (mut out, mut err) = (Vec::new(), Vec::new());
    _ = command::run(&cli.import, &mut out, &mut err)?;
    Ok((String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap()))
}

/// Asserts that the output contains `result`, and that the only decision contains `expected`. If `expected` is empty,
/// there must be no decision.
#[track_caller]
fn assert_import(text: &str, certificates: &Path, result: &str, expected: &str) {
    let Imported { yaml, notes, refused, .. } = imported(text, None, certificates);
    let decisions = notes.iter().filter(|note| note.verdict.needs_decision());
    let decisions: Vec<_> = decisions.map(ToString::to_string).chain(refused).collect();
    assert_eq!(decisions.len(), usize::from(!expected.is_empty()), "{text}\n{decisions:#?}");
    assert!(decisions.concat().contains(expected), "{text}\n{decisions:#?}");
    assert!(yaml.as_ref().is_some_and(|yaml| yaml.contains(result)), "{text}\n{yaml:?}");
}

/// Each `tests/NAME.cfg` has a golden file `NAME.yaml` with the converted configuration, followed by the report.
#[test]
fn imports_match_their_golden_files() {
    let directory = certificates();
    let mut seen = 0;
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests")).unwrap() {
        let file = entry.unwrap().path();
        if file.extension().is_none_or(|extension| extension != "cfg") {
            continue;
        }
        let text = fs::read_to_string(&file).unwrap();
        let join = text.lines().find_map(|line| line.strip_prefix("# join "));
        let imported = imported(&text, join, directory.path());
        let yaml = imported.yaml.expect("there are shards");
        Config::parse(&yaml, Path::new("roompin.yaml")).unwrap_or_else(|errors| panic!("{errors}\n{yaml}"));
        let notes = imported.notes.iter().map(|note| note.to_string().replace('\n', "\n#") + "\n");
        let all = yaml + "\n" + &notes.map(|note| format!("# {note}")).collect::<String>();
        let all = all.replace(&directory.path().display().to_string(), "/certificates").replace(FILES, "/files");
        testkit::repository::assert_matches_golden_file(&all, &file.with_extension("yaml"));
        seen += 1;
    }
    assert!(seen >= 16, "{seen}");
}

/// Imports a minimal configuration with `lines` added to its frontend.
fn config(lines: &str) -> Config {
    let text = format!("frontend web\n  bind *:80\n{lines}\n  default_backend b\nbackend b\n  server s 10.0.0.1:80\n");
    let yaml = imported(&text, None, Path::new("/")).yaml.expect("there is a shard");
    Config::parse(&yaml, Path::new("roompin.yaml")).unwrap().config
}

/// A word that no translator consumes makes any line a decision, unless the whole line has no effect.
#[test]
fn an_extra_word_makes_a_translated_line_a_decision() {
    let directory = certificates();
    let text = include_str!("tests/edge.cfg");
    let notes = imported(text, None, directory.path()).notes;
    assert!(!notes.iter().any(|note| note.verdict.needs_decision()), "{notes:#?}");
    // The arguments of these lines are a table and a condition, or a log format.
    let is_open = |note: &&Note| note.text.starts_with("stick on") || note.text == "option httplog";
    let carried = notes.iter().filter(|note| matches!(note.verdict, LineVerdict::Carried(_)) && !is_open(note));
    assert!(carried.clone().count() > 25);
    for note in carried {
        let lines =
            (1..).zip(text.lines()).map(|(n, line)| format!("{line}{}\n", if n == note.line { " x" } else { "" }));
        let notes = imported(&lines.collect::<String>(), None, directory.path()).notes;
        let changed = notes.iter().find(|other| other.line == note.line).unwrap();
        assert!(changed.verdict.needs_decision(), "{changed}");
    }
}

#[test]
fn text_from_the_input_stays_text() {
    let text = r#"a: "b", {c} [d] #e &f *g !h | \n ä"#;
    let config = config(&format!("http-request return content-type text/plain string '{text}' if {{ path /a,b: }}"));
    let proxy_config::RouteAction::Respond(response) = &config.routes[0].action else { panic!("{config:?}") };
    assert_eq!((&response.body[..], config.routes[0].exact_paths[0].as_str()), (text.as_bytes(), "/a,b:"));
}

#[test]
fn timing_of_checks_keeps_the_default_http_check() {
    for options in ["check inter 5s", "agent-check agent-port 6060 agent-inter 3s"] {
        let yaml = imported(&format!("backend b\n server s 10.0.0.1:80 {options}\n"), None, Path::new("/")).yaml;
        let probes = Config::parse(&yaml.unwrap(), Path::new("roompin.yaml")).unwrap().config.probes;
        let http = probes.http.unwrap();
        assert!(probes.tcp.is_some() && http.may_lack && http.path == "/http-bind", "{options}");
    }
}

/// A section inherits its mode from `defaults` unless it sets its own.
#[test]
fn only_http_backends_become_shards() {
    for section in [
        "defaults\n  mode tcp\nbackend b\n  mode http\n",
        "defaults web\n  mode http\ndefaults raw\n  mode tcp\nbackend b from web\n",
        "backend b\n  mode http\n",
    ] {
        let text = format!("{section}  server s 10.0.0.1:80\nbackend turn\n  server turn1 10.0.0.9:5349\n");
        let yaml = imported(&text, None, Path::new("/")).yaml.expect("there is a shard");
        assert!(yaml.contains("10.0.0.1:80") && !yaml.contains("10.0.0.9"), "{text}\n{yaml}");
    }
}

/// `shards.tls` applies to all shards, so it cannot represent both a verified and an unverified server.
#[test]
fn first_server_determines_shard_tls() {
    let text =
        "backend b\n  server a 10.0.0.1:443 ssl verify none\n  server b 10.0.0.2:443 ssl verify required check\n";
    let imported = imported(text, None, Path::new("/"));
    assert!(imported.notes[1].to_string().contains("have the first server's values"), "{}", imported.notes[1]);
    let config = Config::parse(&imported.yaml.unwrap(), Path::new("roompin.yaml")).unwrap().config;
    assert!(!config.shards.tls.unwrap().verify);
}

#[test]
fn invalid_names_for_joining_become_decisions() {
    let text = |table: &str, peer: &str| {
        format!(
            "backend a\nserver a 10.0.0.1:80\nstick on urlp(room) table {table}\nserver b 127.0.0.1:1 id a weight a\n\
             defaults {table}\n\
             stick-table type string size a expire a peers a\npeers a\nserver {peer} 10.0.0.a:a\n"
        )
    };
    for (table, peer, join) in [("ß", "a", "roompin-1"), ("t", "ß", "roompin-1"), ("t", "a", "a: [\nß")] {
        let imported = imported(&text(table, peer), Some(join), Path::new("/"));
        let config = Config::parse(&imported.yaml.unwrap(), Path::new("roompin.yaml")).unwrap().config;
        assert!(config.haproxy.is_none() && config.shards.fixed.len() == 2, "{table} {peer} {join}");
        let reasons = imported.notes.iter().map(ToString::to_string).chain(imported.refused).collect::<String>();
        assert!(reasons.contains("visible ASCII"), "{reasons}");
    }
}

/// A common stick table or backup server does not join two Jitsis, and neither does a condition that routes lack.
#[test]
fn two_jitsis_never_share_shards() {
    for rule in ["b if { hdr(host) b.example.org }", "b if { hdr_beg(host) b. }", "%[req.hdr(host),map(/missing)]"] {
        let backend = |name: &str, n: u8| {
            format!(
                "backend {name}\nstick on urlp(room) table f\nserver s{n} 10.0.0.{n}:80\nserver x 10.0.0.9:80 backup\n"
            )
        };
        let text = format!(
            "frontend f\nbind :80\nstick-table type string size 1k\nuse_backend {rule}\n\
             default_backend a\n{}{}",
            backend("b", 2),
            backend("a", 1)
        );
        let Imported { yaml, notes, .. } = imported(&text, None, Path::new("/"));
        assert!(yaml.is_some_and(|yaml| yaml.contains("10.0.0.1:80") && !yaml.contains("10.0.0.2")), "{rule}");
        let explains = |note: &Note| note.verdict.needs_decision() && note.to_string().contains("roompin-proxy@b");
        assert!(notes.iter().any(explains), "{notes:#?}");
    }
}

#[test]
fn result_that_cannot_be_printed_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("haproxy.cfg");
    fs::write(&file, "listen jitsi\nmode http\nbind :80\nbalance url_param room\nserver a 192.0.2.1:80\n").unwrap();

    let cli = Cli::parse_from(["import", file.to_str().unwrap()]);
    let (mut full_disk, mut err) = (&mut [0; 10][..], Vec::new());
    assert_eq!(command::run(&cli.import, &mut full_disk, &mut err), Ok(73.into()));
    assert!(String::from_utf8(err).unwrap().contains("stdout: "));
}
