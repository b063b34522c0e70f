//! Jigasi rejoins by itself, and must not take a caller into a room that has lost its rules.

use std::time::Duration;

use tokio::time::timeout;

use super::{
    Meeting, ROOMS,
    site::{Event, IN_LOBBY, KEY, NO_LOGIN, OTHER_KEY, PARTICIPANT, Site},
};
use crate::prosody::session::Session;

/// The module's refusal.
const REFUSED: &str = "not-allowed";

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn caller_follows_a_moved_room_only_if_it_keeps_its_rules() {
    let run = async |keys: [Option<&str>; 2], in_moved_room: &str, in_new_room: &str| {
        let (mut site, _successor) = Site::for_calls(keys).await;

        let mut meeting = Meeting::start(&site, ROOMS[0]).await;
        assert_eq!(site.call(meeting.room).await, IN_LOBBY);
        if keys == [Some(KEY); 2] {
            site.sync("a").await;
        }

        site.interrupt(Event::Move, &[meeting.room]).await;
        assert_eq!(site.call(meeting.room).await, in_moved_room, "before the host, {keys:?}");
        meeting.host.come_back().await;
        assert_eq!(site.call(meeting.room).await, in_moved_room, "after the host, {keys:?}");

        site.pin("new", "b").await;
        assert_eq!(site.call("new").await, in_new_room, "{keys:?}");
    };

    tokio::join!(
        run([Some(KEY), Some(KEY)], IN_LOBBY, PARTICIPANT),
        run([None, Some(KEY)], REFUSED, PARTICIPANT),
        run([Some(KEY), None], NO_LOGIN, PARTICIPANT),
        run([Some(KEY), Some(OTHER_KEY)], NO_LOGIN, REFUSED),
    );
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn calls_are_refused_after_all_replicas_have_started_without_pins() {
    let site = Site::start().await;

    assert_eq!(site.call("new").await, REFUSED);
    site.cluster.replicas[0].proxy.metric_reaches("roompin_calls_refused_total", 1.0).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn requests_of_a_call_end_before_a_stopping_replica_cuts_them_off() {
    let (site, _successor) = Site::for_calls([Some(KEY); 2]).await;
    let _host = site.host("call").await;
    let mut caller = site.caller("call").await.unwrap();
    assert_eq!(caller.enter("").await, PARTICIPANT);

    // Jigasi does not repeat a request, so each must end within the default `shutdown.drain_delay`.
    let Session::Bosh(bosh) = &mut caller.client.session else { unreachable!("a caller uses BOSH") };
    while timeout(Duration::from_secs(5), bosh.poll()).await.expect("a response").unwrap() > 0 {}
}
