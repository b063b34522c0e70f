//! Runs `roompin-controller preview` with the real Helm and kubectl. No controller runs, so the Jitsi has no shards.

use std::{env, os::unix::fs::symlink, path::Path};

use tempfile::TempDir;
use testkit::{
    ControlPlane,
    repository::{read, root},
};

const MEET: &str = "printf 'apiVersion: apps.jit.si/v1alpha1\\nkind: Jitsi\\nmetadata: {name: meet}\\n\
    spec: {domain: meet.example.org, %s}'";

struct Shell(ControlPlane, TempDir);

impl Shell {
    fn new(definitions: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        symlink(root().join("deploy"), directory.path().join("deploy")).unwrap();
        Self(ControlPlane::start(definitions), directory)
    }

    /// Checks the exit code of a script, and that its output contains each of the texts.
    #[track_caller]
    fn expect(&self, script: &str, code: i32, texts: &[&str]) {
        let binaries = Path::new(env!("CARGO_BIN_EXE_roompin-controller")).parent().unwrap();
        let helm = root().join("target/helm-cli/bin");

        let mut shell = testkit::cluster_command("bash", self.0.kubeconfig());
        shell.args(["-eo", "pipefail", "-c", &format!("exec 2>&1\n{script}")]).current_dir(self.1.path());
        shell.env("PATH", format!("{}:{}:{}", binaries.display(), helm.display(), env::var("PATH").unwrap()));
        let output = shell.env("HOME", self.1.path()).output().unwrap();

        let printed = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{script}\n{printed}");
        assert!(texts.iter().all(|text| printed.contains(text)), "{script}: no {texts:?} in\n{printed}");
    }
}

#[test]
fn values_are_merged_as_helm_does() {
    let shell = Shell::new(&[]);
    let install = "helm install roompin deploy/helm/roompin -n jitsi --create-namespace \
        -f deploy/helm/examples/two-shards.yaml --set jitsi.domain=meet.example.org";
    shell.expect(
        &format!("{} | roompin-controller preview", install.replace("install", "template")),
        69,
        &["install the CRDs"],
    );
    shell.expect(&format!("{install}; kubectl -n jitsi scale jitsi/meet --replicas=5"), 0, &[]);

    // The documented command, without its detour through the controller's pod.
    let page = read("docs/reference/controller.md");
    let (_, rest) = page.split_once("<!-- cluster: preview -->\n```sh\n").unwrap();
    let documented = rest.split_once("\n```").unwrap().0;
    let script = documented.replace("kubectl -n jitsi exec -i deploy/roompin-controller -- ", "");
    shell.expect(&script, 0, &["Jitsi jitsi/meet has changes in variables.ENABLE_BREAKOUT_ROOMS.", "5 afterwards"]);

    let upgrade = "helm -n jitsi upgrade roompin deploy/helm/roompin --reuse-values";
    for (values, changes, shards) in [
        ("jitsi.spec.timezone=UTC", "in timezone.", 5),
        ("jitsi.shardCount=3", "in shards.", 3),
        ("controller.extraArgs={--cluster-domain=example.org}", "in the controller's --cluster-domain.", 3),
        ("image.tag=next", "It holds only if ghcr.io/roompin/roompin:next is the same program", 3),
    ] {
        let change = format!("{upgrade} --set '{values}'");
        let script = format!(
            "{change} --dry-run=server | roompin-controller preview
            {change}; kubectl -n jitsi get jitsi meet -o jsonpath='stored {{.spec.shards}}'"
        );
        shell.expect(&script, 0, &[changes, &format!("{shards} afterwards"), &format!("stored {shards}")]);
    }
}

#[test]
fn resource_is_merged_as_kubectl_does() {
    let shell = Shell::new(&["deploy/crds/jitsis.yaml", "deploy/crds/jitsishards.yaml"]);

    // Only a server-side apply keeps the number of shards if the new file omits it.
    for (apply, shards) in [("kubectl apply", 1), ("kubectl apply --server-side", 5)] {
        let script = format!(
            "{MEET} 'shards: 2, timezone: UTC' | {apply} -f -; kubectl scale jitsi/meet --replicas=5
            {MEET} 'region: eu' > meet.yaml; roompin-controller preview meet.yaml
            {apply} -f meet.yaml; kubectl get jitsi meet -o jsonpath='stored {{.spec.shards}}{{.spec.timezone}}.'
            kubectl delete jitsi meet"
        );
        shell.expect(&script, 0, &[" timezone.", &format!("{shards} afterwards"), &format!("stored {shards}.")]);
    }

    for (spec, message) in [
        ("existingSecret: absent", "no Secret 'absent'"),
        ("shards: 101", "a number of shards"),
        ("shards: many", "spec.shards"),
        ("jvb: {volumes: [{name: a, configMap: b}]}", "spec.jvb.volumes"),
        ("web: {replica: 2}", "spec.web.replica: unknown field"),
    ] {
        shell.expect(&format!("{MEET} '{spec}' | roompin-controller preview"), 78, &[message]);
    }
    let renamed_key = format!(
        "kubectl create secret generic jwt --from-literal=key=a
        (kubectl create secret generic jwt --from-literal=other=a --dry-run=client -o yaml; echo ---
        {MEET} 'jwt: {{appId: meet, secret: {{name: jwt, key: key}}}}') | roompin-controller preview"
    );
    shell.expect(&renamed_key, 78, &["spec.jwt.secret"]);
    shell.expect("roompin-controller preview absent.yaml", 78, &["absent.yaml: No such file"]);
    shell.expect("kubectl get jitsis,jitsishards", 0, &["No resources found"]);
}
