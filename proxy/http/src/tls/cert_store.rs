//! Holds the active certificates and replaces them without interrupting connections.
//!
//! A connection keeps the configuration that was active when it started, so a new certificate closes no tunnel. The
//! files are polled every few seconds, because cert-manager and the kubelet replace them without sending a signal (the
//! kubelet swaps a symbolic link in a parent directory).

use std::{path::PathBuf, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use proxy_base::{clock::Clock, liveness::TASKS};
use proxy_config::{
    Tls as TlsSettings, TlsVersion,
    certificate::{self, Certificate},
};
use proxy_routing::replicas::challenges::Challenges;
use rustls::{
    ServerConfig,
    crypto::aws_lc_rs::Ticketer,
    server::{NoServerSessionStorage, ProducesTickets},
    version::{TLS12, TLS13},
};
use tokio::time::MissedTickBehavior;

use super::{ALPN_H2, cert_files::Source, names::SniResolver};
use crate::metrics::HttpMetrics;

/// Interval between checks for changed certificate files.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// ALPN identifiers of TURN and STUN (RFC 7443). Browsers send none, but other clients may.
const ALPN_STUN: [&[u8]; 2] = [b"stun.turn", b"stun.nat-discovery"];

/// Error from applying the TLS settings.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A certificate or key file is unreadable or invalid.
    #[error("{0}")]
    File(String),
    /// rustls rejected the settings.
    #[error("invalid TLS configuration: {0}")]
    Setup(#[from] rustls::Error),
}

/// Description of a certificate for the status page.
#[derive(Clone, Debug)]
pub struct CertificateStatus {
    pub names: Vec<String>,
    /// Path of the certificate chain.
    pub file: String,
    /// `None` if the certificate has not been issued yet, or has never been usable.
    pub certificate: Option<Arc<Certificate>>,
    pub lacks_intermediate: bool,
    /// Status text if the certificate cannot be loaded or renewed.
    pub error: Option<String>,
}

/// The certificate for one of `tls.acme.domains`.
#[derive(Clone, Debug)]
pub struct ManagedCertificate {
    pub domain: String,
    pub file: PathBuf,
    /// `None` until the first certificate has been issued.
    pub certificate: Option<Arc<Certificate>>,
    /// Whether the certificate is from a staging authority, which browsers do not trust.
    pub is_staging: bool,
    /// Status text if the certificate cannot be obtained or stored.
    pub error: Option<String>,
}

impl PartialEq for ManagedCertificate {
    fn eq(&self, other: &Self) -> bool {
        (&self.domain, &self.file, &self.error) == (&other.domain, &other.file, &other.error)
            && self.certificate.as_ref().map(Arc::as_ptr) == other.certificate.as_ref().map(Arc::as_ptr)
    }
}

/// TLS configuration and certificates, shared by all TLS listeners.
pub struct Tls {
    pub challenges: Arc<Challenges>,
    current: ArcSwap<ServerConfig>,
    /// This lock is never held during file I/O.
    state: Mutex<State>,
    statuses: ArcSwap<Vec<CertificateStatus>>,
    /// Session ticket keys. They are kept across reloads, so that returning clients can still resume their sessions.
    tickets: Arc<dyn ProducesTickets>,
    metrics: Arc<HttpMetrics>,
}

#[derive(Clone)]
struct State {
    settings: TlsSettings,
    /// One source for each entry of `settings.certificates`.
    sources: Arc<Vec<Source>>,
    managed: Vec<ManagedCertificate>,
}

impl Tls {
    /// Loads all certificate files that the settings refer to.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid.
    pub fn new(settings: &TlsSettings, metrics: Arc<HttpMetrics>) -> Result<Self, TlsError> {
        let tickets = Ticketer::new()?;
        let state = State { settings: settings.clone(), sources: load(settings)?, managed: Vec::new() };
        let current = ArcSwap::from_pointee(state.server_config(&tickets)?);
        let tls = Self {
            challenges: Arc::default(),
            current,
            state: Mutex::new(state),
            statuses: ArcSwap::default(),
            tickets,
            metrics,
        };

        tls.report_status(&tls.state.lock());
        Ok(tls)
    }

    /// Returns the configuration for a new connection.
    pub(crate) fn current(&self) -> Arc<ServerConfig> {
        self.current.load_full()
    }

    /// Returns the status of each certificate, in the configured order. Never blocks.
    pub fn statuses(&self) -> Vec<CertificateStatus> {
        self.statuses.load().to_vec()
    }

    /// Applies new settings atomically. On error, the previous settings stay active.
    ///
    /// # Errors
    /// Same as [`Tls::new`].
    pub fn replace(&self, settings: &TlsSettings) -> Result<(), TlsError> {
        let sources = load(settings)?;
        let mut state = self.state.lock();
        let new = State { settings: settings.clone(), sources, managed: state.managed.clone() };
        self.current.store(Arc::new(new.server_config(&self.tickets)?));

        *state = new;
        self.report_status(&state);
        Ok(())
    }

    /// Replaces the certificates of `tls.acme`.
    pub fn set_managed(&self, managed: Vec<ManagedCertificate>) {
        let mut state = self.state.lock();
        if state.managed != managed {
            state.managed = managed;
            self.activate(&state);
        }
    }

    /// Polls the certificate files for changes until the process exits.
    pub async fn watch(self: Arc<Self>) {
        let mut ticks = tokio::time::interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let this = Arc::clone(&self);
            // A panic is logged, and the next tick tries again.
            let _ = TASKS.file_io("certificate reload", move || this.reload_changed()).await;
        }
    }

    fn reload_changed(&self) {
        let old = Arc::clone(&self.state.lock().sources);
        let mut sources = old.to_vec();
        let mut changed = false;
        for source in &mut sources {
            changed |= source.refresh(&self.metrics);
        }

        let mut state = self.state.lock();
        // A configuration reload may have replaced the sources in the meantime.
        if changed && Arc::ptr_eq(&old, &state.sources) {
            state.sources = Arc::new(sources);
            self.activate(&state);
        }
    }

    fn activate(&self, state: &State) {
        match state.server_config(&self.tickets) {
            Ok(config) => self.current.store(Arc::new(config)),
            Err(error) => tracing::error!("TLS reload failed; the old certificates stay in force: {error}"),
        }
        self.report_status(state);
    }

    /// Publishes the certificates' statuses and expiry metrics, and logs a warning for each expired certificate.
    fn report_status(&self, state: &State) {
        let statuses = state.statuses();
        for old in self.statuses.load().iter() {
            if !statuses.iter().any(|new| new.file == old.file && new.certificate.is_some()) {
                self.metrics.tls.remove_expiry(&old.file);
            }
        }

        for CertificateStatus { file, certificate, .. } in &statuses {
            let Some(&Certificate { not_before, not_after, .. }) = certificate.as_deref() else { continue };
            self.metrics.tls.set_expiry(file, not_before, not_after);
            let expired_for = Clock::unix_seconds() - not_after;
            if expired_for > 0 {
                tracing::warn!(chain = %file, "this certificate expired {} days ago", expired_for / 86_400);
            }
        }

        self.statuses.store(Arc::new(statuses));
    }
}

