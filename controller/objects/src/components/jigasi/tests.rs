use std::fs;

use controller_api::Jitsi;
use k8s_openapi::api::core::v1::EnvVar;
use serde_json::{Value, json};

use crate::{
    build::{
        InstanceSettings, jigasi_pod,
        tests::{shell::Shell, *},
    },
    components,
    model::ShardModel,
    resources::env,
};

#[test]
fn init_container_has_the_settings_of_the_main_container() {
    let model =
        shard_model(&from_spec(&json!({"domain": "m.org", "jigasi": {"enabled": true, "sipSecret": {"name": "sip"}}})));
    let mut pod = json!(jigasi_pod(&model, model.gateways.as_ref().unwrap(), &InstanceSettings::default(), true));
    // The init container runs no Java, and carries no calls.
    pod["spec"]["containers"][0]["resources"]["requests"].as_object_mut().unwrap().remove("ephemeral-storage");
    pod["spec"]["containers"][0]["env"].as_array_mut().unwrap().retain(|variable| variable["name"] != "_JAVA_OPTIONS");

    let (main, init) = (&pod["spec"]["containers"][0], &pod["spec"]["initContainers"][0]);
    for field in ["image", "env", "envFrom", "resources", "securityContext"] {
        assert_eq!(init[field], main[field], "{field}");
    }
}

/// Returns the script at this JSON pointer in Jigasi's pod, with `localhost` as Prosody's host name.
fn jigasi_script(path: &str) -> String {
    let spec = json!({"domain": "m.org", "jigasi": {"enabled": true, "sipSecret": {"name": "sip"}}});
    let model = shard_model(&from_spec(&spec));
    let pod = jigasi_pod(&model, model.gateways.as_ref().unwrap(), &InstanceSettings::default(), true);
    let pod = serde_json::to_value(pod).unwrap();
    let script = pod.pointer(path).unwrap().as_str().unwrap();
    assert!(script.contains("meet-0-prosody|"), "{script}");
    script.replace("meet-0-prosody", "localhost")
}

// Uses real processes.
#[test]
fn init_container_waits_until_prosody_accepts_connections() {
    let script = jigasi_script("/spec/initContainers/0/command/2");
    let listener = std::net::TcpListener::bind("localhost:0").unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let local_prosody = [("XMPP_SERVER", "localhost"), ("XMPP_PORT", port.as_str())];
    let shell = Shell::new("0");
    assert!(shell.run(&script, &local_prosody));
    assert_eq!(shell.lines("slept").len(), 0, "Prosody is listening");

    // A socket that is bound but does not listen refuses connections. Closing the listener would not be enough, because
    // a process that another test has forked keeps it open until exec.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let port = closed.local_addr().unwrap().port().to_string();
    let local_prosody = [("XMPP_SERVER", "localhost"), ("XMPP_PORT", port.as_str())];
    // The third sleep ends the script.
    fs::write(shell.path("sleep"), "echo x >> \"$HERE/slept\"\n[ \"$(wc -l < \"$HERE/slept\")\" -lt 3 ] || exit 9\n")
        .unwrap();
    assert!(!shell.run(&script.replace("sleep 2", "sleep 2 || exit 1"), &local_prosody));
    assert_eq!(shell.lines("slept").len(), 3, "Prosody is not listening");
    assert!(
        shell.run(&script, &[("XMPP_SERVER", "elsewhere.org"), ("XMPP_PORT", &port)]),
        "an external Prosody is not awaited"
    );
}

/// Jigasi gives up if its first connection or login is refused.
// Uses real processes.
#[test]
fn liveness_probe_fails_when_disconnected_without_calls() {
    let script = jigasi_script("/spec/containers/0/livenessProbe/exec/command/2");
    let shell = Shell::new("0");
    let script = script.replace("/proc/net/", &format!("{}/", shell.directory.path().display()));
    let is_live = |port: &str, state: &str, calls: u32| {
        // The format of `/proc/net/tcp`: index, local address, remote address, state.
        let line = format!("   1: 0A000001:1466 0A000002:{port} {state} 00000000:00000000 00:00000000\n");
        fs::write(shell.path("tcp6"), line).unwrap();
        fs::write(shell.path("curl"), format!("echo '{{\"threads\":9,\"conferences\":{calls},\"participants\":3}}'\n"))
            .unwrap();
        shell.run(&script, &[("XMPP_SERVER", "localhost")])
    };
    assert!(is_live("1466", "01", 0), "connected to port 5222");
    assert!(!is_live("1466", "06", 0), "the connection is closed");
    assert!(!is_live("01BB", "01", 0), "connected to a different port");
    assert!(is_live("01BB", "01", 2), "calls are in progress");
    assert!(is_live("1466", "06", 10));
    fs::write(shell.path("curl"), "exit 28\n").unwrap();
    assert!(!shell.run(&script, &[("XMPP_SERVER", "localhost")]), "Jigasi does not respond");
    assert!(
        shell.run(&script, &[("XMPP_SERVER", "elsewhere.org,other.org:5223")]),
        "an external Prosody is not checked"
    );
}

const PROXY_URL: &str = "http://meet-proxy{subdomain}/http-bind?room={roomName}&roompin=gateway";

