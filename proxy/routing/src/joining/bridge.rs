//! Derives the attempts of the media step from a bridge's counters.
//!
//! The bridge's own counters of failures stay at zero, because a client gives up first and asks for a new session about
//! every 19 s. So sessions count as failed if they keep starting while the bridge receives nothing from anybody.

use std::{net::SocketAddr, time::Duration};

use router_core::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    attempt::JoinFailure,
    tally::{Counts, Tally},
};

/// Sessions without any media from which they count as failed. Two participants start that many in 38 s.
const MIN_SESSIONS: u32 = 6;
/// Time that the first of them has to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// A lower bound of the time between two sessions of one participant.
const MIN_RETRY_INTERVAL: Duration = Duration::from_secs(15);
const MAX_ADDRESSES: usize = 8;

/// A bridge's media statistics, as the shard module reports them.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct BridgeCounters {
    /// Media sessions that have started.
    pub(super) started: u32,
    /// Media sessions that have completed ICE.
    pub(super) connected: u32,
    /// Whether the bridge has participants, but receives no packets.
    pub(super) is_silent: bool,
    /// The ICE candidates that the bridge has last offered, separated by spaces.
    pub(super) addresses: String,
}

impl BridgeCounters {
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.split(' ').filter_map(|address| address.parse().ok()).take(MAX_ADDRESSES).collect()
    }
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct BridgeWatch {
    pub(super) tally: Tally,
    started: u32,
    connected: u32,
    silence: Option<Silence>,
}

/// A period in which sessions have started, and no media has arrived.
#[derive(Clone, Debug, Deserialize, Serialize)]
struct Silence {
    since: Timestamp,
    /// The start of the latest session.
    #[serde(default)]
    latest: Timestamp,
    sessions: u32,
    /// The sessions that have already been recorded as failures.
    recorded: u32,
}

impl BridgeWatch {
    pub(super) fn new(counters: &BridgeCounters) -> Self {
        Self { started: counters.started, connected: counters.connected, ..Self::default() }
    }

    /// Records the bridge's current counters, and returns the attempts that they have revealed.
    pub(super) fn observe(&mut self, counters: &BridgeCounters, now: Timestamp) -> Counts {
        let has_restarted = counters.started < self.started || counters.connected < self.connected;
        if has_restarted {
            *self = Self::default();
        }

        let started = counters.started - std::mem::replace(&mut self.started, counters.started);
        let connected = counters.connected - std::mem::replace(&mut self.connected, counters.connected);
        if connected > 0 {
            self.tally.succeed(connected.into(), now);
        }
        if connected > 0 || !counters.is_silent {
            self.silence = None;
            return Counts { attempts: connected.into(), failures: 0 };
        }

        if started > 0 {
            let silence = self.silence.get_or_insert(Silence { since: now, latest: now, sessions: 0, recorded: 0 });
            silence.latest = now;
            silence.sessions += started;
        }

        let failures = self.silence.as_mut().map_or(0, |silence| silence.take_failures(now));
        if failures > 0 {
            // The counters name no participants, so one session stands for a second one if there are several.
            let other = u64::from(self.silence.as_ref().is_some_and(Silence::has_several_participants));
            self.tally.fail(failures - 1, JoinFailure::NoMedia, 0, now);
            self.tally.fail(1, JoinFailure::NoMedia, other, now);
        }
        Counts { attempts: failures, failures }
    }

    /// Returns whether sessions are trying to connect, and it is too early to count them as failed.
    pub(super) fn is_connecting(&self, now: Timestamp) -> bool {
        self.silence.as_ref().is_some_and(|it| it.recorded == 0 && now.since(it.latest) < CONNECT_TIMEOUT)
    }
}

impl Silence {
    /// Returns whether more sessions have started than one participant would, even after a reload.
    fn has_several_participants(&self) -> bool {
        u64::from(self.sessions) > 2 + self.latest.since(self.since).as_secs() / MIN_RETRY_INTERVAL.as_secs()
    }

    fn take_failures(&mut self, now: Timestamp) -> u64 {
        if self.sessions < MIN_SESSIONS || now.since(self.since) < CONNECT_TIMEOUT {
            return 0;
        }
        (self.sessions - std::mem::replace(&mut self.recorded, self.sessions)).into()
    }
}
