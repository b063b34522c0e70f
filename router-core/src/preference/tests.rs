use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::*;
use crate::{
    placement::{candidates, order, pick_random, place},
    registry::{Registry, RegistrySettings, ShardInput},
    room::{Request, RoomName, classify},
    shard::{Labels, ShardId, ShardSpec, ShardState},
    shard_set::ShardSet,
    testing::{key, label, name},
    time::Timestamp,
};

/// Builds shards from name, release and region. A name that starts with `-` marks a draining shard.
fn shards(list: &[(&str, &str, &str)]) -> Arc<ShardSet> {
    let spec = |(text, release, region): &(&str, &str, &str)| ShardSpec {
        state: if text.starts_with('-') { ShardState::Draining } else { ShardState::Ready },
        labels: Labels { release: label(release), region: label(region), ..Labels::default() },
        ..ShardSpec::new(name(text.trim_start_matches('-')), ([127, 0, 0, 1], 80).into())
    };
    let mut registry = Registry::new(RegistrySettings { counts: [None; 3], ..RegistrySettings::default() });
    let shards = list.iter().map(spec).collect();
    let input = ShardInput::Discovered { source: "list".into(), shards, hold_down: Duration::ZERO };
    registry.handle(input, Timestamp(1));
    registry.view()
}

fn preference(shard: &str, release: &str, or_release: &str, region: &str) -> Preference {
    Preference {
        shard: (!shard.is_empty()).then(|| name(shard)),
        release: label(release),
        or_release: label(or_release),
        region: label(region),
    }
}

/// Returns the names of the shards that receive rooms with this preference while none is at its load bound.
fn chosen(set: &ShardSet, preference: &Preference) -> String {
    let names = |place: &dyn Fn(u64) -> Option<ShardId>| {
        let hits: BTreeMap<_, u32> = (0..200).filter_map(place).fold(BTreeMap::new(), |mut hits, id| {
            *hits.entry(set.name(id).unwrap().as_str()).or_default() += 1;
            hits
        });
        assert!(hits.values().all(|&n| n > 200 / 2 / u32::try_from(hits.len()).unwrap()), "uneven split: {hits:?}");
        hits.into_keys().collect::<Vec<_>>().join(" ")
    };
    let rooms = names(&|n| place(key(n), set, |_| 0, &[], Some(preference)));
    assert_eq!(
        names(&|n| pick_random(n, set, Some(preference))),
        rooms,
        "roomless requests must use the same shards as rooms"
    );
    rooms
}

#[test]
fn release_outranks_region_and_any_shard_is_the_fallback() {
    let all = [("a1", "r1", "eu"), ("a2", "r1", "us"), ("b1", "r2", "eu"), ("b2", "r2", "us"), ("c", "", "")];
    let set = shards(&all);
    for (preference, expected) in [
        (preference("", "", "", ""), "a1 a2 b1 b2 c"),
        (preference("", "r1", "", ""), "a1 a2"),
        (preference("", "r1", "", "eu"), "a1"),
        (preference("", "r1", "", "asia"), "a1 a2"),
        (preference("", "", "", "eu"), "a1 b1"),
        (preference("", "r3", "r2", "eu"), "b1"),
        (preference("", "r3", "r2", "asia"), "b1 b2"),
        (preference("", "r3", "", "eu"), "a1 b1"),
        (preference("", "r3", "r4", "asia"), "a1 a2 b1 b2 c"),
        (preference("c", "r1", "", "eu"), "c"),
        (preference("gone", "r1", "", "eu"), "a1"),
    ] {
        assert_eq!(chosen(&set, &preference), expected, "{preference}");
    }
    // A draining shard does not count as a shard of its release.
    let drained = [("-a1", "r1", "eu"), ("a2", "r1", "us"), ("b1", "r2", "eu"), ("-b2", "r2", "us")];
    assert_eq!(chosen(&shards(&drained), &preference("a1", "r1", "r2", "eu")), "a2");
    assert_eq!(chosen(&shards(&drained), &preference("", "r2", "r1", "us")), "b1");
}

/// A full shard overflows to equally preferred shards, even if less preferred shards have more capacity.
#[test]
fn load_is_balanced_among_preferred_shards() {
    let set = shards(&[("a1", "r1", ""), ("a2", "r1", ""), ("b1", "r2", ""), ("b2", "r2", "")]);
    let [a1, a2] = ["a1", "a2"].map(|name| set.by_name(name).unwrap().id);
    let preference = preference("", "r1", "", "");
    for n in 0..50 {
        let load = |id| if id == a1 { 100 } else { u32::from(id == a2) * 50 };
        assert_eq!(place(key(n), &set, load, &[], Some(&preference)), Some(a2), "a1 exceeds 1.1 times the mean load");
        let order: Vec<_> = order(key(n), &set, Some(&preference)).collect();
        assert!(order[..2].contains(&a1) && order[..2].contains(&a2), "{order:?}");
        let listed: Vec<_> =
            candidates(key(n), &set, load, &[], Some(&preference)).iter().map(|one| one.shard).collect();
        assert_eq!(listed, order);
        // If all preferred shards are unreachable, another shard is chosen.
        let next = place(key(n), &set, load, &[a1, a2], Some(&preference)).unwrap();
        assert!(set.name(next).unwrap().as_str().starts_with('b'));
    }
}