/// Returns the Jitsi of the example in the manual, with these fields added or replaced.
fn with_jigasi(fields: &Value) -> Jitsi {
    let mut spec = json!({"domain": "m.org", "shards": 2, "jigasi": {"enabled": true, "sipSecret": {"name": "sip"}}});
    spec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    from_spec(&spec)
}

fn jigasi_variable(model: &ShardModel, name: &str) -> Option<EnvVar> {
    let pod = jigasi_pod(model, model.gateways.as_ref().unwrap(), &InstanceSettings::default(), true);
    pod.spec.unwrap().containers.remove(0).env.unwrap().into_iter().find(|variable| variable.name == name)
}

/// Returns the URL in the shared environment, and whether outgoing calls have their own.
fn urls(jitsi: &Jitsi) -> (Option<String>, bool) {
    let model = shard_model(jitsi);
    let properties = jigasi_variable(&model, "JIGASI_CONFIGURATION").unwrap().value.unwrap();
    let dial_out = ".jabber.acc-0.BOSH_URL_PATTERN=http://meet-0-web{subdomain}/http-bind?room={roomName}";

    (components::wire(&model).shared_env.remove("BOSH_URL_PATTERN"), properties.contains(dial_out))
}

#[test]
fn incoming_calls_join_through_the_proxies_and_outgoing_calls_on_their_own_shard() {
    let routes = json!([{"path": "/*/room-size", "allow": "10.0.0.0/8"}, {"host": "a.org", "respond": 403}]);
    let harmless = json!({"front": {"redirect_https": "off"}, "routes": routes});

    for fields in [json!({}), json!({"variables": {"BOSH_URL_PATTERN": ""}}), json!({"proxy": {"config": harmless}})] {
        assert_eq!(urls(&with_jigasi(&fields)), (Some(PROXY_URL.to_owned()), true), "{fields}");
    }
}

#[test]
fn custom_url_and_transcriber_are_left_alone() {
    let custom = with_jigasi(&json!({"variables": {"BOSH_URL_PATTERN": "https://a"}, "proxy": {"enabled": false}}));
    assert_eq!(urls(&custom), (Some("https://a".to_owned()), false));
    assert_eq!(jitsi_model(&custom).warnings, []);

    let transcriber = with_jigasi(&json!({"variables": {"JIGASI_MODE": "transcriber"}}));
    assert_eq!(jitsi_model(&transcriber).template, transcriber.spec.template);
}

#[test]
fn custom_url_that_follows_rooms_needs_the_mark() {
    for (query, warnings) in [("", 1), ("&roompin=gateways", 1), ("&roompin=gateway", 0)] {
        let url = format!("https://a/http-bind?room={{roomName}}{query}");
        let model = jitsi_model(&with_jigasi(&json!({"variables": {"BOSH_URL_PATTERN": url}})));

        let asks_for_mark = model.warnings.iter().filter(|one| one.advice.ends_with("append '&roompin=gateway'"));
        assert_eq!(asks_for_mark.count(), warnings, "{url}");
    }
}

#[test]
fn unsuitable_proxies_cause_a_warning_and_change_no_shard() {
    for (proxy, reason) in [
        (json!({"enabled": false}), "'proxy.enabled' is false"),
        (json!({"config": {"front": {"redirect_https": true}}}), "requires HTTPS"),
        (json!({"config": {"front": {"accept_proxy": ["[::]:8080"]}}}), "PROXY protocol"),
        (json!({"config": {"routes": [{"allow": "192.0.2.0/24"}]}}), "a route"),
        (json!({"config": {"routes": [{"path": ["/*/http-bind"], "allow": "192.0.2.0/24"}]}}), "a route"),
        (json!({"config": {"shard_module": "off"}}), "shard module"),
    ] {
        let jitsi = with_jigasi(&json!({"proxy": proxy}));
        let model = jitsi_model(&jitsi);

        let warning = model.warnings.iter().find(|one| one.path == "spec.variables.BOSH_URL_PATTERN").unwrap();
        assert!(warning.advice.contains(reason), "{warning}");
        assert_eq!(model.template, jitsi.spec.template);
    }
}

#[test]
fn jigasi_and_the_prosody_of_another_shard_read_the_same_password() {
    const PASSWORD: &str = "JIGASI_XMPP_PASSWORD";

    for (fields, secret) in [(json!({}), "meet-jigasi-password"), (json!({"existingSecret": "own"}), "own")] {
        let jitsi = jitsi_model(&with_jigasi(&fields));
        let [first, second] = ["meet-0", "meet-1"].map(|name| named_shard(name, jitsi.shard_spec(None), Some(&jitsi)));
        let expected = env::secret(PASSWORD, secret, PASSWORD);

        assert_eq!(jigasi_variable(&first, PASSWORD).as_ref(), Some(&expected));

        let prosody = components::prosody::objects::template(&components::wire(&second), false);
        let variables = prosody.spec.unwrap().containers.remove(0).env.unwrap();
        assert_eq!(variables.into_iter().filter(|one| one.name == PASSWORD).collect::<Vec<_>>(), [expected]);

        let is_generated = build_jitsi(&jitsi).all().iter().any(|object| object.name() == "meet-jigasi-password");
        assert_eq!(is_generated, secret != "own");
    }
}
