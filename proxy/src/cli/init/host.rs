//! The kind of machine for which `init` writes a configuration.

use std::path::Path;

use proxy_base::installation::Installation;
use proxy_config::new_site::is_in_system_directory;

/// How the proxy will be run, which determines where it keeps its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Host {
    Systemd,
    /// From the system directory, but without systemd.
    Container,
    /// From a directory of the operator's choice, which also holds the state.
    Directory,
}

impl Host {
    pub(super) fn of(config_file: &Path) -> Self {
        if !is_in_system_directory(config_file) {
            Self::Directory
        } else if Installation::detect() == Installation::Systemd {
            Self::Systemd
        } else {
            Self::Container
        }
    }

    /// Returns the start of the paths for state, or `None` if systemd provides the directory.
    pub(super) fn state_directory(self) -> Option<&'static str> {
        match self {
            Self::Systemd => None,
            Self::Container => Some("/var/lib/roompin/"),
            Self::Directory => Some(""),
        }
    }
}
