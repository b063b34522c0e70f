//! Tests of the shared builder, the whiteboard and Etherpad.

use controller_api::Jitsi;
use serde_json::{Value, json};

use crate::build::{Object, signalling_revision, tests::*};

fn services() -> Jitsi {
    jitsi_resource(include_str!("../../../../tests/data/services.yaml"))
}

fn deployment(jitsi: &Jitsi, name: &str) -> Object {
    all_objects(jitsi).into_iter().find(|object| object.kind() == "Deployment" && object.name() == name).unwrap()
}

#[test]
fn each_service_is_one_pod_that_only_its_clients_in_all_shards_reach() {
    let all = all_objects(&services());
    for (name, client, port) in
        [("meet-whiteboard", "web", 9002), ("meet-etherpad", "web", 9001), ("meet-subtitles", "jvb", 8080)]
    {
        assert_contains(
            &find(&all, "Deployment", name)["spec"],
            &json!({"replicas": 1, "strategy": {"type": "Recreate"}}),
        );
        assert_eq!(find(&all, "Service", name)["spec"]["ports"][0]["port"], port);
        let pods = json!({"matchLabels": {"apps.jit.si/jitsi": "meet", "app.kubernetes.io/component": client}});
        let rule = json!({"from": [{"podSelector": pods}], "ports": [{"port": port, "protocol": "TCP"}]});
        assert_eq!(find(&all, "NetworkPolicy", name)["spec"]["ingress"][0], rule);
    }
    assert_eq!(find(&all, "PodMonitor", "meet-whiteboard")["spec"]["podMetricsEndpoints"][0]["port"], "metrics");
}

#[test]
fn pod_templates_apply_to_the_services_and_not_to_the_shards() {
    let mut spec = json!(services().spec);
    let names = ["whiteboard", "etherpad", "subtitles"];
    for name in names {
        spec[name]["podTemplate"] = json!({"spec": {"containers": [{"name": name, "tty": true}]}});
    }
    let jitsi = Jitsi { spec: serde_json::from_value(spec).unwrap(), ..services() };
    for name in names {
        assert_eq!(container(&deployment(&jitsi, &format!("meet-{name}")))["tty"], true, "{name}");
    }
    assert_eq!(jitsi_model(&jitsi).shard_spec(None), jitsi_model(&services()).shard_spec(None));
}

#[test]
fn disabled_services_change_nothing() {
    let disabled = json!({"whiteboard": {}, "etherpad": {"claimName": "pads"}, "subtitles": {"secretName": "speech"}});
    assert_eq!(all_objects(&from_spec(&disabled)), all_objects(&from_spec(&json!({}))));
    assert_eq!(
        jitsi_model(&from_spec(&disabled)).shard_spec(None),
        jitsi_model(&from_spec(&json!({}))).shard_spec(None)
    );
}

#[test]
fn images_do_not_follow_the_registry_and_tag_of_jitsi() {
    let mut jitsi = services();
    jitsi.spec.template.image = maximal().spec.template.image;
    jitsi.spec.template.image_pull_secrets = maximal().spec.template.image_pull_secrets;
    for (name, image) in [
        ("meet-whiteboard", "docker.io/jitsi/excalidraw-backend:2026.3.0"),
        ("meet-etherpad", "docker.io/etherpad/etherpad:3.3.3"),
        ("meet-subtitles", "docker.io/jitsi/opus-transcriber-proxy:e74cae2"),
    ] {
        let pod = &template(&deployment(&jitsi, name))["spec"];
        assert_eq!(pod["containers"][0]["image"], image);
        assert_eq!(pod["imagePullSecrets"], json!([{"name": "registry"}]));
        assert_eq!(pod["containers"][0]["securityContext"]["readOnlyRootFilesystem"], name != "meet-etherpad");
    }
}

