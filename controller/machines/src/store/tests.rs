//! Tests of the state directory.

use super::*;
use crate::testing::definition;

fn group(name: &str) -> StoredGroup {
    StoredGroup::new(definition(name, "custom", 1), false)
}

#[test]
fn any_group_name_gets_a_file_of_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(directory.path()).unwrap();
    let long = "ü".repeat(63);
    let mut names = ["eu-west_1.a", "..", ".", "../lock", "a/b", "a%2Fb", "A b", "-rf"].map(str::to_owned).to_vec();
    names.extend([format!("{long}a"), format!("{long}b")]);
    for name in &names {
        store.save(&group(name)).unwrap();
    }
    let contents = store.load().unwrap();
    let mut loaded: Vec<_> = contents.groups.into_iter().map(|group| group.definition.name).collect();
    loaded.sort();
    names.sort();
    assert_eq!((loaded, contents.damaged), (names, BTreeMap::new()));
    assert_eq!(file_name("eu-west_1.a"), "eu-west_1.a.json");
}

#[test]
fn error_of_a_damaged_file_names_the_field_and_line() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(directory.path()).unwrap();
    store.save(&group("a")).unwrap();
    let path = store.path("a");
    let valid = fs::read_to_string(&path).unwrap();
    let line = valid.lines().position(|line| line.contains("\"machines\"")).unwrap() + 1;
    for (text, expected) in [
        (valid.replace("\"machines\": {}", "\"machines\": 7"), format!("expected a map at line {line} column")),
        (valid.replace("\"machines\": {}", "\"machines\": 7"), "a.json: state.machines: ".to_owned()),
        (valid.replace("\"machines\"", "\"machine\""), "missing field `machines`".to_owned()),
        (valid.replace("\"format\": 1", "\"format\": 2"), "the file has format 2".to_owned()),
        (valid.replace("\"name\": \"a\"", "\"name\": \"b\""), "must be named b.json".to_owned()),
        (valid[..valid.len() / 2].to_owned(), "EOF while parsing".to_owned()),
        (String::new(), "at line 1".to_owned()),
    ] {
        fs::write(&path, text).unwrap();
        let contents = store.load().unwrap();
        assert!(contents.groups.is_empty() && contents.damaged["a.json"].contains(&expected), "{contents:?}");
    }
    fs::write(&path, format!("\u{feff}{}", valid.replace('\n', "\r\n"))).unwrap();
    assert_eq!(store.load().unwrap().groups, [group("a")]);
}

#[test]
fn import_keeps_other_files() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::open(directory.path()).unwrap();
    fs::write(directory.path().join("groups/a.json.bak"), "backup").unwrap();
    store.import(&[group("a")]).unwrap();
    assert_eq!(store.load().unwrap().groups, [group("a")]);
    assert_eq!(fs::read_to_string(directory.path().join("groups.1/a.json.bak")).unwrap(), "backup");
}

/// A later release must still read the files of this one.
#[test]
fn file_of_format_1_is_read() {
    let text = include_str!("../../../tests/data/machines/format-1.json");
    let group: StoredGroup = parse(text.as_bytes()).unwrap();
    assert_eq!(serde_json::to_value(group).unwrap(), serde_json::from_str::<serde_json::Value>(text).unwrap());
}
