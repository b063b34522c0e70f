//! The generated policies and roles admit the pods that need them, and no others.

use controller_objects::validate::Defaults;
use serde_json::{Value, json};
use testkit::ControlPlane;

use crate::support::TestController;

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
