//! Publishes the renewal task's results: the certificates, the challenge response, metrics, events and log lines.

use std::{collections::HashMap, sync::Arc};

use common::metrics::{Counters, IntGauge, Success};
use proxy_base::{
    clock::Clock,
    events::{Category, Severity},
};
use proxy_config::account_key::AccountKey;
use proxy_http::{
    ProxyState,
    tls::{Tls, cert_store::ManagedCertificate},
};
use proxy_routing::replicas::{ClusterHandle, challenges::Challenges};

use super::{domain::Domain, issued::Issued, schedule::History, store};

common::metrics! {
    pub struct AcmeMetrics {
        /// ACME certificate orders, by result.
        orders: Counters<Success> = "roompin_acme_orders_total" ["result"],
        /// 1 while a certificate is due but cannot be obtained, or the ACME state cannot be stored; otherwise 0.
        failing: IntGauge = "roompin_acme_failing",
        /// Time of the next renewal or retry, in Unix time; 0 without tls.acme.
        next_order: IntGauge = "roompin_acme_next_order_timestamp_seconds",
    }
}

/// Handles to everything that the renewal task updates.
pub(super) struct Reporter {
    tls: Arc<Tls>,
    shared: Arc<ProxyState>,
    metrics: AcmeMetrics,
    /// The last error that was reported for each domain, so that a persistent one is logged once.
    errors: HashMap<String, String>,
}

impl Reporter {
    pub(super) fn new(tls: Arc<Tls>, shared: Arc<ProxyState>, metrics: AcmeMetrics) -> Self {
        Self { tls, shared, metrics, errors: HashMap::new() }
    }

    /// Returns the number of replicas, including this one.
    pub(super) fn replicas(&self) -> usize {
        self.cluster().map_or(1, |cluster| cluster.view().members.len())
    }

    pub(super) fn cluster(&self) -> Option<&ClusterHandle> {
        self.shared.routing.cluster.as_ref()
    }

    pub(super) fn challenges(&self) -> &Challenges {
        &self.tls.challenges
    }

    /// Sets the key with which the listeners respond to challenges.
    pub(super) fn set_account_key(&self, key: Option<&AccountKey>) {
        self.shared.acme_thumbprint.store(key.map(|key| Arc::new(key.thumbprint.clone())));
    }

    /// Serves the certificates and publishes their status.
    pub(super) fn publish(&mut self, domains: &[Domain], history: &History, storage_error: Option<String>) {
        let storage_error = storage_error.map(|error| format!("The state cannot be stored: {error}"));
        let now = Clock::unix_seconds();

        let mut managed = Vec::new();
        let mut errors = HashMap::new();
        for domain in domains {
            let name = domain.subject.name();
            let issued = domain.certificate.as_deref();
            let error = storage_error.clone().or_else(|| self.order_error(domain, history, now));
            if let Some(error) = error.as_ref().filter(|error| Some(*error) != self.errors.get(&name)) {
                tracing::error!(domains = %name, "ACME: {error}");
                let severity = if issued.is_some() { Severity::Warn } else { Severity::Bad };
                self.shared.routing.events.record(Category::Proxy, severity, None, format!("ACME: {name}: {error}"));
            }

            errors.extend(error.clone().map(|error| (name.clone(), error)));
            managed.push(ManagedCertificate {
                domain: name,
                file: store::certificate_path(&domain.directory),
                certificate: issued.map(|issued| Arc::clone(&issued.certificate)),
                is_staging: issued.is_some_and(Issued::is_staging),
                error,
            });
        }

        self.tls.set_managed(managed);
        self.metrics.failing.set((!errors.is_empty()).into());
        let next_order = domains.iter().map(|domain| domain.next_order(history, self.replicas()).max(now)).min();
        self.metrics.next_order.set(next_order.unwrap_or(0));
        self.errors = errors;
    }

    /// Explains why a certificate that is due has not been obtained.
    fn order_error(&self, domain: &Domain, history: &History, now: i64) -> Option<String> {
        let subject = &domain.subject;
        let next = domain.next_order(history, self.replicas());
        let limited_until = history.limited_until(subject, self.replicas());
        let retry = match format_time(next.max(now)) {
            time if next > now && next == limited_until => format!("rate limits delay the next attempt until {time}"),
            time => format!("next attempt at {time}; reload the configuration to retry earlier"),
        };

        match (history.error(subject), self.errors.get(&subject.name())) {
            _ if domain.due() > now => None,
            // The text stays the same during the retry, so that the error is not reported twice.
            (Some(_), Some(reported)) if next <= now => Some(reported.clone()),
            (Some(error), _) => Some(format!("The order failed ({retry}): {error}")),
            (None, _) => (next > now).then(|| format!("The certificate cannot be ordered yet ({retry})")),
        }
    }

    pub(super) fn order_succeeded(&self, issued: &Issued) {
        self.metrics.orders.inc(Success::Ok);
        let domains = issued.certificate.names.join(", ");
        let expires = format_time(issued.certificate.not_after);
        tracing::info!(domains, %expires, renewal = %format_time(issued.renew_at()), "certificate issued");

        let text = format!("a certificate valid until {expires} was issued for {domains}");
        self.shared.routing.events.record(Category::Proxy, Severity::Good, None, text);
    }

    pub(super) fn order_failed(&self) {
        self.metrics.orders.inc(Success::Error);
    }
}

/// Formats Unix seconds as in RFC 3339.
pub(super) fn format_time(seconds: i64) -> String {
    jiff::Timestamp::from_second(seconds).map_or_else(|_| seconds.to_string(), |time| time.to_string())
}
