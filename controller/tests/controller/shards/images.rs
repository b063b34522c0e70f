//! A shard keeps the images that it was created with.

use controller_api::Phase;
use kube::api::{DeleteParams, ListParams};
use serde_json::json;
use testkit::MERGE;

use crate::support::TestController;

const OLD: &str = "jitsi-sample-0";

#[tokio::test(start_paused = true)]
async fn shard_keeps_its_images_under_a_controller_with_another_default() {
    for is_of_earlier_release in [false, true] {
        let mut kit = TestController::start().await;
        let first = kit.run("first").await;
        kit.create_jitsi(json!({})).await;
        kit.wait_ready(1).await;
        first.end().await;

        if is_of_earlier_release {
            let path = format!("apps.jit.si/v1alpha1/jitsishards/{OLD}");
            kit.api().patch(&path, MERGE, &json!({"spec": {"image": null}})).await.ok();
        }
        let working_tag = std::mem::replace(&mut kit.defaults.tag, "missing".to_owned());
        kit.defaults.is_tag_explicit = true;
        let kit = kit.with_leader().await;
        kit.wait_for_condition("Stalled", "True", "cannot be pulled").await;

        // As after a reboot of its node, the shard has to create all of its pods again.
        let own = ListParams::default().labels(&format!("apps.jit.si/shard={OLD}"));
        kit.pods().delete_collection(&DeleteParams::default().grace_period(0), &own).await.unwrap();
        kit.eventually("the bridge is created again", async || {
            kit.pods().get_opt(&format!("{OLD}-jvb-0")).await.unwrap().is_some()
        })
        .await;
        kit.wait_for_phase(OLD, Phase::Ready).await;

        for pod in kit.pods().list(&own).await.unwrap() {
            let image = pod.spec.unwrap().containers.remove(0).image.unwrap();
            assert!(image.ends_with(&working_tag), "{image}");
        }
        let jitsi = kit.api().get("apps.jit.si/v1alpha1/jitsis/jitsi-sample").await.ok();
        assert_eq!(jitsi["status"]["version"], working_tag);
    }
}

#[tokio::test(start_paused = true)]
async fn jitsi_without_a_tag_keeps_its_release_under_a_newer_controller() {
    let mut kit = TestController::start().await;
    let first = kit.run("first").await;
    kit.create_jitsi(json!({})).await;
    kit.wait_ready(1).await;
    first.end().await;

    let first_tag = std::mem::replace(&mut kit.defaults.tag, "stable-99999".to_owned());
    let kit = kit.with_leader().await;
    kit.scale(2).await;
    kit.wait_ready(2).await;
    for shard in kit.shards().list(&ListParams::default()).await.unwrap() {
        assert_eq!(shard.spec.template.image.unwrap().tag.as_ref(), Some(&first_tag));
    }
    kit.wait_for_condition("HasWarnings", "True", &format!("stays at {first_tag}")).await;
}
