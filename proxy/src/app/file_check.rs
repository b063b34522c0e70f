//! Finds out whether the proxy would start with the configuration file as it is on disk now.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

use proxy_base::liveness::TASKS;
use proxy_config::Config;
use proxy_status::admin::AdminState;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between checks of an unchanged file, because the files that it names can change too.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Runs for the lifetime of the process.
pub(super) async fn run(path: PathBuf, admin: AdminState) {
    let mut checked_version = None;
    let mut due = Instant::now();

    loop {
        sleep(POLL_INTERVAL).await;

        let (path, is_due) = (path.clone(), Instant::now() >= due);
        let check = move || {
            let version = version_of(&path);
            (is_due || version != checked_version).then(|| (version, first_error(&path)))
        };

        if let Ok(Some((version, error))) = TASKS.file_io("configuration check", check).await {
            // The cause of an error can be another file, and its repair should show at once.
            due = Instant::now() + if error.is_some() { POLL_INTERVAL } else { CHECK_INTERVAL };
            checked_version = version;
            admin.set_file_error(error);
        }
    }
}

/// Changes whenever the file's content or permissions do.
fn version_of(path: &Path) -> Option<(u64, i64, i64)> {
    let metadata = fs::metadata(path).ok()?;
    Some((metadata.ino(), metadata.ctime(), metadata.ctime_nsec()))
}

fn first_error(path: &Path) -> Option<String> {
    // A pipe can be read only once.
    if fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return None;
    }

    let errors = Config::load(path).err()?;
    errors.to_string().lines().next().map(String::from)
}
