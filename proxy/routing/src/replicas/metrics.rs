//! Cluster metrics: claims, conflicts, members and traffic between replicas.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use common::metrics::{counter, counters, float_gauges, gauge, gauges, histograms};
use parking_lot::Mutex;
use prometheus::{GaugeVec, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry};
use proxy_base::metrics::as_gauge;
use router_core::cluster::{ClaimOutcome, ClusterEvent, Lane, ReplicaState};

use crate::replicas::{
    Member,
    mesh::{Counters as Mesh, Direction, Outcome, Side},
};

/// Histogram buckets from 1 ms, the state machine's resolution, to 1 s, which is well above `cluster.claim_timeout`.
const CLAIM_BUCKETS: [f64; 9] = [0.001, 0.002, 0.003, 0.005, 0.01, 0.025, 0.05, 0.15, 1.0];

/// The cluster's metrics, such as `roompin_claim*`, `roompin_members` and `roompin_mesh_*`.
pub struct ReplicaMetrics {
    claims: HistogramVec,
    unconfirmed: IntCounter,
    conflicts: IntCounter,
    settled: IntCounter,
    differences: IntCounter,
    /// Tunnels closed because their room moved to another shard.
    pub(crate) healed_tunnels: IntCounter,
    /// Messages that could not be decoded.
    pub(crate) undecodable: IntCounter,
    members: IntGaugeVec,
    mesh_bytes: IntCounterVec,
    mesh_dropped: IntCounterVec,
    mesh_handshakes: IntCounterVec,
    mesh_links: IntGauge,
    mesh_errors: IntCounter,
    mesh_waiting: IntGaugeVec,
    mesh_lag: GaugeVec,
    /// Addresses that currently have series in `mesh_waiting` and `mesh_lag`.
    exported: Mutex<BTreeSet<String>>,
}

impl ReplicaMetrics {
    pub fn new(to: &Registry) -> Self {
        let claims = histograms(
            to,
            "roompin_claim_seconds",
            "Time that a request for a new room waited, by which replica placed it: own (this replica owns the room), \
             owner, successor (the owner did not respond), fallback (no replica responded, so this one did), refused.",
            &["outcome"],
            &CLAIM_BUCKETS,
        );
        // Create every series up front, so that `increase()` also counts the first observation.
        for outcome in CLAIM_OUTCOMES {
            claims.with_label_values(&[claim_outcome(outcome)]);
        }

        Self {
            claims,
            unconfirmed: counter(
                to,
                "roompin_claims_unconfirmed_total",
                "Rooms placed without a timely confirmation from a second replica.",
            ),
            conflicts: counter(
                to,
                "roompin_conflicts_total",
                "Rooms found pinned to two shards. This is expected only after a network partition, or after claims \
                 between replicas have timed out.",
            ),
            settled: counter(to, "roompin_conflicts_settled_total", "Pin conflicts that were resolved."),
            differences: counter(
                to,
                "roompin_repair_differences_total",
                "Pin table buckets (out of 256) in which a repair found differences between two replicas.",
            ),
            healed_tunnels: counter(
                to,
                "roompin_heal_tunnels_closed_total",
                "Tunnels closed because their room moved to another shard, which forces their clients to rejoin.",
            ),
            undecodable: counter(
                to,
                "roompin_mesh_undecodable_total",
                "Messages from other replicas that could not be decoded, because of an incompatible release or a bug.",
            ),
            members: gauges(to, "roompin_members", "Live replicas known to this one, including itself.", &["state"]),
            mesh_bytes: counters(
                to,
                "roompin_mesh_bytes_total",
                "Bytes of messages between replicas, before encryption.",
                &["lane", "direction"],
            ),
            mesh_dropped: counters(
                to,
                "roompin_mesh_dropped_total",
                "Messages dropped because a replica reads too slowly. The periodic repair recovers their contents.",
                &["lane"],
            ),
            mesh_handshakes: counters(
                to,
                "roompin_mesh_handshakes_total",
                "Attempts to establish a link between replicas, by outcome.",
                &["side", "outcome"],
            ),
            mesh_links: gauge(to, "roompin_mesh_links", "Links to other replicas."),
            mesh_errors: counter(
                to,
                "roompin_mesh_protocol_errors_total",
                "Links closed because the peer violated the protocol.",
            ),
            mesh_waiting: gauges(
                to,
                "roompin_mesh_waiting_bytes",
                "Bytes queued for sending to a replica, by replica address.",
                &["member", "lane"],
            ),
            mesh_lag: float_gauges(
                to,
                "roompin_mesh_lag_seconds",
                "Age of the oldest urgent message queued for a replica, by replica address.",
                &["member"],
            ),
            exported: Mutex::default(),
        }
    }

