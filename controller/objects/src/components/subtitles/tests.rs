//! Tests of the settings that subtitles add to a shard.

use controller_api::{Jitsi, JitsiShard};
use serde_json::{Value, json};

use crate::{
    build::tests::*,
    validate::{self, Defaults, Existing},
};

const URL: &str = "wss://speech.m.org/?id={{MEETING_ID}}";

fn with(subtitles: &Value, mut spec: Value) -> Jitsi {
    spec["subtitles"] = subtitles.clone();
    spec["subtitles"]["enabled"] = json!(true);
    from_spec(&spec)
}

#[test]
fn shards_receive_only_the_url_of_the_server() {
    let jitsi = with(&json!({"secretName": "speech"}), json!({}));
    let url = "ws://meet-subtitles.video.svc.cluster.local:8080/transcribe?sessionId={{MEETING_ID}}&sendBack=true";
    assert_eq!(json!(jitsi_model(&jitsi).shard_spec(None).template.subtitles), json!({"enabled": true, "url": url}));
    let server = find(&all_objects(&jitsi), "Deployment", "meet-subtitles");
    assert_eq!(
        server["spec"]["template"]["spec"]["containers"][0]["envFrom"],
        json!([{"secretRef": {"name": "speech"}}])
    );

    let shard = build_shard(&shard_model(&jitsi), None);
    assert_eq!(variables(&shard.jicofo)["JDK_JAVA_OPTIONS"], format!("\"-Djicofo.transcription.url-template={url}\""));
    assert_contains(&shard.env.document()["data"], &json!({"ENABLE_TRANSCRIPTIONS": "1", "XMPP_MUC_MODULES": null}));
    assert_eq!(variables(&shard.prosody)["XMPP_BREAKOUT_MUC_MODULES"], "roompin_subtitles");
    let mount = json!({"name": "roompin-subtitles", "mountPath": "/prosody-plugins/mod_roompin_subtitles.lua"});
    let mounts = &container(&shard.prosody)["volumeMounts"];
    assert_contains(list(mounts).iter().find(|one| one["name"] == mount["name"]).unwrap(), &mount);
    let own: Vec<_> = shard.all().into_iter().filter(|object| object.name() == "meet-0-subtitles").collect();
    assert_eq!(own.iter().map(|object| object.kind()).collect::<Vec<_>>(), ["ConfigMap"]);
}

#[test]
fn external_service_needs_no_pod_and_its_url_is_escaped() {
    let jitsi = with(&json!({"url": format!("{URL}&key=$(A)'$$")}), json!({}));
    assert!(all_objects(&jitsi).iter().all(|object| object.name() != "meet-subtitles"));
    let options = variables(&build_shard(&shard_model(&jitsi), None).jicofo)["JDK_JAVA_OPTIONS"].clone();
    assert_eq!(options, format!("\"-Djicofo.transcription.url-template={URL}&key=$$(A)'$$$$\""));
}

#[test]
fn custom_options_and_modules_are_kept() {
    let in_variables = json!({"variables": {"JDK_JAVA_OPTIONS": "-Da=$(B)", "XMPP_MUC_MODULES": "a,b"}});
    let mut in_env = in_variables.clone();
    in_env["jicofo"] = json!({"env": [{"name": "JDK_JAVA_OPTIONS", "value": "-Dc=$(D)"}]});
    in_env["prosody"] = json!({"env": [{"name": "XMPP_MUC_MODULES", "value": "c"}]});
    for (spec, options, modules) in [(in_variables, "-Da=$$(B)", "a,b"), (in_env, "-Dc=$(D)", "c")] {
        let shard = build_shard(&shard_model(&with(&json!({"url": URL}), spec)), None);
        let expected = format!("\"-Djicofo.transcription.url-template={URL}\" {options}");
        assert_eq!(variables(&shard.jicofo)["JDK_JAVA_OPTIONS"], expected);
        assert_eq!(variables(&shard.prosody)["XMPP_MUC_MODULES"], format!("roompin,roompin_subtitles,{modules}"));
    }
}

#[test]
fn module_is_mounted_outside_custom_volumes() {
    let mounts = json!([{"name": "own", "mountPath": "/prosody-plugins/"}]);
    let spec = json!({"prosody": {"volumes": [{"name": "own", "configMap": {"name": "own"}}], "volumeMounts": mounts}});
    let prosody = container(&build_shard(&shard_model(&with(&json!({"url": URL}), spec)), None).prosody);
    let mount = list(&prosody["volumeMounts"]).iter().find(|mount| mount["name"] == "roompin-subtitles").unwrap();
    assert_eq!(mount["mountPath"], "/prosody-plugins-contrib/mod_roompin_subtitles.lua");
}

#[test]
fn overriding_a_possible_value_from_env_from_causes_a_warning() {
    let mut spec = json!({"jicofo": {"envFrom": [{"configMapRef": {"name": "own"}}]}});
    assert_eq!(jitsi_model(&with(&json!({"url": URL}), spec.clone())).warnings[0].path, "spec.jicofo.envFrom");
    spec["jicofo"]["env"] = json!([{"name": "JDK_JAVA_OPTIONS", "value": ""}]);
    assert_eq!(jitsi_model(&with(&json!({"url": URL}), spec)).warnings, []);
}

#[test]
fn invalid_settings_are_refused() {
    let from_secret = json!([{"name": "JDK_JAVA_OPTIONS", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}]);
    for (subtitles, spec, error) in [
        (json!({}), json!({}), "spec.subtitles: set exactly one"),
        (json!({"url": URL, "secretName": "a"}), json!({}), "spec.subtitles: set exactly one"),
        (json!({"url": "wss://m.org"}), json!({}), "spec.subtitles.url: must contain {{MEETING_ID}}"),
        (json!({"url": "https://m.org/{{MEETING_ID}}"}), json!({}), "spec.subtitles.url: must begin"),
        (json!({"url": format!("{URL}\" -Da=b")}), json!({}), "spec.subtitles.url: must begin"),
        (json!({"url": URL}), json!({"jicofo": {"env": from_secret}}), "spec.jicofo.env: subtitles extend"),
    ] {
        let actual = validate::jitsi(&with(&subtitles, spec), &Defaults::default(), None).unwrap_err().to_string();
        assert!(actual.starts_with(error), "{actual}");
    }
    let spec = json!({"domain": "m.org", "subtitles": {"enabled": true, "secretName": "a"}});
    let standalone = JitsiShard::new("alone", serde_json::from_value(spec).unwrap());
    let actual = validate::shard(&standalone, &Defaults::default(), None).unwrap_err().to_string();
    assert!(actual.contains("set 'url' in a JitsiShard"), "{actual}");
}

#[test]
fn secret_must_exist_and_should_hold_an_api_key() {
    let jitsi = with(&json!({"secretName": "speech"}), json!({}));
    let validate = |key: Option<&str>| {
        let secrets = key.map(|key| ("speech".to_owned(), [key.to_owned()].into())).into_iter().collect();
        validate::jitsi(&jitsi, &Defaults::default(), Some(&Existing { secrets, ..Existing::default() }))
    };
    assert!(validate(None).unwrap_err().to_string().starts_with("spec.subtitles.secretName: there is no Secret"));
    assert!(validate(Some("token")).unwrap().warnings[0].advice.contains("has no API key"));
    assert_eq!(validate(Some("DEEPGRAM_API_KEY")).unwrap().warnings, []);
}
