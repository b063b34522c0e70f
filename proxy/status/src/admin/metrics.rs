//! Serves `GET /metrics`, and declares the metrics of the admin port and those that a scrape reads from the process.

mod process;

use arc_swap::ArcSwapOption;
use axum::{
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use common::metrics::{IntCounter, IntGauge, IntGaugeVec, TEXT_FORMAT, as_gauge, encode};
use parking_lot::Mutex;
use proxy_base::clock::Clock;
use proxy_haproxy::exporter::{self, Exporter};

use self::process::ProcessMetrics;
use super::{AdminState, api::ApiError};

common::metrics! {
    pub(super) struct AdminMetrics {
        /// 1 while /readyz returns 200.
        ready: IntGauge = "roompin_ready",
        /// Current findings, as listed by 'ctl status'. The shard is empty unless the finding is about one.
        pub(super) findings: IntGaugeVec = "roompin_findings" ["severity", "kind", "shard"],
        /// Status page viewers connected to this replica.
        pub(super) page_viewers: IntGauge = "roompin_page_viewers",
        /// Status page viewers refused because the limit of 32 was reached.
        pub(super) page_refusals: IntCounter = "roompin_page_viewers_refused_total",
        /// Old processes on this machine that still have connections.
        old_processes: IntGauge = "roompin_upgrade_old_processes",
        /// Tunnels held open by old processes on this machine. Their rooms stay pinned.
        old_tunnels: IntGauge = "roompin_upgrade_old_tunnels",
    } with {
        process: ProcessMetrics = ProcessMetrics::register,
        /// `metrics.haproxy_names`
        pub(super) haproxy_names: ArcSwapOption<exporter::Settings>,
        haproxy_exporter: Mutex<Exporter>,
    }
}

/// `GET /metrics`
pub(super) async fn scrape(State(state): State<AdminState>) -> Result<Response, ApiError> {
    let text = state.scan(AdminState::encode_metrics).await?;
    Ok(([(header::CONTENT_TYPE, TEXT_FORMAT)], text).into_response())
}

impl AdminState {
    /// Exports the metrics of a tokio runtime with the label value `name`.
    pub fn watch_runtime(&self, name: &str, runtime: tokio::runtime::Handle) {
        self.metrics.process.watch_runtime(name, runtime);
    }

    /// Reads `/proc`, so do not call it on an async worker thread.
    fn encode_metrics(&self) -> String {
        let (processes, tunnels) = self.routing.tunnels.older();
        self.metrics.old_processes.set(as_gauge(processes));
        self.metrics.old_tunnels.set(as_gauge(tunnels));
        self.metrics.ready.set(self.readiness.is_ready().into());
        self.metrics.process.sample();
        self.routing.metrics.sample(&self.routing.router);

        // The lock keeps concurrent scrapes in order.
        let mut exporter = self.metrics.haproxy_exporter.lock();
        let families = self.routing.metrics.registry().gather();
        let mut text = encode(&families);
        if let Some(settings) = self.metrics.haproxy_names.load().as_deref() {
            text += &exporter.encode(&families, &self.routing.metrics.health(), settings, Clock::wall());
        }
        text
    }
}
