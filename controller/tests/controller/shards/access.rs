//! Compares the controller's API requests with its shipped RBAC roles: it uses every granted permission and needs no
//! other.

use std::collections::BTreeSet;

use controller_api::Phase;
use controller_kubernetes::apply::LiveObjects;
use controller_objects::{build::Kinds, kinds::owned_kinds, validate::Defaults};
use k8s_openapi::api::core::v1::Node;
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DeleteParams, ListParams},
    core::GroupVersionKind,
};
use serde_json::{Value, json};
use testkit::{ControlPlane, MERGE, RequestInfo};

use crate::support::TestController;

const USER: &str = "access";

/// Permissions that are required although this test does not use them.
const EXPECTED_UNUSED: [(&str, &str); 8] = [
    // The proxies' Role grants these permissions, and the creator of a Role must hold every permission that the Role
    // grants.
    ("get", "endpointslices"),
    ("list", "endpointslices"),
    ("watch", "endpointslices"),
    // The OwnerReferencesPermissionEnforcement admission plugin requires these, the first to adopt a Secret.
    ("delete", "secrets"),
    ("update", "jitsis/finalizers"),
    ("update", "jitsishards/finalizers"),
    // The controller fetches a recorder's pod if the recorder sends a report before the pod is cached, and before it
    // deletes a surplus recorder. Neither happens in this test.
    ("get", "pods"),
    // The preview needs this.
    ("list", "resourcequotas"),
];

pub(super) fn collection(gvk: &GroupVersionKind) -> String {
    let resource = ApiResource::from_gvk(gvk);
    format!("{}/{}", resource.api_version, resource.plural)
}

/// Returns the group, resource and verb of each permission that the roles in this YAML grant.
fn grants(roles: &str) -> Vec<(String, String, String)> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(roles).unwrap();
    let list = |rule: &Value, field: &str| -> Vec<String> {
        rule[field].as_array().unwrap().iter().map(|one| one.as_str().unwrap().to_owned()).collect()
    };
    let mut all = Vec::new();
    for rule in documents.iter().flat_map(|document| document["rules"].as_array().unwrap()) {
        for group in list(rule, "apiGroups") {
            for resource in list(rule, "resources") {
                all.extend(list(rule, "verbs").into_iter().map(|verb| (group.clone(), resource.clone(), verb)));
            }
        }
    }
    all
}

