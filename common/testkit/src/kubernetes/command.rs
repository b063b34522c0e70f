//! Commands that run kubectl or Helm, and that cannot fall back to the user's own cluster.

use std::{env, ffi::OsStr, fs, path::Path, process::Command};

use serde_json::json;
use tempfile::TempDir;

use crate::Port;

/// Prefixes of the variables that select a cluster without a kubeconfig, or in spite of one.
const CLUSTER_VARIABLES: [&str; 2] = ["KUBERNETES_", "HELM_KUBE"];

/// Returns a command whose environment names no cluster other than that of `kubeconfig`.
///
/// # Panics
/// If the file is missing, because kubectl would then use a default address.
pub fn cluster_command(program: impl AsRef<OsStr>, kubeconfig: &Path) -> Command {
    let kubeconfig = kubeconfig.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", kubeconfig.display()));
    let mut command = Command::new(program);
    command.env("KUBECONFIG", kubeconfig);

    for (name, _) in env::vars_os() {
        if CLUSTER_VARIABLES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    command
}

/// A kubeconfig whose server refuses connections, for commands that need no cluster. Some distributions of kubectl
/// query the server's version before every command.
pub struct NoCluster {
    home: TempDir,
    _port: Port,
}

impl Default for NoCluster {
    fn default() -> Self {
        let port = Port::reserve();
        let kubeconfig = json!({
            "current-context": "none",
            "clusters": [{"name": "none", "cluster": {"server": format!("http://{}", port.address())}}],
            "contexts": [{"name": "none", "context": {"cluster": "none"}}],
        });

        let home = tempfile::tempdir().expect("create a home directory");
        fs::write(home.path().join("kubeconfig"), kubeconfig.to_string()).expect("write the kubeconfig");
        Self { home, _port: port }
    }
}

impl NoCluster {
    /// Returns a command with this kubeconfig and a temporary home directory. Run it before dropping `self`.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = cluster_command(program, &self.home.path().join("kubeconfig"));
        command.env("HOME", self.home.path());
        command
    }
}
