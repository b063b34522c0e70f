//! Automatic certificates (`tls.acme`): orders and renews a certificate for each domain (RFC 8555).
//!
//! Each replica orders and stores its own certificates. The authority may connect to any replica, so each one also
//! responds to the challenges of all others. An HTTP-01 response depends only on the request and the account key. A
//! TLS-ALPN-01 challenge must first be shared through [`proxy_routing::replicas::challenges`].
//!
//! This crate may use `proxy-http` and the crates below that.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

mod account;
mod domain;
mod http;
mod issued;
mod order;
mod renewal_info;
mod renewer;
mod report;
mod schedule;
mod settings;
mod store;

use std::{sync::Arc, time::Duration};

use proxy_base::liveness::TASKS;
use proxy_http::{ProxyState, tls::Tls};
use tokio::{
    sync::{Mutex, watch},
    task::JoinHandle,
};

use self::{renewer::Renewer, report::Reporter};
pub use self::{report::AcmeMetrics, settings::Settings};

/// Time for which an exiting process waits for a certificate that is being issued.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

/// Handle to the renewal task. It exists whenever TLS is on, because a reload can add `tls.acme`.
pub struct Acme {
    renewer: Arc<Mutex<Renewer>>,
    settings: watch::Sender<Option<Settings>>,
    stop: watch::Sender<bool>,
    task: Option<JoinHandle<()>>,
}

impl Acme {
    /// Serves the stored certificates and enables responses to challenges. It does not write files or order
    /// certificates yet, because during an in-place upgrade the old process may still be doing both.
    pub async fn load(
        settings: Option<Settings>,
        tls: Arc<Tls>,
        shared: Arc<ProxyState>,
        metrics: AcmeMetrics,
    ) -> Self {
        let settings_tx = watch::Sender::new(settings.clone());
        let stop = watch::Sender::new(false);
        let mut renewer = Renewer::new(Reporter::new(tls, shared, metrics), settings_tx.subscribe(), stop.subscribe());
        renewer.configure(settings).await;

        Self { renewer: Arc::new(Mutex::new(renewer)), settings: settings_tx, stop, task: None }
    }

    /// Starts ordering and renewing certificates. After an in-place upgrade (`took_over`), a failed order is retried
    /// without waiting for its back-off delay, as it is after a reload.
    pub fn start(&mut self, took_over: bool) {
        let renewer = Arc::clone(&self.renewer);
        let mut skip_backoff = took_over;
        self.task = Some(tokio::spawn(TASKS.restarting("certificate renewal", move || {
            let renewer = Arc::clone(&renewer);
            let skip_backoff = std::mem::take(&mut skip_backoff);
            async move { renewer.lock().await.run(skip_backoff).await }
        })));
    }

    /// Applies reloaded settings, and retries a failed order as soon as the rate limits allow.
    pub fn replace(&self, settings: Option<Settings>) {
        self.settings.send_replace(settings);
    }

    /// Stops renewing and unlocks the state directory. A certificate that is already being issued is stored first.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Waits briefly for the task to end after [`Self::stop`].
    pub async fn stopped(self) {
        if let Some(task) = self.task {
            let _ = tokio::time::timeout(EXIT_TIMEOUT, task).await;
        }
    }
}
