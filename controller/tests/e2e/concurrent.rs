//! Scenarios that affect only their own namespace. Each has its own media ports, because nodes and load balancers are
//! shared.

pub(crate) mod capture;
mod namespace_admin;
mod on_call;
mod one_proxy;

use std::{env, path::PathBuf};

use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::{
    call::{Call, with_new_rooms},
    site::{Site, name, repository},
};

const BRIDGES: &str = "app.kubernetes.io/component=jvb";
pub(crate) const ROUTERS: &str = "app.kubernetes.io/component=media";

pub(crate) fn exposure(exposure: &str, port: u16) -> Value {
    json!({ "jvb": { "exposure": exposure, "ports": { "udp": port } } })
}

pub(crate) fn router_behind_load_balancer(port: u16) -> Value {
    json!({ "jvb": { "exposure": "router" }, "media": { "port": port } })
}

fn router_on_node_port(port: u16) -> Value {
    json!({ "jvb": { "exposure": "router" }, "media": { "port": port, "service": { "type": "NodePort" } } })
}

async fn restart(site: &Site, workload: &str) {
    site.kubectl(&format!("rollout restart {workload}")).await;
    site.kubectl(&format!("rollout status {workload}")).await;
}

#[tokio::test]
async fn restart_proxies() {
    let site = Site::install("proxies", exposure("nodePort", 10_000)).await;
    let calls = join_all([(); 4].map(|()| Call::start(&site))).await;
    // Without their pins, some of these rooms would now be placed on the second shard.
    site.kubectl("scale jitsi/meet --replicas=2").await;
    site.wait_until_ready(2).await;

    restart(&site, "statefulset/meet-proxy").await;
    site.wait_for_shard_modules().await;
    join_all(calls.iter().map(Call::verify)).await;
    assert!(calls.iter().flat_map(Call::resumptions).all(|count| count > 0), "the restart missed a participant");
    join_all(calls.into_iter().map(Call::end)).await;
}

#[tokio::test]
async fn restart_routers_behind_load_balancer() {
    restart_routers("routers", router_behind_load_balancer(18_000)).await;
}

#[tokio::test]
async fn restart_routers_behind_node_port() {
    restart_routers("routers-node-port", router_on_node_port(30_001)).await;
}

async fn restart_routers(scenario: &str, spec: Value) {
    let site = Site::install(scenario, spec).await;
    let call = Call::start(&site).await;
    let old = site.pods(ROUTERS).await;

    restart(&site, "deployment/meet-media").await;
    site.observe().await;
    call.verify().await;
    let later = Call::start(&site).await;
    call.end().await;
    // The old routers exit although a call is running, because that call uses the new ones.
    for pod in &old {
        site.wait_until_deleted(pod).await;
    }
    later.end().await;
}

/// Restarts the controller while a shard is draining. At that point, a wrong decision by the new leader would drop a
/// call.
#[tokio::test]
async fn scale_shards_and_restart_controller() {
    let site = Site::install("scale", exposure("loadBalancer", 12_000)).await;
    let first = Call::start(&site).await;
    site.kubectl("scale jitsi/meet --replicas=2").await;
    site.wait_until_ready(2).await;
    let second = Call::start_on(&site, "meet-1").await;
    first.verify().await;

    site.kubectl("scale jitsi/meet --replicas=1").await;
    site.wait_until_draining("meet-1").await;
    restart(&site, "deployment/roompin-controller").await;
    site.observe().await;
    second.verify().await;
    for call in join_all([(); 4].map(|()| Call::start(&site))).await {
        assert_eq!(call.invite.shard, "meet-0", "a draining shard got a new room");
        call.end().await;
    }
    assert_eq!([first.resumptions(), second.resumptions()], [[0; 2]; 2], "a connection was closed");

    second.end().await;
    site.wait_until_ready(1).await;
    first.verify().await;
    first.end().await;
}

