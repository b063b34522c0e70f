//! The generated policies and roles admit the pods that need them, and no others.

use controller::validate::Defaults;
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
