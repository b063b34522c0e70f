//! On a site where guests wait for a host, a restored room admits no stranger while it is empty.

use std::convert::identity;

use super::{
    Meeting, locked,
    site::{IN_LOBBY, Login, MODERATOR, NEEDS_PASSWORD, PARTICIPANT, Person, Site},
};

async fn site_with_guests() -> Site {
    Site::with_guests(identity).await
}

async fn guest(site: &Site, room: &str) -> Person {
    site.person_as("stranger", room, Login::GUEST).await
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn stranger_waits_in_a_room_that_everybody_has_left_while_a_seat_is_reserved() {
    let site = site_with_guests().await;
    let mut host = site.host("waiting").await;
    let mut absent = site.person(1, "absent", "waiting").await;
    assert_eq!(absent.enter("").await, PARTICIPANT);
    site.sync("a").await;

    site.pin("waiting", "b").await;
    assert_eq!(host.come_back().await, MODERATOR);
    host.leave("").await;
    site.sync("b").await;

    assert_eq!(guest(&site, "waiting").await.enter("").await, IN_LOBBY);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn stranger_who_arrives_first_waits_until_somebody_returns_and_cancels_no_seat() {
    let site = site_with_guests().await;
    let [mut host, mut member] = locked(&site, "waiting").await;
    site.pin("waiting", "b").await;

    let mut stranger = guest(&site, "waiting").await;
    assert_eq!(stranger.enter("secret").await, IN_LOBBY);
    site.sync("b").await;

    member.login = Login::GUEST;
    assert_eq!(member.come_back().await, PARTICIPANT);
    assert_eq!(stranger.enter("").await, NEEDS_PASSWORD);
    assert_eq!(stranger.enter("secret").await, PARTICIPANT);
    assert_eq!(host.come_back().await, MODERATOR);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn lobby_that_a_moderator_has_enabled_stays_when_a_host_arrives() {
    let site = Site::start().await;
    let mut meeting = Meeting::start(&site, ("waiting", IN_LOBBY)).await;
    site.sync("a").await;
    site.pin("waiting", "b").await;

    assert_eq!(site.person(0, "host", "waiting").await.enter("").await, MODERATOR);
    assert_eq!(meeting.member.come_back().await, PARTICIPANT);
    assert_eq!(meeting.guest.come_back().await, IN_LOBBY);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn password_passes_the_lobby_of_an_empty_room_only_with_a_login() {
    let site = site_with_guests().await;
    let [mut host, _member] = locked(&site, "board").await;
    host.client.configure("membersonly", "1").await;
    site.sync("a").await;
    site.pin("board", "b").await;

    let mut stranger = guest(&site, "board").await;
    assert_eq!(stranger.enter("secret").await, IN_LOBBY);

    assert_eq!(site.person(0, "colleague", "board").await.enter("secret").await, PARTICIPANT);
    assert_eq!(stranger.enter("secret").await, PARTICIPANT);
}
