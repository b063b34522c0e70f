//! Cluster metrics: claims, conflicts, members and traffic between replicas.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use common::metrics::{Gauge, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, as_gauge, raise};
use parking_lot::Mutex;
use router_core::cluster::{ClaimOutcome, ClusterEvent, Lane, ReplicaState};

use crate::replicas::{
    Member,
    mesh::{Counters as Mesh, Direction, LinkOutcome, Side},
};

/// Histogram buckets from 1 ms, the state machine's resolution, to 1 s, which is well above `cluster.claim_timeout`.
const CLAIM_BUCKETS: [f64; 9] = [0.001, 0.002, 0.003, 0.005, 0.01, 0.025, 0.05, 0.15, 1.0];

common::metrics! {
    pub struct ReplicaMetrics {
        /// Time that a request for a new room waited, by which replica placed it: own (this replica owns the room),
        /// owner, successor (the owner did not respond), fallback (no replica responded, so this one did), refused.
        claims: HistogramVec =
            "roompin_claim_seconds" ["outcome" = CLAIM_OUTCOMES.map(claim_outcome)] buckets CLAIM_BUCKETS,
        /// Rooms placed without a timely confirmation from a second replica.
        unconfirmed: IntCounter = "roompin_claims_unconfirmed_total",
        /// Rooms found pinned to two shards. This is expected only after a network partition, or after claims between
        /// replicas have timed out.
        conflicts: IntCounter = "roompin_conflicts_total",
        /// Pin conflicts that were resolved.
        settled: IntCounter = "roompin_conflicts_settled_total",
        /// Pin table buckets (out of 256) in which a repair found differences between two replicas.
        differences: IntCounter = "roompin_repair_differences_total",
        /// Tunnels closed because their room moved to another shard, which forces their clients to rejoin.
        pub(crate) healed_tunnels: IntCounter = "roompin_heal_tunnels_closed_total",
        /// Messages from other replicas that could not be decoded, because of an incompatible release or a bug.
        pub(crate) undecodable: IntCounter = "roompin_mesh_undecodable_total",
        /// Live replicas known to this one, including itself.
        members: IntGaugeVec = "roompin_members" ["state"],
        /// Bytes of messages between replicas, before encryption.
        mesh_bytes: IntCounterVec = "roompin_mesh_bytes_total" ["lane", "direction"],
        /// Messages dropped because a replica reads too slowly. The periodic repair recovers their contents.
        mesh_dropped: IntCounterVec = "roompin_mesh_dropped_total" ["lane"],
        /// Attempts to establish a link between replicas, by outcome.
        mesh_handshakes: IntCounterVec = "roompin_mesh_handshakes_total" ["side", "outcome"],
        /// Links to other replicas.
        mesh_links: IntGauge = "roompin_mesh_links",
        /// Links closed because the peer violated the protocol.
        mesh_errors: IntCounter = "roompin_mesh_protocol_errors_total",
    } with {
        links: LinkFamilies = LinkFamilies::register,
        /// Addresses that currently have series in `links`.
        exported: Mutex<BTreeSet<String>>,
    }
}

common::metrics! {
    struct LinkGauges in LinkFamilies {
        /// Bytes queued for sending to a replica, by replica address.
        waiting: [IntGauge; 2] = "roompin_mesh_waiting_bytes" ["member", "lane" = ["urgent", "bulk"]],
        /// Age of the oldest urgent message queued for a replica, by replica address.
        lag: Gauge = "roompin_mesh_lag_seconds" ["member"],
    }
}

impl ReplicaMetrics {
    /// Counts a cluster event.
    pub(crate) fn count(&self, event: &ClusterEvent) {
        match event {
            ClusterEvent::Claimed { outcome, waited } => self.claimed(*outcome, *waited),
            ClusterEvent::Unconfirmed => self.unconfirmed.inc(),
            ClusterEvent::Conflict { .. } => self.conflicts.inc(),
            ClusterEvent::Settled { .. } => self.settled.inc(),
            ClusterEvent::Different { groups, .. } => self.differences.inc_by(u64::from(*groups)),
            ClusterEvent::Decided { .. }
            | ClusterEvent::Reunited { .. }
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
            let LinkGauges { waiting: [urgent, bulk], lag } = self.links.get(&[&address]);
            urgent.set(as_gauge(link.waiting.urgent));
            bulk.set(as_gauge(link.waiting.bulk));
            lag.set(link.lag.as_secs_f64());
            gone.remove(&address);
            exported.insert(address);
        }

        for address in gone {
            self.links.remove(&[&address]);
        }
    }

    /// Updates the member and traffic metrics.
    pub(crate) fn update(&self, members: &[Member], mesh: &Arc<Mesh>) {
        for state in [ReplicaState::Joining, ReplicaState::Ready, ReplicaState::Draining] {
            let count = members.iter().filter(|member| member.state == state).count();
            self.members.with_label_values(&[state.as_str()]).set(as_gauge(count));
        }
        self.update_links(members);

        self.mesh_links.set(as_gauge(mesh.links()));
        raise(&self.mesh_errors, mesh.protocol_errors());
        for (lane, lane_name) in [(Lane::Urgent, "urgent"), (Lane::Bulk, "bulk")] {
            for (direction, name) in [(Direction::In, "in"), (Direction::Out, "out")] {
                raise(&self.mesh_bytes.with_label_values(&[lane_name, name]), mesh.bytes(lane, direction));
            }
            raise(&self.mesh_dropped.with_label_values(&[lane_name]), mesh.dropped(lane));
        }

        for (side, side_name) in [(Side::Accepted, "accepted"), (Side::Dialled, "dialled")] {
            for &outcome in LinkOutcome::ALL {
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
