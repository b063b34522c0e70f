//! Tests of the routes for sidecars.

use controller_rest::{
    auth::{Keys, SidecarArgs},
    jwt::Rules,
    sidecar::report::Details,
};
use testkit::jwt::sign;

use super::*;
use crate::rest::sidecar::MAX_EXTRA_SIDECARS;

const STATUS: &str = "POST /sidecar/status";
const RECONFIGURE: &str = "POST /groups/bridges/actions/reconfigure-instances";

fn report(group: &str, id: &str, stats: &Value) -> Value {
    json!({"instance": {"instanceId": id, "group": group}, "stats": stats})
}

fn retired() -> Value {
    json!({"shutdown": {"reason": "scaleDown", "requested": NOW}})
}

/// Azure's resource IDs are longer than the other strings that a sidecar may report.
#[test]
fn long_instance_id_is_not_truncated() {
    let id = "a".repeat(255);
    assert_eq!(Details::of(&json!({"instanceId": id})).unwrap().instance_id, Some(id));
}

#[tokio::test]
async fn busy_bridge_gets_the_shutdown_command_but_a_busy_recorder_does_not() {
    let api = Fixture::new();
    let shutdown = async |group: &str, id: &str, stats: Value| {
        api.ok(STATUS, &report(group, id, &stats)).await["shutdown"] == true
    };
    api.set_machine("bridges", "kept", &json!({})).await;
    api.set_machine("bridges", "b", &retired()).await;
    api.set_machine("recorders", "r", &retired()).await;
    api.set_machine("bridges", "used", &retired()).await;
    assert!(shutdown("bridges", "used", json!({"participants": 9})).await);
    assert!(!shutdown("bridges", "kept", json!({"participants": 0})).await);
    assert!(!shutdown("recorders", "r", json!({"status": {"busyStatus": "BUSY"}})).await);
    assert!(shutdown("recorders", "r", json!({"status": {"busyStatus": "IDLE"}})).await);
    assert!(!shutdown("recorders", "r", json!({})).await, "the state is unknown");

    assert!(shutdown("bridges", "name-used", json!({})).await, "a machine is also known by its name");
    assert!(shutdown("misspelt", "b", json!({})).await, "only one group has this ID");
    assert!(api.groups.unattributed_message().is_none());
    assert!(!shutdown("recorders", "b", json!({})).await);
    assert!(api.groups.unattributed_message().is_some());

    for id in ["b", "used"] {
        api.ok("POST /sidecar/shutdown", &json!({"instanceId": id, "group": "bridges"})).await;
    }
    let expected = json!({"shutdownCount": 1, "instances": [{"instanceId": "b", "shutdownComplete": NOW}, {"shutdownComplete": false}, {"shutdownComplete": false}]});
    assert_contains(&api.get("/groups/bridges/report").await["groupReport"], &expected);
    assert_eq!(api.get("/groups/bridges/instance-audit").await["audit"][0]["terminationConfirmation"], NOW);
}

#[tokio::test]
async fn dry_run_sends_no_commands_to_sidecars() {
    let api = Fixture::with(|settings| settings.dry_run = true);
    api.set_machine("bridges", "a", &retired()).await;
    api.set_machine("bridges", "b", &json!({ "reconfigure": NOW })).await;
    for id in ["a", "b"] {
        let command = api.ok("POST /sidecar/poll", &json!({"instanceId": id, "group": "bridges"})).await;
        assert_eq!(command, json!({"shutdown": false, "reconfigure": ""}));
    }
    api.assert_error(RECONFIGURE, &json!({}), 403, "dry run").await;
}

#[tokio::test]
async fn reconfiguration_names_machines_without_sidecar_or_script() {
    let api = Fixture::new();
    for id in ["no-script", "no-sidecar", "works"] {
        api.set_machine("bridges", id, &json!({})).await;
    }
    api.set_machine("bridges", "leaving", &retired()).await;
    let mut reports = ["no-script", "works"].map(|id| report("bridges", id, &json!({"participants": 0})));
    for report in &reports {
        api.ok(STATUS, report).await;
    }
    let response = api.ok(RECONFIGURE, &json!({})).await;
    assert_eq!(response["instances"].as_array().unwrap().len(), 3);
    assert_contains(&response["warnings"], &json!([{"instanceId": "no-sidecar"}]));
    for (report, failed) in reports.iter_mut().zip([true, false]) {
        assert_eq!(api.ok(STATUS, report).await["reconfigure"], NOW);
        (report["reconfigureComplete"], report["reconfigureError"]) = (json!(NOW), json!(failed));
        assert_eq!(api.ok(STATUS, report).await["reconfigure"], "");
    }
    let counts = json!({"reconfigureErrorCount": 1, "reconfigureScheduledCount": 1});
    assert_contains(&api.get("/groups/bridges/report").await["groupReport"], &counts);
    let completed = ["unknown", "unknown", "unknown", NOW].map(|time| json!({ "reconfigureComplete": time }));
    assert_contains(&api.get("/groups/bridges/instance-audit").await["audit"], &json!(completed));
    let warnings = json!([{"instanceId": "no-script"}, {"instanceId": "no-sidecar"}]);
    assert_contains(&api.ok(RECONFIGURE, &json!({})).await["warnings"], &warnings);
}

