//! A real Kubernetes control plane for tests, from the programs that `make control-plane` installs.

mod launch;
mod processes;

use std::{
    env,
    path::{Path, PathBuf},
    sync::OnceLock,
};

use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig},
};

use self::processes::Processes;

/// Directory that contains etcd, kube-apiserver and kube-controller-manager, by default `target/control-plane`.
const PROGRAMS_ENV: &str = "CONTROL_PLANE";
/// Path of the kubeconfig of a running control plane that has Roompin's CRDs and no nodes.
const KUBECONFIG_ENV: &str = "KUBECONFIG_TEST";

/// An API server with its controllers and without nodes.
pub struct ControlPlane {
    kubeconfig: PathBuf,
    _processes: Option<Processes>,
}

impl ControlPlane {
    /// Returns the control plane that all tests of this process share, with Roompin's CRDs installed. If
    /// `KUBECONFIG_TEST` is set, uses that cluster instead.
    pub fn shared() -> &'static Self {
        static SHARED: OnceLock<ControlPlane> = OnceLock::new();
        SHARED.get_or_init(|| match env::var_os(KUBECONFIG_ENV).filter(|path| !path.is_empty()) {
            Some(path) => Self { kubeconfig: path.into(), _processes: None },
            None => Self::start(&["deploy/crds/jitsis.yaml", "deploy/crds/jitsishards.yaml"]),
        })
    }

    /// Starts a private control plane with the given CRD files, for tests that would disturb others. Takes a few
    /// seconds.
    ///
    /// # Panics
    /// If a program is missing or does not become ready.
    #[must_use]
    pub fn start(definitions: &[&str]) -> Self {
        let root = crate::repository::root();
        let programs = env::var_os(PROGRAMS_ENV).filter(|path| !path.is_empty());
        let programs = programs.map_or(root.join("target/control-plane"), PathBuf::from);
        let definitions: Vec<_> = definitions.iter().map(|file| root.join(file)).collect();
        assert!(programs.is_dir(), "{} is missing: run `make control-plane`", programs.display());
        let processes = launch::launch(&programs, &definitions)
            .unwrap_or_else(|error| panic!("the control plane in {} failed to start: {error}", programs.display()));
        Self { kubeconfig: processes.directory().join(launch::KUBECONFIG), _processes: Some(processes) }
    }

    /// Returns the path of the administrator's kubeconfig.
    #[must_use]
    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// Reads the administrator's kubeconfig.
    ///
    /// # Panics
    /// If the file cannot be read.
    #[must_use]
    pub fn credentials(&self) -> Kubeconfig {
        Kubeconfig::read_from(&self.kubeconfig).unwrap_or_else(|error| panic!("{}: {error}", self.kubeconfig.display()))
    }

    /// Returns a client with all permissions.
    ///
    /// # Panics
    /// If the kubeconfig is invalid.
    pub async fn client(&self) -> Client {
        let config = Config::from_custom_kubeconfig(self.credentials(), &KubeConfigOptions::default()).await;
        let client = config
            .map_err(|error| error.to_string())
            .and_then(|config| Client::try_from(config).map_err(|error| error.to_string()));
        client.unwrap_or_else(|error| panic!("{}: {error}", self.kubeconfig.display()))
    }
}
