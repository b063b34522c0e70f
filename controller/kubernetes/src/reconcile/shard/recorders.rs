//! Reports whether a request to record would succeed on a shard, and keeps rooms away from a new shard until it would.

use controller_api::GroupKind;
use controller_plan::{
    capacity::GIVING_WAY,
    recording::{self, Recording},
};

use super::observe::ShardObservation;
use crate::{
    observe::{
        OwnerState, PodView,
        placement::{exceeds_quota, lacks_capacity},
        recorder::{holds_recording, site_advice},
    },
    status::{Fact, kinds, true_since},
};

impl ShardObservation {
    /// Returns the `RecordersAvailable` condition.
    pub(super) fn recorders_condition(&self) -> Fact {
        let unavailable = |reason, text: &str| Fact::new(kinds::RECORDERS, false, reason, text);
        let pods = || self.activity.pods.iter().filter(|pod| !holds_recording(pod) && !PodView(pod).is_deleting());

        if let Some(advice) = pods().find_map(site_advice) {
            return unavailable(recording::SITE_UNREACHABLE, &format!("Recordings will fail: {advice}."));
        }
        if self.model.as_ref().is_none_or(|model| model.recorders.is_none()) {
            return Fact::new(kinds::RECORDERS, true, recording::NOT_WANTED, "Recording is disabled.");
        }
        if let Some(node) = &self.activity.unreachable_node {
            return unavailable("NodeUnreachable", &format!("The shard's node {node} is unreachable."));
        }
        let Some(group) = self.status_groups().find(|group| group.kind == GroupKind::Jibri) else {
            return Fact::new(kinds::RECORDERS, None, recording::UNKNOWN, "The recorders do not exist yet.");
        };

        let mut recorders =
            pods().map(PodView).filter(|pod| pod.component() == Some(GroupKind::Jibri.as_str())).peekable();
        let has_no_room = match recorders.peek() {
            Some(_) => recorders.all(lacks_capacity),
            None => group.waiting_for.as_deref().is_some_and(|text| exceeds_quota(text) || text == GIVING_WAY),
        };

        if group.idle > 0 {
            let text = format!("{} of {} recorders are idle.", group.idle, group.desired);
            Fact::new(kinds::RECORDERS, true, recording::AVAILABLE, text)
        } else if group.busy > 0 {
            unavailable(recording::ALL_BUSY, "All ready recorders are busy.")
        } else if group.desired == 0 {
            unavailable("None", "There are no recorders.")
        } else if has_no_room {
            unavailable("NoCapacity", "The nodes or a quota leave no room for a recorder.")
        } else {
            unavailable(recording::NONE_READY, &format!("None of {} recorders is ready.", group.desired))
        }
    }

    /// Returns whether the shard could host meetings, but not record them.
    pub(super) fn lacks_recorder(&self) -> bool {
        self.activity.health.all() && recording::is_failure(self.recorders_condition().reason)
    }

    /// Returns whether this new shard cannot record yet, and its Jitsi has enough other shards that can wait for it.
    pub(super) fn awaits_recorder(&self) -> bool {
        let OwnerState::Alive(jitsi) = &self.owner else { return false };
        if !self.lacks_recorder() {
            return false;
        }

        let mut others = Vec::from_iter(&self.alternatives);
        others.retain(|other| {
            other.status.iter().all(|status| true_since(&status.conditions, kinds::CORDONED).is_none())
        });

        let has_enough = jitsi.desired_shards.is_some_and(|desired| others.len() as u64 >= desired);
        let is_urgent = !has_enough || jitsi.has_outdated_login;
        !is_urgent && others.iter().any(|other| Recording::of(other, self.now).is_established)
    }
}
