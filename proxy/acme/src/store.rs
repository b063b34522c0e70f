//! The files in `tls.acme.state`. The functions block, and every write is atomic and has the mode 0600.

use std::{
    fs::{self, DirBuilder, File, TryLockError},
    io::{self, ErrorKind},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use proxy_base::{clock::Clock, liveness::TASKS};
use proxy_config::{
    account_key::AccountKey,
    certificate::{self, CertificateError},
};
use proxy_routing::snapshot;

use super::{domain::Domain, issued::Issued, schedule::History, settings::Settings};

/// The certificate and its key are stored twice, so that one damaged file does not lose them.
const CERTIFICATE_FILES: [&str; 2] = ["certificate.pem", "certificate.backup.pem"];
/// Subdirectory for valid certificates that the configuration no longer uses. They are kept because a later
/// configuration may need them again, when rate limits could forbid another order.
const RETIRED_DIRECTORY: &str = "retired";
const HISTORY_FILE: &str = "history.json";
const ACCOUNT_KEY_FILE: &str = "account.key";
const LOCK_FILE: &str = "lock";

/// Runs blocking file I/O on a thread of the blocking pool.
pub(super) async fn file_io<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    TASKS.file_io("certificate renewal", work).await.map_err(|error| error.to_string())?
}

/// Returns the configured domains with their certificates.
///
/// The first domain stores its certificate in the state directory itself, and the others in `domains/NAME`. Both
/// directories are read for every domain, because the order of the domains can change, and because earlier releases
/// stored one certificate for all domains.
pub(super) fn read_domains(settings: &Settings, previous: &[Domain]) -> Vec<Domain> {
    let domains = settings.subjects.iter().enumerate().map(|(index, subject)| {
        let own = settings.state.join("domains").join(subject.name());
        let mut stored: Vec<_> =
            [&settings.state, &own].into_iter().flat_map(|place| read_certificates(place)).collect();

        // A retired certificate from another authority is used only if the domain has no stored certificate. Clients
        // may not trust it, so it must not replace the certificate in use.
        let has_none = stored.iter().all(|issued| issued.missing_domain(subject).is_some());
        let retired = read_retired(&settings.state).into_iter().map(|(_, issued)| issued);
        stored.extend(retired.filter(|issued| has_none || issued.is_for(subject)));

        Domain::new(subject.clone(), if index == 0 { settings.state.clone() } else { own }, stored, previous)
    });
    domains.collect()
}

/// Returns the path of the certificate, which also names it in metrics and on the status page.
pub(super) fn certificate_path(directory: &Path) -> PathBuf {
    directory.join(CERTIFICATE_FILES[0])
}

/// Returns the usable copies of the certificate.
fn read_certificates(directory: &Path) -> Vec<Issued> {
    let read = |name: &&str| {
        let path = directory.join(name);
        match certificate::read(&path).and_then(Issued::parse) {
            Ok(issued) => return Some(issued),
            Err(CertificateError::Unreadable(error)) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => tracing::warn!("ignoring a stored certificate: {} {error}", path.display()),
        }
        None
    };
    CERTIFICATE_FILES.iter().filter_map(read).collect()
}

fn read_retired(state: &Path) -> Vec<(PathBuf, Issued)> {
    let files = fs::read_dir(state.join(RETIRED_DIRECTORY)).into_iter().flatten().flatten();
    files
        .filter_map(|file| Some((file.path(), certificate::read(&file.path()).and_then(Issued::parse).ok()?)))
        .collect()
}

/// Returns the path of the account key.
pub(super) fn account_key_path(settings: &Settings) -> PathBuf {
    settings.account_key.clone().unwrap_or_else(|| settings.state.join(ACCOUNT_KEY_FILE))
}

/// Write access to the state directory. It holds a file lock, so only one process at a time can order certificates.
#[derive(Debug)]
pub(super) struct Store {
    directory: PathBuf,
    _lock: File,
}

