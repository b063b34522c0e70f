//! Shares this replica's findings with the others, and combines theirs into one diagnosis.

use std::{
    fs,
    sync::LazyLock,
    time::{Duration, Instant},
};

use proxy_api::status::{Diagnosis, Severity};
use proxy_routing::replicas::ClusterHandle;
use router_core::shard::{ShardName, ShardState};
use tokio::time::timeout;

use super::AdminState;
use crate::findings::{Evaluation, ReplicaStatus};

pub(super) const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);

static HOST_NAME: LazyLock<String> =
    LazyLock::new(|| fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().into());

impl AdminState {
    /// Returns the diagnosis of the whole site.
    pub(super) fn diagnose_site(&self) -> Diagnosis {
        let own = self.monitor.lock().evaluate(self);
        self.add_peers(own)
    }

    /// Like [`Self::diagnose_site`], and also sends this replica's findings to the others.
    pub(super) fn publish_diagnosis(&self) -> Diagnosis {
        let mut monitor = self.monitor.lock();
        let own = monitor.evaluate(self);

        if let Some(cluster) = &self.routing.cluster
            && let Ok(status) = serde_json::to_value(ReplicaStatus::new(self.replica_name(), &own))
        {
            cluster.publish_status(status, monitor.refreshed);
        }
        self.add_peers(own)
    }

    /// Also updates what the public port tells uptime monitors.
    fn add_peers(&self, own: Evaluation) -> Diagnosis {
        let statuses = self.routing.cluster.iter().flat_map(ClusterHandle::peer_statuses);
        let peers = statuses.filter_map(|status| serde_json::from_value(status).ok()).collect();

        let diagnosis = own.with_peers(&self.replica_name(), peers);
        self.readiness.set_critical_problem(diagnosis.severity == Some(Severity::Critical));
        diagnosis
    }

    /// Returns the machine's name, and the address under which `ctl members` lists it.
    fn replica_name(&self) -> String {
        let view = self.routing.cluster.as_ref().map(ClusterHandle::view);
        let own = view.iter().flat_map(|view| &view.members).find(|member| member.own);
        own.map_or_else(|| HOST_NAME.clone(), |own| format!("{} ({})", *HOST_NAME, own.node.address))
    }

    /// Repeats the meeting check on all replicas.
    pub(super) async fn refresh_site(&self) {
        let of_peers = async {
            if let Some(cluster) = &self.routing.cluster {
                let _ = timeout(REFRESH_TIMEOUT, cluster.refresh_peers()).await;
            }
        };
        tokio::join!(self.refresh_own_check(), of_peers);
    }

    /// Repeats the meeting check whenever another replica asks for it.
    pub(super) async fn serve_refreshes(self) {
        let Some(cluster) = &self.routing.cluster else { return std::future::pending().await };

        loop {
            cluster.refresh_requested().await;
            let started = Instant::now();
            self.refresh_own_check().await;

            self.monitor.lock().refreshed = Some(started);
            self.publish_diagnosis();
        }
    }

    async fn refresh_own_check(&self) {
        let shards = self.routing.router.shards();
        let responds = |name: &ShardName| {
            shards.by_name(name.as_str()).is_none_or(|it| it.health != ShardState::Down && !it.is_silent())
        };

        self.meeting_check.refresh(REFRESH_TIMEOUT, responds).await;
    }
}
