//! Tests of the configuration reader with whole files: errors, defaults, examples, documentation and limits.

mod examples;
mod limits;
mod spellings;

use std::{collections::BTreeSet, fmt::Write, fs, os::unix::fs::PermissionsExt, path::Path, time::Duration};

use tempfile::TempDir;
use testkit::{repository::assert_matches_golden_file, tls::pem};

use crate::{
    AccessLog, Advertise, Config, ConfigErrors, HttpProbe, Loaded, Peer, ProbeTiming, Probes, TcpProbe, defaults,
    hosts::HostError, secret,
};

const SHARD: &str = "shards: {static: [{name: a, address: '10.0.0.1:80'}]}\n";

/// Creates a directory with the files that the test configurations and `deploy/examples` refer to.
fn fixture_dir() -> TempDir {
    let fixture_dir = tempfile::tempdir().unwrap();
    let write = |name: &str, content: &[u8]| {
        let path = fixture_dir.path().join(name);
        fs::write(&path, content).unwrap();
        let mode = if name == "loose.token" { 0o644 } else { 0o600 };
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
    };
    for name in ["token", "admin.token", "loose.token", "room.key", "eab.key", "shard.key"] {
        write(name, b"0123456789abcdef0123456789abcdef\n");
    }
    write("mesh.key", b"x2H4gNOuGPQJdXbtlpLzCcnnRZ3zuXNJKAIL8iQY0yM=\n");
    write("mesh-old.key", b"8fd57c8ba8f0a0f31c1b60d8d4cbf34f35c1a0c6b95b0cf5ad2a4b7d70e1e6a9");
    write("assignment.key", b"HMAC=c2VjcmV0");
    write("site.credentials", b"user:password\n");
    write("empty.key", b"");
    write("blank.token", b" \n");
    write("words.key", b"correct horse battery staple");
    write("zero.key", "00".repeat(32).as_bytes());
    // The last byte is part of the key and must not be trimmed as a newline.
    let raw = (0..31).map(|n: u8| n.wrapping_mul(37).wrapping_add(130)).chain(*b"\n");
    write("raw.key", &raw.collect::<Vec<_>>());
    for name in ["tls", "other"] {
        let [chain, key] = pem(name, 2099);
        write(&format!("{name}.crt"), chain.as_bytes());
        write(&format!("{name}.key"), key.as_bytes());
        write("both.pem", (key + &chain).as_bytes());
    }
    write("denied.txt", b"# Scanners\r\n198.51.100.0/24\r\n\r\n2001:db8::1 # one host\r\n");
    write("banned.txt", b"spam*\nacme/standup\n");
    write("error.html", b"HTTP/1.0 503 Service Unavailable\r\nConnection: close\r\n\r\n<h1>Back soon</h1>\n");
    fs::create_dir(fixture_dir.path().join("certs")).unwrap();
    fs::copy(fixture_dir.path().join("both.pem"), fixture_dir.path().join("certs/both.pem")).unwrap();
    fs::create_dir(fixture_dir.path().join("empty")).unwrap();
    fs::create_dir(fixture_dir.path().join("unusable")).unwrap();
    write("unusable/notes.txt", b"Renew in May.");
    write("unusable/without-key.crt", pem("tls", 2099)[0].as_bytes());
    write("cut", b"-----BEGIN CERTIFICATE-----\nAAAA\n");
    write("junk", b"-----BEGIN CERTIFICATE-----\nanVuaw==\n-----END CERTIFICATE-----\n");
    fixture_dir
}

/// Returns the output of `roompin-proxy check` for a file: its errors, or else its warnings and the summary lines that
/// differ from those of a minimal configuration.
fn check_output(given: &str, fixture_dir: &Path) -> String {
    let baseline = with_shard("").config.summary().to_string();
    let shard = if given.contains("shards") { "" } else { SHARD };
    match Config::parse(&format!("{given}{shard}"), &fixture_dir.join("roompin.yaml")) {
        Err(errors) => errors.to_string(),
        Ok(Loaded { config, warnings, .. }) => {
            let summary = config.summary().to_string();
            let warnings = warnings.iter().map(|warning| format!("warning: {warning}"));
            let removed = baseline.lines().filter(|line| !summary.contains(line)).map(|line| format!("-{line}"));
            let added = summary.lines().filter(|line| !baseline.contains(line)).map(|line| format!("+{line}"));
            warnings.chain(["ok".into()]).chain(removed).chain(added).collect::<Vec<_>>().join("\n")
        }
    }
}

/// Checks a golden file. Each block has a configuration, followed by the expected output in lines that start with `> `.
fn check_golden_file(file: &Path, fixture_dir: &Path, check_output: impl Fn(&str) -> String) {
    let text = fs::read_to_string(file).unwrap();
    let all = text.split("\n\n").map(|block| {
        let given = block.lines().filter(|line| !line.starts_with("> "));
        let given: String = given.map(|line| format!("{line}\n")).collect();
        let check_output = check_output(&given).replace(&format!("{}/", fixture_dir.display()), "");
        given + &check_output.lines().map(|line| format!("> {line}\n")).collect::<String>()
    });
    assert_matches_golden_file(&all.collect::<Vec<_>>().join("\n"), file);
}

