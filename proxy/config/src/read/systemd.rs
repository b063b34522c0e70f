//! Default paths in the directories that systemd provides.

use std::{env, path::PathBuf};

use crate::section::Section;

/// Returns a directory that systemd created for the service (`RuntimeDirectory=`, `StateDirectory=`). These directories
/// provide default paths, so that the proxy can reload without dropping connections and keep its pins across restarts
/// without any configuration.
pub(super) fn systemd_dir(variable: &str) -> Option<PathBuf> {
    let dirs = env::var(variable).ok()?;
    dirs.split(':').next().filter(|dir| !dir.is_empty()).map(PathBuf::from)
}

/// Returns the systemd directory named by the environment `variable`, in which an omitted `setting` has its default
/// path. Outside systemd, returns `None` and records `setting`, so that the `check` command can mention it.
pub(super) fn systemd_default(s: &Section<'_>, setting: &'static str, variable: &str) -> Option<PathBuf> {
    let directory = systemd_dir(variable);
    if directory.is_none() {
        s.context.report.systemd_defaults.borrow_mut().push(setting);
    }
    directory
}
