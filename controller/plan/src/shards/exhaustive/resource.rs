//! Renders the model's shards as JitsiShard resources, and reads them as the controller does.

use std::collections::HashMap;

use controller_api::{COPY_OF, DRAIN_FINALIZER, JitsiShard, Phase, SIGNALLING_REVISION, condition_types as types};
use serde_json::{Value, json};

use super::world::{Node, Pods, Shard, Status, Template, World};
use crate::{
    shards::{self, NODE_INTERRUPTED, NODE_UNREACHABLE},
    verdict::ShardVerdict,
};

const NOW: &str = "2026-01-01T12:00:10Z";
const RECENTLY: &str = "2026-01-01T12:00:00Z";
const LONG_AGO: &str = "2026-01-01T11:54:00Z";

/// Caches the planner's input for each distinct shard.
#[derive(Default)]
pub(super) struct Observer(HashMap<(u8, Shard, Template, bool), shards::Shard>);

impl Observer {
    pub(super) fn observe(&mut self, world: &World) -> Vec<shards::Shard> {
        let keys = world.shards().map(|(ordinal, shard)| (ordinal, shard, world.template, world.are_proxies_silent));
        keys.map(|key| self.0.entry(key).or_insert_with(|| read(key)).clone()).collect()
    }
}

fn read((ordinal, shard, desired, are_proxies_silent): (u8, Shard, Template, bool)) -> shards::Shard {
    let resource: JitsiShard = serde_json::from_value(json!({
        "metadata": {
            "name": ordinal.to_string(),
            "generation": 2,
            "labels": {SIGNALLING_REVISION: format!("{:?}", shard.template)},
            "annotations": shard.is_copy.then(|| json!({COPY_OF: "any"})),
            "finalizers": shard.announced.then_some([DRAIN_FINALIZER]),
            "deletionTimestamp": shard.deleting.then_some(RECENTLY),
        },
        "spec": {"domain": "meet.example.org", "drain": shard.drain, "standby": shard.standby},
        "status": shard.status.map(|status| render_status(shard, status)),
    }))
    .unwrap();

    let mut observed = shards::Shard::observe(&resource, &format!("{desired:?}"), None, NOW.parse().unwrap());
    observed.ordinal = Some(ordinal.into());
    observed.differs = shard.template != desired;
    observed.can_be_copied = shard.template != desired;
    observed.has_changed_login = !shard.template.has_login_of(desired);
    observed.has_outdated_login = observed.has_changed_login;

    observed.apply_verdict(&match shard.template {
        _ if are_proxies_silent => ShardVerdict::Unconfirmed(String::new()),
        Template::Refused => ShardVerdict::Refused(String::new()),
        _ => ShardVerdict::Accepted,
    });
    observed
}

fn render_status(shard: Shard, status: Status) -> Value {
    let is_up = status.pods == Pods::Up;
    let phase = match () {
        () if shard.drained => Phase::Drained,
        () if !status.was_active && !shard.standby => Phase::Draining,
        () if !shard.announced => Phase::Starting,
        () if !is_up => Phase::Degraded,
        () if status.was_active => Phase::Ready,
        () => Phase::Spare,
    };

    let (failure, since) = match status.pods {
        Pods::Lost if !shard.announced => (NODE_UNREACHABLE, RECENTLY),
        Pods::Lost | Pods::Starting => ("", LONG_AGO),
        Pods::Up | Pods::Failing | Pods::Restarting => ("", RECENTLY),
    };
    let cordon = if status.node == Node::Interrupted { NODE_INTERRUPTED } else { "" };
    let condition = |kind, holds, reason, since| {
        let status = if holds { "True" } else { "False" };
        json!({"type": kind, "status": status, "reason": reason, "message": "", "lastTransitionTime": since})
    };

    json!({
        "observedGeneration": if status.is_stale { 1 } else { 2 },
        "phase": phase,
        "state": shard.announced.then_some(if status.was_active { "ready" } else { "draining" }),
        "groups": [{"kind": "jvb", "desired": 1 + shard.added_bridges}],
        "conditions": [
            condition(types::STALLED, status.is_stalled, if status.is_stalled { "RolloutStuck" } else { "" }, RECENTLY),
            condition(types::AVAILABLE, phase == Phase::Ready, "", RECENTLY),
            condition(types::SIGNALLING, is_up, failure, since),
            condition(types::BRIDGES, true, "", LONG_AGO),
            condition(types::LACKS_CAPACITY, shard.lacks_capacity, "", LONG_AGO),
            condition(types::CORDONED, status.node != Node::Ready, cordon, RECENTLY),
        ],
    })
}
