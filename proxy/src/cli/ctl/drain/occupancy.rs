//! Decides whether a draining shard may still carry a call. This module performs no I/O.

use std::time::Duration;

use proxy_api::{
    members::{MemberList, ReplicaState},
    shards::ShardView,
};

use crate::cli::ctl::show::{cell, count};

/// Time in which a participant who has lost its connection can continue its call. Jitsi's Prosody keeps the session
/// for 60 s.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(70);
/// Time for which the shard module must have reported no meeting. It covers the delay of its reports.
const REPORT_DELAY: Duration = Duration::from_secs(5);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Occupancy {
    /// The shard may carry a call, for this reason.
    InUse(String),
    /// All participants have left. The rooms that have had no request for `min_idle` can be unpinned.
    Abandoned { min_idle: Duration },
    /// The shard has neither participants nor rooms.
    Empty,
}

/// The earlier observations of a shard. Times count from the start of the command.
#[derive(Default)]
pub(super) struct Watch {
    /// The time since which no participant has been connected.
    disconnected_since: Option<Duration>,
    /// The time since which the shard module has also reported no meeting.
    ended_since: Option<Duration>,
}

impl Watch {
    pub(super) fn update(&mut self, shard: &ShardView, members: &MemberList, now: Duration) -> Occupancy {
        let earlier = std::mem::take(self);
        if let Some(reason) = obstacle(shard, members) {
            return Occupancy::InUse(reason);
        }

        // A meeting can outlast its pin, for example after a restart of the only replica.
        let has_rooms = shard.rooms != Some(0);
        if !has_rooms && shard.meetings.is_none_or(|meetings| meetings == 0) {
            return Occupancy::Empty;
        }
        if has_rooms && shard.participants.is_none() {
            return Occupancy::InUse("its participants are unknown, so the pins of its rooms must expire".into());
        }

        self.disconnected_since = earlier.disconnected_since.or(Some(now));
        self.ended_since = earlier.ended_since.or(Some(now)).filter(|_| shard.meetings == Some(0));

        let has_lasted = |since: Option<Duration>, time: Duration| since.is_some_and(|since| now >= since + time);
        if has_lasted(self.ended_since, REPORT_DELAY) {
            Occupancy::Abandoned { min_idle: REPORT_DELAY }
        } else if has_lasted(self.disconnected_since, RECONNECT_TIMEOUT) {
            if has_rooms { Occupancy::Abandoned { min_idle: RECONNECT_TIMEOUT } } else { Occupancy::Empty }
        } else {
            Occupancy::InUse("no participant is connected, but one may be reconnecting".into())
        }
    }
}

/// Returns the reason why a participant may be connected to the shard.
fn obstacle(shard: &ShardView, members: &MemberList) -> Option<String> {
    let (Some(rooms), Some(tunnels)) = (shard.rooms, shard.tunnels.max(shard.tunnels_in_cluster)) else {
        return Some("the proxy does not report its rooms and tunnels".into());
    };

    if tunnels > 0 {
        return Some(format!("it has {} and {}", count(rooms, "room"), count(tunnels, "tunnel")));
    }
    if let Some(participants @ 1..) = shard.participants {
        return Some(format!("it has {} and {}", count(rooms, "room"), count(participants, "participant")));
    }
    if let Some(meetings @ 1..) = shard.occupied_meetings {
        return Some(format!("its Prosody has participants in {}", count(meetings, "meeting")));
    }

    let unsettled = members.members.iter().filter(|member| member.state != ReplicaState::Ready).map(|it| &it.address);
    let replica = members.unreachable.iter().chain(unsettled).next()?;
    Some(format!("replica {} is unreachable or not ready, and may have calls on it", cell(replica)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns the first second at which a shard with one room counts as abandoned. Between `from` and `until`, it
    /// differs from `base` in the fields of `change`.
    fn abandoned_at(base: &Value, change: &Value, (from, until): (u64, u64)) -> Option<u64> {
        let mut watch = Watch::default();

        (0..600).find(|second| {
            let mut fields = json!({"rooms": 1, "tunnels": 0, "participants": 0});
            let changes = [base].into_iter().chain((from..until).contains(second).then_some(change));
            for (name, value) in changes.flat_map(|change| change.as_object().unwrap()) {
                fields[name] = value.clone();
            }

            let shard = serde_json::from_value(fields.clone()).unwrap();
            let members = serde_json::from_value(fields).unwrap();
            !matches!(watch.update(&shard, &members, Duration::from_secs(*second)), Occupancy::InUse(_))
        })
    }

    #[test]
    fn any_sign_of_a_participant_restarts_the_wait() {
        for sign in [
            json!({"tunnels": 1}),
            json!({"tunnels_in_cluster": 1}),
            json!({"participants": 1}),
            json!({"participants": null}),
            json!({"occupied_meetings": 1}),
            json!({"occupied_meetings": 1, "rooms": 0}),
            json!({"unreachable": ["b:7946"]}),
        ] {
            assert_eq!(abandoned_at(&json!({}), &sign, (60, 200)), Some(270), "{sign}");
            assert_eq!(abandoned_at(&json!({"meetings": 0}), &sign, (3, 200)), Some(205), "{sign}");
        }
    }

    #[test]
    fn only_the_report_that_all_meetings_have_ended_shortens_the_wait() {
        for doubt in [json!({"meetings": 1}), json!({"meetings": 1, "rooms": 0}), json!({"meetings": null})] {
            assert_eq!(abandoned_at(&json!({"meetings": 0}), &doubt, (3, 20)), Some(25), "{doubt}");
            assert_eq!(abandoned_at(&json!({"meetings": 0}), &doubt, (0, 600)), Some(70), "{doubt}");
        }
    }
}
