//! Tests of the visitor nodes' objects, and of the rule against deployments that require a login.

use controller_api::Jitsi;
use serde_json::{Value, json};

use crate::{
    build::{Object, ShardObjects, signalling_revision, tests::*},
    validate::{self, Defaults},
};

fn with_visitors(extra: &Value) -> Jitsi {
    let mut spec = json!({"domain": "m.org", "visitors": {"nodes": 2, "after": 20, "perNode": 500}});
    spec.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
    from_spec(&spec)
}

fn built(extra: &Value) -> ShardObjects {
    build_shard(&shard_model(&with_visitors(extra)), None)
}

#[test]
fn each_server_gets_its_own_variables() {
    let shard = built(&json!({
        "variables": {"XMPP_DOMAIN": "xmpp.org"}, "accounts": {"secretName": "users", "guests": true},
        "turn": {"host": "turn.org", "secret": {"name": "turn", "key": "k"}}, "prosody": {"image": "own/prosody:1"},
    }));
    let shared = json!({
        "ENABLE_VISITORS": "1", "VISITORS_XMPP_AUTH_DOMAIN": "auth.xmpp.org", "PROSODY_S2S_LIMIT": "512kb/s",
        "VISITORS_XMPP_SERVER": null,
    });
    assert_contains(&shard.env.document()["data"], &shared);
    let servers = |port| [0, 1].map(|node| format!("meet-0-visitors-{node}.video.svc.cluster.local:{port}")).join(",");
    let jicofo = json!({
        "VISITORS_XMPP_SERVER": servers(5222), "VISITORS_MAX_PARTICIPANTS": "20",
        "VISITORS_MAX_VISITORS_PER_NODE": "500",
    });
    assert_contains(&json!(variables(&shard.jicofo)), &jicofo);
    assert_eq!(variables(&shard.prosody)["VISITORS_XMPP_SERVER"], servers(5269));

    let node = shard.others.iter().find(|object| object.name() == "meet-0-visitors-1").unwrap();
    let password = |key| json!({"secretKeyRef": {"name": "meet-0-secrets", "key": key}});
    let expected = json!({
        "PROSODY_MODE": "visitors", "PROSODY_VISITOR_INDEX": "1", "VISITORS_MAX_VISITORS_PER_NODE": "1020",
        "XMPP_SERVER": "meet-0-prosody.video.svc.cluster.local", "TURN_HOST": "turn.org",
        "TURN_CREDENTIALS": {"secretKeyRef": {"name": "turn"}},
        "JICOFO_AUTH_PASSWORD": password("JICOFO_AUTH_PASSWORD"), "JVB_AUTH_PASSWORD": password("JVB_AUTH_PASSWORD"),
        "VISITORS_XMPP_SERVER": null, "XMPP_INTERNAL_MUC_MODULES": null,
    });
    assert_contains(&json!(variables(node)), &expected);
    assert!(!template(node).to_string().contains("accounts"), "a node has no accounts");
    assert_eq!(container(node)["image"], "own/prosody:1");
}

#[test]
fn callers_are_never_redirected() {
    let objects = all_objects(&with_visitors(&json!({"jigasi": {"enabled": true, "sipSecret": {"name": "sip"}}})));
    let jigasi = objects.iter().find(|object| object.name() == "meet-0-jigasi-0").unwrap();
    assert_eq!(variables(jigasi)["ENABLE_VISITORS"], "0");
}

#[test]
fn each_port_admits_only_its_clients() {
    let shard = built(&json!({"metrics": true}));
    let clients = |policy: &str, port: i32| {
        let policy = find(shard.all(), "NetworkPolicy", policy);
        let rule = list(&policy["spec"]["ingress"]).iter().find(|rule| rule["ports"][0]["port"] == port).unwrap();
        let labels = list(&rule["from"]).iter().map(|peer| &peer["podSelector"]["matchLabels"]);
        let name = |labels: &Value| {
            labels.get("app.kubernetes.io/component").unwrap_or(&labels["app.kubernetes.io/name"]).clone()
        };
        labels.map(name).collect::<Value>()
    };
    assert_eq!(clients("meet-0-visitors", 5222), json!(["jicofo"]));
    assert_eq!(clients("meet-0-visitors", 5269), json!(["prosody"]));
    assert_eq!(clients("meet-0-visitors", 5280), json!(["web", "prometheus"]));
    assert_eq!(clients("meet-0-prosody", 5269), json!(["visitors"]));
    assert_eq!(clients("meet-0-prosody", 5222), json!(["jicofo", "jvb"]));

    let s2s = json!([{"name": "s2s", "port": 5269, "targetPort": "s2s"}]);
    assert_contains(&find(shard.all(), "Service", "meet-0-prosody")["spec"]["ports"], &s2s);
    let service = json!({"selector": {"apps.jit.si/visitor-node": "1", "apps.jit.si/shard": "meet-0"}, "ports": s2s});
    assert_contains(&find(shard.all(), "Service", "meet-0-visitors-1")["spec"], &service);
    assert_eq!(find(shard.all(), "PodDisruptionBudget", "meet-0-visitors")["spec"]["maxUnavailable"], 0);
    assert_eq!(find(shard.all(), "PodMonitor", "meet-0-visitors")["spec"]["podMetricsEndpoints"][0]["port"], "http");
}