fn load(settings: &TlsSettings) -> Result<Arc<Vec<Source>>, TlsError> {
    settings.certificates.iter().map(Source::load).collect::<Result<_, _>>().map(Arc::new).map_err(TlsError::File)
}

/// Returns the names for which a certificate is served: the entry's `names`, or else the certificate's own.
fn served_names<'a>(source: &'a Source, certificate: &'a Certificate) -> &'a [String] {
    if source.settings.names.is_empty() { &certificate.names } else { &source.settings.names }
}

impl State {
    fn statuses(&self) -> Vec<CertificateStatus> {
        let mut statuses = Vec::new();
        for source in self.sources.iter() {
            statuses.extend(source.files.iter().map(|file| CertificateStatus {
                names: file.certificate.as_ref().map(|it| served_names(source, it).to_vec()).unwrap_or_default(),
                file: file.chain.display().to_string(),
                certificate: file.certificate.clone(),
                lacks_intermediate: file.certificate.as_deref().is_some_and(Certificate::lacks_intermediate),
                error: file.error.clone().or_else(|| source.error.clone()),
            }));
        }

        statuses.extend(self.managed.iter().map(|managed| CertificateStatus {
            names: vec![managed.domain.clone()],
            file: managed.file.display().to_string(),
            certificate: managed.certificate.clone(),
            lacks_intermediate: false,
            error: managed.error.clone(),
        }));
        statuses
    }

    fn resolver(&self) -> Result<SniResolver, rustls::Error> {
        let mut resolver = SniResolver::default();
        for source in self.sources.iter() {
            for certificate in source.files.iter().filter_map(|file| file.certificate.as_ref()) {
                resolver.add(served_names(source, certificate), certificate);
            }
        }

        let mut missing = Vec::new();
        for ManagedCertificate { domain, certificate, is_staging, .. } in &self.managed {
            match certificate {
                Some(certificate) => resolver.add_if_better(domain, certificate, *is_staging),
                None => missing.push(domain.clone()),
            }
        }

        if !missing.is_empty() {
            // The self-signed certificate is added for no name, so it is served only if there is no other certificate.
            resolver.add(&[], &Arc::new(Certificate::self_signed(&missing)?));
        }
        Ok(resolver)
    }

    fn server_config(&self, tickets: &Arc<dyn ProducesTickets>) -> Result<ServerConfig, rustls::Error> {
        let versions = match self.settings.min_version {
            TlsVersion::Tls12 => &[&TLS13, &TLS12][..],
            TlsVersion::Tls13 => &[&TLS13][..],
        };
        let mut config = ServerConfig::builder_with_provider(Arc::new(certificate::provider()))
            .with_protocol_versions(versions)?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(self.resolver()?));

        config.alpn_protocols = match self.settings.http2 {
            true => vec![ALPN_H2.into(), b"http/1.1".into()],
            false => vec![b"http/1.1".into()],
        };
        if self.settings.relays.turn.is_some() {
            // The TURN protocols take precedence over HTTP, because some TURN clients also offer HTTP, and no HTTP
            // client offers TURN.
            config.alpn_protocols.splice(..0, ALPN_STUN.map(Vec::from));
        }

        // Sessions are resumed from stateless tickets, so a mass reconnect cannot overflow a server-side session cache.
        config.ticketer = Arc::clone(tickets);
        config.session_storage = Arc::new(NoServerSessionStorage {});
        Ok(config)
    }
}
