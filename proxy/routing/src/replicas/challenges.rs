//! Shares ACME TLS-ALPN-01 challenges among the replicas, because the certificate authority may connect to any of them.
//!
//! The authority's TLS handshake names only the domain, so a domain can have only one challenge at a time. A replica
//! offers its challenge to all other replicas, and requests the validation once they have accepted it. If one refuses,
//! the replica withdraws the offer and tries again after a random delay.
//!
//! A lost offer or reply makes the offering replica time out, and after a lost withdrawal the challenge expires.

mod table;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use router_core::cluster::{ReplicaId, ReplicaState};
use tokio::time::sleep;

pub use self::table::Challenge;
use self::table::{Message, Table};
use super::{
    ClusterHandle,
    mesh::{MeshEvent, MeshHandle},
};

/// First byte of a mesh frame that carries a challenge message. The rest of the frame is a [`Message`] as JSON.
const FRAME_TYPE: u8 = 128;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The challenges that this process answers when the certificate authority connects: its own and other replicas'.
#[derive(Default)]
pub struct Challenges {
    /// Offers and withdrawals are sent while this lock is held, so that peers receive them in the order of the changes.
    table: Mutex<Table>,
}

/// This replica's challenge, which is withdrawn when the value is dropped.
pub struct Offer<'a> {
    challenges: &'a Challenges,
    mesh: Option<Arc<MeshHandle>>,
}

impl Challenges {
    pub fn is_empty(&self) -> bool {
        self.table.lock().active(Instant::now()).next().is_none()
    }

    /// Returns the active challenge for `domain`. The caller must pass the domain in lower case.
    pub fn find(&self, domain: &str) -> Option<Challenge> {
        self.table.lock().active(Instant::now()).find(|challenge| challenge.domain == domain).cloned()
    }

    /// Offers `challenge` to all linked replicas, and retries until they have all accepted it. The caller must apply a
    /// timeout.
    pub async fn offer(&self, challenge: &Challenge, cluster: Option<&ClusterHandle>) -> Offer<'_> {
        // Wait until this replica has joined the cluster. Before that, the offer could miss replicas that are not
        // linked yet.
        while !cluster.is_none_or(has_joined) {
            sleep(POLL_INTERVAL).await;
        }

        loop {
            let offer = Offer { challenges: self, mesh: cluster.and_then(ClusterHandle::mesh) };
            if offer.start(challenge) && offer.is_accepted().await {
                return offer;
            }

            drop(offer);
            sleep(Duration::from_millis(rand::random_range(100..600))).await;
        }
    }

    /// Processes a mesh event. Returns true if it was a challenge message, which the caller need not handle further.
    pub(super) fn handle(&self, event: &MeshEvent, mesh: &MeshHandle) -> bool {
        match event {
            MeshEvent::Up(node) => {
                if let Some(offer) = self.table.lock().own_offer()
                    && peers(mesh).any(|peer| peer == node.id)
                {
                    mesh.send_json(node.id, FRAME_TYPE, &offer);
                }
            }
            MeshEvent::Down(peer) => self.table.lock().forget(*peer),
            MeshEvent::Frame { from, bytes } => {
                if let Some(Ok(message)) = bytes.strip_prefix(&[FRAME_TYPE]).map(serde_json::from_slice) {
                    if let Some(reply) = self.table.lock().receive(*from, message, Instant::now()) {
                        mesh.send_json(*from, FRAME_TYPE, &reply);
                    }
                    return true;
                }
            }
            _ => {}
        }

        false
    }
}

impl Offer<'_> {
    /// Sends the offer to the other replicas. Returns false instead if the domain already has a different challenge.
    fn start(&self, challenge: &Challenge) -> bool {
        let mut table = self.challenges.table.lock();
        table.offer(challenge, Instant::now()).inspect(|message| self.broadcast(message)).is_some()
    }

    async fn is_accepted(&self) -> bool {
        loop {
            if let Some(accepted) =
                self.challenges.table.lock().verdict(self.mesh.as_deref().into_iter().flat_map(peers))
            {
                return accepted;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn broadcast(&self, message: &Message) {
        if let Some(mesh) = &self.mesh {
            peers(mesh).for_each(|peer| mesh.send_json(peer, FRAME_TYPE, message));
        }
    }
}

impl Drop for Offer<'_> {
    fn drop(&mut self) {
        if let Some(message) = self.challenges.table.lock().withdraw() {
            self.broadcast(&message);
        }
    }
}

fn has_joined(cluster: &ClusterHandle) -> bool {
    cluster.view().members.iter().any(|member| member.own && member.state != ReplicaState::Joining)
}

fn peers(mesh: &MeshHandle) -> impl Iterator<Item = ReplicaId> {
    mesh.links().into_iter().map(|link| link.node.id)
}

#[cfg(test)]
mod tests {
    use testkit::repository::{read, released};

    use super::*;

    #[test]
    fn messages_are_identical_to_those_of_earlier_releases() {
        let frames: String = released("mesh-challenges.txt").iter().map(read).collect();

        for frame in frames.lines() {
            let (frame_type, json) = frame.split_once(' ').unwrap();
            let message: Message = serde_json::from_str(json).unwrap();

            assert_eq!(frame_type.parse(), Ok(FRAME_TYPE));
            assert_eq!(serde_json::to_string(&message).unwrap(), json);
        }
    }
}
