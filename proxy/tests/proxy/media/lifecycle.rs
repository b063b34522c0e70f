//! Media flows across restarts, upgrades and changes of the bridges.

use std::{fs, process::Command, time::Duration};

use serde_json::json;
use testkit::{
    Cluster, ControlPlane, MERGE,
    stub::ice::{MEDIA, request, success},
};

use super::Router;
use crate::{
    support::{TestProxy, proxy::TEST_TIMEOUT, until},
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

#[tokio::test]
async fn flows_and_reserved_ports_survive_a_crash() {
    let mut router = Router::start("127.0.0.1", "state: flows").await;
    let (stays, ends) =
        (router.call("127.0.0.1:0", "127.0.0.1", 0).await, router.call("127.0.0.1:0", "127.0.0.1", 1).await);
    assert!(router.proxy.reload(&router.config.replace("second", "other")).await);
    let (file, reserved) = (router.proxy.file("flows"), format!("\"{}\":", ends.inner.port()));
    until("the closed flow's port is saved as reserved", async || {
        fs::read_to_string(&file).is_ok_and(|text| text.contains(&reserved))
    })
    .await;
    assert!(!router.proxy.metrics().await.0.contains("bridge=\"second\""));
    router.proxy.write(&router.config.replace("threads: 3", "threads: 2"));
    router.proxy.restart().await;
    router.assert_media_flows(&stays);
    assert_ne!(ends.client.connect(ends.outer, &router.bridges[1], "second+1f9c").unwrap(), ends.inner);

    // Even without a valid state file, the same client gets the same port.
    router.proxy.process.kill();
    fs::write(&file, "something else").unwrap();
    router.proxy.restart().await;
    assert_eq!(fs::read_to_string(router.proxy.file("flows.bad")).unwrap(), "something else");
    assert_eq!(stays.client.connect(stays.outer, &router.bridges[0], "first+1f9c").unwrap(), stays.inner);
}

#[tokio::test]
async fn restarted_router_sends_first_only_outside_kubernetes() {
    let mut router = Router::start("127.0.0.1", "state: flows").await;
    let call = router.call("127.0.0.1:0", "127.0.0.1", 0).await;
    let (file, check) = (router.proxy.file("flows"), request("c:first+1f9c"));
    // The router also writes the file when it starts, which may be while the flow is still being set up.
    let has_open_flow = |text: String| text.contains("first+") && !text.contains(r#""answered":null"#);
    until("the open flow is saved", async || fs::read_to_string(&file).is_ok_and(has_open_flow)).await;
    router.proxy.restart().await;
    router.bridges[0].reach(&call.client, call.inner, &check).unwrap();

    router.proxy.write(&router.config.replace("{static:", "{kubernetes: [{kubeconfig: missing}], static:"));
    router.proxy.restart().await;
    router.bridges[0].socket.send_to(&check, call.inner).unwrap();
    router.dropped("early", 1).await;
    call.client.reach(&router.bridges[0], call.outer, &success(&check)).unwrap();
    router.bridges[0].reach(&call.client, call.inner, MEDIA).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_upgrade_can_take_over_the_media_port() {
    let router = Router::start("127.0.0.1", &format!("\n{UPGRADE_SOCKET}")).await;
    let call = router.call("127.0.0.1:0", "127.0.0.1", 0).await;
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&router.proxy).await;
    router.proxy.until_logged(&["routing media", "restored=1"]).await;
    // A restored flow drops the media of a client that stays silent for 2.5 s.
    router.assert_media_flows(&call);
    TestProxy::launch(&router.config).until_logged(&["binding the media port", "in use"]).await;
    router.assert_media_flows(&call);
}

#[tokio::test]
async fn draining_router_stays_ready_until_its_last_flow_ends() {
    let mut router = Router::start("127.0.0.1", "").await;
    let call = router.call("127.0.0.1:0", "127.0.0.1", 0).await;
    router.proxy.process.signal("TERM");
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(router.proxy.admin_request("GET", "/readyz").await.status, 200);
    router.assert_media_flows(&call);
    assert!(router.proxy.process.wait(2 * TEST_TIMEOUT).await.success());

    router.proxy.write(&format!("{}  drain: 1s", router.config));
    router.proxy.restart().await;
    router.call("127.0.0.1:0", "127.0.0.1", 0).await;
    router.until_flows("open", 1).await;
    router.proxy.process.terminate().await;
    router.proxy.until_logged(&["media.drain expired", "flows=1"]).await;
}

#[tokio::test]
async fn drain_waits_for_a_call_that_started_while_the_disk_was_hung() {
    // Opening a FIFO for writing blocks until it has a reader.
    let directory = tempfile::tempdir().unwrap();
    let fifo = directory.path().join("flows.tmp");
    assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    let router = Router::start("127.0.0.1", &format!("state: {}/flows", directory.path().display())).await;
    until("the first sweep", async || router.proxy.admin_request("GET", "/v1/media").await.status == 200).await;

    let call = router.call("127.0.0.1:0", "127.0.0.1", 0).await;
    router.proxy.process.signal("TERM");
    router.proxy.until_logged(&["draining media", "flows=0"]).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    router.assert_media_flows(&call);

    fs::read(&fifo).unwrap();
    tokio::time::sleep(Duration::from_millis(500)).await;
    router.assert_media_flows(&call);
}

#[tokio::test]
#[ignore = "needs a Kubernetes API server: make test-all"]
async fn bridge_pods_are_used_until_they_terminate_even_without_the_api_server() {
    let (mut router, cluster) = (Router::start("127.0.0.1", "").await, Cluster::start(0).await);
    let (api, namespace, public) = (cluster.api(), cluster.namespace(), router.port.address());
    let pods = format!("/api/v1/namespaces/{namespace}/pods");
    let ports =
        json!([{"containerPort": 8080}, {"containerPort": router.bridges[0].address.port(), "protocol": "UDP"}]);
    let metadata = json!({"name": "jvb", "labels": {"apps.jit.si/media": "first"}});
    api.post(
        &pods,
        &json!({"metadata": metadata, "spec": {"containers": [{"name": "jvb", "image": "jvb", "ports": ports}]}}),
    )
    .await
    .ok();
    let status = async |status| api.patch(&format!("{pods}/jvb/status"), MERGE, &json!({"status": status})).await.ok();
    let config = |kubeconfig| {
        format!(
            "media: {{listen: '{public}', state: flows, bridges: {{kubernetes: [{{namespace: {namespace}, kubeconfig: {kubeconfig:?}}}]}}}}"
        )
    };
    let (reachable, unreachable) = (config(ControlPlane::shared().kubeconfig()), config("missing".as_ref()));
    router.proxy.process.kill();
    router.proxy = TestProxy::launch(&unreachable);
    router.proxy.until_logged(&["serving"]).await;
    router.proxy.until_logged(&["routing media"]).await;
    assert_eq!(
        router.proxy.admin_request("GET", "/readyz").await.body,
        "media: waiting for media.bridges.kubernetes[0]\n"
    );
    assert!(router.proxy.reload(&reachable).await);
    status(json!({"phase": "Running", "podIP": "127.0.0.1"})).await;
    router.proxy.until_metrics("the bridge", |metrics| metrics.0.contains("bridge=\"first\"")).await;
    let call = router.call("127.0.0.1:0", "127.0.0.1", 0).await;

    router.proxy.process.signal("INT");
    router.proxy.process.wait(TEST_TIMEOUT).await;
    router.proxy.write(&unreachable);
    router.proxy.restart().await;
    router.until_flows("open", 1).await;
    router.assert_media_flows(&call);
    assert!(router.proxy.reload(&reachable).await);
    status(json!({"phase": "Succeeded"})).await;
    router.until_flows("open", 0).await;
    router.proxy.until_logged(&["bridge removed", "first"]).await;
}