#[test]
fn nginx_file_lists_the_nodes_and_stays_beside_custom_files() {
    let mount = json!({"name": "mine", "mountPath": "/config/nginx-custom/mine.conf", "subPath": "mine.conf"});
    let shard = built(&json!({"web": {"volumes": [{"name": "mine"}], "volumeMounts": [mount]}}));
    let ours = json!([{"mountPath": "/config/nginx-custom/visitors.conf", "subPath": "visitors.conf"}]);
    assert_contains(&container(&shard.web)["volumeMounts"], &ours);
    let text = shard.nginx.document()["data"]["visitors.conf"].as_str().unwrap().to_owned();
    assert!(text.contains(r#""^v(0|1)$""#), "{text}");
    assert!(text.contains("http://meet-0-visitors-${roompin_node}.video.svc.cluster.local:5280/"), "{text}");
}

#[test]
fn signalling_revision_depends_on_every_setting_but_not_on_the_shard() {
    let revision = |visitors: Value, ordinal| {
        let parent = jitsi_model(&with_visitors(&json!({"visitors": visitors})));
        signalling_revision(&named_shard(&parent.shard_name(ordinal), parent.shard_spec(None), Some(&parent)))
    };
    let default = revision(json!({}), 0);
    assert_eq!(revision(json!({}), 17), default);
    for other in [json!(null), json!({"nodes": 2}), json!({"after": 9}), json!({"perNode": 9}), json!({"image": "a"})] {
        assert_ne!(revision(other.clone(), 0), default, "{other}");
    }
}

#[test]
fn names_fit_for_every_length_of_the_shard_name() {
    let spec = jitsi_model(&with_visitors(&json!({"visitors": {"nodes": 32}}))).shard_spec(None);
    for length in [40, 41, 44] {
        let shard = build_shard(&named_shard(&"x".repeat(length), spec.clone(), None), None);
        shard.all().into_iter().for_each(assert_valid);
        let names: std::collections::BTreeSet<_> = shard.others.iter().map(Object::name).collect();
        assert_eq!(names.len(), 32);
    }
}

#[test]
fn visitors_are_rejected_wherever_only_authenticated_users_may_join() {
    let jwt = |field: &str| json!({"appId": "a", "asapKeyServer": "https://keys.org", field: true});
    let env = |name: &str, value: &str| json!({"env": [{"name": name, "value": value}]});
    let hidden =
        |name: &str| json!({"env": [{"name": name, "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}]});
    let overlay = json!({"spec": {"containers": [{"name": "prosody", "env": env("ENABLE_AUTH", "1")["env"]}]}});
    let with_source = |mut pod: Value| {
        pod["envFrom"] = json!([{"secretRef": {"name": "a"}}]);
        pod
    };
    let login = json!({"ENABLE_AUTH": "true"});
    let guests = json!({"ENABLE_AUTH": "1", "ENABLE_GUESTS": "1"});
    for (is_accepted, extra) in [
        (true, json!({})),
        (true, json!({"jwt": jwt("guests")})),
        (true, json!({"jwt": jwt("allowEmpty")})),
        (true, json!({"variables": guests})),
        (true, json!({"variables": {"ENABLE_AUTH": "false"}})),
        (false, json!({"jwt": {"appId": "a", "asapKeyServer": "https://keys.org"}})),
        (false, json!({"jwt": jwt("guests"), "variables": {"ENABLE_GUESTS": "0"}})),
        (false, json!({"jwt": jwt("allowEmpty"), "variables": {"PROSODY_AUTH_TYPE": "ldap"}})),
        (false, json!({"variables": login})),
        (false, json!({"variables": {"ENABLE_AUTH": "1", "AUTH_TYPE": "ldap", "JWT_ALLOW_EMPTY": "1"}})),
        (false, json!({"variables": guests, "prosody": env("PROSODY_GUEST_AUTH_TYPE", "token")})),
        (false, json!({"variables": guests, "prosody": env("ENABLE_GUESTS", "0")})),
        (false, json!({"variables": guests, "prosody": hidden("ENABLE_GUESTS")})),
        (false, json!({"variables": login, "web": env("ENABLE_GUESTS", "1")})),
        (false, json!({"prosody": env("ENABLE_AUTH", "1")})),
        (false, json!({"prosody": hidden("ENABLE_AUTH")})),
        (true, json!({"prosody": with_source(env("ENABLE_AUTH", "0"))})),
        (true, json!({"jwt": jwt("guests"), "prosody": with_source(env("ENABLE_GUESTS", "1"))})),
        (false, json!({"jwt": jwt("guests"), "prosody": with_source(json!({}))})),
        (false, json!({"prosody": with_source(json!({}))})),
        (false, json!({"podTemplate": overlay})),
        (false, json!({"jicofo": env("ENABLE_AUTH", "1")})),
        (false, json!({"visitors": env("ENABLE_AUTH", "1")})),
    ] {
        match validate::jitsi(&with_visitors(&extra), &Defaults::default(), None) {
            Ok(_) => assert!(is_accepted, "{extra}"),
            Err(error) => assert!(!is_accepted && error.to_string().contains("nodes check none"), "{extra}: {error}"),
        }
    }
}
