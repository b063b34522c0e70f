//! The certificates of one entry of `tls.certificates`, and the detection of changes to their files.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use proxy_base::clock::Clock;
use proxy_config::{
    CertificateFiles,
    certificate::{self, Certificate},
};

use crate::metrics::HttpMetrics;

/// A configured file or directory, with the certificates that were loaded from it.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) settings: CertificateFiles,
    pub(super) files: Vec<WatchedFile>,
    /// Status text if the directory cannot be listed.
    pub(super) error: Option<String>,
}

/// A certificate file and the result of loading it.
#[derive(Clone)]
pub(super) struct WatchedFile {
    pub(super) chain: PathBuf,
    /// The last version that was usable. `None` for a new file in a directory that has never been usable.
    pub(super) certificate: Option<Arc<Certificate>>,
    /// Status text if the last attempt to load the files failed.
    pub(super) error: Option<String>,
    /// Metadata of the chain and key files at that attempt. `None` before the first attempt.
    fingerprint: Option<Fingerprint>,
}

/// Device, inode, status change time (seconds and nanoseconds) and size of two files. Unlike the modification time, the
/// status change time also changes when permissions are corrected.
type Fingerprint = [Option<(u64, u64, i64, i64, u64)>; 2];

impl Source {
    /// Loads all certificates of an entry.
    ///
    /// # Errors
    /// Fails if the directory or a file is unreadable or invalid.
    pub(super) fn load(settings: &CertificateFiles) -> Result<Self, String> {
        let load = |chain: PathBuf| {
            let fingerprint = Some(fingerprint(settings, &chain));
            Ok(WatchedFile { certificate: Some(read(settings, &chain)?), chain, error: None, fingerprint })
        };

        let files = list(settings)?.into_iter().map(load).collect::<Result<_, String>>()?;
        Ok(Self { settings: settings.clone(), files, error: None })
    }

    /// Loads new and changed files, and forgets files that were removed from a directory. A file that fails to load
    /// keeps its previous version and does not affect the others. Returns whether anything has changed.
    pub(super) fn refresh(&mut self, metrics: &HttpMetrics) -> bool {
        let chains = match list(&self.settings) {
            Ok(chains) => chains,
            Err(error) => return self.fail(&error, metrics),
        };

        let old = |chain: &PathBuf| self.files.binary_search_by(|file| file.chain.cmp(chain)).ok();
        let mut changed = false;
        let mut files = Vec::new();
        for chain in chains {
            let new = || WatchedFile { chain: chain.clone(), certificate: None, error: None, fingerprint: None };
            let mut file = old(&chain).map_or_else(new, |index| self.files[index].clone());
            changed |= file.refresh(&self.settings, metrics);
            files.push(file);
        }

        let usable = |files: &[WatchedFile]| files.iter().any(|file| file.certificate.is_some());
        if usable(&self.files) && !usable(&files) {
            // Keep the previous certificates. A directory without any usable certificate is more likely a lost mount or
            // an unfinished deployment than the operator's intention. The unusable files stay in the list too, so that
            // each is reported only once.
            files.extend(self.files.iter().filter(|file| file.certificate.is_some()).cloned());
            files.sort_by(|a, b| a.chain.cmp(&b.chain));
            self.files = files;
            let error = format!("{} has no usable certificate", self.settings.chain.display());
            return self.fail(&error, metrics) || changed;
        }

        for old in self.files.iter().filter(|old| files.binary_search_by(|new| new.chain.cmp(&old.chain)).is_err()) {
            tracing::info!(chain = %old.chain.display(), "certificate removed");
            changed = true;
        }

        self.files = files;
        self.error.take().is_some() || changed
    }

    /// Records an error of the whole directory, and returns whether it is new.
    fn fail(&mut self, error: &str, metrics: &HttpMetrics) -> bool {
        let status = Some(format!("Reload failed: {error}"));
        let is_new = self.error != status;
        if is_new {
            tracing::error!("the old certificates stay in force: {error}");
            metrics.tls.reloads.inc(false.into());
        }

        self.error = status;
        is_new
    }
}

impl WatchedFile {
    /// Loads the files if they have changed, and returns whether they have.
    fn refresh(&mut self, settings: &CertificateFiles, metrics: &HttpMetrics) -> bool {
        let before = fingerprint(settings, &self.chain);
        if Some(before) == self.fingerprint {
            return false;
        }

        let loaded = read(settings, &self.chain);
        if fingerprint(settings, &self.chain) != before {
            // The files changed while they were being read, so the chain and the key may not match.
            return false;
        }

        self.fingerprint = Some(before);
        metrics.tls.reloads.inc(loaded.is_ok().into());
        self.error = loaded.as_ref().err().map(|error| format!("Reload failed: {error}"));

        match loaded {
            Ok(certificate) => {
                let days = certificate.days_left(Clock::unix_seconds());
                tracing::info!(chain = %self.chain.display(), days, "certificate reloaded");
                self.certificate = Some(certificate);
            }
            Err(error) if self.certificate.is_some() => tracing::error!("the old certificate stays in force: {error}"),
            Err(error) => tracing::error!("cannot load a new certificate: {error}"),
        }
        true
    }
}

/// Returns the entry's chain files in alphabetical order.
fn list(settings: &CertificateFiles) -> Result<Vec<PathBuf>, String> {
    match settings.directory {
        true => certificate::list(&settings.chain).map_err(|error| format!("{} {error}", settings.chain.display())),
        false => Ok(vec![settings.chain.clone()]),
    }
}

fn read(settings: &CertificateFiles, chain: &Path) -> Result<Arc<Certificate>, String> {
    let key = if settings.directory { certificate::find_key(chain) } else { settings.key.clone() };
    Certificate::load(chain, &key).map(Arc::new).map_err(|(path, error)| format!("{} {error}", path.display()))
}

fn fingerprint(settings: &CertificateFiles, chain: &Path) -> Fingerprint {
    let key = if settings.directory { certificate::separate_key(chain) } else { settings.key.clone() };
    [chain, &key].map(|path| {
        let data = path.metadata().ok()?;
        Some((data.dev(), data.ino(), data.ctime(), data.ctime_nsec(), data.size()))
    })
}
