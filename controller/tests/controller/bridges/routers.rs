//! Bridges behind media routers: the advertised address, and removal of the routers and the TURN server after
//! the last call.

use controller_api::Phase;
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{Secret, Service},
};
use kube::{
    ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;

use super::ports::env_var;
use crate::support::{MINUTE, TestController};

#[tokio::test(start_paused = true)]
async fn bridges_advertise_router_address_and_routers_stay_until_last_call_ends() {
    let kit = TestController::start().await;
    kit.apply_sample().await;
    kit.patch_sample(json!({"spec": {"jvb": {"exposure": "router", "strategy": {"type": "static", "replicas": 1}}}}))
        .await;
    let kit = kit.with_leader().await;
    let waiting_for = async || kit.jitsis().get("jitsi-sample").await.ok()?.status?.waiting_for;
    kit.eventually("the status reports the missing address", async || {
        waiting_for().await.filter(|what| what.contains("an address for Service jitsi-sample-media"))
    })
    .await;

    let mut bridge = String::new();
    for (ip, private) in [("192.168.1.20", "true"), ("203.0.113.7", "false")] {
        let status = Patch::Merge(json!({"status": {"loadBalancer": {"ingress": [{"ip": ip}]}}}));
        kit.namespaced::<Service>().patch_status("jitsi-sample-media", &PatchParams::default(), &status).await.unwrap();
        let advertising_pod = async || {
            let pods = kit.pods().list(&ListParams::default().labels("apps.jit.si/media")).await.unwrap().items;
            <[_; 1]>::try_from(pods)
                .ok()
                .filter(|[pod]| env_var(pod, "JVB_ADVERTISE_IPS") == Some(format!("{ip}#10000")))
        };
        let [pod] = kit.eventually(ip, advertising_pod).await;
        bridge = pod.name_any();
        let name = bridge.replace("jitsi-sample-0-jvb-", "shard0jvb");
        assert_eq!(pod.labels()["apps.jit.si/media"], name);
        assert_eq!(env_var(&pod, "JDK_JAVA_OPTIONS").unwrap(), format!("-Dvideobridge.ice.ufrag-prefix={name}+"));
        assert_eq!(env_var(&pod, "JVB_ADVERTISE_PRIVATE_CANDIDATES").unwrap(), private);
        kit.wait_ready(1).await;
    }

    kit.instances.set(&bridge, |bridge| bridge.participants = 3);
    tokio::time::sleep(MINUTE).await;
    kit.patch_sample(json!({"spec": {"jvb": {"exposure": "hostPort"}}})).await;
    let routers = async || kit.namespaced::<Deployment>().get_opt("jitsi-sample-media").await.unwrap();
    tokio::time::sleep(6 * MINUTE).await;
    assert!(routers().await.is_some());
    kit.instances.set(&bridge, |bridge| bridge.participants = 0);
    kit.eventually("the routers are deleted", async || routers().await.is_none()).await;
    assert_eq!(kit.interrupted(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn turn_server_keeps_its_secret_and_stays_until_last_call_ends() {
    let kit = TestController::start().await;
    kit.apply_sample().await;
    // The region is part of the signalling revision, which the Jitsi and its shard must compute alike.
    kit.patch_sample(json!({"spec": {
        "shardRegions": ["asia"], "jibri": null,
        "jvb": {"exposure": "router", "advertiseIPs": ["203.0.113.7"], "strategy": {"type": "static", "replicas": 1}},
        "turn": {"host": "turn.example.org", "server": {"tlsSecretName": "turn-tls"}},
    }}))
    .await;
    let kit = kit.with_leader().await;
    let wait_for_status = async |phase, text: &str| {
        kit.eventually(text, async || {
            let status = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap_or_default();
            let matches =
                status.phase == Some(phase) && status.waiting_for.as_ref().is_some_and(|all| all.contains(text));
            if matches { Ok(()) } else { Err(format!("{status:?}")) }
        })
        .await;
    };
    wait_for_status(Phase::Invalid, "spec.turn.server.tlsSecretName: there is no Secret 'turn-tls'").await;
    let certificate = json!({"metadata": {"name": "turn-tls"}, "stringData": {"tls.crt": "a", "tls.key": "b"}});
    kit.api().post("v1/secrets", &certificate).await.ok();
    wait_for_status(Phase::Progressing, "an address for Service jitsi-sample-turn").await;
    let credentials = async || kit.namespaced::<Secret>().get("jitsi-sample-turn-credentials").await.unwrap().data;
    let generated = credentials().await;
    let services = kit.namespaced::<Service>();
    let status = Patch::Merge(json!({"status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.8"}]}}}));
    services.patch_status("jitsi-sample-turn", &PatchParams::default(), &status).await.unwrap();
    kit.wait_ready(1).await;

    // The routers' UDP Service is deleted with the last bridge that advertises it, although the routers remain.
    let exists = async |service| services.get_opt(service).await.unwrap().is_some();
    let only_bridge = async |path: &str| {
        let pods = kit.pods().list(&ListParams::default().labels("apps.jit.si/media")).await.unwrap().items;
        let [pod] = <[_; 1]>::try_from(pods).ok()?;
        (pod.labels()["apps.jit.si/turn"] == path).then(|| pod.name_any())
    };
    let bridge = kit.eventually("the bridge is routed", async || only_bridge("routed").await).await;
    kit.instances.set(&bridge, |bridge| bridge.participants = 3);
    tokio::time::sleep(MINUTE).await;
    kit.patch_sample(json!({"spec": {"jvb": {"exposure": "podIP"}}})).await;
    tokio::time::sleep(2 * MINUTE).await;
    assert!(exists("jitsi-sample-media").await);
    kit.instances.set(&bridge, |bridge| bridge.participants = 0);
    kit.eventually("the UDP Service is deleted", async || !exists("jitsi-sample-media").await).await;

    let bridge = kit.eventually("the bridge is direct", async || only_bridge("direct").await).await;
    kit.instances.set(&bridge, |bridge| bridge.participants = 3);
    kit.set_conferences("jitsi-sample-0", 1);
    tokio::time::sleep(MINUTE).await;
    kit.patch_sample(json!({"spec": {"turn": null}})).await;
    kit.wait_for_phase("jitsi-sample-0", Phase::Draining).await;
    let routers = async || kit.namespaced::<Deployment>().get_opt("jitsi-sample-media").await.unwrap();
    assert_eq!(routers().await.unwrap().spec.unwrap().template.spec.unwrap().containers.len(), 2);
    assert!(exists("jitsi-sample-turn").await);
    kit.instances.set(&bridge, |bridge| bridge.participants = 0);
    kit.set_conferences("jitsi-sample-0", 0);
    let is_removed = async || routers().await.is_none() && !exists("jitsi-sample-turn").await;
    kit.eventually("the TURN server is deleted", is_removed).await;
    assert_eq!(credentials().await, generated);
    assert_eq!(kit.interrupted(), [""; 0]);
}