    /// Counts a cluster event.
    pub(crate) fn count(&self, event: &ClusterEvent) {
        match event {
            ClusterEvent::Claimed { outcome, waited } => self.claimed(*outcome, *waited),
            ClusterEvent::Unconfirmed => self.unconfirmed.inc(),
            ClusterEvent::Conflict { .. } => self.conflicts.inc(),
            ClusterEvent::Settled { .. } => self.settled.inc(),
            ClusterEvent::Different { groups, .. } => self.differences.inc_by(u64::from(*groups)),
            ClusterEvent::Decided { .. }
            | ClusterEvent::MemberUp(_)
            | ClusterEvent::MemberDown(_)
            | ClusterEvent::MemberState(..) => {}
        }
    }

    fn claimed(&self, outcome: ClaimOutcome, waited: Duration) {
        self.claims.with_label_values(&[claim_outcome(outcome)]).observe(waited.as_secs_f64());
    }

    /// Updates the per-link gauges and removes the series of closed links.
    fn update_links(&self, members: &[Member]) {
        let mut exported = self.exported.lock();
        let mut gone = std::mem::take(&mut *exported);

        for (member, link) in members.iter().filter_map(|member| Some((member, member.link?))) {
            let address = member.node.address.to_string();
            for (lane, bytes) in [("urgent", link.waiting.urgent), ("bulk", link.waiting.bulk)] {
                self.mesh_waiting.with_label_values(&[&address, lane]).set(as_gauge(bytes));
            }
            self.mesh_lag.with_label_values(&[&address]).set(link.lag.as_secs_f64());
            gone.remove(&address);
            exported.insert(address);
        }

        for address in gone {
            // An error only means that the series does not exist.
            for lane in ["urgent", "bulk"] {
                let _ = self.mesh_waiting.remove_label_values(&[&address, lane]);
            }
            let _ = self.mesh_lag.remove_label_values(&[&address]);
        }
    }

    /// Updates the member and traffic metrics.
    pub(crate) fn update(&self, members: &[Member], mesh: &Arc<Mesh>) {
        for state in [ReplicaState::Joining, ReplicaState::Ready, ReplicaState::Draining] {
            let count = members.iter().filter(|member| member.state == state).count();
            self.members.with_label_values(&[state.as_str()]).set(as_gauge(count));
        }
        self.update_links(members);

        self.mesh_links.set(i64::try_from(mesh.links()).unwrap_or(i64::MAX));
        raise(&self.mesh_errors, mesh.protocol_errors());
        for (lane, lane_name) in [(Lane::Urgent, "urgent"), (Lane::Bulk, "bulk")] {
            for (direction, name) in [(Direction::In, "in"), (Direction::Out, "out")] {
                raise(&self.mesh_bytes.with_label_values(&[lane_name, name]), mesh.bytes(lane, direction));
            }
            raise(&self.mesh_dropped.with_label_values(&[lane_name]), mesh.dropped(lane));
        }

        for (side, side_name) in [(Side::Accepted, "accepted"), (Side::Dialled, "dialled")] {
            for outcome in Outcome::ALL {
                let counter = self.mesh_handshakes.with_label_values(&[side_name, outcome.as_str()]);
                raise(&counter, mesh.handshakes(side, outcome));
            }
        }
    }
}

const CLAIM_OUTCOMES: [ClaimOutcome; 5] =
    [ClaimOutcome::Own, ClaimOutcome::Owner, ClaimOutcome::Successor, ClaimOutcome::Fallback, ClaimOutcome::Refused];

fn claim_outcome(outcome: ClaimOutcome) -> &'static str {
    match outcome {
        ClaimOutcome::Own => "own",
        ClaimOutcome::Owner => "owner",
        ClaimOutcome::Successor => "successor",
        ClaimOutcome::Fallback => "fallback",
        ClaimOutcome::Refused => "refused",
    }
}

/// Raises a Prometheus counter to a total that is counted elsewhere.
fn raise(counter: &IntCounter, to: u64) {
    counter.inc_by(to.saturating_sub(counter.get()));
}
