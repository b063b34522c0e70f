//! Node drains during calls, with the installation guide's exposure.

use futures_util::future::join_all;
use serde_json::Value;

use crate::{
    call::{Call, with_new_rooms},
    cluster,
    concurrent::{ROUTERS, router_behind_load_balancer},
    site::{Site, name},
};

/// A guard that uncordons and untaints nodes when dropped, even if the scenario fails.
struct Uncordon<'a>(&'a [String]);

impl Drop for Uncordon<'_> {
    fn drop(&mut self) {
        let _ = cluster::command("kubectl").arg("uncordon").args(self.0).output();
        let _ =
            cluster::command("kubectl").args(["taint", "node"]).args(self.0).arg("karpenter.sh/disrupted-").output();
    }
}

fn schedulable_nodes() -> Vec<String> {
    let output = cluster::command("kubectl")
        .args(["get", "nodes", "--field-selector=spec.unschedulable=false", "-o=jsonpath={.items[*].metadata.name}"])
        .output();
    let nodes: Vec<_> =
        String::from_utf8(output.unwrap().stdout).unwrap().split_whitespace().map(str::to_owned).collect();
    assert!(nodes.len() > 1, "this needs two nodes");
    nodes
}

async fn pods_on(site: &Site, node: &str, selector: &str) -> Vec<Value> {
    let mut pods = site.pods(selector).await;
    pods.retain(|pod| pod["spec"]["nodeName"] == node);
    pods
}

/// Starts a call on a shard that has no pod on the node, once the node's routers are terminating.
async fn call_elsewhere<'a>(site: &'a Site, node: &str) -> Call<'a> {
    let is_terminating = |pod: &Value| pod["metadata"]["deletionTimestamp"].is_string();
    site.wait_until("the routers' eviction", async || pods_on(site, node, ROUTERS).await.iter().all(is_terminating))
        .await;
    site.observe().await;

    let elsewhere = async || {
        let pods = pods_on(site, node, "").await;
        let is_on_node = |shard: &str| pods.iter().any(|pod| pod["metadata"]["labels"]["apps.jit.si/shard"] == shard);
        site.shards().await.into_iter().find(|shard| shard["status"]["phase"] == "Ready" && !is_on_node(name(shard)))
    };
    Call::start_on(site, name(&site.wait_for("a shard on another node", elsewhere).await)).await
}

/// The load balancer moves the flows of each evicted router, whichever shard their calls are on. A call that starts
/// during a drain does not delay it, and lasts into the next drain.
#[tokio::test]
async fn node_drain_of_each_node_in_turn() {
    let nodes = schedulable_nodes();
    let site = Site::install("drain", router_behind_load_balancer(10_000)).await;
    site.kubectl("scale jitsi/meet --replicas=2").await;
    let mut calls = Vec::new();

    for node in &nodes {
        site.wait_until_ready(2).await;
        for shard in site.shards().await {
            calls.extend(join_all([(); 3].map(|()| Call::start_on(&site, name(&shard)))).await);
        }

        let _uncordon = Uncordon(std::slice::from_ref(node));
        // The selector excludes the cluster's own pods, such as the ingress controller.
        let selector = "--pod-selector=app.kubernetes.io/name in (jitsi, roompin)";
        let mut drain = tokio::process::Command::from(cluster::command("kubectl"));
        let mut drain =
            drain.args(["drain", node, "--delete-emptydir-data", selector]).kill_on_drop(true).spawn().unwrap();

        with_new_rooms(&site, async {
            let later = call_elsewhere(&site, node).await;
            join_all(calls.iter().map(Call::verify)).await;
            join_all(std::mem::replace(&mut calls, vec![later]).into_iter().map(Call::end)).await;
            site.wait_until("the drain to end", async || drain.try_wait().unwrap().is_some()).await;
        })
        .await;

        assert!(drain.wait().await.unwrap().success());
        assert_eq!(pods_on(&site, node, "").await, [Value::Null; 0]);
    }
    join_all(calls.into_iter().map(Call::end)).await;
}

/// Taints a node that runs all pods, evicts only the pods without `do-not-disrupt`, and waits for the others.
#[tokio::test]
async fn node_drain_by_karpenter() {
    let nodes = schedulable_nodes();
    let (node, others) = nodes.split_last().unwrap();
    let _uncordon = Uncordon(&nodes);
    assert!(cluster::command("kubectl").arg("cordon").args(others).output().unwrap().status.success());
    let site = Site::install("karpenter", router_behind_load_balancer(10_000)).await;
    drop(Uncordon(others));
    let call = Call::start(&site).await;

    site.kubectl(&format!("taint node {node} karpenter.sh/disrupted:NoSchedule")).await;
    let removal = site.wait_until("the node to be empty", async || {
        let pods = pods_on(&site, node, "").await;
        for pod in &pods {
            let meta = &pod["metadata"];
            if meta["annotations"]["karpenter.sh/do-not-disrupt"] != "true" && meta["deletionTimestamp"].is_null() {
                site.try_to_evict(name(pod)).await;
            }
        }
        pods.is_empty()
    });
    let calls = async {
        site.wait_until_draining(&call.invite.shard).await;
        let later = call_elsewhere(&site, node).await;
        call.verify().await;
        call.end().await;
        later
    };

    let ((), later) = tokio::join!(removal, calls);
    later.verify().await;
    later.end().await;
}
