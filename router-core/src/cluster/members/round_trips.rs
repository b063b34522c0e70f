//! Round-trip times to the other replicas.
//!
//! Every SWIM timeout covers one or two round trips, so timers are scaled up when round trips are long. This is done
//! here because foca's own timing cannot be changed while it runs.

use std::{collections::BTreeMap, time::Duration};

use foca::{Message, Timer};

use super::identity::Identity;
use crate::{cluster::ReplicaId, time::Timestamp};

/// Longest round-trip time that the unscaled timeouts in `swim.rs` tolerate, including a 50 % margin.
const BASE_RTT: Duration = Duration::from_millis(200);
/// Maximum plausible round-trip time. A peer that takes longer is stalled rather than distant.
const MAX_RTT: Duration = Duration::from_secs(2);
/// Number of recent samples per peer. The minimum is used, because a slow response only shows that a replica was busy.
const SAMPLE_COUNT: usize = 3;

/// Round-trip time estimates for the connected replicas.
#[derive(Debug, Default)]
pub(super) struct RoundTrips {
    /// Send times of messages awaiting a response, by peer and probe number (`None` for an announcement).
    sent_at: BTreeMap<(ReplicaId, Option<u8>), Timestamp>,
    samples: BTreeMap<ReplicaId, Vec<Duration>>,
    /// Round-trip time of the most distant replica.
    farthest: Duration,
}

impl RoundTrips {
    /// Records that a datagram was sent to a replica.
    pub(super) fn sent(&mut self, to: ReplicaId, message: &Message<Identity>, now: Timestamp) {
        let probe = match message {
            Message::Announce => None,
            Message::Ping(number) => Some(*number),
            _ => return,
        };
        self.sent_at.retain(|_, at| now.since(*at) < MAX_RTT);
        self.sent_at.insert((to, probe), now);
    }

    /// Records a received datagram. Returns its round-trip time if it is a response.
    pub(super) fn received(
        &mut self,
        from: ReplicaId,
        message: &Message<Identity>,
        now: Timestamp,
    ) -> Option<Duration> {
        let probe = match message {
            Message::Feed => None,
            Message::Ack(number) => Some(*number),
            _ => return None,
        };
        let round_trip = now.since(self.sent_at.remove(&(from, probe))?);

        let samples = self.samples.entry(from).or_default();
        samples.insert(0, round_trip);
        samples.truncate(SAMPLE_COUNT);
        self.update_farthest();

        Some(round_trip)
    }

    /// Discards the samples of a disconnected replica.
    pub(super) fn forget(&mut self, replica: ReplicaId) {
        self.samples.remove(&replica);
        self.sent_at.retain(|(to, _), _| *to != replica);
        self.update_farthest();
    }

    fn update_farthest(&mut self) {
        let farthest = self.samples.values().filter_map(|samples| samples.iter().min()).max();
        self.farthest = farthest.copied().unwrap_or_default();
    }

    /// Scales one of foca's timeouts to the round-trip time of the most distant replica.
    pub(super) fn scale_timeout(&self, time: Duration) -> Duration {
        scale_to(self.farthest, time)
    }
}

/// Scales one of foca's timeouts to a round-trip time, with a margin of 50 %.
pub(super) fn scale_to(round_trip: Duration, time: Duration) -> Duration {
    let allowance = round_trip.min(MAX_RTT) * 3 / 2;
    time.mul_f64(allowance.max(BASE_RTT).as_secs_f64() / BASE_RTT.as_secs_f64())
}

/// Returns whether a timer waits for a response from other replicas.
pub(super) fn awaits_response(timer: &Timer<Identity>) -> bool {
    matches!(timer, Timer::ProbeRandomMember(_) | Timer::SendIndirectProbe { .. } | Timer::ChangeSuspectToDown { .. })
}
