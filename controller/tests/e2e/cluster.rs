//! The only way in which scenarios reach a cluster: through the kubeconfig that `ROOMPIN_E2E` names.

use std::{env, path::PathBuf, process::Command};

use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig},
};

fn kubeconfig() -> PathBuf {
    let path = env::var_os("ROOMPIN_E2E").map(PathBuf::from).filter(|path| path.is_file());
    path.expect("these tests change the cluster whose kubeconfig ROOMPIN_E2E names: run them with `make e2e`")
}

pub(crate) fn command(program: &str) -> Command {
    testkit::cluster_command(program, &kubeconfig())
}

pub(crate) async fn client() -> Client {
    let credentials = Kubeconfig::read_from(kubeconfig()).unwrap();
    let mut config = Config::from_custom_kubeconfig(credentials, &KubeConfigOptions::default()).await.unwrap();

    // A disruption budget refuses an eviction with status 429. Retrying that would delay the evictions of other pods.
    config.default_retry = false;
    Client::try_from(config).unwrap()
}
