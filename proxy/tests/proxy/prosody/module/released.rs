//! A meeting keeps its rules while the proxies and the shards' modules are of different releases.

use std::env;

use futures_util::future::join_all;

use super::{
    Meeting, ROOMS,
    site::{CURRENT, Event, IN_LOBBY, Person, Site, Versions},
};
use crate::support::Prosody;

#[tokio::test]
#[ignore = "needs Prosody and a release: make released-module"]
async fn rules_survive_a_move_with_any_mix_of_released_and_current_versions() {
    let proxy = env::var("ROOMPIN_RELEASED").expect("the path of a release's binary");
    let module = env::var("ROOMPIN_RELEASED_TREE").expect("the path of a release's sources") + "/deploy/shard";
    let (old, new) = (module.as_str(), Prosody::MODULE);

    for versions in [
        Versions { proxy: CURRENT.proxy, modules: [old, old] },
        Versions { proxy: CURRENT.proxy, modules: [old, new] },
        Versions { proxy: CURRENT.proxy, modules: [new, old] },
        Versions { proxy: &proxy, modules: [new, new] },
    ] {
        join_all([Event::Move, Event::Kill].map(|event| assert_rules_survive(versions, event))).await;
    }
}

async fn assert_rules_survive(versions: Versions<'_>, event: Event) {
    println!("{versions:?}, {event:?}");
    let mut site = Site::with_versions(versions).await;
    let mut meetings = join_all(ROOMS.map(|room| Meeting::start(&site, room))).await;
    site.sync("a").await;
    join_all(meetings.iter_mut().flat_map(Meeting::people).map(Person::catch_up)).await;

    site.interrupt(event, &ROOMS.map(|(room, _)| room)).await;
    let checks = meetings.iter_mut().map(async |meeting| {
        assert_eq!(meeting.rejoin_requests().await, [true, true, meeting.refusal == IN_LOBBY, false]);
        meeting.assert_restored(&site).await;
    });
    join_all(checks).await;
}
