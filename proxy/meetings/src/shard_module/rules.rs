//! Decides whether a room still has its meeting's rules, such as its password and lobby. This module performs no I/O.

use std::time::Duration;

use router_core::time::Timestamp;

use super::Outlook;

/// Time after a move in which a join may be an automatic rejoin. Jigasi waits up to 300 s between its attempts.
pub(super) const RETRY_WINDOW: Duration = Duration::from_secs(310);

/// The facts about a room and its shard from which [`Rules`] is derived.
#[derive(Clone, Copy, Debug)]
pub(super) struct Evidence<'a> {
    /// The time at which the room's pin replaced an earlier one.
    pub(super) moved: Option<Timestamp>,
    /// The time since which the pin table may lack rooms, unless it is complete.
    pub(super) pins_incomplete_since: Option<Timestamp>,
    /// The last time at which a meeting could exist without a record in this process.
    pub(super) record_missed: Timestamp,
    /// The prediction for the record of the room's meeting, if there is one.
    pub(super) record: Option<&'a Outlook>,
    /// Whether the room's shard has a connected module.
    pub(super) has_module: bool,
}

/// The state of a room's rules. A duration is the time since the room has moved, or may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rules {
    /// The room has not left a meeting lately.
    New,
    /// The room's shard has the meeting's rules, or will restore them.
    Kept,
    /// The room has moved to a shard that cannot restore any rules, or not this meeting's.
    Lost(Duration),
    /// The room may have left a meeting that this process does not know.
    Unknown(Duration),
}

impl Evidence<'_> {
    pub(super) fn rules(self, now: Timestamp) -> Rules {
        if self.record.is_some_and(|record| record.loss.is_none()) {
            return Rules::Kept;
        }

        // A room that is missing from an incomplete table may have been on another shard until the gap began.
        let since_move = self.moved.or(self.pins_incomplete_since).map(|time| now.since(time));
        let Some(since_move) = since_move.filter(|elapsed| *elapsed < RETRY_WINDOW) else { return Rules::New };

        let cannot_restore = self.record.is_some() || !self.has_module;
        let may_lack_record = now.since(self.record_missed) < RETRY_WINDOW;

        if cannot_restore && self.moved.is_some() {
            Rules::Lost(since_move)
        } else if cannot_restore || may_lack_record {
            Rules::Unknown(since_move)
        } else {
            Rules::New
        }
    }
}

impl Rules {
    /// Returns the time since the room may have lost its rules.
    pub(super) fn since_loss(self) -> Option<Duration> {
        match self {
            Self::New | Self::Kept => None,
            Self::Lost(elapsed) | Self::Unknown(elapsed) => Some(elapsed),
        }
    }
}

#[cfg(test)]
mod tests {
    use router_core::shard::ShardName;

    use super::{Rules::*, *};
    use crate::shard_module::Loss;

    #[test]
    fn room_is_in_doubt_only_if_it_may_have_left_a_meeting_recently() {
        let now = Timestamp(1_000_000);
        let ago = |seconds: u64| Timestamp(now.0 - seconds * 1000);
        let seconds = Duration::from_secs;

        let restorable = Outlook { protections: Vec::new(), loss: None };
        let outdated = Outlook { protections: Vec::new(), loss: Some((ShardName::new("a").unwrap(), Loss::Outdated)) };

        for (case, moved, pins, missed, record, has_module, expected) in [
            ("never moved", None, None, 0, None, false, New),
            ("moved with its record", Some(20), None, 0, Some(&restorable), true, Kept),
            ("moved with an outdated record", Some(20), None, 310, Some(&outdated), true, Lost(seconds(20))),
            ("moved to a shard without a module", Some(20), None, 310, None, false, Lost(seconds(20))),
            ("moved while another shard had no module", Some(20), None, 0, None, true, Unknown(seconds(20))),
            ("moved long ago", Some(310), None, 0, None, false, New),
            ("moved while all meetings were known", Some(20), None, 310, None, true, New),
            ("started without pins", None, Some(60), 60, None, true, Unknown(seconds(60))),
            ("started without pins or a module", None, Some(60), 310, None, false, Unknown(seconds(60))),
            ("started without pins long ago", None, Some(310), 0, None, true, New),
        ] {
            let (moved, pins_incomplete_since) = (moved.map(ago), pins.map(ago));
            let evidence = Evidence { moved, pins_incomplete_since, record_missed: ago(missed), record, has_module };
            assert_eq!(evidence.rules(now), expected, "{case}");
        }
    }
}
