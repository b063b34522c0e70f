//! The controller manages all of its own objects, and no others.

use std::collections::BTreeSet;

use controller_api::Phase;
use controller_kubernetes::apply::LiveObjects;
use controller_objects::{build::Kinds, kinds::owned_kinds};
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ObjectMeta, PostParams},
};
use rand::{SeedableRng, rngs::StdRng, seq::SliceRandom};
use serde_json::{Value, json};
use testkit::MERGE;

use crate::support::{MINUTE, TestController, groups::ShardFixture};

/// Returns the resources and their objects, without the pods of workloads and the objects of the test itself.
async fn back_up(kit: &TestController) -> Vec<DynamicObject> {
    let mut kinds = owned_kinds(Kinds::default());
    kinds.push(GroupVersionKind::gvk("", "v1", "Pod"));
    kinds.extend(["Jitsi", "JitsiShard"].map(|kind| GroupVersionKind::gvk("apps.jit.si", "v1alpha1", kind)));
    let live = LiveObjects::list(&kit.reader(), kit.namespace(), &kinds, "").await.unwrap();
    let all = kinds.iter().flat_map(|kind| live.of_kind(&kind.kind));
    all.filter(|object| object.name_any().starts_with("jitsi-sample") && object.metadata.generate_name.is_none())
        .cloned()
        .collect()
}

/// Describes each object with its owner, and with what would show that it was generated again.
fn summary(objects: &[DynamicObject]) -> BTreeSet<String> {
    let describe = |object: &DynamicObject| {
        let kind = &object.types.as_ref().unwrap().kind;
        let owners: Vec<_> = object.owner_references().iter().map(|owner| (&owner.name, owner.controller)).collect();
        let content = if kind == "Secret" { &object.data["data"] } else { &object.data["spec"]["template"] };
        format!("{kind} {} {owners:?} {}", object.name_any(), controller_objects::build::checksum(content))
    };
    objects.iter().map(describe).collect()
}

