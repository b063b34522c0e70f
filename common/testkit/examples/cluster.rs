//! A cluster for manual testing: a real control plane with simulated nodes.
//!
//! ```sh
//! make control-plane
//! cargo run --example cluster -- /tmp/cluster.kubeconfig &
//! export KUBECONFIG=/tmp/cluster.kubeconfig
//! cargo run --bin roompin-controller -- run --listen 127.0.0.1:9091
//! ```
//!
//! Stubs listen in place of Jicofo and the proxies. `kubectl annotate pod PODNAME conferences=2` makes a Jicofo stub
//! report two conferences.

use std::{env, fs, process::ExitCode};

use testkit::Cluster;

#[tokio::main]
async fn main() -> ExitCode {
    let Some(path) = env::args().nth(1) else {
        eprintln!("usage: cluster KUBECONFIG-TO-WRITE");
        return ExitCode::from(64);
    };
    let cluster = Cluster::start(3).await;
    let written =
        serde_json::to_vec(&cluster.credentials(None)).map_err(Into::into).and_then(|text| fs::write(&path, text));
    if let Err(error) = written {
        eprintln!("{path}: {error}");
        return ExitCode::FAILURE;
    }
    println!("running until Ctrl-C: KUBECONFIG={path}");
    testkit::serve_stubs(cluster.client(), cluster.namespace().to_owned()).await;
    ExitCode::SUCCESS
}
