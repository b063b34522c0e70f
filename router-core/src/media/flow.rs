//! State machine of one flow: pending, open, ended. A *check* is an ICE connectivity check (a STUN binding request).

use std::{collections::VecDeque, net::SocketAddr, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    BridgeName, Dropped,
    stun::{Packet, TransactionId},
};
use crate::time::Timestamp;

/// Lifetime of a flow to which the bridge has sent nothing.
const BRIDGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Lifetime of a flow whose client has not responded to a check. It is long because the bridge cannot send a check
/// before signalling has delivered the client's credentials. Firefox sends nothing while it waits for that check, so it
/// would not recreate an expired flow.
const SETUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Age at which a flow is [stalled](Flow::is_stalled) if the bridge has not accepted it with a success response or a
/// check. A bridge accepts neither an unknown ufrag nor a connected client that arrives through another media router.
const UNACCEPTED_STALL_TIMEOUT: Duration = Duration::from_millis(250);
/// Age at which an accepted flow is stalled if its client has not responded to a check.
const ACCEPTED_STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay between the client's response to a check and the start of media forwarding, which gives the bridge time to
/// process the response. If media overtakes the response, ice4j before 3.2-16 keeps sending to the client's last
/// address, and the call stays silent while ICE looks healthy.
const MEDIA_START_DELAY: Duration = Duration::from_millis(50);
/// Time after which a bridge abandons an unanswered check and stops using that network path. A client that was silent
/// for this long may have used another media router, so its media is dropped until it responds to a check again.
const ABSENCE_TIMEOUT: Duration = Duration::from_millis(2500);
/// Maximum time for which a client's media is dropped after the client was silent for [`ABSENCE_TIMEOUT`]. The client
/// and the bridge each send another check within this time.
const MAX_HOLD_TIME: Duration = Duration::from_secs(6);
/// Idle timeout of an open flow. It is twice as long as a client waits for responses before it gives up (RFC 7675).
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Bytes that may be sent to an unverified address for each byte received from it, as in QUIC.
const AMPLIFICATION: usize = 3;
/// Additional bytes that may be sent to an unverified address for the bridge's checks, as a multiple of the size of the
/// flow's first request. The bridge (ice4j) transmits a check up to 7 times, and `AMPLIFICATION` alone would not allow
/// that, because Firefox stops sending once its own check has succeeded. The allowance is a multiple rather than a
/// fixed amount, so that an attacker gains nothing from opening many flows with tiny requests.
const CHECK_AMPLIFICATION: usize = 7;
/// Number of the bridge's most recent checks for which a response is recognised.
const MAX_TRACKED_CHECKS: usize = 8;

/// Reason why a flow ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The bridge sent nothing.
    BridgeSilent,
    /// The client responded to none of the bridge's checks.
    Unanswered,
    /// The client stopped sending.
    Idle,
    /// The bridge was removed or changed its address.
    BridgeGone,
}

/// Traffic forwarded in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Number of datagrams.
    pub packets: u64,
    /// Total payload size.
    pub bytes: u64,
}

impl Traffic {
    fn add(&mut self, packets: u64, bytes: u64) {
        self.packets += packets;
        self.bytes += bytes;
    }
}

/// State of one flow. The field names are part of the [saved](super::Saved) format.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Flow {
    ufrag: String,
    pub(super) bridge: BridgeName,
    pub(super) address: SocketAddr,
    pub(super) port: u16,
    began: Timestamp,
    /// Time of the client's last packet.
    seen: Timestamp,
    /// Time of the client's first response to a check.
    answered: Option<Timestamp>,
    /// Whether the bridge has sent any packet on this flow. If so, the flow's source port is quarantined when the
    /// flow ends, because the bridge still associates that port with this client.
    #[serde(rename = "heard")]
    pub(super) bridge_has_sent: bool,
    /// Whether the bridge has sent a success response or a check.
    #[serde(default)]
    accepted: bool,
    /// Whether the flow has ever stalled. Such a flow no longer counts against the limit on flows per source address.
    #[serde(skip)]
    pub(super) source_released: bool,
    /// Whether packets to the client are dropped until the client has sent a packet. See
    /// [`super::Flows::wait_for_clients`].
    #[serde(skip)]
    pub(super) waits_for_client: bool,
    /// The other router through which the client's last packet came.
    #[serde(skip)]
    pub(super) entry: Option<SocketAddr>,
    #[serde(skip)]
    checks: VecDeque<TransactionId>,
    /// Time of the bridge's first check since the client's last packet.
    #[serde(skip)]
    missed_since: Option<Timestamp>,
    /// Start and duration of the period in which the client's media is dropped because the client was silent for
    /// [`ABSENCE_TIMEOUT`].
    #[serde(skip)]
    held: Option<(Timestamp, Duration)>,
    /// Bytes that may still be sent to the client before it responds to a check.
    #[serde(default)]
    credit: usize,
    /// Bytes that may be sent to the client in addition to `credit`, but only for the bridge's checks.
    #[serde(default)]
    check_credit: usize,
    #[serde(skip)]
    traffic: [Traffic; 2],
}

impl Flow {
    /// Creates the flow for a binding request of `request_len` bytes.
    pub(super) fn new(
        ufrag: &str,
        bridge: BridgeName,
        address: SocketAddr,
        port: u16,
        request_len: usize,
        now: Timestamp,
    ) -> Self {
        Self {
            ufrag: ufrag.to_owned(),
            bridge,
            address,
            port,
            began: now,
            seen: now,
            answered: None,
            bridge_has_sent: false,
            accepted: false,
            source_released: false,
            waits_for_client: false,
            entry: None,
            checks: VecDeque::new(),
            missed_since: None,
            held: None,
            credit: 0,
            check_credit: CHECK_AMPLIFICATION * request_len,
            traffic: Default::default(),
        }
    }

