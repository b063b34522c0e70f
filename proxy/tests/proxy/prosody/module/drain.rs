//! `ctl drain --wait` on a shard whose module reports the meetings.

use super::site::{PARTICIPANT, Person, Site};
use crate::{health::run, support::until};

async fn assert_still_draining(site: &Site, reason: &str) {
    let (code, output) = run(site.cluster.proxy(1), "ctl drain a --wait=10s").await;
    assert!(code == 1 && output.contains(reason), "{output}");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn drain_returns_when_the_last_participant_has_left_even_one_that_bypasses_the_proxies() {
    let site = Site::start().await;
    let mut host = site.host("standup").await;
    let mut direct = Person::log_in(site.shards[0].base(), "direct", "standup").await;
    assert_eq!(direct.enter("").await, PARTICIPANT);

    host.leave("").await;
    drop(host);
    assert_still_draining(&site, "its Prosody has participants in 1 meeting").await;

    direct.leave("").await;
    let (code, output) = run(site.cluster.proxy(1), "ctl drain a --wait=30s").await;
    assert_eq!(code, 0, "{output}");
    until("the room is unpinned everywhere", async || site.cluster.proxy(0).pins().await.is_empty()).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn drain_waits_for_a_participant_who_can_resume_its_session() {
    let site = Site::start().await;
    drop(site.host("standup").await);

    assert_still_draining(&site, "one may be reconnecting").await;
}
