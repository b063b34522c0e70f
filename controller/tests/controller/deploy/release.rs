//! The lifecycle of a Helm release: install, upgrade, rollback and uninstall, using Helm's own library.

use std::{
    fmt::Debug,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Child, ChildStdin, ChildStdout, Stdio},
};

use controller_api::Jitsi;
use k8s_openapi::{
    NamespaceResourceScope,
    api::{apps::v1, core::v1::Secret},
};
use kube::{
    Api, Client, Resource,
    api::{ListParams, Patch, PatchParams},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use testkit::{ControlPlane, repository::root};

use super::{ApplyMode, apply, render::python};

/// A running `deploy/release.py`.
struct Helm {
    program: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl Helm {
    fn new(kubeconfig: &Path) -> Self {
        let mut command = testkit::cluster_command(python(), kubeconfig);
        command
            .arg(root().join("deploy/release.py"))
            .arg(root().join("deploy/helm/roompin"))
            .arg(kubeconfig)
            .arg("front");
        let mut program = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (stdin, stdout) = (program.stdin.take().unwrap(), BufReader::new(program.stdout.take().unwrap()));
        Self { program, stdin, stdout }
    }

    /// Sends a command and returns Helm's response.
    fn send(&mut self, command: &str) -> String {
        writeln!(self.stdin, "{command}").unwrap();
        let mut response = String::new();
        self.stdout.read_line(&mut response).unwrap();
        response.trim_end().to_owned()
    }
}

impl Drop for Helm {
    fn drop(&mut self) {
        let _ = self.program.kill();
        let _ = self.program.wait();
    }
}

/// Returns the name and `data` field of all objects of a kind.
async fn list_data<K>(client: &Client) -> Vec<(String, Value)>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned + Serialize,
{
    let list = Api::<K>::namespaced(client.clone(), "jitsi").list(&ListParams::default()).await.unwrap();
    let one = |object: K| (object.meta().name.clone().unwrap(), serde_json::to_value(object).unwrap()["data"].take());
    list.items.into_iter().map(one).collect()
}

#[tokio::test]
async fn helm_installs_upgrades_rolls_back_and_uninstalls_chart() {
    let cluster = ControlPlane::start(&[]);
    let client = cluster.client().await;
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "jitsi"}});
    apply(&client, &namespace, "jitsi", ApplyMode::Persist).await.unwrap();
    let mut helm = Helm::new(cluster.kubeconfig());

    // The CRDs must be installed first, or the Jitsi would be rejected.
    assert_eq!(helm.send(&command_with_values("install", &json!({}))), "done");
    assert_eq!(list_data::<v1::Deployment>(&client).await.len(), 1);
    assert!(list_data::<v1::StatefulSet>(&client).await.is_empty());

    // Helm uses server-side apply, and does not overwrite fields that other managers own.
    let jitsis = Api::<Jitsi>::namespaced(client.clone(), "jitsi");
    let kubectl = PatchParams { field_manager: Some("kubectl".to_owned()), ..PatchParams::default() };
    jitsis.patch_scale("front", &kubectl, &Patch::Merge(json!({"spec": {"replicas": 3}}))).await.unwrap();
    let proxy = |replicas| json!({"enabled": true, "replicas": replicas});
    assert_eq!(helm.send(&command_with_values("upgrade", &proxy(2))), "done");
    assert_eq!(jitsis.get("front").await.unwrap().spec.shards, 3);
    assert_eq!(list_data::<v1::StatefulSet>(&client).await.len(), 1);

    let secrets = list_data::<Secret>(&client).await;
    assert_eq!(secrets.len(), 3);
    assert_eq!(helm.send(&command_with_values("upgrade", &proxy(3))), "done");
    assert_eq!(list_data::<Secret>(&client).await, secrets, "new keys in an upgrade would split the replicas");
    assert_eq!(helm.send("rollback"), "done");
    assert_eq!(list_data::<Secret>(&client).await, secrets);

    // The Jitsi survives both an upgrade that omits its values and the removal of the release, because deleting it
    // would end its conferences.
    assert_eq!(helm.send("upgrade {}"), "done");
    assert_eq!(jitsis.get("front").await.unwrap().spec.shards, 3);
    assert_eq!(helm.send("uninstall"), "done");
    assert!(list_data::<v1::Deployment>(&client).await.is_empty());
    assert_eq!(jitsis.get("front").await.unwrap().spec.shards, 3);
}

/// Builds a command whose values enable a Jitsi and set the given proxy values.
fn command_with_values(action: &str, proxy: &Value) -> String {
    format!("{action} {}", json!({"jitsi": {"enabled": true, "domain": "meet.example.org"}, "proxy": proxy}))
}
