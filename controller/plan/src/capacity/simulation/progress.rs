//! The states that must not last. They are judged by the cluster, not by what the controller reports.

use std::collections::BTreeMap;

use super::{
    MINUTE, World,
    cluster::{Kind, Pod, SIGNALLING},
};

pub(super) const NO_MEETING: &str = "nobody can meet, although a shard would fit without the idle pods";
pub(super) const BRIDGE_IS_DISPLACED: &str = "idle recorders have the space of a needed bridge";
pub(super) const ROLLOUT_WAITS: &str = "an idle site is not upgraded";

/// The start of each bad state that holds now.
#[derive(Default)]
pub(super) struct Progress(BTreeMap<&'static str, i64>);

impl Progress {
    pub(super) fn check(&mut self, world: &World) -> Result<(), String> {
        let now = world.cluster.now;
        let has_just_lost_pods = world.cluster.pods.iter().any(|pod| pod.lost_at > Some(now - MINUTE));

        for (state, minutes, holds) in bad_states(world) {
            if !holds || has_just_lost_pods {
                self.0.remove(state);
            } else if now - *self.0.entry(state).or_insert(now) > minutes * MINUTE {
                return Err(format!("second {now}: for {minutes} minutes, {state}"));
            }
        }
        Ok(())
    }
}

/// Returns each bad state, the minutes for which it may last, and whether it holds.
fn bad_states(world: &World) -> [(&'static str, i64, bool); 9] {
    let World { cluster, controller, people } = world;
    let serving = world.serving();

    let bridge = Kind::Bridge.memory();
    let shard = bridge + SIGNALLING.map(Kind::memory).iter().sum::<u32>();
    let is_used = |pod: &Pod| pod.is_in_use(cluster.now);
    let is_no_spare = |pod: &Pod| pod.kind != Kind::Recorder || is_used(pod);
    let is_signalling_or_used = |pod: &Pod| SIGNALLING.contains(&pod.kind) || is_used(pod);

    // An outdated shard on a lost node is kept, because the new template may never work.
    let outdated = controller.outdated();
    let is_lost = |shard| {
        [Kind::Prosody, Kind::Jicofo].iter().any(|kind| cluster.of(shard, *kind).any(|pod| pod.lost_at.is_some()))
    };
    let must_stay = |pod: &Pod| is_used(pod) || (outdated.contains(&pod.shard) && is_lost(pod.shard));

    let has_more_per_bridge = |people_per_bridge| {
        serving.iter().any(|shard| {
            let bridges = cluster.of(*shard, Kind::Bridge).filter(|pod| pod.is_running()).count() as u64;
            people.load(*shard).people > people_per_bridge * bridges
        })
    };
    let lacks_bridge = has_more_per_bridge(60);
    let is_overloaded = has_more_per_bridge(80);
    let lacks_spare = serving.iter().any(|shard| cluster.spares().all(|pod| pod.shard != *shard));
    let has_surplus = [Kind::Bridge, Kind::Recorder]
        .iter()
        .any(|kind| cluster.pods.iter().filter(|pod| pod.kind == *kind).count() > controller.in_service().count());

    let is_idle = people.is_idle() && !cluster.pods.iter().any(|pod| is_used(pod) || pod.lost_at.is_some());
    let has_room = cluster.would_fit(shard, is_no_spare);
    let can_add_shard = !controller.is_at_shard_limit() && cluster.would_fit(shard, is_signalling_or_used);
    let can_upgrade = has_room || serving.len() >= controller.wanted.max(2);
    let has_free_space = cluster.would_fit(bridge, |_| true);

    [
        ("a call or recording has been cut", 0, cluster.counts.of("cut calls") > 0),
        (NO_MEETING, 5, serving.is_empty() && can_add_shard),
        (
            "nobody can meet, although a single shard would fit",
            15,
            serving.is_empty() && cluster.would_fit(shard, must_stay),
        ),
        ("a shard is missing, although it would fit", 40, serving.len() < controller.wanted && has_room),
        ("a bridge is missing, although there is space", 8, lacks_bridge && has_free_space),
        (BRIDGE_IS_DISPLACED, 35, is_overloaded && cluster.would_fit(bridge, is_no_spare)),
        ("a spare is missing, although there is space", 12, lacks_spare && has_free_space),
        ("an idle site has surplus pods", 45, is_idle && has_surplus),
        (ROLLOUT_WAITS, 45, is_idle && can_upgrade && !outdated.is_empty()),
    ]
}
