//! The `roompin_tls_*` and `roompin_http2_*` metrics.

use common::metrics as reg;
use prometheus::{GaugeVec, IntCounter, IntGauge, Registry};
use proxy_config::certificate::Validity;
use router_core::shard::ShardName;

use super::{Counters, Handshake, Success};

/// Metrics for TLS termination and HTTP/2.
pub struct TlsMetrics {
    /// Handshakes by outcome.
    pub handshakes: Counters<Handshake>,
    /// Certificate reloads triggered by file changes.
    pub reloads: Counters<Success>,
    /// Open HTTP/2 connections.
    pub http2_open: IntGauge,
    /// HTTP/2 requests.
    pub http2_streams: IntCounter,
    expiry: GaugeVec,
    lifetime: GaugeVec,
}

impl TlsMetrics {
    pub(super) fn new(to: &Registry) -> Self {
        let handshakes = reg::counters(to, "roompin_tls_handshakes_total", "TLS handshakes, by result.", &["result"]);
        let reloads = reg::counters(
            to,
            "roompin_tls_reloads_total",
            "Certificate reloads after a file change, by result; after an error the old certificate stays in use.",
            &["result"],
        );

        Self {
            handshakes: Counters::new(|result| handshakes.with_label_values(&[result])),
            reloads: Counters::new(|result| reloads.with_label_values(&[result])),
            http2_open: reg::gauge(to, "roompin_http2_connections_open", "Open HTTP/2 connections."),
            http2_streams: reg::counter(to, "roompin_http2_requests_total", "Requests received over HTTP/2."),
            expiry: reg::float_gauges(
                to,
                "roompin_tls_certificate_expiry_timestamp_seconds",
                "Expiry time of an active certificate, in Unix time.",
                &["certificate"],
            ),
            lifetime: reg::float_gauges(
                to,
                "roompin_tls_certificate_lifetime_seconds",
                "Length of an active certificate's validity period.",
                &["certificate"],
            ),
        }
    }

    /// Sets a certificate's expiry and lifetime gauges. `not_before` and `not_after` are in Unix seconds. Certificates
    /// come from the configuration, so label cardinality is low.
    pub fn set_expiry(&self, certificate: &str, not_before: i64, not_after: i64) {
        self.lifetime.with_label_values(&[certificate]).set((not_after - not_before) as f64);
        self.expiry.with_label_values(&[certificate]).set(not_after as f64);
    }

    /// Sets or removes the series of a shard's certificate.
    pub fn set_shard_expiry(&self, shard: &ShardName, validity: Option<Validity>) {
        let label = format!("shard:{shard}");
        match validity {
            Some(validity) => self.set_expiry(&label, validity.not_before, validity.not_after),
            None => self.remove_expiry(&label),
        }
    }

    /// Removes a certificate's expiry series.
    pub fn remove_expiry(&self, certificate: &str) {
        // Ignore the error if the series does not exist.
        let _ = self.expiry.remove_label_values(&[certificate]);
        let _ = self.lifetime.remove_label_values(&[certificate]);
    }
}
