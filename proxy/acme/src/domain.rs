//! The state of one domain, without I/O. All times are in Unix seconds.

use std::{path::PathBuf, sync::Arc};

use super::{
    issued::Issued,
    schedule::{History, Subject},
};

/// One of `tls.acme.domains`.
#[derive(Clone)]
pub(super) struct Domain {
    pub(super) subject: Subject,
    /// The directory in which the certificate is stored.
    pub(super) directory: PathBuf,
    pub(super) certificate: Option<Arc<Issued>>,
    /// The time to renew `certificate` according to the authority's renewal information.
    pub(super) suggested: Option<i64>,
    /// The time of the next request for renewal information.
    pub(super) next_check: i64,
}

impl Domain {
    /// Creates the state with the domain's newest certificate, preferring one from the configured authority. The
    /// candidates are `stored` and the certificates in `previous`, the state before a reload.
    pub(super) fn new(subject: Subject, directory: PathBuf, stored: Vec<Issued>, previous: &[Self]) -> Self {
        let in_memory = previous.iter().filter(|old| old.subject.domains == subject.domains);
        let in_memory = in_memory.filter_map(|old| Some((old.certificate.clone()?, old.suggested)));
        let all = stored.into_iter().map(|issued| (Arc::new(issued), None)).chain(in_memory);

        let (certificate, suggested) = all
            .filter(|(issued, _)| issued.missing_domain(&subject).is_none())
            .max_by_key(|(issued, _)| (issued.is_for(&subject), issued.start()))
            .unzip();
        Self { subject, directory, certificate, suggested: suggested.flatten(), next_check: 0 }
    }

    /// Returns the certificate if it matches the configured domain and authority, so that it needs no early
    /// replacement.
    pub(super) fn current(&self) -> Option<&Arc<Issued>> {
        self.certificate.as_ref().filter(|issued| issued.is_for(&self.subject))
    }

    /// Returns the time at which a new certificate is due.
    pub(super) fn due(&self) -> i64 {
        self.current().map_or(0, |issued| self.suggested.unwrap_or_else(|| issued.renew_at()))
    }

    /// Returns the time at which a new certificate is due and may be ordered.
    pub(super) fn next_order(&self, history: &History, replicas: usize) -> i64 {
        self.due().max(history.earliest_order(&self.subject, replicas))
    }
}