/// Creates the objects as Velero does: with new UIDs, and without owners, status and allocated addresses.
async fn restore(kit: &TestController, objects: &[DynamicObject]) {
    for mut object in objects.iter().cloned() {
        let ObjectMeta { name, labels, annotations, finalizers, .. } = object.metadata;
        object.metadata = ObjectMeta { name, labels, annotations, finalizers, ..ObjectMeta::default() };
        object.data.as_object_mut().unwrap().remove("status");
        if let Some(Value::Object(spec)) = object.data.get_mut("spec") {
            spec.retain(|field, value| {
                value == "None" || !["clusterIP", "clusterIPs", "nodeName"].contains(&field.as_str())
            });
        }
        let resource = ApiResource::from_gvk(&object.types.as_ref().unwrap().try_into().unwrap());
        Api::namespaced_with(kit.client(), kit.namespace(), &resource)
            .create(&PostParams::default(), &object)
            .await
            .unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn restored_namespace_has_exactly_the_same_managed_objects() {
    let kit = TestController::start().await;
    let mut controller = kit.run("one").await;
    kit.create_password_secret("jwt", "first").await;
    kit.create_jitsi(json!({"jibri": {"enabled": true}, "jwt": {"appId": "a", "secret": {"name": "jwt", "key": "JVB_AUTH_PASSWORD"}}})).await;
    kit.wait_ready(1).await;
    // After this rotation, the shard's name and revision differ from those in a new installation.
    kit.api().patch("v1/secrets/jwt", MERGE, &json!({"stringData": {"JVB_AUTH_PASSWORD": "second"}})).await.ok();
    kit.eventually("the first shard is gone", async || {
        back_up(&kit).await.iter().all(|one| !one.name_any().starts_with("jitsi-sample-0"))
    })
    .await;
    kit.wait_ready(1).await;
    let backup = back_up(&kit).await;
    assert!(backup.len() > 30);

    for (seed, omitted_kinds) in [(1, &[][..]), (2, &["JitsiShard", "Pod"])] {
        kit.jitsis().delete("jitsi-sample", &DeleteParams::default()).await.unwrap();
        kit.eventually("the namespace is empty", async || {
            kit.cluster.pods().is_empty() && back_up(&kit).await.is_empty()
        })
        .await;
        controller.end().await;
        let mut objects = backup.clone();
        objects.retain(|object| !omitted_kinds.contains(&object.types.as_ref().unwrap().kind.as_str()));
        objects.shuffle(&mut StdRng::seed_from_u64(seed));
        restore(&kit, &objects).await;
        controller = kit.run("one").await;
        kit.wait_ready(1).await;
        tokio::time::sleep(MINUTE).await;
        let (before, after) = (summary(&backup), summary(&back_up(&kit).await));
        assert_eq!(before.symmetric_difference(&after).collect::<Vec<_>>(), [""; 0], "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn objects_of_another_application_are_reported_and_left_unchanged() {
    let kit = TestController::start().await.with_leader().await;
    let api = kit.api();
    let mut foreign = Vec::new();
    for (resource, name, spec) in [
        ("v1/secrets", "alone-secrets", Value::Null),
        ("v1/services", "alone-web", json!({"ports": [{"port": 1}]})),
        ("policy/v1/poddisruptionbudgets", "alone-web", json!({"minAvailable": 1})),
        ("v1/configmaps", "alone-audit", Value::Null),
    ] {
        foreign.push((
            format!("{resource}/{name}"),
            api.post(resource, &json!({"metadata": {"name": name}, "spec": spec})).await.ok(),
        ));
    }
    let fixture = ShardFixture::on(kit, json!({})).await;
    for (path, created) in foreign {
        let (kind, name) = (created["kind"].as_str().unwrap(), created["metadata"]["name"].as_str().unwrap());
        if name == "alone-audit" {
            fixture.wait_for_phase("alone", Phase::Ready).await;
        } else {
            fixture
                .eventually(&format!("{path} is reported"), async || {
                    let text = fixture.shard().await.status.unwrap().waiting_for.unwrap_or_default();
                    if text.contains(&format!("{kind} {name}: another application")) { Ok(()) } else { Err(text) }
                })
                .await;
            assert!(fixture.cluster.pods().is_empty(), "a pod could read the foreign Secret");
        }
        let now = api.get(&path).await.ok();
        for field in ["/spec", "/data", "/metadata/labels", "/metadata/ownerReferences"] {
            assert_eq!(now.pointer(field), created.pointer(field), "{path}");
        }
        api.delete(&path).await.ok();
    }
}

#[tokio::test(start_paused = true)]
async fn generated_secret_that_the_spec_names_outlives_its_shard() {
    let kit = TestController::sample().await;
    let secret = async || kit.api().get("v1/secrets/jitsi-sample-0-secrets").await.ok();
    let before = secret().await;
    kit.patch_sample(json!({"spec": {"existingSecret": "jitsi-sample-0-secrets"}})).await;
    kit.wait_deleted("jitsi-sample-0").await;
    // The next shard has the first one's name again.
    kit.scale(2).await;
    kit.wait_ready(2).await;
    let after = secret().await;
    assert_eq!((&after["data"], &after["metadata"]["ownerReferences"]), (&before["data"], &Value::Null));
}

#[tokio::test(start_paused = true)]
async fn generated_config_map_that_the_spec_names_is_not_pruned() {
    const MAP: &str = "v1/configmaps/alone-jibri";
    let kit = ShardFixture::with_leader(json!({"jibri": {"enabled": true}})).await;
    kit.wait_for_phase("alone", Phase::Ready).await;

    let volumes = json!([{"name": "kept", "configMap": {"name": "alone-jibri"}}]);
    kit.patch_spec(json!({"jibri": null, "web": {"volumes": volumes}})).await;
    tokio::time::sleep(2 * MINUTE).await;
    assert_eq!(kit.api().get(MAP).await.ok()["metadata"]["ownerReferences"], Value::Null);
}
