//! The generated policies and roles admit the pods that need them, and no others.

use controller_api::Phase;
use controller_objects::validate::Defaults;
use serde_json::{Value, json};
use testkit::ControlPlane;

use crate::support::{TestController, groups::ShardFixture};

#[tokio::test(start_paused = true)]
async fn policies_admit_the_controller_only_from_its_own_namespace() {
    let defaults = Defaults { namespace: Some("operators".to_owned()), ..Defaults::default() };
    let kit = TestController::with(ControlPlane::shared(), 3, defaults).await.with_leader().await;
    kit.apply_sample().await;
    kit.wait_ready(1).await;

    for name in ["proxy", "0-jicofo", "0-jvb", "0-jibri"] {
        let policy = kit.api().get(&format!("networking.k8s.io/v1/networkpolicies/jitsi-sample-{name}")).await.ok();
        let rules = policy["spec"]["ingress"].as_array().unwrap();
        let peers = rules.iter().filter_map(|rule| rule["from"].as_array()).flatten();
        let is_controller =
            |peer: &&Value| peer["podSelector"]["matchLabels"]["app.kubernetes.io/component"] == "controller";

        let mut namespaces: Vec<_> = peers.filter(is_controller).map(|peer| &peer["namespaceSelector"]).collect();
        namespaces.dedup();
        assert_eq!(namespaces, [&json!({"matchLabels": {"kubernetes.io/metadata.name": "operators"}})], "{name}");
    }
}

/// Waits until the policies admit these components to the web servers. `None` stands for any client.
async fn wait_for_web_clients(kit: &TestController, expected: Option<&[&str]>) {
    const COMPONENT: &str = "app.kubernetes.io/component";
    let component = |value: &Value| value["podSelector"]["matchLabels"][COMPONENT].clone();

    kit.eventually(&format!("the web servers admit {expected:?}"), async || {
        let policies = kit.api().get("networking.k8s.io/v1/networkpolicies").await.ok();
        let specs = policies["items"].as_array().unwrap().iter().map(|policy| &policy["spec"]);
        let rules = specs.filter(|spec| component(spec) == "web").flat_map(|spec| spec["ingress"].as_array().unwrap());
        let clients = |rule: &Value| Some(rule["from"].as_array()?.iter().map(component).collect::<Vec<_>>());

        let found = json!(rules.map(clients).collect::<Vec<_>>());
        if found == json!([expected]) { Ok(()) } else { Err(found.to_string()) }
    })
    .await;
}

fn web_from_haproxy() -> Value {
    json!({"webFrom": [{"podSelector": {"matchLabels": {"app.kubernetes.io/component": "haproxy"}}}]})
}

#[tokio::test(start_paused = true)]
async fn web_servers_admit_only_known_clients_and_a_change_restarts_no_shard() {
    let kit = TestController::start().await.with_leader().await;
    kit.create_jitsi(json!({})).await;
    kit.wait_ready(1).await;
    kit.set_conferences("jitsi-sample-0", 1);
    wait_for_web_clients(&kit, Some(&["proxy", "jigasi"])).await;

    let on_host = json!({"podTemplate": {"spec": {"hostNetwork": true}}});
    for (spec, clients) in [
        (json!({"proxy": on_host}), None),
        (json!({"proxy": null}), Some(&["proxy", "jigasi"][..])),
        (json!({"proxy": {"enabled": false}}), None),
        (json!({"networkPolicy": web_from_haproxy()}), Some(&["proxy", "jigasi", "haproxy"][..])),
    ] {
        kit.patch_sample(json!({"spec": spec})).await;
        wait_for_web_clients(&kit, clients).await;
    }

    kit.wait_ready(1).await;
    kit.wait_for_phase("jitsi-sample-0", Phase::Ready).await;
    assert_eq!(kit.interrupted(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn standalone_shard_admits_any_proxy_until_the_spec_names_one() {
    let kit = ShardFixture::with_leader(json!({})).await;
    wait_for_web_clients(&kit, None).await;

    kit.patch_spec(json!({"networkPolicy": web_from_haproxy()})).await;
    wait_for_web_clients(&kit, Some(&["proxy", "jigasi", "haproxy"])).await;
}

#[tokio::test(start_paused = true)]
async fn roles_are_bound_to_the_accounts_that_the_pods_use() {
    let kit = TestController::start().await.with_leader().await;
    let media = json!({"podTemplate": {"spec": {"serviceAccountName": "routers"}}});
    kit.create_jitsi(json!({"proxy": {"serviceAccountName": "front"}, "jvb": {"exposure": "router"}, "media": media}))
        .await;

    for (role, account) in [("jitsi-sample-proxy", "front"), ("jitsi-sample-media", "routers")] {
        let path = format!("rbac.authorization.k8s.io/v1/rolebindings/{role}");
        kit.eventually(&format!("{role} is bound"), async || kit.api().get(&path).await.code == 200).await;

        let binding = kit.api().get(&path).await.ok();
        let accounts: Vec<_> = binding["subjects"].as_array().unwrap().iter().map(|subject| &subject["name"]).collect();
        assert_eq!(accounts, [role, account]);
    }
}
