//! `parity.md` and `CONTRIBUTING.md` cite a test for each guarantee that they list. These
//! tests check that the cited tests exist, and also those that `.ci/test/invariant-tests` names.

use std::collections::BTreeSet;

use serde_json::Value;
use testkit::repository::{find, read};

/// Returns the names of all functions in the workspace.
fn functions() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for text in find("", "rs").iter().map(read) {
        names.extend(text.split("fn ").skip(1).filter_map(|rest| rest.split(['(', '<']).next()).map(str::to_owned));
    }
    names
}

/// Returns the names of all test vectors.
fn vectors() -> BTreeSet<String> {
    let files = find("controller/plan/tests/vectors", "json");
    let vectors = files.iter().flat_map(|path| serde_json::from_str::<Vec<Value>>(&read(path)).unwrap());
    vectors.map(|vector| vector["name"].as_str().unwrap().to_owned()).collect()
}

/// Returns the pieces of text that are enclosed in a pair of `mark` characters.
fn between(text: &str, mark: char) -> impl Iterator<Item = &str> {
    text.split(mark).skip(1).step_by(2)
}

#[test]
fn tests_cited_in_testing_doc_exist() {
    let document = read("CONTRIBUTING.md");
    let (_, table) = document.split_once("| promise | shown by |").unwrap();
    let (table, _) = table.split_once("\n\n").unwrap();
    let named: BTreeSet<_> = between(table, '`').map(str::to_owned).collect();
    let functions = functions();
    let missing: Vec<_> = named.difference(&functions).collect();
    assert!(!named.is_empty() && missing.is_empty(), "CONTRIBUTING.md cites unknown tests: {missing:?}");
}

/// A name that matches no test would silently leave the merge gate.
#[test]
fn tests_of_the_merge_gate_exist() {
    let list = read(".ci/test/invariant-tests");
    let named: Vec<_> = list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    let suite: String = find("controller/tests/controller", "rs").iter().map(read).collect();

    let missing: Vec<_> = named.iter().filter(|name| !suite.contains(&format!("fn {name}("))).collect();
    assert!(!named.is_empty() && missing.is_empty(), ".ci/test/invariant-tests names unknown tests: {missing:?}");
}

#[test]
fn tests_cited_in_parity_doc_exist() {
    let document = read("controller/plan/tests/vectors/parity.md");
    let (functions, vectors) = (functions(), vectors());
    let (mut errors, mut rows) = (Vec::new(), 0);
    for (number, line) in document.lines().enumerate().map(|(number, line)| (number + 1, line)) {
        let cells: Vec<&str> = line.trim().trim_matches('|').split('|').map(str::trim).collect();
        let is_row = line.starts_with('|') && cells.len() == 4 && !line.contains("---") && cells[3] != "test";
        if !is_row {
            continue;
        }
        rows += 1;
        let tests = cells[3];
        for name in between(tests, '`') {
            if !functions.contains(name) {
                errors.push(format!("{number}: there is no test {name}"));
            }
        }
        for name in between(tests, '"') {
            // A leading ellipsis, as in "…, downwards", abbreviates the start of the previous name.
            let exists = match name.strip_prefix('…') {
                Some(end) => vectors.iter().any(|one| one.ends_with(end)),
                None => vectors.contains(name),
            };
            if !exists {
                errors.push(format!("{number}: there is no vector \"{name}\""));
            }
        }
    }
    assert!(rows > 0, "parity.md has no table with a column of tests");
    assert!(errors.is_empty(), "parity.md:\n{}", errors.join("\n"));
}
