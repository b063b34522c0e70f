//! The audit log of a recorder group records count changes, pod creations and pod deletions, regardless of which
//! replica made them.

use controller_api::GroupKind;
use controller_rest::audit::Entry;

use super::kit::RecorderFixture;
use crate::autoscaling::summarize;

#[tokio::test(start_paused = true)]
async fn recorder_audit_logs_count_changes_with_reasons() {
    let kit = RecorderFixture::with_idle(1, 3).await;
    let recording = kit.start_recording().await;
    kit.wait_for_states("busy idle").await;
    kit.finish_recording(&recording);
    kit.wait_for_states("idle").await;
    // Add a second spare and remove it again.
    kit.set_spares(2, 3).await;
    kit.wait_for_states("idle idle").await;
    kit.set_spares(1, 3).await;
    kit.wait_for_states("idle").await;
    let shard = kit.shards().get("x-0").await.unwrap();
    let summaries = kit
        .eventually("both deletions are in the audit log", async || {
            let items = controller_kubernetes::audit::items(&kit.client(), &shard, GroupKind::Jibri).await.unwrap();
            let ended = items.iter().filter(|item| matches!(item.entry, Entry::Ended { .. })).count();
            let summaries: Vec<_> = items.into_iter().map(|item| summarize(item.entry)).collect();
            if ended == 2 { Ok(summaries) } else { Err(format!("{summaries:?}")) }
        })
        .await;
    for summary in
        ["+x-0-jibri-0", "up 1-2: 1 busy and 1 spare", "+x-0-jibri-1", "-x-0-jibri-0", "down 2-1: 0 busy and 1 spare"]
    {
        assert!(summaries.iter().any(|one| one == summary), "{summary} is not in {summaries:?}");
    }
    assert!(
        summaries.iter().any(|summary| summary.starts_with("!x-0-jibri-")),
        "no recorder was retired: {summaries:?}"
    );
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}