#[test]
fn web_servers_receive_the_addresses_unless_the_user_sets_them() {
    let web = variables(&deployment(&services(), "meet-0-web"));
    assert_eq!(web["WHITEBOARD_COLLAB_SERVER_URL_BASE"], "http://meet-whiteboard.jitsi.svc.cluster.local:9002");
    assert_eq!(web["ETHERPAD_URL_BASE"], "http://meet-etherpad.jitsi.svc.cluster.local:9001");

    let own = json!({"ETHERPAD_URL_BASE": "http://pads", "ENABLE_SHARED_DOCUMENT_RANDOM_NAME": "0"});
    let model = jitsi_model(&from_spec(&json!({"etherpad": {"enabled": true, "names": "random"}, "variables": own})));
    assert_eq!(json!(model.template.variables), own);
    let warned: Vec<_> = model.warnings.iter().map(|warning| &warning.path).collect();
    assert_eq!(warned, ["spec.variables.ETHERPAD_URL_BASE", "spec.variables.ENABLE_SHARED_DOCUMENT_RANDOM_NAME"]);
}

#[test]
fn only_random_pad_names_and_subtitles_replace_shards() {
    let revision = |settings: Value| signalling_revision(&shard_model(&from_spec(&settings)));
    let plain = revision(json!({}));
    assert_eq!(revision(json!({"whiteboard": {"enabled": true}})), plain);
    assert_eq!(revision(json!({"etherpad": {"enabled": true, "names": "room"}})), plain);
    assert_ne!(revision(json!({"etherpad": {"enabled": true}})), plain);
    let subtitles = revision(json!({"subtitles": {"enabled": true, "secretName": "a"}}));
    assert_ne!(subtitles, plain);
    assert_eq!(revision(json!({"subtitles": {"enabled": true, "secretName": "b", "image": "own"}})), subtitles);
}

#[test]
fn etherpad_has_random_names_no_administrator_and_its_database_on_the_claim() {
    let shared = find(&all_objects(&services()), "ConfigMap", "meet-0-env");
    assert_eq!(shared["data"]["ENABLE_SHARED_DOCUMENT_RANDOM_NAME"], "1");
    let etherpad = deployment(&services(), "meet-etherpad");
    let pod = &template(&etherpad)["spec"];
    assert_eq!(pod["volumes"], json!([{"name": "pads", "persistentVolumeClaim": {"claimName": "pads"}}]));
    assert_eq!(container(&etherpad)["volumeMounts"], json!([{"name": "pads", "mountPath": "/data"}]));
    assert_contains(&pod["securityContext"], &json!({"runAsUser": 5001, "fsGroup": 5001}));
    assert_eq!(variables(&etherpad)["DB_FILENAME"], "/data/etherpad.sq3");
    assert!(!variables(&etherpad).contains_key("ADMIN_PASSWORD"));

    let postgres =
        from_spec(&json!({"etherpad": {"enabled": true, "env": [{"name": "DB_TYPE", "value": "postgres"}]}}));
    let etherpad = deployment(&postgres, "meet-etherpad");
    assert_eq!(variables(&etherpad)["DB_TYPE"], "postgres");
    assert_eq!(template(&etherpad)["spec"]["volumes"], json!([{"name": "pads", "emptyDir": {}}]));
}

#[test]
fn pads_need_a_claim_unless_the_spec_gives_them_a_place() {
    let own_volume = json!({
        "volumes": [{"name": "own", "nfs": {"server": "a", "path": "/"}}],
        "volumeMounts": [{"name": "own", "mountPath": "/data"}],
    });

    for (mut etherpad, needs_claim) in [
        (json!({}), true),
        (json!({"env": [{"name": "DB_TYPE", "value": "dirty"}]}), true),
        (json!({"env": [{"name": "DB_TYPE", "value": "postgres"}]}), false),
        (json!({"env": [{"name": "DB_FILENAME", "value": "/own/pads"}]}), false),
        (json!({"claimName": "pads"}), false),
        (own_volume, false),
    ] {
        etherpad["enabled"] = json!(true);
        let built = deployment(&from_spec(&json!({"etherpad": etherpad})), "meet-etherpad");
        let pod = built.pod_template().unwrap().spec.as_ref().unwrap();

        assert_eq!(crate::components::etherpad::pads::are_in_pod(pod), needs_claim, "{etherpad}");
    }
}
