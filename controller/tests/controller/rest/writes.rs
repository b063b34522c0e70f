//! Writes through the REST API: values round-trip, fields of other managers are preserved, and invalid input is
//! rejected.

use controller_kubernetes::rest::MANAGER;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::kit::{RestFixture, assert_contains, parse_json};

const JVB: &str = "/groups/meet-0-jvb";

/// Returns the bridges' entry in the shard's `spec.groups`.
async fn stored_spec(kit: &RestFixture) -> Value {
    let shard = serde_json::to_value(kit.shards().get("meet-0").await.unwrap()).unwrap();
    let groups = shard["spec"]["groups"].as_array().cloned().unwrap_or_default();
    groups.into_iter().find(|group| group["kind"] == "jvb").unwrap_or(Value::Null)
}

async fn version(kit: &RestFixture) -> Option<String> {
    kit.shards().get("meet-0").await.unwrap().metadata.resource_version
}

/// Applies a group's settings as another field manager.
async fn apply_as(kit: &RestFixture, manager: &str, group: Value) {
    let theirs = json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard", "metadata": {"name": "meet-0"},
        "spec": {"groups": [group]}});
    kit.shards().patch("meet-0", &PatchParams::apply(manager), &Patch::Apply(&theirs)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn every_group_field_round_trips() {
    let kit = RestFixture::open().await;
    let body = parse_json(include_str!("../../data/rest/written.json"));
    assert_eq!(kit.put(JVB, &body).await.ok(), json!({"save": "OK"}));
    let group = kit.group("meet-0-jvb").await;
    for (field, value) in body.as_object().unwrap() {
        assert_eq!(&group[field], value, "{field}");
    }
    let periods = json!([{"name": "weekday-peak", "scalingOptions": {"minDesired": 10}}]);
    // jitsi-autoscaler clears `enableScheduler` for a group with its own schedule, to exclude the group from
    // `full-scaling` requests. In Roompin, clearing that flag would disable the schedule, so the flag is left unset.
    let scaling = json!({"scalePeriod": "30s", "enableAutoScale": false, "enableScheduler": null,
        "scheduledScaling": {"periods": periods}});
    let spec = json!({"minDesired": 3, "maxDesired": 20, "desired": {"count": 4}, "scaling": scaling,
        "kept": {"seleniumGridUrl": "https://grid.example.org"}});
    assert_contains(&stored_spec(&kit).await, &spec);

    // Writing back what was read changes nothing, not even the resource version.
    let before = version(&kit).await;
    kit.put(JVB, &group).await.ok();
    assert_eq!(version(&kit).await, before);

    // Other groups are unchanged.
    assert_eq!(kit.group("meet-0-jibri").await["scalingOptions"]["maxDesired"], 5);
    let found = kit.get("/groups?tag.tier=gold").await.ok();
    assert_eq!(found["instanceGroups"].as_array().unwrap().len(), 1);
    assert_eq!(kit.get("/groups?tag.tier=gold&tag.shape=x").await.ok(), json!({"instanceGroups": []}));
}

#[tokio::test(start_paused = true)]
async fn writing_back_during_period_does_not_persist_its_values() {
    let kit = RestFixture::open().await;
    kit.put(JVB, &parse_json(include_str!("../../data/rest/written.json"))).await.ok();
    let override_time = stored_spec(&kit).await["desired"]["saidAt"].clone();
    kit.set_group_status(
        json!([{"kind": "jvb", "desired": 12, "count": 12, "period": "weekday-peak", "base": 4, "heard": override_time}]),
    )
    .await;
    let group = kit.group("meet-0-jvb").await;
    let period = json!({"scheduledScalingActivePeriod": "weekday-peak",
        "scheduledScalingBaseOptions": {"minDesired": 3, "desiredCount": 4}});
    assert_contains(&group, &period);
    assert_contains(&group["scalingOptions"], &json!({"minDesired": 10, "desiredCount": 12}));
    kit.put(JVB, &group).await.ok();
    assert_eq!(stored_spec(&kit).await["minDesired"], 3);

    let schedule = kit.get(&format!("{JVB}/scheduled-scaling")).await.ok();
    assert_contains(&schedule, &period);
    let active = json!({"name": "weekday-peak", "scalingOptions": {"cloudGuardGraceCount": 3}});
    assert_contains(&schedule, &json!({"activePeriod": active, "resolvedTimezone": "America/New_York"}));
}

#[tokio::test(start_paused = true)]
async fn partial_update_routes_change_only_their_fields() {
    let kit = RestFixture::open().await;
    for (part, body) in [
        ("desired", json!({"maxDesired": 12, "desiredCount": 7})),
        (
            "scaling-options",
            json!({"scaleUpQuantity": 3, "scaleDownThreshold": 0.2, "scalePeriod": "90", "gracePeriodTTLSec": 60,
                "cloudGuardGraceCount": 2}),
        ),
        (
            "scaling-activities",
            json!({"enableAutoScale": false, "enableLaunch": false, "enableUntrackedThrottle": false}),
        ),
        ("instance-configuration", json!({"instanceConfigurationId": "x"})),
    ] {
        assert_eq!(kit.put(&format!("{JVB}/{part}"), &body).await.ok(), json!({"save": "OK"}), "{part}");
    }
    let options = json!({"minDesired": 2, "maxDesired": 12, "desiredCount": 7, "scaleUpQuantity": 3, "scaleUpThreshold": 0.6,
        "scaleDownThreshold": 0.2, "scalePeriod": 90, "cloudGuardGraceCount": 2});
    let group = json!({"scalingOptions": options, "gracePeriodTTLSec": 60, "enableAutoScale": false, "enableLaunch": false,
        "enableUntrackedThrottle": false, "enableReconfiguration": true, "instanceConfigurationId": "x"});
    assert_contains(&kit.group("meet-0-jvb").await, &group);

    // Repeating the same count is a new override, with a new timestamp.
    let before = stored_spec(&kit).await["desired"]["saidAt"].clone();
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    kit.put(&format!("{JVB}/desired"), &json!({"desiredCount": 7})).await.ok();
    assert_ne!(stored_spec(&kit).await["desired"]["saidAt"], before);

    let at = format!("{JVB}/scheduled-scaling");
    let schedule = json!({"enabled": true, "periods": [
        {"name": "night", "dayOfWeek": [0], "startHour": 22, "endHour": 6, "priority": 1, "scalingOptions": {"maxDesired": 3}}]});
    let none = json!({"scheduledScaling": null, "activePeriod": null, "scheduledScalingActivePeriod": null,
        "scheduledScalingBaseOptions": null});
    assert_eq!(kit.get(&at).await.ok(), none);
    kit.put(&format!("{JVB}/scaling-activities"), &json!({"enableScheduler": false})).await.ok();
    kit.put(&at, &schedule).await.ok();
    let scheduled = stored_spec(&kit).await;
    assert_eq!(scheduled["scaling"]["enableScheduler"], Value::Null, "the flag would disable the schedule");
    let until: jiff::Timestamp = scheduled["gracePeriodUntil"].as_str().unwrap().parse().unwrap();
    assert!((1..=60).contains(&until.duration_since(kit.rest.now()).as_secs()), "{until}");
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    kit.put(&at, &schedule).await.ok();
    assert_eq!(stored_spec(&kit).await, scheduled, "an unchanged schedule starts no grace period");
    assert_contains(
        &kit.get(&at).await.ok(),
        &json!({"scheduledScaling": {"enabled": true}, "resolvedTimezone": "UTC"}),
    );
    assert_eq!(kit.group("meet-0-jvb").await["enableScheduler"], false);
    kit.call("DELETE", &at, &json!({})).await.ok();
    assert_eq!(kit.get(&at).await.ok()["scheduledScaling"], Value::Null);
    assert_eq!(kit.group("meet-0-jvb").await["enableScheduler"], true);

    // A reset restores the resource's own settings but keeps the desired count.
    assert_eq!(kit.post("/groups/actions/reset", &json!({})).await.ok(), json!({"reset": "OK"}));
    let reset = json!({"scalingOptions": {"maxDesired": 10, "desiredCount": 7}, "enableLaunch": true});
    assert_contains(&kit.group("meet-0-jvb").await, &reset);
}

#[tokio::test(start_paused = true)]
async fn protected_launch_raises_count_and_sets_protection_deadline() {
    let kit = RestFixture::open().await;
    let at = format!("{JVB}/actions/launch-protected");
    let body = json!({"count": 3, "protectedTTLSec": 900, "tags": {"event": "townhall"}});
    assert_eq!(kit.post(&at, &body).await.ok(), json!({"launch": "OK"}));
    let spec = stored_spec(&kit).await;
    assert_contains(&spec, &json!({"desired": {"count": 5}, "scaling": {"protectedTime": "900s"}}));
    let until: jiff::Timestamp = spec["protectLaunchesUntil"].as_str().unwrap().parse().unwrap();
    let ahead = until.duration_since(kit.rest.now()).as_secs();
    assert!((895..=900).contains(&ahead), "{ahead}");
    assert_eq!(kit.group("meet-0-jvb").await["tags"], json!({"event": "townhall"}));
    let errors = kit.post(&at, &json!({"count": 6})).await.errors();
    assert_eq!(errors, ["Max desired value must be increased first if you want to launch 6 new instances."]);
    kit.post(&at, &json!({"count": 6, "maxDesired": 11})).await.ok();
    assert_eq!(kit.group("meet-0-jvb").await["scalingOptions"]["maxDesired"], 11);
}

/// In jitsi-autoscaler, a scale-down quantity of zero prevents a group from shrinking, so zero must be accepted.
#[tokio::test(start_paused = true)]
async fn zero_is_valid_scale_quantity() {
    let kit = RestFixture::open().await;
    let none = json!({"scaleUpQuantity": 0, "scaleDownQuantity": 0});
    kit.put(&format!("{JVB}/scaling-options"), &none).await.ok();
    let mut group = kit.group("meet-0-jvb").await;
    assert_contains(&group["scalingOptions"], &none);
    group["scheduledScaling"] = json!({"enabled": true, "periods": [{"name": "fair", "dayOfWeek": [1], "startHour": 8,
        "endHour": 20, "priority": 1, "scalingOptions": none}]});
    kit.put(JVB, &group).await.ok();
    let shown = kit.group("meet-0-jvb").await;
    assert_eq!(shown["scheduledScaling"]["periods"][0]["scalingOptions"], none);
    assert_eq!(stored_spec(&kit).await["scaling"]["scaleDownQuantity"], 0);
}

#[tokio::test(start_paused = true)]
async fn invalid_writes_are_rejected_with_specific_errors() {
    let kit = RestFixture::open().await;
    let before = version(&kit).await;
    let group = kit.group("meet-0-jvb").await;
    let with = |pointer: &str, value: Value| {
        let mut group = group.clone();
        *group.pointer_mut(pointer).unwrap() = value;
        group
    };
    let between = "Desired count must be between min and max; min cannot be grater than max";
    let on_another_day = json!([{"name": "a", "dayOfWeek": [7], "startHour": 1, "endHour": 2, "priority": 1}]);
    let mut long = group.clone();
    long["more"] = json!("x".repeat(17_000));
    for (path, body, error) in [
        ("", with("/name", json!("other")), "The request param group name must match group name in the body"),
        ("", with("/type", json!("jibri")), "Invalid type of instance: jibri; this group is JVB"),
        ("", with("/scalingOptions/minDesired", json!(5)), between),
        ("", with("/scalingOptions/minDesired", json!(-1)), "Value must be positive"),
        ("", with("/scalingOptions/maxDesired", json!(100_000)), "Value must be from 0 to 1000"),
        ("", with("/gracePeriodTTLSec", json!(0)), "Value must be from 1 to 2592000"),
        ("", with("/tags", json!({"a": [1]})), "must be an object of at most 64 strings"),
        ("", with("/enableLaunch", json!("yes")), "enableLaunch must be a boolean"),
        ("", with("/cloud", json!("x".repeat(1025))), "must have at most 1024 bytes"),
        ("", long, "16384 bytes"),
        ("/desired", json!({"minDesired": 11}), between),
        ("/desired", json!({"desiredCount": 11}), between),
        ("/desired", json!({"desiredCount": 1.5}), "Value must be positive"),
        ("/desired", json!([1]), "The body must be a JSON object"),
        ("/scaling-options", json!({"scaleUpThreshold": "many"}), "Value must be positive"),
        // This value would make the resource invalid, and the shard would then no longer be reconciled.
        ("/scaling-options", json!({"scaleDownThreshold": 0.7}), "keep scaling up and down"),
        ("/scheduled-scaling", json!({"enabled": true}), "periods must be an array"),
        (
            "/scheduled-scaling",
            json!({"enabled": true, "timezone": "Mars/Olympus", "periods": []}),
            "timezone must be an IANA time zone such as Europe/Paris",
        ),
        ("/scheduled-scaling", json!({"enabled": true, "periods": on_another_day}), "dayOfWeek values must be 0-6"),
        ("/instance-configuration", json!({}), "Invalid value"),
    ] {
        let errors = kit.put(&format!("{JVB}{path}"), &body).await.errors();
        assert!(errors.iter().any(|one| one.contains(error)), "{path} {error}: {errors:?}");
    }
    let errors = kit.put("/groups/meet-9-jvb", &with("/name", json!("meet-9-jvb"))).await.errors();
    assert!(errors[0].contains("there is no JitsiShard 'meet-9'"), "{errors:?}");
    let errors = kit.call("DELETE", JVB, &json!({})).await.errors();
    assert!(errors[0].contains("exists while that shard has jvb"), "{errors:?}");
    kit.create_pod("meet-0-jvb-0", "jvb", "10.0.0.1").await;
    let errors = kit.call("DELETE", JVB, &json!({})).await.errors();
    assert!(errors[0].starts_with("This group has active instances"), "{errors:?}");
    assert_eq!(version(&kit).await, before, "nothing was written");
}

#[tokio::test(start_paused = true)]
async fn fields_owned_by_gitops_are_not_overwritten() {
    let kit = RestFixture::open().await;
    let theirs = json!({"kind": "jvb", "maxDesired": 8, "scaling": {"scaleUpQuantity": 2}});
    apply_as(&kit, "argocd-controller", theirs).await;
    let refused = kit.put(&format!("{JVB}/desired"), &json!({"maxDesired": 9})).await;
    assert_eq!(refused.status, 409, "{refused:?}");
    assert!(refused.json()["error"].as_str().unwrap().contains("argocd-controller"), "{refused:?}");
    // A field that no other field manager owns can be written. A field that another manager owns can be written only
    // with its current value.
    kit.put(&format!("{JVB}/desired"), &json!({"minDesired": 3, "maxDesired": 8, "desiredCount": 6})).await.ok();
    let options = json!({"minDesired": 3, "maxDesired": 8, "scaleUpQuantity": 2});
    assert_contains(&kit.group("meet-0-jvb").await["scalingOptions"], &options);

    // A write preserves the fields that earlier writes set, whether it targets the same group or another one.
    kit.put(&format!("{JVB}/scaling-options"), &json!({"scaleDownQuantity": 4})).await.ok();
    kit.put("/groups/meet-0-jibri/desired", &json!({"maxDesired": 6})).await.ok();
    assert_contains(&stored_spec(&kit).await, &json!({"minDesired": 3, "scaling": {"scaleDownQuantity": 4}}));
    kit.post("/groups/actions/reset", &json!({})).await.ok();
    assert_contains(&stored_spec(&kit).await, &json!({"minDesired": null, "maxDesired": 8, "desired": {"count": 6}}));
    let managers = kit.shards().get("meet-0").await.unwrap().metadata.managed_fields.unwrap();
    assert!(managers.iter().any(|one| one.manager.as_deref() == Some(MANAGER)), "{managers:?}");
}

#[tokio::test(start_paused = true)]
async fn full_scaling_updates_all_groups_of_type_in_region() {
    let kit = RestFixture::open().await;
    kit.apply_shard_named("meet-1").await;
    kit.apply_shard_named("meet-2").await;
    kit.put("/groups/meet-1-jvb/scaling-activities", &json!({"enableScheduler": false})).await.ok();
    kit.put("/groups/meet-2-jvb/scheduled-scaling", &json!({"enabled": true, "periods": []})).await.ok();
    let scale = async |kind: &str, direction: &str, options: Value| {
        let body = json!({"environment": kit.cluster.namespace(), "region": "eu", "instanceType": kind,
            "direction": direction, "options": options});
        kit.put("/groups/options/full-scaling", &body).await
    };
    let response = scale("JVB", "up", json!({"desiredCount": 6, "maxDesired": 4, "scaleUpQuantity": 2})).await.ok();
    assert_contains(&response, &json!({"groupsToBeUpdated": 1, "groupsUpdated": 1}));
    assert_eq!(response["skippedGroups"].as_array().map(Vec::len), Some(1), "{response}");
    let options = json!({"desiredCount": 6, "maxDesired": 6, "scaleUpQuantity": 2});
    assert_contains(&kit.group("meet-0-jvb").await["scalingOptions"], &options);
    assert_eq!(kit.group("meet-1-jvb").await["scalingOptions"]["desiredCount"], 2);
    let errors = scale("stress", "left", json!({})).await.errors();
    assert_eq!(errors.len(), 2, "{errors:?}");

    // A group is not updated if another field manager owns the field, and the response reports partial success.
    apply_as(&kit, "flux", json!({"kind": "jigasi", "maxDesired": 3})).await;
    let response = scale("jigasi", "down", json!({"maxDesired": 2})).await;
    assert_eq!((response.status.as_u16(), response.json()), (206, json!({"groupsToBeUpdated": 3, "groupsUpdated": 2})));
}