#[test]
fn check_output_matches_golden_files() {
    let fixture_dir = fixture_dir();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/expected")).unwrap() {
        check_golden_file(&entry.unwrap().path(), fixture_dir.path(), |given| check_output(given, fixture_dir.path()));
    }
}

/// In `tests/reload.txt`, the reloaded configuration follows the `---` line.
#[test]
fn reload_rejects_only_changes_that_need_a_restart() {
    let fixture_dir = fixture_dir();
    let load =
        |text: &str| Config::parse(&format!("{SHARD}{text}"), &fixture_dir.path().join("roompin.yaml")).expect(text);
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/reload.txt");
    check_golden_file(&file, fixture_dir.path(), |given| {
        let (old, new) = given.split_once("---\n").unwrap();
        load(old).config.reload_refusals(&load(new).config).join("\n")
    });
}

fn parse(text: &str) -> Result<Loaded, ConfigErrors> {
    Config::parse(text, Path::new("roompin.yaml"))
}

/// Parses a configuration that consists of one shard and the lines of `text`.
fn with_shard(text: &str) -> Loaded {
    parse(&format!("{SHARD}{text}")).expect("a valid configuration")
}

fn errors(text: &str) -> String {
    parse(text).expect_err("an invalid configuration").to_string()
}

#[test]
fn minimal_file_gets_the_defaults() {
    let Loaded { config, warnings, .. } = with_shard("");
    assert_eq!(config, Config { shards: config.shards.clone(), ..Config::default() });
    assert_eq!((config.shards.fixed[0].weight, warnings), (100, vec![]));
    let Probes { tcp, http, agent, .. } = config.probes;
    let http = http.unwrap();
    assert_eq!((tcp, http.path.as_str(), http.may_lack, agent), (Some(TcpProbe::default()), "/http-bind", true, None));
}

#[test]
fn ipv4_wildcard_matches_dual_stack_listener() {
    for listen in ["", "listen: '[::]:8080'\n"] {
        let front = "front: {accept_proxy: '0.0.0.0:8080', trusted_proxies: 10.0.0.1}";
        let config = with_shard(&format!("{listen}{front}")).config;
        assert_eq!((&config.front.accept_proxy, config.listen), (&vec![defaults::LISTEN], vec![defaults::LISTEN]));
    }
}

#[test]
fn all_documented_value_formats_are_accepted() {
    let config = with_shard(
        "listen: '[::1]:0'\nrooms: {ttl: 90000ms, max_pins: 5_000}\nfront: {head_max_bytes: 2048, trusted_proxies: \
         10.1.2.3}\ntunnels: {buffer_max_bytes: 32KiB, idle: 1d}\nshutdown: {drain_delay: 0}\nlog: {access: off}\n\
         probes: {http: {expect: [200, 301-302], host: 'meet.example.org:8443', interval: 500ms}}\n",
    )
    .config;
    assert_eq!(config.listen, ["[::1]:0".parse().unwrap()]);
    assert_eq!((config.rooms.ttl, config.rooms.max_pins), (Duration::from_secs(90), 5000));
    assert_eq!((config.front.head_max_bytes, config.tunnels.buffer_max_bytes), (2048, 32 << 10));
    assert_eq!(config.front.trusted_proxies, ["10.1.2.3/32".parse().unwrap()]);
    assert_eq!((config.tunnels.idle, config.shutdown.drain_delay), (Duration::from_secs(86_400), Duration::ZERO));
    assert_eq!(config.log.access, AccessLog::Off);
    let half = Duration::from_millis(500);
    let timing = ProbeTiming { interval: half, timeout: half, fast: false, ..ProbeTiming::default() };
    let host = Some("meet.example.org:8443".into());
    let expect = vec![(200, 200), (301, 302)];
    assert_eq!(config.probes.http, Some(HttpProbe { timing, host, expect, ..HttpProbe::default() }));
}

/// Covers a byte order mark, UTF-16, CRLF line endings and trailing blank lines.
#[test]
fn encoding_and_line_endings_do_not_affect_parsing() {
    let fixture_dir = fixture_dir();
    let file = |name: &str| fixture_dir.path().join(name);
    let text = "admin: {address: '0.0.0.0:9090', token_file: token}\ncluster: {peers: [a:1], key_file: mesh.key}\n\
                listen: 0.0.0.0:8443\ntls: {listen: 0.0.0.0:8443, certificates: [{chain: tls.crt, key: tls.key}]}\n";
    fs::write(file("roompin.yaml"), format!("{SHARD}{text}")).unwrap();
    let read = || {
        let config = Config::load(&file("roompin.yaml")).unwrap().config;
        let key = secret::read_mesh_key(&file("mesh.key")).unwrap();
        (config, secret::read_token(&file("token")).unwrap(), key)
    };
    let before = read();
    for utf16 in [false, true] {
        for name in ["roompin.yaml", "token", "mesh.key", "tls.crt", "tls.key"] {
            let text = common::text::decode(&fs::read(file(name)).unwrap()).unwrap().replace("\r\n", "\n");
            let text = format!("\u{feff}{}\r\n\r\n", text.trim_end().replace('\n', "\r\n"));
            let wide = || text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            fs::write(file(name), if utf16 { wide() } else { text.clone().into_bytes() }).unwrap();
        }
        assert!(read() == before, "UTF-16: {utf16}");
    }
}

