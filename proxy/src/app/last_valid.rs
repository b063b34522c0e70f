//! Keeps a copy of the configuration that is in force, with which a container starts if its file has an error.
//!
//! Docker reports a container as started even if it exits at once, so a mistake can stay unnoticed until a reboot. With
//! systemd and Kubernetes, the start must fail instead: that stops the deployment that has made the mistake.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use proxy_api::reload::RefusedReload;
use proxy_base::{installation::Installation, liveness::TASKS};
use proxy_config::{Config, ConfigErrors, Loaded};

use super::state_directory;

fn copy_path() -> Option<PathBuf> {
    let directory = state_directory().filter(|_| Installation::detect() == Installation::Container)?;
    Some(directory.join("last-valid.yaml"))
}

/// Returns the copy of the invalid `file`, and the notice for the status. The files that the copy names must be valid.
pub(crate) fn load(file: &Path, errors: &ConfigErrors) -> Option<(Loaded, RefusedReload)> {
    let text = fs::read_to_string(copy_path().filter(|_| file.is_file())?).ok()?;
    let advice = "The proxy has started with its last valid configuration. Correct the file, and run \
                  'roompin-proxy reload'.";

    let notice = RefusedReload { error: errors.to_string(), restart_required: Vec::new(), advice: advice.into() };
    Some((Config::parse(&text, file).ok()?, notice))
}

/// Copies a file that has just taken effect, unless it is invalid by now.
pub(super) async fn record(file: PathBuf) {
    let Some(copy) = copy_path() else { return };

    let written = TASKS.file_io("last valid configuration", move || write(&file, &copy)).await;
    if let Err(error) = written.unwrap_or_else(Err) {
        tracing::error!(%error, "failed to save a copy of the configuration");
    }
}

fn write(file: &Path, copy: &Path) -> io::Result<()> {
    // A pipe can be read only once.
    if !file.is_file() {
        return Ok(());
    }

    let text = common::text::decode(&fs::read(file)?)?;
    if Config::parse(&text, file).is_err() {
        return Ok(());
    }
    common::atomic_file::replace(copy, copy.with_extension("new"), text.as_bytes())
}
