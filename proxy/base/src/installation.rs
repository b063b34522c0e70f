//! The kind of installation (systemd, container or pod). It determines which commands the advice for operators names.

use std::{env, path::Path};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Installation {
    /// On a machine with systemd, for which the Debian packages are made.
    Systemd,
    /// In a container, or on any other machine without systemd.
    #[default]
    Container,
    Pod,
}

impl Installation {
    pub fn detect() -> Self {
        // The kubelet sets this variable in every container.
        if env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            Self::Pod
        } else if Path::new("/run/systemd/system").is_dir() {
            Self::Systemd
        } else {
            Self::Container
        }
    }
}
