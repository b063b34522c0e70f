//! The system's CA certificates.

use std::{cell::OnceCell, sync::Arc};

use rustls::RootCertStore;

/// The system's CA certificates. They are read on first use, which takes several milliseconds.
#[derive(Debug, Default)]
pub struct TrustStore(OnceCell<Arc<RootCertStore>>);

impl TrustStore {
    /// Returns the certificates, or `None` if the system has none.
    pub(crate) fn roots(&self) -> Option<Arc<RootCertStore>> {
        let roots = self.0.get_or_init(|| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            Arc::new(roots)
        });
        (!roots.is_empty()).then(|| Arc::clone(roots))
    }
}