impl Store {
    /// Creates the directory if necessary and locks it. Returns `None` if another process holds the lock.
    pub(super) fn lock(directory: &Path) -> Result<Option<Self>, String> {
        let path = directory.join(LOCK_FILE);
        let lock = create_directory(directory)
            .and_then(|()| File::options().create(true).append(true).mode(0o600).open(&path))
            .map_err(|error| format!("cannot write to {}: {error}", directory.display()))?;

        match lock.try_lock() {
            Ok(()) => Ok(Some(Self { directory: directory.into(), _lock: lock })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(format!("cannot lock {}: {error}", path.display())),
        }
    }

    /// Returns the stored history, or an empty one if the file is missing or damaged.
    pub(super) fn read_history(&self) -> History {
        let path = self.directory.join(HISTORY_FILE);
        let parsed = match certificate::read(&path) {
            Ok(content) => serde_json::from_slice(&content).map_err(|error| format!("is damaged: {error}")),
            Err(CertificateError::Unreadable(error)) if error.kind() == ErrorKind::NotFound => Ok(History::default()),
            Err(error) => Err(error.to_string()),
        };

        parsed
            .inspect_err(|error| tracing::warn!("ignoring past orders: {} {error}", path.display()))
            .unwrap_or_default()
    }

    pub(super) fn write_history(&self, history: &History) -> Result<(), String> {
        let content = serde_json::to_vec_pretty(history).map_err(|error| error.to_string())?;
        self.write(&self.directory.join(HISTORY_FILE), &content)
    }

    /// Stores all certificates. The first domain is written last, because the files that it overwrites may hold the
    /// only copy of another domain's certificate.
    pub(super) fn write_domains(&self, domains: &[Domain]) -> Result<(), String> {
        let current: Vec<_> = domains.iter().filter_map(|domain| domain.certificate.as_deref()).collect();
        let is_useful = |issued: &Issued| {
            Clock::unix_seconds() < issued.certificate.not_after && !issued.is_superseded_by(&current)
        };

        let stored =
            domains.iter().filter(|it| it.certificate.is_some()).flat_map(|it| read_certificates(&it.directory));
        stored.filter(is_useful).try_for_each(|issued| self.retire(&issued))?;

        let mut all = domains.iter().rev().filter_map(|domain| Some((&domain.directory, domain.certificate.as_ref()?)));
        all.try_for_each(|(directory, issued)| self.write_certificate(directory, issued))?;

        let retired = read_retired(&self.directory);
        retired.iter().filter(|(_, issued)| !is_useful(issued)).try_for_each(|(path, _)| remove(path))?;

        // If the first domain was previously stored in `domains/NAME`, remove those files so that no copy of its
        // private key stays there.
        if let Some(first) = domains.first().filter(|first| first.certificate.is_some()) {
            let former = self.directory.join("domains").join(first.subject.name());
            read_certificates(&former).into_iter().filter(is_useful).try_for_each(|issued| self.retire(&issued))?;

            for path in CERTIFICATE_FILES.map(|name| former.join(name)).iter().filter(|path| path.exists()) {
                remove(path)?;
            }
        }
        Ok(())
    }

    fn retire(&self, issued: &Issued) -> Result<(), String> {
        let directory = self.directory.join(RETIRED_DIRECTORY);
        create_directory(&directory).map_err(|error| format!("cannot create {}: {error}", directory.display()))?;

        self.write(&directory.join(format!("{:.16}.pem", blake3::hash(&issued.pem).to_hex().as_str())), &issued.pem)
    }

    /// Writes each copy of the certificate that is missing or differs.
    fn write_certificate(&self, directory: &Path, issued: &Issued) -> Result<(), String> {
        create_directory(directory).map_err(|error| format!("cannot create {}: {error}", directory.display()))?;
        let paths = CERTIFICATE_FILES.iter().map(|name| directory.join(name));
        paths
            .filter(|path| !certificate::read(path).is_ok_and(|content| content == issued.pem))
            .try_for_each(|path| self.write(&path, &issued.pem))
    }

    /// Reads the account key, and creates it if it is missing. An unusable key is replaced only if it is the proxy's
    /// own file, and not the one named by `account_key`.
    pub(super) fn account_key(&self, settings: &Settings) -> Result<AccountKey, String> {
        let path = account_key_path(settings);
        match AccountKey::read(&path) {
            Ok(key) => return Ok(key),
            Err(error) if error.is_missing() => {}
            Err(error) if settings.account_key.is_some() => return Err(format!("{} {error}", path.display())),
            Err(error) => {
                tracing::warn!("replacing the account key: {} {error}", path.display());
                let _ = fs::rename(&path, path.with_extension("key.damaged"));
            }
        }

        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .map_err(|error| format!("cannot generate an account key: {error}"))?;
        self.write(&path, key.serialize_pem().as_bytes())?;
        tracing::info!(file = %path.display(), "created an ACME account key");

        AccountKey::read(&path).map_err(|error| format!("{} {error}", path.display()))
    }

    fn write(&self, path: &Path, content: &[u8]) -> Result<(), String> {
        // The directory may have been deleted since it was locked.
        create_directory(&self.directory)
            .and_then(|()| snapshot::replace_file(path, content))
            .map_err(|error| format!("cannot write {}: {error}", path.display()))
    }
}

fn remove(path: &Path) -> Result<(), String> {
    fs::remove_file(path).map_err(|error| format!("cannot remove {}: {error}", path.display()))
}

fn create_directory(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::{
        super::issued::tests::{issued, subject},
        *,
    };

    fn stored(directory: &Path) -> Vec<Vec<u8>> {
        read_certificates(directory).into_iter().map(|issued| issued.pem).collect()
    }

    #[test]
    fn certificate_survives_a_damaged_file_and_a_full_disk() {
        let temporary = tempfile::tempdir().unwrap();
        let (directory, first) = (temporary.path().join("acme"), issued());
        let store = Store::lock(&directory).unwrap().unwrap();
        assert!(Store::lock(&directory).unwrap().is_none());
        store.write_certificate(&directory, &first).unwrap();
        assert_eq!(fs::metadata(certificate_path(&directory)).unwrap().permissions().mode() & 0o777, 0o600);

        fs::write(certificate_path(&directory), &first.pem[..500]).unwrap();
        assert_eq!(stored(&directory), [first.pem.as_slice()]);
        store.write_certificate(&directory, &first).unwrap();

        symlink("/dev/full", directory.join("certificate.pem.tmp")).unwrap();
        assert!(store.write_certificate(&directory, &issued()).unwrap_err().contains("No space left"));
        assert_eq!(stored(&directory), [first.pem.clone(), first.pem]);
    }

    #[test]
    fn domain_that_becomes_the_first_leaves_no_copy_of_its_key() {
        let state = tempfile::tempdir().unwrap();
        let (store, former) =
            (Store::lock(state.path()).unwrap().unwrap(), state.path().join("domains").join(subject().name()));
        store.write_certificate(&former, &issued()).unwrap();
        store.write_domains(&[Domain::new(subject(), state.path().into(), read_certificates(&former), &[])]).unwrap();
        assert_eq!((stored(state.path()).len(), stored(&former).len()), (2, 0));
    }

    #[test]
    fn history_of_earlier_releases_is_read_whole() {
        for directory in testkit::repository::released("acme") {
            let (temporary, text) = (tempfile::tempdir().unwrap(), fs::read(directory.join("history.json")).unwrap());
            fs::write(temporary.path().join("history.json"), &text).unwrap();
            let history = Store::lock(temporary.path()).unwrap().unwrap().read_history();
            assert_eq!(
                serde_json::to_value(history).unwrap(),
                serde_json::from_slice::<serde_json::Value>(&text).unwrap()
            );
        }
    }

    #[test]
    fn damaged_files_are_replaced_unless_the_operator_supplied_them() {
        let temporary = tempfile::tempdir().unwrap();
        let state = temporary.path().to_owned();
        let store = Store::lock(&state).unwrap().unwrap();
        fs::write(state.join(HISTORY_FILE), "{\"charges\": [").unwrap();
        assert_eq!(store.read_history(), History::default());

        let (subject, path) = (subject(), state.join(ACCOUNT_KEY_FILE));
        let settings = Settings {
            subjects: vec![subject],
            challenge: proxy_config::AcmeChallenge::Http01,
            external_account: None,
            email: None,
            ca: None,
            account_key: None,
            state,
        };
        let first = store.account_key(&settings).unwrap().thumbprint;
        assert_eq!(store.account_key(&settings).unwrap().thumbprint, first);
        fs::write(&path, "damaged").unwrap();
        assert!(store.account_key(&Settings { account_key: Some(path.clone()), ..settings.clone() }).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"damaged");
        assert_ne!(store.account_key(&settings).unwrap().thumbprint, first);
    }
}
