//! Tests for the limits of the audit log.
#![allow(clippy::unwrap_used, reason = "a test")]

use super::*;

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + seconds).unwrap()
}

fn launched(seconds: i64, name: &str) -> Item {
    Item { at: at(seconds), entry: Entry::Launched { instances: vec![name.to_owned()], count: 1, desired: 2 } }
}

#[test]
fn log_is_limited_by_count_and_age() {
    let ring: Vec<_> = (0..500).map(|n| launched(n, "a")).collect();
    let kept: Vec<Item> = serde_json::from_str(&serialize_within_limits(ring, at(500), BYTES)).unwrap();
    assert_eq!((kept.len(), kept[0].at, kept[LIMIT - 1].at), (LIMIT, at(300), at(499)));
    let old = vec![launched(0, "old"), launched(48 * 3600, "edge"), launched(48 * 3600 + 1, "new")];
    let kept: Vec<Item> = serde_json::from_str(&serialize_within_limits(old, at(48 * 3600 + 1), BYTES)).unwrap();
    assert_eq!(kept.len(), 2);
}

#[test]
fn large_items_evict_older_items() {
    let long = "x".repeat(4000);
    let ring: Vec<_> = (0..150).map(|n| launched(n, &long)).collect();
    let text = serialize_within_limits(ring, at(150), BYTES);
    let kept: Vec<Item> = serde_json::from_str(&text).unwrap();
    assert!(text.len() <= BYTES && kept.len() > 40, "{} bytes, {} items", text.len(), kept.len());
    assert_eq!(kept.last().unwrap().at, at(149));
    let huge = vec![launched(0, &"x".repeat(BYTES))];
    assert_eq!(serialize_within_limits(huge, at(0), BYTES), "[]");
    let data = BTreeMap::from([("jvb".to_owned(), "x".repeat(BYTES)), ("jibri".to_owned(), "x".repeat(BYTES))]);
    assert_eq!(available_bytes(&data, GroupKind::Jvb), BYTES / 4);
    assert!(available_bytes(&BTreeMap::new(), GroupKind::Jvb) == BYTES);
}

#[test]
fn invalid_json_is_treated_as_empty_log() {
    assert_eq!(parse(Some(&"no json".to_owned())), []);
    assert_eq!(parse(None), []);
    let ring = vec![launched(1, "a")];
    assert_eq!(parse(Some(&serde_json::to_string(&ring).unwrap())), ring);
}