#[tokio::test]
async fn unknown_sidecars_use_bounded_memory_and_do_not_displace_known_ones() {
    let api = Fixture::new();
    for number in 0..2 * MAX_EXTRA_SIDECARS {
        let group = ["bridges", "recorders", "missing"][number % 3].to_owned();
        let details = Details { instance_id: Some(number.to_string()), group: Some(group), ..Details::default() };
        sidecar::receive(&api.groups, &SidecarMessage::Poll(details)).await;
    }
    let tracked: usize = api.groups.all().iter().map(|group| group.lock().details.len()).sum();
    assert_eq!(tracked, api.groups.settings.max_machines + MAX_EXTRA_SIDECARS);
    api.set_machine("bridges", "known", &retired()).await;
    assert_eq!(api.ok(STATUS, &report("bridges", "known", &json!({}))).await["shutdown"], true);
}

#[tokio::test]
async fn sidecar_issuer_and_key_are_valid_only_for_sidecar_routes() {
    let mut api = Fixture::new();
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/data/jwt");
    let read = |file: &str| std::fs::read_to_string(data.join(file)).unwrap();
    let all_keys = api.directory.path().join("keys.pem");
    std::fs::write(&all_keys, read("signer.pub.pem") + &read("other.pub.pem")).unwrap();
    let token = |key: &str, issuer: &str| {
        sign(&read(key), &json!({"alg": "RS256", "kid": "a"}), &json!({"iss": issuer, "aud": "api", "exp": 4e9}))
    };
    let tokens = [token("signer.pem", "operator"), token("signer.pem", "sidecar"), token("other.pem", "operator")];
    let by_issuer = SidecarArgs { sidecar_issuers: vec!["sidecar".to_owned()], ..SidecarArgs::default() };
    let by_key = SidecarArgs { sidecar_key_file: Some(data.join("other.pub.pem")), ..SidecarArgs::default() };
    for (args, issuers, expected) in [
        (&SidecarArgs::default(), "operator,sidecar", [200, 200, 200]),
        (&by_issuer, "operator,sidecar", [200, 403, 200]),
        (&by_issuer, "operator", [200, 403, 200]),
        (&by_key, "operator,sidecar", [200, 200, 403]),
    ] {
        let rules =
            Rules { audiences: vec!["api".to_owned()], issuers: issuers.split(',').map(str::to_owned).collect() };
        let guard = Guard::Tokens(Keys::file(all_keys.clone()), rules, Box::new(args.access().unwrap()));
        api.router = routes(api.groups.clone(), guard, Arc::default());
        let poll = json!({"instanceId": "a", "group": "bridges"});
        for (token, expected) in tokens.iter().zip(expected) {
            assert_eq!(api.send(token, "GET /groups", &poll).await.0, expected, "{args:?}");
            assert_eq!(api.send(token, "POST /sidecar/poll", &poll).await.0, 200, "{args:?}");
        }
        assert_eq!(api.send(&token("other.pem", "unknown"), "POST /sidecar/poll", &poll).await.0, 401);
    }
    assert!(api.groups.unattributed_message().is_some(), "a refused sidecar protects the machines that do not report");
    let exclusive = SidecarArgs { asap_jwt_sidecar_iss: vec!["sidecar".to_owned()], ..SidecarArgs::default() };
    let rules = Rules { audiences: vec!["api".to_owned()], issuers: Vec::new() };
    let guard = Guard::Tokens(Keys::file(all_keys), rules, Box::new(exclusive.access().unwrap()));
    api.router = routes(api.groups.clone(), guard, Arc::default());
    for (token, expected) in tokens.iter().zip([(200, 403), (403, 200)]) {
        let status = async |route| api.send(token, route, &json!({"instanceId": "a"})).await.0;
        assert_eq!((status("GET /groups").await, status("POST /sidecar/poll").await), expected);
    }
    let private = SidecarArgs { sidecar_key_file: Some(data.join("other.pem")), ..SidecarArgs::default() };
    assert!(private.access().is_err_and(|error| error.to_string().starts_with("--sidecar-key-file")));
}

#[tokio::test]
async fn second_sender_cannot_change_the_address_of_a_bridge() {
    let api = Fixture::new();
    api.set_machine("bridges", "a", &json!({})).await;
    for (name, address) in [("first", "10.0.0.1"), ("second", "10.0.0.2")] {
        let instance = json!({"instanceId": "a", "group": "bridges", "name": name, "privateIp": address});
        api.ok(STATUS, &json!({"instance": instance})).await;
    }
    assert_contains(&json!(api.groups.bridges()), &json!([{"name": "first", "address": "10.0.0.1"}]));
}

#[tokio::test]
async fn report_shows_joined_shards_and_outdated_machines() {
    let api = Fixture::new();
    for (id, joined) in [("a", 0), ("b", 2)] {
        api.ok("POST /groups/bridges/actions/replace-instances", &json!({})).await;
        api.set_machine("bridges", id, &json!({})).await;
        api.ok(
            STATUS,
            &report("bridges", id, &json!({"participants": 0, "mucs_joined": joined, "mucs_configured": 2})),
        )
        .await;
    }

    let expected = json!({"availableCount": 1, "instances": [
        {"shardsJoined": 0, "shardsConfigured": 2, "isOutdated": true},
        {"shardsJoined": 2, "isOutdated": null},
    ]});
    assert_contains(&api.get("/groups/bridges/report").await["groupReport"], &expected);

    let ready = r#"roompin_controller_group_ready{kind="jvb",namespace="",shard="bridges"} 1"#;
    assert!(api.groups.metrics_text().contains(ready));
}
