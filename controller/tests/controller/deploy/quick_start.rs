//! Runs the documented installation commands verbatim, with the real kubectl and Helm.

use std::{env, os::unix::fs::symlink};

use controller_api::Jitsi;
use controller_objects::validate;
use k8s_openapi::api::{apps::v1::Deployment, core::v1::Secret};
use kube::Api;
use testkit::{
    ControlPlane,
    repository::{read, root},
};

use super::render::{documents, kustomize};

/// Returns the code block after `<!-- cluster: NAME -->` in the documentation.
fn block(name: &str) -> String {
    let page = read("docs/install-kubernetes.md") + &read("docs/kubernetes-options.md");
    let marker = format!("<!-- cluster: {name} -->\n```sh\n");
    let (_, rest) = page.split_once(&marker).unwrap_or_else(|| panic!("no block {name}"));
    rest.split_once("\n```").unwrap().0.to_owned()
}

/// Runs the blocks in a shell whose working directory contains `deploy/`, and returns their output.
fn run(cluster: &ControlPlane, blocks: &[&str]) -> String {
    let directory = tempfile::tempdir().unwrap();
    symlink(root().join("deploy"), directory.path().join("deploy")).unwrap();
    let helm = root().join("target/helm-cli/bin");
    assert!(helm.join("helm").exists(), "{} has no helm: make test-tools installs it", helm.display());
    let script: String = blocks.iter().map(|name| block(name) + "\n").collect();
    let mut shell = testkit::cluster_command("bash", cluster.kubeconfig());
    shell.args(["-euxo", "pipefail", "-c", &format!("exec 2>&1\n{script}")]).current_dir(directory.path());
    shell.env("PATH", format!("{}:{}", helm.display(), env::var("PATH").unwrap()));
    shell.env("HOME", directory.path());
    let output = shell.output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{printed}");
    printed
}

#[tokio::test]
async fn documented_commands_install_jitsi() {
    let (local, registry) = (
        concat!("ghcr.io/roompin/roompin:", env!("CARGO_PKG_VERSION")),
        concat!("registry.example.org/roompin:", env!("CARGO_PKG_VERSION")),
    );
    for (method, image) in [
        ("manifest", local),
        ("kustomize", local),
        ("helm", local),
        ("kustomize-registry", registry),
        ("helm-registry", registry),
    ] {
        let cluster = ControlPlane::start(&[]);
        let printed = run(&cluster, &[method, "certificate", "jitsi"]);
        let client = cluster.client().await;
        let controller = Api::<Deployment>::namespaced(client.clone(), "jitsi").get("roompin-controller").await;
        let pod = controller.unwrap().spec.unwrap().template.spec.unwrap();
        assert_eq!(pod.containers[0].image.as_deref(), Some(image), "{method}");
        let jitsi = Api::<Jitsi>::namespaced(client.clone(), "jitsi").get("meet").await.unwrap();
        assert_eq!(jitsi.spec.shards, 2, "{method}");
        assert!(printed.contains("meet.example.org   2"), "{method}: {printed}");
        // The Ingress uses the certificate Secret that the documented commands create.
        let defaults = validate::Defaults::default();
        let edge = validate::jitsi(&jitsi, &defaults, None).unwrap().edge.unwrap();
        let secret = edge.ingress.unwrap().tls_secret.unwrap();
        let secret = Api::<Secret>::namespaced(client, "jitsi").get(&secret).await.unwrap();
        assert_eq!(secret.type_.as_deref(), Some("kubernetes.io/tls"), "{method}");
    }
}

#[tokio::test]
async fn one_helm_command_installs_the_documented_jitsi() {
    let mut specs = Vec::new();
    for blocks in [&["two-shards"][..], &["manifest", "jitsi"][..]] {
        let cluster = ControlPlane::start(&[]);
        run(&cluster, blocks);
        let client = cluster.client().await;
        Api::<Deployment>::namespaced(client.clone(), "jitsi").get("roompin-controller").await.unwrap();
        let jitsi = Api::<Jitsi>::namespaced(client, "jitsi").get("meet").await.unwrap();
        assert_eq!(jitsi.spec.shards, 2, "{blocks:?}");
        specs.push(serde_json::to_value(&jitsi.spec).unwrap());
    }
    assert_eq!(specs[0], specs[1]);
}

/// Compares objects instead of text, because the formatting depends on the version of kubectl.
#[test]
fn install_manifest_matches_kustomization() {
    let is_current = documents(&read("deploy/install.yaml")) == kustomize("overlays/default");
    assert!(is_current, "deploy/install.yaml is stale: run `make manifest`");
}
