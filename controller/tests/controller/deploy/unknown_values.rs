//! Tests that the chart rejects unknown values, and only those.

use std::{fs, os::unix::fs::symlink};

use serde_json::json;
use testkit::{
    NoCluster,
    repository::{read, root},
};

use super::{chart::template, render::documents};

const WITH_JITSI: &[&str] = &["--set", "jitsi.enabled=true,jitsi.domain=meet.example.org"];

#[test]
fn unknown_value_fails_the_rendering() {
    for (values, name) in [
        ("jitsi: {jwt: {appId: meet}}", "jwt"),
        ("enableAuth: true", "enableAuth"),
        ("controller: {rest: {keysecret: a}}", "keysecret"),
        ("proxy: {resources: {limit: {}}}", "limit"),
        ("jitsi: {spec: {jwtt: {appId: meet}}}", "jitsi.spec.jwtt"),
        ("jitsi: {spec: {jwt: {guest: false}}}", "jitsi.spec.jwt.guest"),
        ("jitsi: {spec: {web: {env: [{name: A, valu: b}]}}}", "jitsi.spec.web.env[0].valu"),
    ] {
        let error = template(values, WITH_JITSI).err().unwrap_or_default();
        assert!(error.contains(name), "{values}: {error}");
    }
}

#[test]
fn free_form_values_and_those_of_helm_are_accepted() {
    let values = "
USER-SUPPLIED VALUES:
global: {a: b}
x-labels: &labels {a: b}
controller: {nodeSelector: *labels, resources: {limits: {cpu: 1}, claims: []}}
jitsi: {spec: {removed: null, variables: {A: b}, web: {volumes: [{name: a, nfs: {server: b}}]}}}
";
    template(values, WITH_JITSI).unwrap();
}

#[test]
fn valid_specs_are_accepted() {
    for name in ["earlier", "maximal", "services", "visitors"] {
        let jitsi = &documents(&read(format!("controller/tests/data/{name}.yaml")))[0];
        template(&json!({"jitsi": {"spec": jitsi["spec"]}}).to_string(), WITH_JITSI).unwrap();
    }
}

#[test]
fn subchart_checks_only_its_own_values() {
    let parent = tempfile::tempdir().unwrap();
    let dependency = json!({"name": "roompin", "version": env!("CARGO_PKG_VERSION"), "alias": "calls", "condition": "calls.enabled"});
    let chart = json!({"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]});
    fs::write(parent.path().join("Chart.yaml"), chart.to_string()).unwrap();
    fs::create_dir(parent.path().join("charts")).unwrap();
    symlink(root().join("deploy/helm/roompin"), parent.path().join("charts/roompin")).unwrap();

    for (values, is_valid) in [("calls.enabled=true,global.a=b,other=c", true), ("calls.enableAuth=true", false)] {
        let no_cluster = NoCluster::default();
        let mut helm = no_cluster.command(root().join("target/helm-cli/bin/helm"));
        let output = helm.arg("template").arg(parent.path()).args(["--set", values]).output().unwrap();

        assert_eq!(output.status.success(), is_valid, "{values}: {}", String::from_utf8_lossy(&output.stderr));
    }
}
