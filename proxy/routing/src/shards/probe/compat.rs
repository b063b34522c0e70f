//! Keeps the public API `proxy::probe` of earlier releases available. `lib.rs` exports this module under that name.

use std::sync::Arc;

use proxy_config::{ProbePorts, Probes};
use router_core::{registry::ShardInput, shard_set::ShardSet};
use tokio::sync::{mpsc, watch};

use super::FailureReports;
pub use super::{ProbeEvent, ProbeEvents, ProberHandle, error::ProbeError};
use crate::shards::{activity::Activity, connect::Connector};

/// Entry point for starting health checks over plain TCP.
#[derive(Debug)]
pub struct Prober;

impl Prober {
    /// Starts a task that checks each shard in `shards` according to `config`. Results are sent to `inputs`.
    ///
    /// Must be called within a tokio runtime.
    #[must_use = "dropping the handle stops the health checks"]
    pub fn spawn(
        config: &Probes,
        shards: watch::Receiver<Arc<ShardSet>>,
        inputs: mpsc::Sender<ShardInput>,
        events: ProbeEvents,
    ) -> ProberHandle {
        super::Prober::spawn(
            config,
            ProbePorts::default(),
            shards,
            inputs,
            events,
            (FailureReports::default(), Activity::default()),
            Connector::default(),
        )
    }
}

impl ProberHandle {
    /// Stops all checks and waits for their supervising task to end.
    pub async fn stop(mut self) {
        self.task.abort();
        let _ = (&mut self.task).await;
    }
}