    pub(super) fn is_pending(&self) -> bool {
        self.answered.is_none()
    }

    /// Returns whether the flow is open, and a packet from its client's address continues it. A load balancer that
    /// translates addresses can give the same address to a new client of another router, whose packets must not match.
    pub(super) fn owns(&self, packet: Packet<'_>) -> bool {
        !self.is_pending()
            && match packet {
                Packet::Request { to, .. } => to == self.ufrag,
                Packet::Response { id, .. } => self.checks.contains(&id),
                Packet::Handshake => false,
                Packet::Media => true,
            }
    }

    fn may_forward(&self, packet: Packet<'_>, now: Timestamp) -> bool {
        packet != Packet::Media || self.answered.is_some_and(|answered| now.since(answered) >= MEDIA_START_DELAY)
    }

    pub(super) fn pass_to_bridge(&mut self, packet: Packet<'_>, len: usize, now: Timestamp) -> Result<(), Dropped> {
        self.seen = now;
        self.waits_for_client = false;
        if self.is_pending() {
            self.credit = self.credit.saturating_add(AMPLIFICATION * len);
        }

        self.held = self.held.filter(|&(since, time)| now.since(since) < time);
        if self.missed_since.take().is_some_and(|since| now.since(since) >= ABSENCE_TIMEOUT) {
            self.held = Some((now, MAX_HOLD_TIME));
        }

        let answers_check = matches!(packet, Packet::Response { id, success: true } if self.checks.contains(&id));
        if answers_check {
            self.answered.get_or_insert(now);
            self.held = self.held.and(Some((now, MEDIA_START_DELAY)));
        }

        let is_held = packet == Packet::Media && self.held.is_some();
        if !self.may_forward(packet, now) || is_held {
            return Err(Dropped::Early);
        }

        self.traffic[0].add(1, len as u64);
        Ok(())
    }

    pub(super) fn pass_to_client(&mut self, packet: Packet<'_>, len: usize, now: Timestamp) -> Result<(), Dropped> {
        self.bridge_has_sent = true;
        self.accepted |= matches!(packet, Packet::Request { .. } | Packet::Response { success: true, .. });
        if self.waits_for_client || !self.may_forward(packet, now) {
            return Err(Dropped::Early);
        }

        if self.is_pending() {
            let reserved = if matches!(packet, Packet::Request { .. }) { self.check_credit.min(len) } else { 0 };
            self.credit = self.credit.checked_sub(len - reserved).ok_or(Dropped::Amplification)?;
            self.check_credit -= reserved;
        }

        if let Packet::Request { id, .. } = packet
            && !self.checks.contains(&id)
        {
            self.checks.truncate(MAX_TRACKED_CHECKS - 1);
            self.checks.push_front(id);
            self.missed_since.get_or_insert(now);
        }

        self.traffic[1].add(1, len as u64);
        Ok(())
    }

    /// Adds the traffic since the previous call to `sums`.
    pub(super) fn drain_traffic(&mut self, sums: &mut [Traffic; 2]) {
        for (sum, own) in sums.iter_mut().zip(std::mem::take(&mut self.traffic)) {
            sum.add(own.packets, own.bytes);
        }
    }

    /// Returns whether set-up is taking so long that the flow will probably never open. A stalled flow is still kept
    /// while the router has spare capacity. If it were ended, each repeated request from its client would create a new
    /// flow, and each of those flows would leave another port in quarantine.
    pub(super) fn is_stalled(&self, now: Timestamp) -> bool {
        let timeout = if self.accepted { ACCEPTED_STALL_TIMEOUT } else { UNACCEPTED_STALL_TIMEOUT };
        self.is_pending() && now.since(self.began) >= timeout
    }

    /// Returns the reason to end the flow, if any. If the router is close to a flow limit (`crowded`), stalled flows
    /// end before their timeout.
    pub(super) fn end(&self, now: Timestamp, crowded: bool) -> Option<End> {
        let (since, limit, end) = match (self.is_pending(), self.bridge_has_sent) {
            (false, _) => (self.seen, IDLE_TIMEOUT, End::Idle),
            (true, true) => (self.began, SETUP_TIMEOUT, End::Unanswered),
            (true, false) => (self.began, BRIDGE_TIMEOUT, End::BridgeSilent),
        };
        (now.since(since) >= limit || (crowded && self.is_stalled(now))).then_some(end)
    }

    /// Adjusts a restored flow. During the restart, checks may have been lost and the clock may have gone backwards.
    pub(super) fn resume(&mut self, now: Timestamp) {
        self.missed_since = Some(now);
        for time in [&mut self.began, &mut self.seen].into_iter().chain(&mut self.answered) {
            *time = now.min(*time);
        }
    }
}

/// Selects the flow that a client's packet belongs to. A packet that identifies no flow, such as media, goes to the
/// most recently opened flow. A flow created by a forged request never opens, so it cannot divert the media of a call.
pub(super) fn choose<'a, S>(
    flows: &'a mut [(Flow, S)],
    packet: Packet<'_>,
    now: Timestamp,
) -> Option<&'a mut (Flow, S)> {
    let mut flows = flows.iter_mut();
    match packet {
        Packet::Request { to, .. } => flows.find(|(flow, _)| flow.ufrag == to),
        Packet::Response { id, .. } => flows.max_by_key(|(flow, _)| (flow.checks.contains(&id), flow.answered)),
        _ => flows.max_by_key(|(flow, _)| (flow.may_forward(packet, now), flow.answered, flow.bridge_has_sent)),
    }
}