#[test]
fn tenant_names_are_normalised() {
    let prefer =
        with_shard("rooms: {prefer: {tenants: {Acme: r1, 'a%2Fb': r2, /c/: '007', x/d: r3}}}").config.rooms.prefer;
    let tenants: BTreeSet<_> = prefer.tenants.iter().map(|(name, release)| (name.as_str(), release.as_str())).collect();
    assert_eq!(tenants.into_iter().collect::<Vec<_>>(), [("acme", "r1"), ("b", "r2"), ("c", "007"), ("d", "r3")]);
}

#[test]
fn peer_and_advertise_formats_are_parsed() {
    for (text, expected) in [
        ("[2001:db8::1]:1", Ok(Peer::Address("[2001:db8::1]:1".parse().unwrap()))),
        ("a.b.:65535", Ok(Peer::Name { host: "a.b.".into(), port: 65535 })),
        ("a", Err(HostError::NoPort)),
        ("a:0", Err(HostError::NoPort)),
        (":1", Err(HostError::NotAPeer)),
        ("a:b:1", Err(HostError::NotAPeer)),
    ] {
        assert_eq!(text.parse::<Peer>(), expected, "{text}");
    }
    let advertise = |text: &str| text.parse::<Advertise>();
    assert_eq!(advertise("::1").unwrap(), Advertise { ip: "::1".parse().unwrap(), port: None });
    assert_eq!(advertise("10.0.0.1:5").unwrap().to_string(), "10.0.0.1:5");
    assert_eq!(advertise("10.0.0.1:0"), Err(HostError::NoPort));
}

#[test]
fn expired_certificate_causes_a_warning() {
    let fixture_dir = fixture_dir();
    let [chain, key] = pem("old", 2020);
    fs::write(fixture_dir.path().join("both.pem"), chain + &key).unwrap();
    let tls = "listen: 0.0.0.0:8443\ntls: {listen: 0.0.0.0:8443, certificates: [{chain: both.pem, key: both.pem}]}\n";
    let output = check_output(tls, fixture_dir.path());
    let output = output.lines().next().unwrap();
    assert!(output.contains("tls.certificates[0].chain: ") && output.ends_with("days ago"), "{output}");
}

#[test]
fn file_over_1_mib_is_rejected_before_parsing() {
    let fixture_dir = tempfile::tempdir().unwrap();
    let file = fixture_dir.path().join("big.yaml");
    let fits = format!("{SHARD}#{}", "x".repeat(super::MAX_FILE_BYTES - SHARD.len() - 1));
    fs::write(&file, &fits).unwrap();
    assert!(Config::load(&file).is_ok());
    fs::write(&file, fits.clone() + "x").unwrap();
    let expected = format!("{}: larger than 1MiB", file.display());
    assert_eq!(Config::load(&file).unwrap_err().to_string(), expected);
    assert_eq!(errors(&(fits + "x")), "roompin.yaml:1:1: larger than 1MiB");
}

#[test]
fn error_names_the_unreadable_file() {
    let fixture_dir = tempfile::tempdir().unwrap();
    let message = |path: &Path| Config::load(path).unwrap_err().to_string();
    assert!(
        message(&fixture_dir.path().join("none.yaml")).ends_with("none.yaml: No such file or directory (os error 2)")
    );
    assert!(message(fixture_dir.path()).ends_with(": is a directory, not a file"));
}

#[test]
fn output_is_truncated_after_100_errors() {
    let mut text = String::new();
    for n in 0..150 {
        writeln!(text, "nonsense{n}: 1").unwrap();
    }
    let got = errors(&text);
    assert_eq!(got.lines().count(), 101);
    assert!(got.ends_with("roompin.yaml: and 51 more"), "{got}");
}

#[test]
fn configuration_for_another_machine_is_checked_without_its_files() {
    let errors =
        |text: &str| crate::check_without_files(text).0.into_iter().map(|error| error.field).collect::<Vec<_>>();
    assert_eq!(errors(include_str!("../../../deploy/examples/full.yaml")), [""; 0]);
    assert_eq!(
        errors(&format!("{SHARD}rooms: {{key_file: /missing, tll: 20m}}\nfront: {{deny_file: /etc/passwd}}")),
        ["rooms.tll"]
    );
}