#[tokio::test]
async fn change_image_tag() {
    let site = Site::install("image", exposure("hostPort", 13_000)).await;
    let old = Call::start(&site).await;
    assert_eq!(old.invite.tag, "1");

    with_new_rooms(&site, async {
        let edits = [
            json!({"image": {"tag": "misspelt"}}),
            json!({"paused": true}),
            json!({"paused": false}),
            json!({"drainDeadline": "8h"}),
        ];
        for spec in edits {
            site.kubectl(&format!("patch jitsi meet --type=merge -p '{}'", json!({"spec": spec}))).await;
            site.wait_until("the edit to be observed", async || {
                let jitsi = site.list("apis/apps.jit.si/v1alpha1", "jitsis").await.remove(0);
                jitsi["status"]["observedGeneration"] == jitsi["metadata"]["generation"]
            })
            .await;
        }
        site.observe().await;
    })
    .await;

    site.kubectl(r#"patch jitsi meet --type=merge -p '{"spec":{"image":{"tag":"2"}}}'"#).await;
    site.wait_until_draining(&old.invite.shard).await;
    site.observe().await;
    let new = Call::start(&site).await;
    assert_eq!(new.invite.tag, "2");
    old.verify().await;

    old.end().await;
    site.wait_until_ready(1).await;
    // The garbage collector deletes the old shard's pods some time after the shard.
    site.wait_until("all pods to run the new image", async || {
        let pods = site.pods("apps.jit.si/shard").await;
        let mut running = pods.iter().filter(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        running.all(|pod| pod["spec"]["containers"][0]["image"].as_str().unwrap().ends_with(":2"))
    })
    .await;
    new.end().await;
}

#[tokio::test]
async fn upgrade_to_broken_web_image() {
    let site = Site::install("broken", exposure("hostPort", 17_000)).await;
    let call = Call::start(&site).await;

    with_new_rooms(&site, async {
        site.kubectl(r#"patch jitsi meet --type=merge -p '{"spec":{"image":{"tag":"broken"}}}'"#).await;
        site.wait_until("the status to name the fault", async || {
            let jitsi = site.list("apis/apps.jit.si/v1alpha1", "jitsis").await.remove(0);
            jitsi["status"]["waitingFor"].as_str().is_some_and(|text| text.contains("status 502"))
        })
        .await;
        site.observe().await;

        site.kubectl(r#"patch jitsi meet --type=merge -p '{"spec":{"image":{"tag":"1"}}}'"#).await;
        site.wait_until_ready(1).await;
    })
    .await;

    call.verify().await;
    call.end().await;
}

/// Deletes the only bridge during a call, with the default settings for its shutdown.
async fn delete_bridge(scenario: &str, spec: Value) {
    let direct = spec["jvb"]["exposure"] == "podIP";
    let site = Site::install(scenario, spec).await;
    let call = Call::start(&site).await;
    let bridge = site.pod(&call.invite.bridge).await.unwrap();
    assert_eq!(bridge["status"]["podIP"] == call.media_address.ip().to_string(), direct, "{}", call.media_address);

    site.kubectl(&format!("delete pod {} --wait=false", name(&bridge))).await;
    site.observe().await;
    wait_for_other_bridge(&site, &bridge).await;
    let later = Call::start_avoiding(&site, &call.invite.bridge).await;
    call.verify().await;

    call.end().await;
    site.wait_until_deleted(&bridge).await;
    site.wait_until_ready(1).await;
    later.end().await;
}

async fn wait_for_other_bridge(site: &Site, old: &Value) {
    let other = |pod: &Value| name(pod) != name(old) && pod["status"]["containerStatuses"][0]["ready"] == true;
    site.wait_until("another bridge", async || site.pods(BRIDGES).await.iter().any(other)).await;
}

#[tokio::test]
async fn delete_bridge_with_host_port() {
    delete_bridge("host-port", exposure("hostPort", 14_000)).await;
}

#[tokio::test]
async fn delete_bridge_with_load_balancer() {
    delete_bridge("load-balancer", exposure("loadBalancer", 15_000)).await;
}

#[tokio::test]
async fn delete_bridge_with_node_port() {
    delete_bridge("node-port", exposure("nodePort", 10_000)).await;
}

#[tokio::test]
async fn delete_bridge_with_pod_ip() {
    delete_bridge("pod-ip", exposure("podIP", 10_000)).await;
}

#[tokio::test]
async fn delete_bridge_with_router() {
    delete_bridge("router", router_behind_load_balancer(11_000)).await;
}

/// The participants keep sending media for as long as it is echoed, so the bridge and the router still have an active
/// call when the namespace is deleted.
#[tokio::test]
async fn delete_namespace() {
    let site = Site::install("namespace", router_behind_load_balancer(16_000)).await;
    let _call = Call::start(&site).await;
    site.delete_namespace_with(&format!("kubectl delete namespace {}", site.namespace)).await;
}

#[tokio::test]
#[ignore = "needs the release's programs: make released"]
async fn update_from_released() {
    let tree = PathBuf::from(env::var_os("ROOMPIN_RELEASED_TREE").expect("ROOMPIN_RELEASED_TREE"));
    // The release's routers cannot take back a flow that a load balancer has moved.
    let site = Site::install_from(&tree, "--set image.tag=released", "released", router_on_node_port(30_002)).await;
    let call = Call::start(&site).await;
    let bridge = site.pod(&call.invite.bridge).await.unwrap();

    let deploy = repository().join("deploy");
    site.kubectl(&format!("apply --server-side --force-conflicts -k '{}/crds'", deploy.display())).await;
    site.run(&format!("helm upgrade roompin '{}/helm/roompin' -n {} --reset-values", deploy.display(), site.namespace))
        .await;
    let outdated = |pod: &Value| {
        pod["spec"]["containers"][0]["image"].as_str().unwrap().ends_with(":released")
            && pod["metadata"]["deletionTimestamp"].is_null()
    };
    site.wait_until("the release's pods to be replaced", async || !site.pods("").await.iter().any(outdated)).await;
    site.kubectl("rollout status statefulset/meet-proxy").await;

    // The shard is replaced, because it lacks the current shard module.
    site.wait_until_draining(&call.invite.shard).await;
    site.observe().await;
    call.verify().await;
    let later = Call::start(&site).await;
    assert_eq!([&call.invite.shard, &later.invite.shard], ["meet-0", "meet-1"], "one replacement gets the new rooms");

    call.end().await;
    site.wait_until_deleted(&bridge).await;
    site.wait_until_ready(1).await;
    site.wait_for_shard_modules().await;
    later.verify().await;
    later.end().await;
}
