//! Scenarios that affect the whole cluster, and therefore run one at a time.

mod nodes;

use crate::{
    call::{Call, with_new_rooms},
    cluster,
    concurrent::router_on_node_port,
    site::{Site, name, quick_start, repository},
};

/// Runs the quick start's commands unchanged, except for the names of Jitsi's images.
#[tokio::test]
async fn install_quick_start_and_uninstall() {
    let site = Site::new("jitsi", "meet.example.org", repository()).await;
    site.run(&quick_start("kustomize")).await;
    site.run(&quick_start("certificate")).await;
    let tag = format!("tag: {}", controller_objects::validate::Defaults::default().tag);
    site.run(&quick_start("jitsi").replace(&tag, "registry: stubs.invalid, tag: '1'")).await;
    site.wait_until_ready(2).await;
    let call = Call::start(&site).await;
    call.verify().await;

    // Only the controller and Prosody may connect to Jicofo's REST port. curl exits with 7 or 28 if it cannot connect.
    let request = "curl -s -o /dev/null --connect-timeout 3 http://meet-0-jicofo:8888/stats; echo -n $?";
    assert_eq!(site.kubectl(&format!("exec statefulset/meet-0-prosody -- sh -c '{request}'")).await, "0");
    let forbidden = site.kubectl(&format!("exec deployment/meet-0-web -- sh -c '{request}'")).await;
    assert!(
        ["7", "28"].contains(&forbidden.as_str()),
        "the NetworkPolicy is not enforced: curl exited with {forbidden}"
    );

    // Uninstall in the documented order, but without waiting for the call to end.
    site.kubectl("delete jitsi meet").await;
    site.wait_until("the shards to be deleted", async || site.shards().await.is_empty()).await;
    site.delete_namespace_with(&quick_start("kustomize").replace("apply --server-side", "delete")).await;
}

/// A guard that uncordons and untaints nodes when dropped, even if the scenario fails.
struct Uncordon<'a>(&'a [&'a str]);

impl Drop for Uncordon<'_> {
    fn drop(&mut self) {
        let _ = cluster::command("kubectl").arg("uncordon").args(self.0).output();
        let _ =
            cluster::command("kubectl").args(["taint", "node"]).args(self.0).arg("karpenter.sh/disrupted-").output();
    }
}

#[tokio::test]
async fn node_drain() {
    remove_node("drain", 30_000, async |site, node| {
        // The selector excludes the cluster's own pods, such as the ingress controller.
        let selector = "app.kubernetes.io/name in (jitsi, roompin)";
        let command = format!("drain {node} --delete-emptydir-data --pod-selector '{selector}'");
        with_new_rooms(site, async { drop(site.kubectl(&command).await) }).await;
    })
    .await;
}

/// Taints the node, evicts only the pods without `do-not-disrupt`, and waits for the others.
#[tokio::test]
async fn node_drain_by_karpenter() {
    remove_node("karpenter", 30_009, async |site, node| {
        site.kubectl(&format!("taint node {node} karpenter.sh/disrupted:NoSchedule")).await;
        site.wait_until("the node to be empty", async || {
            let mut pods = site.pods("").await;
            pods.retain(|pod| pod["spec"]["nodeName"] == node);
            for pod in &pods {
                let meta = &pod["metadata"];
                if meta["annotations"]["karpenter.sh/do-not-disrupt"] != "true" && meta["deletionTimestamp"].is_null() {
                    site.try_to_evict(name(pod)).await;
                }
            }
            pods.is_empty()
        })
        .await;
    })
    .await;
}

/// Removes a node that runs all pods of the installation, during a call.
async fn remove_node(scenario: &str, port: u16, remove: impl AsyncFnOnce(&Site, &str)) {
    let output = cluster::command("kubectl")
        .args(["get", "nodes", "--field-selector=spec.unschedulable=false", "-o=jsonpath={.items[*].metadata.name}"])
        .output();
    let nodes = String::from_utf8(output.unwrap().stdout).unwrap();
    let nodes: Vec<_> = nodes.split_whitespace().collect();
    let (node, others) = nodes.split_last().filter(|(_, others)| !others.is_empty()).expect("this needs two nodes");
    let _uncordon = Uncordon(&nodes);
    assert!(cluster::command("kubectl").arg("cordon").args(others).output().unwrap().status.success());
    let site = Site::install(scenario, router_on_node_port(port)).await;
    drop(Uncordon(others));
    let call = Call::start(&site).await;

    let calls = async {
        site.wait_until_draining(&call.invite.shard).await;
        site.observe().await;
        let later = Call::start(&site).await;
        assert_ne!(later.invite.shard, call.invite.shard);
        call.verify().await;
        call.end().await;
        later
    };
    let (_, later) = tokio::join!(remove(&site, node), calls);

    for pod in site.pods("").await {
        assert_ne!(pod["spec"]["nodeName"], *node, "{} is still on the drained node", name(&pod));
    }
    later.verify().await;
    later.end().await;
}
