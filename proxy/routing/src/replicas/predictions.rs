//! Requests the other replicas' parts of a prediction, and responds to their requests.
//!
//! The messages have the frame type of status reports, because a replica skips a report that it cannot read.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::future::join_all;
use parking_lot::Mutex;
use router_core::cluster::ReplicaId;
use serde::{Deserialize, Serialize};
use tokio::{sync::oneshot, time::timeout};

use super::{
    ClusterHandle, ClusterParts,
    mesh::{LinkInfo, MeshEvent, MeshHandle},
    reports::FRAME_TYPE,
};
use crate::prediction::{Prediction, Scenario};

const RESPONSE_TIMEOUT: Duration = Duration::from_millis(800);
/// Maximum number of rooms in a response, which must fit into a frame.
const MAX_ROOMS: usize = 1500;

#[derive(Deserialize, Serialize)]
enum Message {
    Predict(u64, Scenario),
    Predicted(u64, Prediction),
}

/// The requests that await a response, by their IDs.
#[derive(Debug, Default)]
pub(super) struct Predictions(Mutex<HashMap<u64, oneshot::Sender<Prediction>>>);

impl ClusterHandle {
    /// Returns the prediction for the WebSockets of all other replicas.
    pub async fn predict(&self, scenario: &Scenario) -> Prediction {
        let channels = self.channels.load_full();
        let mut sum = Prediction { is_incomplete: !self.view().unreachable.is_empty(), ..Prediction::default() };
        let Some(mesh) = &channels.mesh else { return sum };

        channels.predictions.0.lock().retain(|_, sender| !sender.is_closed());
        let requests = mesh.links().into_iter().map(|link| channels.predictions.request(mesh, link, scenario));

        for response in join_all(requests).await {
            sum.is_incomplete |= response.is_none();
            sum.merge(response.unwrap_or_default());
        }
        sum
    }
}

impl Predictions {
    async fn request(&self, mesh: &MeshHandle, link: LinkInfo, scenario: &Scenario) -> Option<Prediction> {
        let id = rand::random();
        let (sender, response) = oneshot::channel();
        self.0.lock().insert(id, sender);

        mesh.send_json(link.node.id, FRAME_TYPE, &Message::Predict(id, scenario.clone()));
        timeout(RESPONSE_TIMEOUT, response).await.ok()?.ok()
    }

    /// Processes a mesh event. Returns true if it was one of these messages, which the caller need not handle further.
    pub(super) fn handle(&self, event: &MeshEvent, mesh: &Arc<MeshHandle>, parts: &ClusterParts) -> bool {
        let MeshEvent::Frame { from, bytes } = event else { return false };
        let Some(Ok(message)) = bytes.strip_prefix(&[FRAME_TYPE]).map(serde_json::from_slice) else { return false };

        match message {
            Message::Predict(id, scenario) => {
                tokio::spawn(timeout(RESPONSE_TIMEOUT, respond(parts.clone(), Arc::clone(mesh), *from, id, scenario)));
            }
            Message::Predicted(id, prediction) => {
                if let Some(sender) = self.0.lock().remove(&id) {
                    let _ = sender.send(prediction);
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