#[tokio::test(start_paused = true)]
async fn rbac_roles_grant_exactly_what_controller_uses() {
    let plane = ControlPlane::start(&[
        "deploy/crds/jitsis.yaml",
        "deploy/crds/jitsishards.yaml",
        "controller/tests/data/foreign/podmonitors.yaml",
        "controller/tests/data/foreign/httproutes.yaml",
    ]);
    let kit = TestController::with(&plane, 3, Defaults::default()).await;
    let api = kit.api();

    // Enable every feature that creates or reads another kind of object.
    kit.apply_sample().await;
    let all = json!({"spec": {
        "ingress": {"enabled": true},
        "gateway": {"enabled": true, "parentRefs": [{"name": "front"}]},
        "metrics": true,
        "etherpad": {"enabled": true},
        // Two shards will share each node.
        "jvb": {"strategy": {"type": "daemonset"}, "exposure": "podIP"},
        "turn": {"host": "turn.example.org", "secret": {"name": "hidden", "key": "turn"}},
        "prosody": {"customProsodyConfigCM": {"name": "more"}},
    }});
    for (path, name, key) in [("v1/configmaps", "more", "jitsi-meet.cfg.lua"), ("v1/secrets", "hidden", "turn")] {
        api.post(path, &json!({"metadata": {"name": name}, "data": {key: "eHg="}})).await.ok();
    }
    kit.patch_sample(all).await;
    let controller = kit.run_elected(USER).await;
    kit.wait_ready(1).await;
    let alone = json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard", "metadata": {"name": "alone"},
        "spec": {"domain": "meet.example.org", "jvb": {"exposure": "podIP"}}});
    api.post("apps.jit.si/v1alpha1/jitsishards", &alone).await.ok();
    kit.wait_for_phase("alone", Phase::Ready).await;

    // This shard's bridges are bare pods that the controller manages.
    for replicas in [2, 1] {
        let patch = json!({"spec": {"jvb": {"strategy": {"replicas": replicas}}}});
        api.patch("apps.jit.si/v1alpha1/jitsishards/alone", MERGE, &patch).await.ok();
        kit.eventually(&format!("{replicas} bridges"), async || {
            let bridges = ListParams::default().labels("apps.jit.si/shard=alone,app.kubernetes.io/component=jvb");
            let bridges = kit.pods().list(&bridges).await.unwrap().items;
            let active = bridges
                .iter()
                .filter(|pod| pod.labels().get("apps.jit.si/state").is_some_and(|state| state == "active"));
            (active.count(), bridges.len()) == (replicas, replicas)
        })
        .await;
    }

    // Repeat the same drain, so that the controller updates the existing Event as an event series.
    kit.scale(2).await;
    kit.wait_ready(2).await;
    kit.set_conferences("jitsi-sample-0", 2);
    kit.set_conferences("jitsi-sample-1", 1);
    tokio::time::sleep(crate::support::MINUTE).await;
    for _ in 0..3 {
        kit.scale(1).await;
        kit.wait_for_phase("jitsi-sample-1", Phase::Draining).await;
        kit.scale(2).await;
        kit.wait_ready(2).await;
    }

    // A stray object of each kind is deleted, apart from a Secret.
    let mut kinds = owned_kinds(Kinds { pod_monitor: true, http_route: true });
    kinds.retain(|gvk| gvk.kind != "Secret");
    let live =
        LiveObjects::list(&kit.reader(), kit.namespace(), &kinds, "app.kubernetes.io/part-of=jitsi").await.unwrap();
    for gvk in &kinds {
        let Some(original) = live
            .of_kind(&gvk.kind)
            .find(|one| one.owner_references().iter().any(|owner| owner.controller == Some(true)))
        else {
            panic!("no {} was created", gvk.kind)
        };
        let mut stray = serde_json::to_value(original).unwrap();
        stray["metadata"] = json!({
            "name": "stray", "labels": original.labels(), "ownerReferences": original.owner_references(),
        });
        stray.as_object_mut().unwrap().remove("status");
        (stray["apiVersion"], stray["kind"]) = (json!(gvk.api_version()), json!(gvk.kind));
        if gvk.kind == "Service" {
            for field in ["clusterIP", "clusterIPs"] {
                stray["spec"].as_object_mut().unwrap().remove(field);
            }
        }
        api.post(&collection(gvk), &stray).await.ok();
    }
    for path in kinds.iter().map(|gvk| format!("{}/stray", collection(gvk))) {
        kit.eventually(&format!("{path} is deleted"), async || api.get(&path).await.code == 404).await;
    }

    // Scale down and delete the Jitsi.
    kit.set_conferences("jitsi-sample-1", 0);
    kit.scale(1).await;
    kit.wait_deleted("jitsi-sample-1").await;
    kit.set_conferences("jitsi-sample-0", 0);
    kit.jitsis().delete("jitsi-sample", &DeleteParams::default()).await.unwrap();
    kit.wait_deleted("jitsi-sample-0").await;

    // Whether the controller fetches an existing node depends on timing, but it always fetches one that is missing
    // from its watch cache.
    let is_node_fetch = |request: &RequestInfo| request.verb == "get" && request.resource == "nodes";
    let node_fetches = || kit.requests_by(USER).into_iter().filter(is_node_fetch).count();
    let earlier_fetches = node_fetches();
    Api::<Node>::all(kit.client()).delete_collection(&DeleteParams::default(), &ListParams::default()).await.unwrap();
    kit.eventually("a missing node is fetched", async || node_fetches() > earlier_fetches).await;

    controller.end().await;

    assert_eq!(kit.faults().forbidden_requests(), Vec::<String>::new(), "the roles lack a permission");
    let requests = kit.requests_by(USER);
    let used = |(group, resource, verb): &(String, String, String)| {
        let same = |request: &RequestInfo| request.group == *group && request.resource == *resource;
        requests.iter().any(|request| same(request) && request.verbs().any(|one| one == verb))
    };
    let mut unused = grants(include_str!("../../../../deploy/kustomize/base/role.yaml"));
    unused.extend(grants(include_str!("../../../../deploy/kustomize/components/nodes/cluster-role.yaml")));
    unused.retain(|grant| !used(grant));
    let unused: BTreeSet<_> = unused.iter().map(|(_, resource, verb)| (verb.as_str(), resource.as_str())).collect();
    assert_eq!(unused, EXPECTED_UNUSED.into(), "unused permissions differ from the expected list");
}
