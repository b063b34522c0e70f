//! Web servers whose number an autoscaler controls.

use k8s_openapi::api::{apps::v1::Deployment, policy::v1::PodDisruptionBudget};
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::support::TestController;

const WEB: &str = "jitsi-sample-0-web";

#[tokio::test(start_paused = true)]
async fn autoscaler_owns_the_number_of_web_pods_only_with_external_scaling() {
    let kit = TestController::start().await.with_leader().await;
    kit.apply_sample().await;
    kit.patch_sample(json!({"spec": {"web": {"replicas": 3}}})).await;
    kit.wait_ready(1).await;
    let deployments = kit.namespaced::<Deployment>();
    let replicas = async || deployments.get(WEB).await.unwrap().spec.unwrap().replicas;
    kit.eventually("there are three web pods", async || replicas().await == Some(3)).await;
    // Each change also sets an annotation on the pods, which shows that the controller has applied the Deployment.
    let change = async |step: &str, external: bool| {
        let overlay = json!({"metadata": {"annotations": {"step": step}}});
        let web = json!({"replicas": null, "externalScaling": external, "podTemplate": overlay});
        kit.patch_sample(json!({"spec": {"web": web}})).await;
        kit.eventually("the Deployment is applied", async || {
            json!(deployments.get(WEB).await.unwrap())["spec"]["template"]["metadata"]["annotations"]["step"] == step
        })
        .await;
    };

    change("enabled", true).await;
    assert_eq!(replicas().await, Some(3));

    // A HorizontalPodAutoscaler writes to the scale subresource.
    let params = PatchParams { field_manager: Some("autoscaler".to_owned()), ..PatchParams::default() };
    deployments.patch_scale(WEB, &params, &Patch::Merge(json!({"spec": {"replicas": 5}}))).await.unwrap();
    change("scaled", true).await;
    assert_eq!(replicas().await, Some(5));
    let entries = deployments.get(WEB).await.unwrap().metadata.managed_fields.unwrap();
    let owners = entries.iter().filter(|entry| json!(entry.fields_v1)["f:spec"]["f:replicas"].is_object());
    assert_eq!(owners.map(|entry| entry.manager.as_deref()).collect::<Vec<_>>(), [Some("autoscaler")]);
    kit.eventually("the budget allows one eviction", async || {
        json!(kit.namespaced::<PodDisruptionBudget>().get(WEB).await.unwrap())["spec"]["minAvailable"] == 4
    })
    .await;

    change("disabled", false).await;
    assert_eq!(replicas().await, Some(1));
}
