//! Tests of the web server's nginx configuration.

use serde_json::{Value, json};

use crate::{
    build::{Object, tests::*},
    model::ShardModel,
};

fn web(spec: &Value) -> (ShardModel, Object) {
    let model = shard_model(&from_spec(spec));
    let web = build_shard(&model, None).web;
    (model, web)
}

/// Linux does not start a program with a variable of more than 128 KiB, and the operator's own prefix needs room too.
#[test]
fn page_script_leaves_a_quarter_of_its_variable_free() {
    let (_, web) = web(&json!({"domain": "m.org"}));
    let length = variables(&web)["WEB_CONFIG_PREFIX"].as_str().unwrap().len();
    assert!((1024..96 * 1024).contains(&length), "the script has {length} bytes");
}

#[test]
fn only_short_service_names_are_qualified() {
    for url in ["https://board.example.org", "http://[fd00::1]:3002", "http://10.1.2.3:80", "http://localhost:80", ""] {
        let custom = json!({"WHITEBOARD_COLLAB_SERVER_URL_BASE": url});
        let (_, web) = web(&json!({"domain": "m.org", "variables": custom}));
        assert_eq!(variables(&web)["WHITEBOARD_COLLAB_SERVER_URL_BASE"], json!(url));
    }
    let mut model = shard_model(&sample());
    model.cluster_domain = "k8s.example.org".to_owned();
    let web = build_shard(&model, None).web;
    let bosh = variables(&web)["XMPP_BOSH_URL_BASE"].clone();
    assert_eq!(bosh, json!("http://jitsi-sample-0-prosody.default.svc.k8s.example.org:5280"));
}

/// Returns the mount path and content of a file from the generated ConfigMap.
fn file(model: &ShardModel, key: &str) -> Option<(String, String)> {
    let shard = build_shard(model, None);
    let pod = template(&shard.web);
    let mounts = list(&pod["spec"]["containers"][0]["volumeMounts"]);
    let mount = mounts.iter().find(|mount| mount["subPath"] == json!(key))?;
    let volume = list(&pod["spec"]["volumes"]).iter().find(|one| one["name"] == mount["name"]).unwrap();
    assert_eq!(volume["configMap"]["name"], json!(shard.nginx.name()));
    let text = shard.nginx.document()["data"][key].as_str().unwrap().to_owned();
    Some((mount["mountPath"].as_str().unwrap().to_owned(), text))
}

#[test]
fn nginx_passes_client_addresses_to_prosody() {
    let (model, before) = web(&json!({ "domain": "m.org", "trustedProxies": ["10.1.0.0/16", "fd00::/8"] }));
    let (path, text) = file(&model, "real-ip.conf").unwrap();
    assert_eq!(path, "/config/nginx-custom/real-ip.conf");
    assert_eq!(
        text,
        "set_real_ip_from 10.1.0.0/16;\nset_real_ip_from fd00::/8;\nreal_ip_header X-Forwarded-For;\nreal_ip_recursive on;\n"
    );
    assert_eq!(file(&model, "open-files.conf").unwrap().0, "/etc/nginx/modules-enabled/open-files.conf");
    let checksum = |web: &Object| {
        let annotations = web.pod_template().unwrap().metadata.as_ref().unwrap().annotations.clone().unwrap();
        annotations["apps.jit.si/files-checksum"].clone()
    };
    let (_, after) = web(&json!({ "domain": "m.org", "trustedProxies": ["10.2.0.0/16"] }));
    assert_ne!(checksum(&before), checksum(&after), "nginx reads the file only at startup");
}

#[test]
fn custom_mounts_replace_generated_nginx_files() {
    let files = |path: &str| {
        let (model, _) = web(&json!({ "domain": "m.org", "web": {
            "volumes": [{ "name": "mine", "configMap": { "name": "mine" } }],
            "volumeMounts": [{ "name": "mine", "mountPath": path }],
        } }));
        [file(&model, "real-ip.conf").is_some(), file(&model, "open-files.conf").is_some()]
    };
    assert_eq!(files("/extra"), [true, true]);
    for mine in ["/config", "/config/nginx-custom", "/config/nginx-custom/mine.conf", "/config/nginx/custom-meet.conf"]
    {
        assert_eq!(files(mine), [false, true], "{mine}");
    }
    assert_eq!(files("/etc/nginx/modules-enabled"), [true, false]);
}

#[test]
fn config_js_has_the_rejoin_script_and_names_no_shard() {
    let script = testkit::repository::read("deploy/shard/rejoin.js");
    for (custom, suffix) in [(json!({}), ""), (json!({"WEB_CONFIG_PREFIX": "// Ours"}), "// Ours")] {
        let variables = variables(&web(&json!({"domain": "m.org", "variables": custom})).1);
        assert_eq!(variables["WEB_CONFIG_PREFIX"], format!("{script}{suffix}"));
        assert_eq!(variables["DEPLOYMENTINFO_SHARD"].as_str().unwrap_or_default(), "");
    }
}
