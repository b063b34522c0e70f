//! Checks that the manual and all examples match the configuration reader.

use std::{collections::BTreeSet, path::Path};

use testkit::repository::{assert_matches_golden_file, examples, read, released, root, uncommented};

use super::{
    super::{
        Config, DnsRecord, DnsSource, Shards,
        load::{check_without_files, read_source},
        manual::Manual,
        report::Report,
    },
    fixture_dir,
};

fn full() -> String {
    std::fs::read_to_string(root().join("deploy/examples/full.yaml")).unwrap()
}

#[test]
fn every_example_passes_without_a_warning() {
    let directory = fixture_dir();
    let mut seen = 0;
    for entry in std::fs::read_dir(root().join("deploy/examples")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "yaml") {
            let copy = directory.path().join(path.file_name().unwrap());
            std::fs::copy(&path, &copy).unwrap();
            let loaded = Config::load(&copy).unwrap_or_else(|errors| panic!("{errors}"));
            assert_eq!(loaded.warnings, [], "{}", path.display());
            seen += 1;
        }
    }
    assert!(seen >= 3, "only {seen} examples found");
}

#[test]
fn examples_in_the_manual_are_valid() {
    for (example, page) in examples("proxy") {
        let (errors, _) = check_without_files(&example);
        assert_eq!(errors, [], "{}", page.display());
    }
}

#[test]
fn full_example_matches_the_defaults() {
    let config = Config::parse(&full(), Path::new("full.yaml")).unwrap().config;
    let record = DnsRecord::Srv { service: "_http._tcp.web.jitsi.svc.cluster.local".into() };
    let dns = DnsSource { record, ..DnsSource::default() };
    let shards = Shards { fixed: Vec::new(), dns: vec![dns], ..Shards::default() };
    assert_eq!(config, Config { shards, ..Config::default() });
}

#[test]
fn commented_out_fields_of_full_example_are_valid() {
    let directory = fixture_dir();
    let file = directory.path().join("full.yaml");
    let loaded = Config::parse(&uncommented(&full()), &file).unwrap_or_else(|errors| panic!("{errors}"));
    assert_eq!(loaded.warnings, []);
    let text = format!("{:#?}\n", loaded.config).replace(&format!("{}/", directory.path().display()), "");
    assert_matches_golden_file(&text, &root().join("proxy/config/src/tests/full.txt"));
}

/// Returns every valid field path, by recording the fields requested from a file that has every section.
fn known_fields() -> BTreeSet<String> {
    let directory = fixture_dir();
    let report = Report::default();
    read_source(&uncommented(&full()), &directory.path().join("full.yaml"), &report).unwrap();
    report.known()
}

#[test]
fn example_and_docs_list_exactly_the_known_fields() {
    let documented: BTreeSet<String> = Manual::of_file().paths().into_iter().map(|(path, _)| path).collect();
    let (known_fields, example) = (known_fields(), full());
    assert!(known_fields.len() > 60, "{known_fields:?}");
    for path in &known_fields {
        let name = path.rsplit('.').next().unwrap();
        assert!(example.contains(&format!("{name}:")), "full.yaml does not mention {path}");
    }
    let missing: Vec<_> = known_fields.difference(&documented).collect();
    assert!(missing.is_empty(), "read, but not declared: {missing:?}");
    let stale: Vec<_> = documented.difference(&known_fields).collect();
    assert!(stale.is_empty(), "declared, but never read: {stale:?}");
}

#[test]
fn examples_of_earlier_releases_are_accepted() {
    let directory = fixture_dir();
    for path in released("full.yaml") {
        for text in [read(&path), uncommented(&read(&path))] {
            Config::parse(&text, &directory.path().join("full.yaml"))
                .unwrap_or_else(|errors| panic!("{}: {errors}", path.display()));
        }
    }
}
