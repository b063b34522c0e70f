//! Pods share their nodes: with other shards, with busy neighbours, with the cluster's DNS, and on one disk.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    call::Call,
    concurrent::{
        capture::{exec, start_bucket, wait_for_event},
        exposure,
    },
    site::{Site, name, resources},
};

/// Returns the nodes of each shard's web server, Prosody, Jicofo and bridge.
async fn nodes_by_shard(site: &Site) -> Vec<BTreeSet<String>> {
    let mut all = Vec::new();
    for shard in site.shards().await {
        let pods = site.pods(&format!("apps.jit.si/shard={}", name(&shard))).await;
        assert!(pods.len() >= 4, "{pods:?}");
        all.push(pods.iter().map(|pod| pod["spec"]["nodeName"].to_string()).collect());
    }
    all
}

#[tokio::test]
async fn shards_have_a_node_each_before_and_after_an_upgrade() {
    let site = Site::install("placement", exposure("podIP", 10_000)).await;

    for change in [json!({"shards": 2}), json!({"image": {"tag": "2"}})] {
        site.kubectl(&format!("patch jitsi meet --type merge -p '{}'", json!({"spec": change}))).await;
        site.wait_until_ready(2).await;

        let nodes = nodes_by_shard(&site).await;
        assert!(nodes[0].len() == 1 && nodes[1].len() == 1 && nodes[0] != nodes[1], "{nodes:?}");
    }
}

#[tokio::test]
async fn busy_neighbour_adds_no_bridge() {
    let strategy = json!({"type": "autoscaled", "replicas": 2, "maxReplicas": 9});
    let env = json!([{"name": "STUB_NODE_LOAD", "value": "1"}]);
    let site =
        Site::install("neighbour", json!({"jvb": {"exposure": "podIP", "strategy": strategy, "env": env}})).await;

    let burn = "for _ in 1 2 3 4; do while :; do :; done & done; sleep 100";
    site.kubectl(&format!("run neighbour --image stubs.invalid/web:1 --restart Never --command -- sh -c '{burn}'"))
        .await;
    let call = Call::start(&site).await;
    for _ in 0..3 {
        site.observe().await;
    }

    let bridges = site.shards().await[0]["status"]["groups"][0].clone();
    assert_eq!([&bridges["desired"], &bridges["stress"]], [&json!(2), &json!("0.01")]);
    call.end().await;
}

/// Runs the cluster's DNS again, even if the scenario fails.
struct RestoreDns;

impl Drop for RestoreDns {
    fn drop(&mut self) {
        let patch = r#"{"spec": {"template": {"spec": {"nodeSelector": null}}}}"#;
        for arguments in
            [["patch", "ds/coredns", "--patch", patch], ["rollout", "status", "ds/coredns", "--timeout=2m"]]
        {
            let _ = crate::cluster::command("kubectl").args(["--namespace", "kube-system"]).args(arguments).status();
        }
    }
}

/// This scenario needs the project's own cluster.
#[tokio::test]
async fn meeting_starts_while_the_cluster_has_no_dns() {
    let site = Site::install("dns", exposure("podIP", 10_000)).await;

    let _restore = RestoreDns;
    let patch = json!({"spec": {"template": {"spec": {"nodeSelector": {"node": "none"}}}}});
    site.run(&format!("kubectl --namespace kube-system patch ds/coredns --patch '{patch}'")).await;

    // Together, these outlast the answers that nginx has cached.
    site.observe().await;
    site.observe().await;
    Call::start(&site).await.end().await;
}

/// Restores the disk of `node-2`, even if the scenario fails.
struct RestoreDisk;

impl Drop for RestoreDisk {
    fn drop(&mut self) {
        let script = "rm -f /var/lib/kubelet/filler; mount -o remount,size=64g /var/lib/kubelet";
        let on = crate::site::repository().join("deploy/e2e/cluster/on");
        let _ = std::process::Command::new(on).args(["node-2", "sh", "-c", script]).status();
    }
}

/// This scenario needs the project's own cluster.
#[tokio::test]
async fn filling_disk_ends_the_recording_and_evicts_nothing() {
    let node = json!({"kubernetes.io/hostname": "node-2"});
    let site = Site::install("disk", json!({"jvb": {"exposure": "podIP", "nodeSelector": node}})).await;
    let bucket = start_bucket(&site).await;
    let jibri = json!({"enabled": true, "resources": resources(), "bucket": bucket, "nodeSelector": node});
    let patch = json!({"spec": {"disableGracefulUpgrade": true, "jibri": jibri}});
    site.kubectl(&format!("patch jitsi meet --type merge -p '{patch}'")).await;
    site.wait_until_ready(1).await;

    let recorder = site.wait_for("a spare", async || site.pods("apps.jit.si/state=idle").await.pop()).await;
    exec(&site, "bucket", "touch /tmp/open").await;
    let call = Call::start(&site).await;

    // The kubelet evicts at 300 MiB of free space, so the recording must end in half a minute, at 364 MiB.
    let _restore = RestoreDisk;
    let fill = "cd /var/lib/kubelet; mount -o remount,size=2000m .; \
        fallocate -l $(($(df -m --output=avail . | tail -n 1) - 410))M filler";
    site.run(&format!("deploy/e2e/cluster/on node-2 sh -ec '{fill}'")).await;
    exec(&site, name(&recorder), "curl -s localhost:2222/start/growing").await;

    wait_for_event(&site, "RecordingIncomplete", "disk space").await;
    assert_eq!(exec(&site, "bucket", "cat /tmp/talks/growing/room.mp4").await, "frames\nindex\n");
    site.observe().await;
    assert_eq!(site.list("api/v1", "events?fieldSelector=reason=Evicted").await, [Value::Null; 0]);
    call.end().await;
}
