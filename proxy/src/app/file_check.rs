//! Finds out whether the proxy would start with the configuration file as it is on disk now.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

use proxy_base::liveness::TASKS;
use proxy_config::{Config, ConfigErrors};
use proxy_status::admin::AdminState;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between checks of an unchanged file, because the files that it names can change too.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Runs for the lifetime of the process.
pub(super) async fn run(path: PathBuf, admin: AdminState) {
    // The cause of an error can be another file, and its repair should show at once.
    let mut named_files = Vec::new();
    let mut checked_versions = Vec::new();
    let mut due = Instant::now();

    loop {
        sleep(POLL_INTERVAL).await;

        let (path, others, known) = (path.clone(), named_files.clone(), checked_versions.clone());
        let is_due = Instant::now() >= due;
        let check = move || {
            let versions: Vec<_> = others.iter().chain([&path]).map(|file| version_of(file)).collect();
            (is_due || versions != known).then(|| (versions, errors_in(&path)))
        };

        if let Ok(Some((versions, errors))) = TASKS.file_io("configuration check", check).await {
            due = Instant::now() + CHECK_INTERVAL;
            checked_versions = versions;
            admin.set_file_error(errors.as_ref().and_then(|it| it.to_string().lines().next().map(String::from)));
            named_files = errors.map(|errors| errors.named_files).unwrap_or_default();
        }
    }
}

/// Changes whenever the file's content or permissions do.
fn version_of(path: &Path) -> Option<(u64, i64, i64)> {
    let metadata = fs::metadata(path).ok()?;
    Some((metadata.ino(), metadata.ctime(), metadata.ctime_nsec()))
}

fn errors_in(path: &Path) -> Option<ConfigErrors> {
    // A pipe can be read only once.
    if fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return None;
    }

    Config::load(path).err()
}
