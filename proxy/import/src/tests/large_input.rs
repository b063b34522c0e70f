//! Runs the `import` command with input at and beyond its limits.

use std::process::ExitCode;

use clap::{Args, Command, FromArgMatches};

use super::*;
use crate::{command::Import, limits::*};

/// Imports `config`, in which `test.map` refers to `map`. Returns the configuration, if one was written, and the report.
fn run(config: &str, map: &str) -> (Option<Config>, String) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("haproxy.cfg");
    fs::write(&file, config).unwrap();
    fs::write(directory.path().join("test.map"), map).unwrap();
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let matches =
        Import::augment_args(Command::new("import")).get_matches_from(["import", "--quiet", file.to_str().unwrap()]);
    let result = command::run(&Import::from_arg_matches(&matches).unwrap(), &mut out, &mut err);
    assert_eq!(result.as_ref().ok(), (!out.is_empty()).then_some(&ExitCode::SUCCESS));
    let yaml = String::from_utf8(out).unwrap();
    let opened = yaml.replace("unconverted_access_rules", "#");
    let config = (!yaml.is_empty()).then(|| checked(&opened).config);
    (config, String::from_utf8(err).unwrap() + &result.err().unwrap_or_default())
}

#[track_caller]
fn assert_refused(config: &str, expected: &str) {
    let (config, report) = run(config, "");
    assert!(config.is_none() && report.contains(expected), "{report}");
}

fn lines(count: usize, line: impl Fn(usize) -> String) -> String {
    (0..count).map(|n| line(n) + "\n").collect()
}

fn ip(n: usize) -> String {
    format!("10.0.{}.{}", n / 250, n % 250 + 1)
}

const BACKEND: &str = "backend b\n  server s 10.0.0.1:80\n";

/// Returns a configuration that selects the backend `old` or `new` by looking up `sample` in `test.map`.
fn by_map(sample: &str) -> String {
    format!(
        "frontend f\n  use_backend %[{sample},map(test.map)]\nbackend old\n  server a 10.0.0.1:80\n\
         backend new\n  server b 10.0.0.2:80\n"
    )
}

#[test]
fn servers_are_imported_completely_or_refused_with_the_limit() {
    let fixed = |count| format!("backend b\n{}", lines(count, |n| format!("server s{n} {}:80", ip(n))));
    assert_eq!(run(&fixed(MAX_STATIC_SHARDS), "").0.unwrap().shards.fixed.len(), MAX_STATIC_SHARDS);
    for count in [4097, 30_000] {
        assert_refused(
            &fixed(count),
            &format!("{count} servers with an IP address (shards.static), and the limit is 4096"),
        );
    }
    let named = |count, nameservers| {
        let nameservers = lines(nameservers, |n| format!("nameserver n{n} {}:53", ip(n)));
        format!("resolvers r\n{nameservers}backend b\n{}", lines(count, |n| format!("server s{n} s{n}.example:80")))
    };
    assert_eq!(run(&named(MAX_DNS_SHARDS, MAX_NAMESERVERS), "").0.unwrap().shards.dns.len(), MAX_DNS_SHARDS);
    assert_refused(&named(257, 1), "257 servers with a DNS name (shards.dns), and the limit is 256");
    assert_refused(&named(1, 65), "65 name servers (shards.dns[].servers), and the limit is 64");
}

#[test]
fn other_lists_are_never_truncated_silently() {
    let binds = lines(65, |n| format!("bind :{}", 8000 + n));
    assert_refused(&format!("frontend f\n{binds}{BACKEND}"), "listen: has 65 items, at most 64");
    let imported = imported(&format!("frontend f\nbind :8000-8016\n{BACKEND}"), None, Path::new("/"));
    assert!(imported.notes[0].to_string().contains("ports beyond the limit of 16"), "{}", imported.notes[0]);
    let (_, report) = run(&format!("{BACKEND}{}", lines(18, |n| format!("stick on urlp(p{n})"))), "");
    assert!(report.contains("rooms.other_parameters: has 17 items, at most 16"), "{report}");
}

