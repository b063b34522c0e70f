//! Combines the parts of a prediction, and keeps the one that the status shows.

use std::time::{Duration, Instant};

use proxy_routing::prediction::{Prediction, Scenario};

use super::AdminState;
use crate::findings::is_destination;

/// Time per participant for which the status reuses a prediction. This limits its share of the CPU at any size.
const TTL_PER_PARTICIPANT: Duration = Duration::from_millis(1);
/// Time for which an expired prediction is shown while the next one is collected.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Cached {
    prediction: Prediction,
    expires: Instant,
}

impl Cached {
    pub(super) fn get(&self) -> Option<Prediction> {
        (Instant::now() < self.expires + UPDATE_TIMEOUT).then(|| self.prediction.clone())
    }
}

impl AdminState {
    pub(super) async fn predict(&self, scenario: &Scenario) -> Prediction {
        let routing = &self.routing;
        let shards = routing.router.shards();

        let of_peers = async { Some(routing.cluster.as_ref()?.predict(scenario).await) };
        let (mut prediction, of_peers) = tokio::join!(routing.tunnels.predict(scenario, &shards), of_peers);

        prediction.merge(of_peers.unwrap_or_default());
        self.modules.complete(scenario, &mut prediction);

        let participants = routing.participants();
        let connected = scenario.from.as_ref().map_or(participants.total(), |shard| participants.on(shard));
        prediction.has_connections = connected != Some(0);
        prediction
    }

    /// Predicts the failure of each shard for the status, unless the last result is recent and `is_forced` is false.
    pub(super) async fn update_prediction(&self, is_forced: bool) {
        let is_recent = self.monitor.lock().prediction.as_ref().is_some_and(|cached| Instant::now() < cached.expires);
        if is_recent && !is_forced {
            return;
        }

        let shards = self.routing.router.shards();
        let to = shards.iter().filter(|shard| is_destination(shard)).map(|shard| shard.name.clone()).collect();
        let prediction = self.predict(&Scenario { is_failure: true, room: None, from: None, to }).await;

        let ttl = TTL_PER_PARTICIPANT * u32::try_from(prediction.participants()).unwrap_or_default();
        self.monitor.lock().prediction = Some(Cached { prediction, expires: Instant::now() + ttl });
    }
}
