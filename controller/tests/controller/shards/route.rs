//! A Jitsi is not ready while its HTTPRoute is missing or refused.

use controller_objects::validate::Defaults;
use serde_json::{Value, json};
use testkit::{ControlPlane, MERGE};

use crate::support::TestController;

fn gateway() -> Value {
    json!({"gateway": {"enabled": true, "parentRefs": [{"name": "front", "namespace": "edge"}]}})
}

#[tokio::test(start_paused = true)]
async fn missing_gateway_api_is_reported() {
    let kit = TestController::start().await;
    kit.create_jitsi(gateway()).await;
    let _controller = kit.run_elected("route").await;

    kit.wait_for_condition("Ready", "False", "Install the CRDs of the Gateway API").await;
}

#[tokio::test(start_paused = true)]
async fn refusal_of_the_gateway_is_reported_until_it_accepts_the_route() {
    let crds =
        ["deploy/crds/jitsis.yaml", "deploy/crds/jitsishards.yaml", "controller/tests/data/foreign/httproutes.yaml"];
    let plane = ControlPlane::start(&crds);
    let kit = TestController::with(&plane, 3, Defaults::default()).await;
    kit.create_jitsi(gateway()).await;
    let _controller = kit.run_elected("route").await;

    kit.wait_ready(1).await;
    kit.wait_for_condition("RouteAccepted", "Unknown", "check spec.gateway.parentRefs").await;

    for (status, reason, text) in [
        ("False", "NotAllowedByListeners", "Gateway front refuses the HTTPRoute (NotAllowedByListeners)"),
        ("True", "Accepted", "1 of 1 shards"),
    ] {
        let conditions = [json!({"type": "Accepted", "status": status, "reason": reason})];
        let patch = json!({"status": {"parents": [{"parentRef": {"name": "front"}, "conditions": conditions}]}});
        kit.api().patch("gateway.networking.k8s.io/v1/httproutes/jitsi-sample-web", MERGE, &patch).await.ok();

        kit.wait_for_condition("Ready", status, text).await;
    }
}