#[test]
fn tenants_are_imported_completely_or_reported_with_the_limit() {
    let tenants = |count| lines(count, |n| format!("tenant{n} old\nTENANT{n} new"));
    let (config, _) = run(&by_map("path,field(2,/)"), &tenants(MAX_TENANTS));
    let imported = &config.unwrap().rooms.prefer.tenants;
    assert_eq!((imported.len(), imported["tenant9999"].as_str()), (MAX_TENANTS, "old"));
    let (config, report) = run(&by_map("path,field(2,/)"), &tenants(40_000));
    assert!(config.unwrap().rooms.prefer.tenants.is_empty());
    assert!(report.contains("40000 tenants, and the limit of rooms.prefer.tenants is 10000"), "{report}");
}

#[test]
fn files_are_read_up_to_their_limit_and_errors_name_size_and_limit() {
    let padded =
        |text: &str, size: u64| format!("{}\n{text}", "#".repeat(usize::try_from(size).unwrap() - text.len() - 1));
    let (config, _) = run(&by_map("str(live)"), &padded("live new\nlive old\n", MAX_MAP_BYTES));
    assert_eq!(config.unwrap().rooms.prefer.release.as_ref().unwrap().as_str(), "new");
    let (_, report) = run(&by_map("str(live)"), &padded("live new\n", MAX_MAP_BYTES + 1));
    assert!(report.contains("test.map has 16777217 bytes, and the limit is 16 MiB"), "{report}");
    assert_refused(&padded(BACKEND, MAX_CONFIG_BYTES + 1), "haproxy.cfg: has 1048577 bytes, and the limit is 1 MiB");
}

#[test]
fn oversized_conditions_are_reported_with_the_limit() {
    let nested = |depth| format!("{}{BACKEND}{}", ".if 1\n".repeat(depth), ".endif\n".repeat(depth));
    assert!(run(&nested(MAX_IF_DEPTH), "").0.is_some());
    assert_refused(&nested(50_000), "haproxy.cfg:101: .if is nested deeper than the limit of 100 levels");
    let parenthesized = |count| format!(".if {}1{}\n{BACKEND}.endif\n", "(".repeat(count), ")".repeat(count));
    assert!(run(&parenthesized(MAX_PARENTHESES), "").0.is_some());
    assert_refused(&parenthesized(MAX_PARENTHESES + 1), "the limit of 64 opening parentheses");
}

#[test]
fn rules_are_converted_up_to_the_limit_of_routes() {
    let sites = |count| {
        let rules =
            lines(count, |n| format!("redirect location https://example.org/{n} if {{ hdr(host) h{n}.example }}"));
        format!("frontend f\nbind :80\n{rules}default_backend b\n{BACKEND}")
    };
    assert_eq!(run(&sites(MAX_ROUTES), "").0.unwrap().routes.len(), MAX_ROUTES);
    assert_refused(&sites(MAX_ROUTES + 1), "the limit is 1000 routes");
    let values = |prefix: &str| lines(5000, |n| format!("{prefix}{n}")).replace('\n', " ");
    let rule = format!("http-request deny if {{ hdr(host) {} }} {{ path {} }}", values("h"), values("/"));
    assert_refused(&format!("frontend f\nbind :80\n{rule}\n{BACKEND}"), "too many hosts, paths and networks");
}

#[test]
fn map_is_read_whole_or_its_line_ends_are_reported() {
    let whole = "not translated: a/b new";
    for (end, expected) in [("\n", whole), ("\r\n", whole), ("\r", "test.map has a carriage return")] {
        let (_, report) = run(&by_map("req.hdr(host)"), &["a.example new", "a/b new", ""].join(end));
        assert!(report.contains(expected), "{end:?}: {report}");
    }
}

#[test]
fn host_maps_are_converted_or_refused_with_the_limit() {
    let config = by_map("req.hdr(host)") + "frontend g\nbind :80\nuse_backend %[hdr(host),map(test.map)]\n";
    let hosts = |count| lines(count, |n| format!("h{n}.example new"));
    let (imported, report) = run(&config, &(hosts(300) + "a/b new\nh1.example:81 new\nh2.example:81 old\n"));
    assert!(imported.is_some() && report.contains("not translated: a/b new"), "{report}");
    assert!(report.contains("port in h2.example:81") && !report.contains("h1.example"), "{report}");
    let (imported, report) = run(&config, &hosts(MAX_MAP_HOSTS + 1));
    assert!(imported.is_none(), "{report}");
    assert!(report.contains("10001 entries in a map of host names, and the limit is 10000"), "{report}");
}
