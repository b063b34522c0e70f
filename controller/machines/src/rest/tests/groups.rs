//! Tests of the routes under `/groups`.

use controller_plan::machines::{List, Listed, Power};

use super::*;

#[tokio::test]
async fn put_creates_a_group_and_delete_removes_it_once_it_is_empty() {
    let api = Fixture::new();
    let (name, path) = ("../a b/$(ü)\"", "/groups/..%2Fa%20b%2F%24(%C3%BC)%22");
    let (put, delete, empty) = (format!("PUT {path}"), format!("DELETE {path}"), json!({}));
    let mut body = definition(name, "jvb");
    api.ok(&put, &body).await;
    let shown = api.get(path).await["instanceGroup"].clone();
    assert_contains(&shown, &body);
    api.ok(&put, &shown).await;
    assert_eq!(api.get(path).await["instanceGroup"], shown);

    body["cloud"] = json!("nomad");
    api.assert_error(&put, &body, 400, "is not enabled").await;
    api.assert_error(&put, &definition(name, "jibri"), 400, "this group is jvb").await;
    api.set_machine(name, "m1", &empty).await;
    api.assert_error(&delete, &empty, 400, "This group has active instances").await;
    api.groups.update(name, |stored, _| Ok::<_, Error>(stored.state.machines.remove("m1"))).await.unwrap();
    api.ok(&delete, &empty).await;
    api.assert_error(&format!("GET {path}"), &empty, 404, "does not exist").await;
    api.ok(&delete, &empty).await;
    assert!(api.get("/openapi.json").await["paths"]["/groups/{name}"]["delete"]["responses"]["200"].is_object());
}

#[tokio::test]
async fn reset_reloads_the_groups_file_and_keeps_the_desired_count() {
    let api = Fixture::new();
    let (reset, empty) = ("POST /groups/actions/reset", json!({}));
    api.ok("PUT /groups/bridges/desired", &json!({"maxDesired": 20, "desiredCount": 7})).await;
    let mut bridges = definition("bridges", "JVB");
    bridges["scalingOptions"]["maxDesired"] = json!(8);
    write_groups_file(api.directory.path(), &[bridges.clone(), definition("gateways", "jigasi")]);
    api.ok(reset, &empty).await;
    let groups = api.get("/groups").await;
    let expected = json!([
        {"name": "bridges", "scalingOptions": {"maxDesired": 8, "desiredCount": 7}},
        {"name": "gateways", "scalingOptions": {"desiredCount": 2}},
        {"name": "recorders"},
    ]);
    assert_contains(&groups["instanceGroups"], &expected);

    write_groups_file(api.directory.path(), &[definition("bridges", "JVB"), json!({"name": "x"})]);
    api.assert_error(reset, &empty, 400, "groups.json: line 1: group").await;
    api.set_machine("bridges", "m1", &empty).await;
    write_groups_file(api.directory.path(), &[definition("bridges", "jibri")]);
    api.assert_error(reset, &empty, 400, "type cannot change while the group has machines").await;
    assert_eq!(api.get("/groups").await, groups);
}

#[tokio::test]
async fn scaling_requests_change_the_model_of_a_machine_group() {
    let api = Fixture::new();
    let model = |name: &str| api.groups.get(name).unwrap().lock().stored.definition.model(&GroupDefaults::default());
    api.ok("POST /groups/bridges/actions/launch-protected", &json!({"count": 3, "protectedTTLSec": 60})).await;
    assert_eq!(model("bridges").count_override.unwrap().0, 5);
    assert_eq!(model("bridges").protect_launches_until, "2027-01-15T08:01:00Z".parse().ok());

    // Both groups follow the rules for gateways, but a request selects only one type.
    api.ok("PUT /groups/gateways", &definition("gateways", "jigasi")).await;
    api.ok("PUT /groups/speech", &definition("speech", "whisper")).await;
    let full = json!({"environment": "prod", "region": "FRA1", "instanceType": "whisper", "direction": "up",
        "options": {"desiredCount": 4}});
    assert_eq!(api.ok("PUT /groups/options/full-scaling", &full).await["groupsUpdated"], 1);
    assert_eq!((model("speech").count_override.unwrap().0, model("gateways").count_override), (4, None));

    let mut schedule = json!({"enabled": true, "periods": [
        {"name": "day", "dayOfWeek": [1], "startHour": 8, "endHour": 18, "priority": 1, "scalingOptions": {"minDesired": 3}}]});
    api.ok("PUT /groups/recorders/scheduled-scaling", &schedule).await;
    assert_eq!(model("recorders").grace_until, "2027-01-15T08:08:00Z".parse().ok());
    schedule["periods"][0]["scalingOptions"]["maxDesired"] = json!(2);
    api.assert_error("PUT /groups/recorders/scheduled-scaling", &schedule, 400, "scheduledScaling.periods").await;
    assert_eq!(model("recorders").schedule.unwrap().periods[0].scaling_options.max_desired, None);
}

#[tokio::test]
async fn report_counts_listed_and_untracked_machines() {
    let api = Fixture::new();
    for (id, reported) in [("busy", true), ("new", false), ("off", true), ("silent", true), ("unlisted", true)] {
        api.set_machine("bridges", id, &json!({ "reported": reported })).await;
    }
    let machines =
        [("busy", Power::Running), ("new", Power::Starting), ("off", Power::Stopped), ("silent", Power::Running)]
            .map(|(id, power)| (id.to_owned(), Listed { name: id.to_owned(), ours: true, power }));
    let list = List { requested: api.groups.now(), machines: machines.into() };
    api.groups.get("bridges").unwrap().lock().observed.record_list(Some(list));
    let instance = json!({"instanceId": "busy", "group": "bridges", "privateIp": "10.0.0.1", "version": "2.3"});
    api.ok("POST /sidecar/stats", &json!({"instance": instance, "stats": {"participants": 4}})).await;

    let expected = json!({"count": 3, "desiredCount": 2, "cloudCount": 3, "unTrackedCount": 1, "provisioningCount": 1, "instances": [
        {"instanceId": "busy", "displayName": "name-busy", "scaleStatus": "IN USE", "privateIp": "10.0.0.1", "version": "2.3"},
        {"scaleStatus": "PROVISIONING", "cloudStatus": "PROVISIONING"},
        {"scaleStatus": "unknown", "cloudStatus": "STOPPED"},
        {"scaleStatus": "unknown", "cloudStatus": "RUNNING"},
        {"scaleStatus": "unknown", "cloudStatus": "unknown"},
    ]});
    assert_contains(&api.get("/groups/bridges/report").await["groupReport"], &expected);
}
