//! Tests of the shard module's files, key and settings.

use std::{collections::BTreeSet, fs};

use controller_api::Jitsi;
use serde_json::{Value, json};

use super::{FILES, MODULES, VOLUME};
use crate::build::{Object, tests::*};

fn prosody(jitsi: &Jitsi) -> Object {
    build_shard(&shard_model(jitsi), None).prosody
}

fn module_directory(prosody: &Object) -> Option<String> {
    let container = container(prosody);
    let mount = list(&container["volumeMounts"]).iter().find(|mount| mount["name"] == VOLUME)?;
    mount["mountPath"].as_str().map(str::to_owned)
}

fn mounting(paths: &[&str]) -> Value {
    let mounts: Vec<_> = paths.iter().map(|path| json!({"name": "own", "mountPath": path})).collect();
    json!({"volumes": [{"name": "own", "emptyDir": {}}], "volumeMounts": mounts})
}

#[test]
fn every_lua_file_is_installed() {
    let paths = fs::read_dir(testkit::repository::file("deploy/shard")).unwrap().map(|entry| entry.unwrap().path());
    let lua = paths.filter(|path| path.extension().is_some_and(|extension| extension == "lua"));
    let names: BTreeSet<_> = lua.map(|path| path.file_name().unwrap().to_str().unwrap().to_owned()).collect();

    assert_eq!(names, FILES.iter().map(|&(name, _)| name.to_owned()).collect());
}

#[test]
fn only_the_main_prosody_and_the_proxies_get_the_key() {
    let objects = all_objects(&from_spec(&json!({"visitors": {}, "existingSecret": "mine"})));
    let mentioning = |text| -> Vec<_> {
        objects.iter().filter(|object| object.document().to_string().contains(text)).map(Object::name).collect()
    };

    assert_eq!(mentioning("meet-shard-key"), ["meet-shard-key", "meet-proxy", "meet-0-prosody"]);
    assert_eq!(mentioning(MODULES), ["meet-0-prosody"]);
}

#[test]
fn proxy_image_does_not_change_the_configuration() {
    let config = |proxy| find(&all_objects(&from_spec(&json!({"proxy": proxy}))), "ConfigMap", "meet-proxy-config");
    let mirrored = config(json!({"image": "mirror.example.org/roompin:1"}));

    assert!(mirrored.to_string().contains("shard_module"));
    assert_eq!(mirrored, config(json!({})));
}

#[test]
fn custom_modules_are_kept() {
    let sources = json!([{"secretRef": {"name": "own"}}]);

    for (spec, modules) in [
        (json!({}), "roompin"),
        (json!({"variables": {MODULES: "a,b"}}), "roompin,a,b"),
        (json!({"prosody": {"envFrom": sources, "env": [{"name": MODULES, "value": "c"}]}}), "roompin,c"),
        (json!({"prosody": {"envFrom": sources}}), "roompin,$(XMPP_MUC_MODULES)"),
    ] {
        assert_eq!(variables(&prosody(&from_spec(&spec)))[MODULES], modules);
    }
}

#[test]
fn modules_from_env_from_default_to_none() {
    let jitsi = from_spec(&json!({"prosody": {"envFrom": [{"secretRef": {"name": "own"}}]}}));
    let container = container(&prosody(&jitsi));
    let first_source = container["envFrom"][0]["configMapRef"]["name"].as_str().unwrap();

    assert_eq!(find(&all_objects(&jitsi), "ConfigMap", first_source)["data"], json!({MODULES: ""}));
}

#[test]
fn files_are_mounted_outside_custom_volumes() {
    let own = mounting(&["/prosody-plugins/"]);
    let containers = json!([{"name": "prosody", "volumeMounts": own["volumeMounts"]}]);
    let overlay = json!({"podTemplate": {"spec": {"volumes": own["volumes"], "containers": containers}}});

    for (settings, directory) in [
        (mounting(&["/prosody-plugins-custom", "/prosody-plugins/mod_own.lua"]), "/prosody-plugins/mod_roompin"),
        (own, "/prosody-plugins-contrib/mod_roompin"),
        (overlay, "/prosody-plugins-contrib/mod_roompin"),
    ] {
        assert_eq!(module_directory(&prosody(&from_spec(&json!({"prosody": settings})))).unwrap(), directory);
    }
}

#[test]
fn setting_that_prevents_the_installation_causes_a_warning() {
    let from_secret = json!({"env": [{"name": MODULES, "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}]});

    for settings in [from_secret, mounting(&["/etc/roompin/own"]), mounting(&super::MODULE_DIRECTORIES)] {
        let jitsi = from_spec(&json!({"prosody": settings}));
        let warnings = jitsi_model(&jitsi).warnings;

        assert!(warnings.iter().any(|one| one.advice.contains("shard module is not installed")), "{warnings:?}");
        assert_eq!(module_directory(&prosody(&jitsi)), None);
    }
}