#[test]
fn missed_returns_strongest_unsatisfied_preference() {
    let set = shards(&[("a", "r1", "eu")]);
    let shard = set.by_name("a").unwrap();
    for (preference, missed) in [
        (preference("", "", "", ""), None),
        (preference("", "r1", "", "eu"), None),
        (preference("a", "r9", "", "asia"), None),
        (preference("b", "r1", "", "eu"), Some("shard b")),
        (preference("", "r2", "r1", "us"), Some("release r2")),
        (preference("", "r1", "", "us"), Some("region us")),
    ] {
        assert_eq!(preference.missed(shard).map(|missed| missed.to_string()).as_deref(), missed, "{preference}");
    }
    assert_eq!(preference("a", "r2", "r1", "eu").to_string(), "shard a; release r2, else r1; region eu");
}

fn rules() -> Rules {
    Rules {
        release: label("live"),
        tenants: [("acme".to_owned(), label("r7").unwrap()), ("b".to_owned(), label("r8").unwrap())].into(),
        release_parameter: Some("release".into()),
        region: None,
        shard_suffix: Some("_".into()),
    }
}

#[test]
fn release_precedence_is_parameter_then_page_then_tenant() {
    let releases =
        |rules: &Rules, request: Request<'_>| rules.releases_of(&classify(&request, &["room"]).unwrap(), &request);
    let effective_release = |rules: &Rules, target: &str| {
        releases(rules, Request::of(target.as_bytes())).with_page(None).map(|label| label.to_string())
    };
    for (target, release) in [
        ("/http-bind?room=x", None),
        ("/Acme/http-bind?room=x", Some("r7")),
        ("/other/http-bind?room=x", None),
        ("/a/b/xmpp-websocket?room=x", Some("r8")),
        ("/acme/standup", Some("r7")),
        ("/acme/standup?release=r9", Some("r9")),
        ("/http-bind?room=x&release=r9&release=r1", Some("r9")),
        // Invalid release names are ignored.
        ("/acme/http-bind?room=x&release=", Some("r7")),
        ("/acme/http-bind?room=x&release=%0d%0a", Some("r7")),
        ("/http-bind?room=x&release=\u{e4}", None),
        // For files without a room, the tenant is the first path segment.
        ("/acme/libs/app.js?v=5", Some("r7")),
        ("/libs/app.js?v=5", None),
        ("/libs/app.js?release=r9", Some("r9")),
        ("/", None),
        ("/?release=r9", Some("r9")),
    ] {
        assert_eq!(effective_release(&rules(), target).as_deref(), release, "{target}");
    }
    assert_eq!(effective_release(&Rules::default(), "/acme/standup?release=r9"), None, "disabled by default");
    // A page's files inherit the page's release.
    let page = Some(b"https://meet.example.org/acme/standup?release=r9".as_slice());
    for (target, release) in
        [("/libs/app.js?v=5", "r9"), ("/libs/app.js?release=r1", "r1"), ("/http-bind?room=x", "r7")]
    {
        let releases = releases(&rules(), Request { referer: page, ..Request::of(target.as_bytes()) });
        assert_eq!(releases.with_page(label("r7")), label(release), "{target}");
    }
    let tenants = Releases { requested: None, tenant: label("r7") };
    assert_eq!((tenants.with_page(label("r1")), tenants.with_page(None)), (label("r1"), label("r7")));
}

#[test]
fn requested_release_outranks_live_release() {
    let set = shards(&[("a", "", "")]);
    let preferred = |rules: &Rules, release: &str| rules.preference(label(release).as_ref(), None, &set);
    assert_eq!(preferred(&rules(), ""), Some(preference("", "live", "", "")));
    assert_eq!(preferred(&rules(), "r7"), Some(preference("", "r7", "live", "")));
    assert_eq!(preferred(&rules(), "live"), Some(preference("", "live", "", "")));
    let regional = Rules { region: label("eu"), release: None, ..rules() };
    assert_eq!(preferred(&regional, ""), Some(preference("", "", "", "eu")));
    assert_eq!(preferred(&regional, "r7"), Some(preference("", "r7", "", "eu")));
    assert_eq!(preferred(&Rules::default(), ""), None);
}

#[test]
fn room_name_suffix_selects_shard() {
    let set = shards(&[("b", "", ""), ("a_b", "", ""), ("Shard-1", "", "")]);
    let rules = Rules { shard_suffix: Some("_".into()), ..Rules::default() };
    let named = |room: &str| {
        let preferred = rules.preference(None, Some(&RoomName::new("tenant", room)), &set);
        preferred.map(|preferred| preferred.shard.unwrap().to_string())
    };
    for (room, shard) in [
        ("test_b", Some("b")),
        ("Test_B", Some("b")),
        ("test_a_b", Some("a_b")),
        ("test_shard-1", Some("Shard-1")),
        ("_b", None),
        ("b", None),
        ("testb", None),
        ("test_c", None),
        ("é_b", Some("b")),
        ("test_é", None),
        // The suffix would not start at a character boundary.
        ("éé", None),
    ] {
        assert_eq!(named(room).as_deref(), shard, "{room}");
    }
    assert_eq!(Rules::default().preference(None, Some(&RoomName::new("", "test_b")), &set), None);
}
