//! Requests the other replicas' parts of a prediction or of a room's participants, and responds to their requests.
//!
//! The messages have the frame type of status reports, because a replica skips a report that it cannot read.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use router_core::{cluster::ReplicaId, room::RoomKey};
use serde::{Deserialize, Serialize};
use tokio::{sync::oneshot, time::timeout};

use super::{
    ClusterHandle, ClusterParts,
    mesh::{MeshEvent, MeshHandle},
    participants::PeerParticipants,
    reports::FRAME_TYPE,
};
use crate::prediction::{Prediction, Scenario};

const RESPONSE_TIMEOUT: Duration = Duration::from_millis(800);
/// Maximum number of rooms in a response, which must fit into a frame.
const MAX_ROOMS: usize = 1500;

/// The number is the ID of the request.
#[derive(Debug, Deserialize, Serialize)]
enum Message {
    Predict(u64, Scenario),
    Predicted(u64, Prediction),
    CountRoom(u64, RoomKey),
    RoomCounted(u64, u32),
}

/// The requests that await a response, by their IDs.
#[derive(Debug, Default)]
pub(super) struct Queries(Mutex<HashMap<u64, oneshot::Sender<Message>>>);

impl ClusterHandle {
    /// Returns the prediction for the WebSockets of all other replicas.
    pub async fn predict(&self, scenario: &Scenario) -> Prediction {
        let mut sum = Prediction::default();

        for response in self.query_all(|id| Message::Predict(id, scenario.clone())).await {
            match response {
                Some(Message::Predicted(_, part)) => sum.merge(part),
                _ => sum.is_incomplete = true,
            }
        }
        sum
    }

    /// Returns the number of a room's participants on each other replica, if it has responded.
    pub(crate) async fn count_participants(&self, room: RoomKey) -> Vec<Option<u32>> {
        let count = |response| if let Some(Message::RoomCounted(_, count)) = response { Some(count) } else { None };
        self.query_all(|id| Message::CountRoom(id, room)).await.into_iter().map(count).collect()
    }

    /// Returns each other replica's response, which is `None` if it is late or the replica has no link.
    async fn query_all(&self, request: impl Fn(u64) -> Message) -> Vec<Option<Message>> {
        let channels = self.channels.load_full();
        let Some(mesh) = &channels.mesh else { return Vec::new() };
        let links = mesh.links();

        let view = self.view();
        let members = view.members.iter().filter(|member| !member.own).map(|member| member.node.address);
        let mut unlinked: BTreeSet<_> = members.chain(view.unreachable.keys().copied()).collect();
        unlinked.retain(|address| links.iter().all(|link| link.node.address != *address));

        channels.queries.0.lock().retain(|_, sender| !sender.is_closed());
        let requests: Vec<_> = links.iter().map(|link| channels.queries.send(mesh, link.node.id, &request)).collect();

        let mut responses = join_all(requests).await;
        responses.extend(unlinked.iter().map(|_| None));
        responses
    }
}

impl Queries {
    async fn send(&self, mesh: &MeshHandle, to: ReplicaId, request: impl Fn(u64) -> Message) -> Option<Message> {
        let id = rand::random();
        let (sender, response) = oneshot::channel();
        self.0.lock().insert(id, sender);

        mesh.send_json(to, FRAME_TYPE, &request(id));
        timeout(RESPONSE_TIMEOUT, response).await.ok()?.ok()
    }

    /// Processes a mesh event. Returns true if it was one of these messages, which the caller need not handle further.
    pub(super) fn handle(
        &self,
        event: &MeshEvent,
        mesh: &Arc<MeshHandle>,
        parts: &ClusterParts,
        participants: &PeerParticipants,
    ) -> bool {
        let MeshEvent::Frame { from, bytes } = event else { return false };
        let Some(Ok(message)) = bytes.strip_prefix(&[FRAME_TYPE]).map(serde_json::from_slice) else { return false };

        match message {
            Message::Predict(id, scenario) => {
                tokio::spawn(timeout(RESPONSE_TIMEOUT, respond(parts.clone(), Arc::clone(mesh), *from, id, scenario)));
            }
            Message::CountRoom(id, room) => {
                let count = parts.router.participants_in(room, |session| participants.counts_bosh_session(session));
                mesh.send_json(*from, FRAME_TYPE, &Message::RoomCounted(id, count));
            }
            Message::Predicted(id, _) | Message::RoomCounted(id, _) => {
                if let Some(sender) = self.0.lock().remove(&id) {
                    let _ = sender.send(message);
                }
            }
        }
        true
    }
}

async fn respond(parts: ClusterParts, mesh: Arc<MeshHandle>, to: ReplicaId, id: u64, scenario: Scenario) {
    let mut prediction = parts.tunnels.predict(&scenario, &parts.router.shards()).await;

    while prediction.rooms_losing_rules.len() > MAX_ROOMS {
        prediction.rooms_losing_rules.pop_last();
        prediction.is_incomplete = true;
    }
    mesh.send_json(to, FRAME_TYPE, &Message::Predicted(id, prediction));
}
