//! Collects a prediction from the tunnels. Each tunnel's task owns its session, so it is woken to respond. That costs
//! neither memory nor time while nobody needs a prediction.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use router_core::shard_set::ShardSet;

use super::{Tunnel, Tunnels};
use crate::prediction::{Prediction, Reason, Scenario};

const RESPONSE_TIMEOUT: Duration = Duration::from_millis(600);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Debug, Default)]
pub(super) struct Survey {
    /// Lets one survey run at a time.
    turn: tokio::sync::Mutex<()>,
    current: Mutex<(Scenario, Prediction)>,
}

impl Tunnels {
    /// Returns the prediction for the WebSockets of this replica.
    pub async fn predict(&self, scenario: &Scenario, shards: &ShardSet) -> Prediction {
        let _turn = self.survey.turn.lock().await;
        let mut pending = self.start_survey(scenario, shards);
        pending.iter().for_each(|tunnel| tunnel.wake());

        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        while !pending.is_empty() && Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
            pending.retain(|tunnel| tunnel.is_surveyed.load(Relaxed));
        }

        let in_old_processes = self.old_processes.count_in(scenario);
        let (_, prediction) = &mut *self.survey.current.lock();
        let late = pending.iter().filter(|tunnel| tunnel.is_surveyed.swap(false, Relaxed)).count();

        prediction.add(Reason::NoResult, late as u64);
        prediction.add(Reason::OldProcess, in_old_processes);
        std::mem::take(prediction)
    }

    /// Marks the tunnels that must respond, and returns them. It also clears the marks of a cancelled survey.
    fn start_survey(&self, scenario: &Scenario, shards: &ShardSet) -> Vec<Arc<Tunnel>> {
        let mut current = self.survey.current.lock();
        *current = (scenario.clone(), Prediction::default());

        let mut marked = Vec::new();
        for group in &self.groups {
            for tunnel in group.tunnels.iter().filter(|tunnel| tunnel.has_room) {
                let is_included = shards.name(tunnel.shard).is_some_and(|name| scenario.includes(tunnel.key, name));
                tunnel.is_surveyed.store(is_included, Relaxed);
                marked.extend(is_included.then(|| Arc::clone(tunnel)));
            }
        }
        marked
    }
}

impl Tunnel {
    /// Calls `respond` if a survey is waiting for this tunnel.
    pub fn respond_to_survey(&self, respond: impl FnOnce(&Scenario, &mut Prediction)) {
        if !self.is_surveyed.load(Relaxed) {
            return;
        }

        let (scenario, prediction) = &mut *self.tunnels.survey.current.lock();
        if self.is_surveyed.swap(false, Relaxed) {
            respond(scenario, prediction);
        }
    }
}
