//! The `roompin_tls_*` and `roompin_http2_*` metrics.

use common::metrics::{Counters, IntCounter, IntGauge, Success};
use proxy_config::certificate::Validity;
use router_core::shard::ShardName;

common::label! {
    /// Outcome of a TLS handshake.
    pub(crate) enum Handshake {
        /// A full handshake completed.
        Full = "full",
        /// A session was resumed with a ticket from an earlier connection.
        Resumed = "resumed",
        /// The client disconnected.
        ClientGone = "client_gone",
        /// The handshake did not complete within `front.head_timeout`.
        TimedOut = "timed_out",
        /// The client sent plain HTTP.
        PlainHttp = "plain_http",
        /// No common version, cipher or protocol; the client rejected the certificate; or the data was not TLS.
        Failed = "failed",
    }
}

common::metrics! {
    pub struct TlsMetrics {
        /// TLS handshakes, by result.
        pub(crate) handshakes: Counters<Handshake> = "roompin_tls_handshakes_total" ["result"],
        /// Certificate reloads after a file change, by result; after an error the old certificate stays in use.
        pub(crate) reloads: Counters<Success> = "roompin_tls_reloads_total" ["result"],
        /// Open HTTP/2 connections.
        pub(crate) http2_open: IntGauge = "roompin_http2_connections_open",
        /// Requests received over HTTP/2.
        pub(crate) http2_streams: IntCounter = "roompin_http2_requests_total",
    } with {
        certificates: CertificateFamilies = CertificateFamilies::register,
    }
}

common::metrics! {
    struct CertificateGauges in CertificateFamilies {
        /// Expiry time of an active certificate, in Unix time.
        expiry: IntGauge = "roompin_tls_certificate_expiry_timestamp_seconds" ["certificate"],
        /// Length of an active certificate's validity period.
        lifetime: IntGauge = "roompin_tls_certificate_lifetime_seconds" ["certificate"],
    }
}

impl TlsMetrics {
    /// Sets a certificate's expiry and lifetime gauges. `not_before` and `not_after` are in Unix seconds. Certificates
    /// come from the configuration, so label cardinality is low.
    pub(crate) fn set_expiry(&self, certificate: &str, not_before: i64, not_after: i64) {
        let gauges = self.certificates.get(&[certificate]);
        gauges.lifetime.set(not_after - not_before);
        gauges.expiry.set(not_after);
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
    pub(crate) fn remove_expiry(&self, certificate: &str) {
        self.certificates.remove(&[certificate]);
    }
}
