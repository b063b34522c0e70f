//! Tests of the bridges' pods, Services and preStop hook.

use std::fs;

use serde_json::{Value, json};

use crate::{
    build::{
        tests::{shell::Shell, *},
        *,
    },
    contains::contains,
};

fn instance(name: &str, port: Option<i32>) -> InstanceSettings {
    InstanceSettings { name: name.to_owned(), port, ..InstanceSettings::default() }
}

#[test]
fn bridge_is_a_bare_pod_that_may_exit() {
    let model = shard_model(&sample());
    let build_pod = |settled| json!(bridge(&model, &instance("jitsi-sample-0-jvb-0", Some(10_000)), settled));
    let revision = |text: &str| json!({"annotations": {"apps.jit.si/template-revision": text}});
    let owner = json!([{"uid": "7", "kind": "JitsiShard", "controller": true}]);
    let not_evictable = json!({"cluster-autoscaler.kubernetes.io/safe-to-evict": "false"});
    assert_contains(
        &build_pod(true),
        &json!({"metadata": {"ownerReferences": owner, "annotations": not_evictable}, "spec": {"restartPolicy": "OnFailure"}}),
    );
    assert_contains(&build_pod(true), &json!({"metadata": revision(&bridge_revision(&model))}));
    assert!(
        !contains(&build_pod(false)["metadata"], &revision(&bridge_revision(&model))),
        "an unsettled pod is outdated"
    );
}

#[test]
fn revision_depends_only_on_the_pod_template() {
    let revision_of = |spec: Value| bridge_revision(&shard_model(&from_spec(&spec)));
    let one = revision_of(json!({"domain": "m.org"}));
    assert_eq!(
        revision_of(json!({"domain": "m.org", "jvb": {"strategy": {"replicas": 7}}})),
        one,
        "the replica count is not part of the revision"
    );
    for jvb in [json!({"image": "x:1"}), json!({"exposure": "nodePort"}), json!({"ports": {"udp": 10_001}})] {
        assert_ne!(revision_of(json!({"domain": "m.org", "jvb": jvb})), one, "{jvb}");
    }
}

#[test]
fn media_reaches_each_bridge_at_its_own_port() {
    let model = |jvb: Value| shard_model(&from_spec(&json!({"domain": "m.org", "jvb": jvb})));
    let several = model(json!({"ports": {"perNode": 3}}));
    let pod = as_workload(&bridge(&several, &instance("meet-0-jvb-1", Some(10_002)), true));
    let port = json!({"name": "media", "containerPort": 10_002, "hostPort": 10_002, "protocol": "UDP"});
    assert_contains(&container(&pod), &json!({"ports": [port], "env": [{"name": "JVB_PORT", "value": "10002"}]}));
    let no_required_anti_affinity =
        json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": null}});
    assert_contains(&template(&pod), &json!({"spec": {"affinity": no_required_anti_affinity}}));
    let policy = find(&build_shard(&several, None).policies, "NetworkPolicy", "meet-0-jvb");
    let media = &policy["spec"]["ingress"][0]["ports"];
    assert_eq!(media, &json!([{"protocol": "UDP"}]), "a draining bridge keeps the port of an earlier spec");

    let node_port = model(json!({"exposure": "nodePort"}));
    let pod = as_workload(&bridge(&node_port, &instance("meet-0-jvb-1", Some(31_234)), true));
    assert_eq!(container(&pod)["ports"][0], json!({"name": "media", "containerPort": 31_234, "protocol": "UDP"}));
    // A bridge advertises a public address with the port that it listens on.
    let advertised = json!({"name": "JVB_ADVERTISE_IPS", "value": "$(ROOMPIN_HOST_IP)#31234"});
    assert_contains(&container(&pod), &json!({"env": [{"name": "JVB_PORT", "value": "31234"}, advertised]}));
    let env = container(&pod)["env"].clone();
    let at = |name: &str| list(&env).iter().position(|one| one["name"] == json!(name)).unwrap();
    assert!(at("ROOMPIN_HOST_IP") < at("JVB_ADVERTISE_IPS"), "a variable must precede references to it");
    let service = json!(bridge_service(&node_port, "meet-0-jvb-1"));
    assert_eq!(service["spec"]["externalTrafficPolicy"], json!("Local"));
    assert!(service["metadata"]["ownerReferences"][0]["controller"].is_null(), "the pod becomes the controlling owner");
    let known = model(json!({"exposure": "nodePort", "advertiseIPs": ["203.0.113.7", "203.0.113.8#1"]}));
    let pod = as_workload(&bridge(&known, &instance("meet-0-jvb-1", Some(31_234)), true));
    assert_eq!(variables(&pod)["JVB_ADVERTISE_IPS"], json!("203.0.113.7#31234,203.0.113.8#1"));
}

#[test]
fn address_for_turn_clients_is_not_mistaken_for_the_node_port() {
    for (addresses, expected) in [(json!([]), Some(31_234)), (json!(["203.0.113.8#1"]), None)] {
        let model = shard_model(&from_spec(&json!({
            "domain": "m.org", "jvb": {"exposure": "nodePort", "advertiseIPs": addresses},
            "turn": {"host": "turn.m.org", "server": {"tlsSecretName": "turn-tls"}},
        })));
        let pod = bridge(&model, &instance("meet-0-jvb-1", Some(31_234)), true);
        assert_eq!(advertised_port(&model.bridges, &pod), expected);
    }
}

#[test]
fn load_balancer_routes_a_separate_port_to_each_bridge() {
    let jvb =
        json!({"exposure": "loadBalancer", "service": {"annotations": {"a": "b"}, "loadBalancerClass": "x.org/nlb"}});
    let jitsi = from_spec(&json!({"domain": "m.org", "jvb": jvb}));
    let service = find(&build_jitsi(&jitsi_model(&jitsi)).services, "Service", "meet-jvb");
    assert!(service["metadata"]["ownerReferences"][0]["controller"].is_null(), "the Service must not be pruned");
    let spec = &service["spec"];
    assert_contains(
        &service,
        &json!({"metadata": {"annotations": {"a": "b"}}, "spec": {
        "type": "LoadBalancer", "loadBalancerClass": "x.org/nlb", "externalTrafficPolicy": "Cluster"}}),
    );

    let model = shard_model(&jitsi);
    assert!(
        build_shard(&model, None).services.iter().all(|one| one.name() != "meet-0-jvb"),
        "all shards share one Service"
    );
    let balancer =
        |ip: &str| BalancerAddress { ingress_hosts: vec!["lb.example.org".to_owned()], addresses: vec![ip.to_owned()] };
    let build_pod = |port| {
        bridge(
            &model,
            &InstanceSettings { balancer: balancer("203.0.113.7"), ..instance("meet-0-jvb-0", Some(port)) },
            true,
        )
    };
    let pods = [10_000, 10_003].map(build_pod);
    for (pod, port) in pods.iter().zip([10_000, 10_003]) {
        assert_eq!(balanced_port(pod), Some(port));
        let env = variables(&as_workload(pod));
        assert_eq!(env["JVB_ADVERTISE_IPS"], json!(format!("203.0.113.7#{port}")));
        assert_eq!(env["JVB_DISABLE_STUN"], json!("true"), "STUN would discover the egress address");
        // The pod has all labels of the selector, and the Service's port targets the name of the pod's port.
        assert_contains(&json!(pod.metadata.labels), &spec["selector"]);
        let open = json!(balancer_port(port));
        assert_eq!(open["targetPort"], container(&as_workload(pod))["ports"][0]["name"]);
    }
    assert_ne!(balancer_port(10_000).target_port, balancer_port(10_003).target_port);
    let annotations = pods[0].metadata.annotations.as_ref().unwrap();
    assert_eq!(
        annotations["apps.jit.si/load-balancer"], "203.0.113.7",
        "bridges are replaced when the address changes"
    );

    let standalone = named_shard("alone", jitsi_model(&jitsi).shard_spec(None), None);
    let own = build_shard(&standalone, None).services.last().unwrap().document();
    assert_eq!((&own["metadata"]["name"], &own["spec"]["type"]), (&json!("alone-jvb"), &json!("LoadBalancer")));
    assert_eq!(own["spec"]["selector"]["apps.jit.si/shard"], json!("alone"));
}

#[test]
fn daemon_sets_of_different_shards_use_different_ports() {
    let jvb = |ports: Value| json!({"strategy": {"type": "daemonset"}, "ports": ports});
    let port = |ports: Value, shard: &str| {
        let jitsi = jitsi_model(&from_spec(&json!({"domain": "m.org", "shards": 2, "jvb": jvb(ports)})));
        let model = named_shard(shard, jitsi.shard_spec(None), Some(&jitsi));
        let bridges = build_shard(&model, None).bridges.unwrap();
        (variables(&bridges)["JVB_PORT"].clone(), container(&bridges)["ports"][0]["hostPort"].clone())
    };
    assert_eq!(port(json!({"perNode": 2}), "meet-0"), (json!("10000"), json!(10_000)));
    assert_eq!(port(json!({"perNode": 2}), "meet-1"), (json!("10001"), json!(10_001)));
    assert_eq!(port(json!({}), "meet-1"), (json!("10000"), json!(10_000)), "firewalls may block other ports");
    let warned = |ports| {
        let jitsi = jitsi_model(&from_spec(&json!({"domain": "m.org", "shards": 2, "jvb": jvb(ports)})));
        jitsi.warnings.iter().any(|one| one.path == "spec.jvb.ports.perNode")
    };
    assert_eq!(
        (warned(json!({"perNode": 2})), warned(json!({"perNode": 3}))),
        (true, false),
        "an upgrade needs one more port"
    );
}

#[test]
fn shared_bridge_connects_to_all_shards() {
    let shared = json!({"domain": "m.org", "existingSecret": "all", "jvb": {"shared": true}});
    let model = shard_model(&from_spec(&shared));
    let serves = vec!["meet-1".to_owned(), "meet-2".to_owned()];
    let pod = bridge(&model, &InstanceSettings { serves, ..instance("meet-0-jvb-0", None) }, true);
    assert_eq!(variables(&as_workload(&pod))["XMPP_SERVER"], json!("meet-0-prosody,meet-1-prosody,meet-2-prosody"));
    assert_eq!(pod.metadata.annotations.unwrap()["apps.jit.si/serves"], "meet-1,meet-2");
    let policy = find(&build_shard(&model, None).policies, "NetworkPolicy", "meet-0-prosody");
    let labels = &policy["spec"]["ingress"][0]["from"][1]["podSelector"]["matchLabels"];
    assert_eq!(labels, &json!({"apps.jit.si/jitsi": "meet", "app.kubernetes.io/component": "jvb"}));
}

#[test]
fn brewery_address_ends_with_the_pod_name() {
    let model = shard_model(&sample());
    let address = brewery_address(&model, "jitsi-sample-0-jvb-3");
    assert_eq!(address, "jvbbrewery@internal-muc.hack.liiib.re/jitsi-sample-0-jvb-3");
}

/// Runs the preStop hook of a bridge with default settings. Each poll gets the next response, which consists of curl's
/// exit code and output. Returns how often the hook slept, and whether it requested the shutdown.
fn run_bridge_hook(responses: &[&str]) -> (usize, bool) {
    let pod = bridges(&shard_model(&from_spec(&json!({"domain": "m.org"}))));
    let hook = container(&pod)["lifecycle"]["preStop"]["exec"]["command"][2].as_str().unwrap().to_owned();
    let shell = Shell::new("0");
    fs::write(shell.path("responses"), responses.join("\n") + "\n7\n").unwrap();
    let curl = r#"echo "$*" >> "$HERE/calls"
        case "$*" in *POST*) exit 0 ;; esac
        read -r code body < "$HERE/responses"
        sed -i 1d "$HERE/responses"
        echo "$body"
        exit "$code""#;
    fs::write(shell.path("curl"), curl).unwrap();
    assert!(shell.run(&hook, &[]));
    let calls = shell.lines("calls");
    assert!(calls[0].ends_with("/colibri/drain/enable"), "{calls:?}");
    (shell.lines("slept").len(), calls.iter().any(|call| call.ends_with("/colibri/shutdown")))
}

// Uses real processes.
#[test]
fn bridge_hook_waits_for_calls_but_not_for_a_deleted_shard() {
    let busy = r#"0 {"local_endpoints": 10, "shutting_down": false, "muc_clients_connected": 1}"#;
    let empty = r#"0 {"local_endpoints":0,"shutting_down":false,"muc_clients_connected":1}"#;
    let done = r#"0 {"local_endpoints":0,"shutting_down":true,"muc_clients_connected":1}"#;
    let orphaned = r#"0 {"local_endpoints":2,"shutting_down":false,"muc_clients_connected":0}"#;
    assert_eq!(run_bridge_hook(&[busy, "28", "52", busy]), (4, false), "timeouts do not end the wait");
    assert_eq!(run_bridge_hook(&[busy, empty, done, busy]), (2, true));
    assert_eq!(run_bridge_hook(&["0 Not Found"; 20]), (20, true), "without statistics it waits for the exit");
    assert_eq!(run_bridge_hook(&[orphaned; 20]), (15, false));
    let reconnects = [[orphaned; 10], [busy; 10], [orphaned; 10]].concat();
    assert_eq!(run_bridge_hook(&reconnects), (30, false));
}

#[test]
fn every_bridge_has_a_stop_hook_by_default() {
    let model = |kind: &str| {
        shard_model(&from_spec(&json!({"domain": "m.org", "jvb": {
            "gracefulShutdownTimeout": "2h", "strategy": {"type": kind, "replicas": 3},
        }})))
    };
    for kind in ["static", "autoscaled", "daemonset"] {
        let model = model(kind);
        assert_eq!(build_shard(&model, None).bridges.is_some(), kind == "daemonset", "other strategies use bare pods");
        let pod = template(&bridges(&model));
        assert_eq!(pod["spec"]["terminationGracePeriodSeconds"], json!(2 * 3600 + 120));
        let command = pod["spec"]["containers"][0]["lifecycle"]["preStop"]["exec"]["command"][2].as_str().unwrap();
        assert!(command.contains(r#"{"graceful-shutdown":"true"}"#) && command.contains("drain/enable"), "{command}");
    }
}

#[test]
fn autoscaled_bridge_reports_its_packet_rate_relative_to_its_cores() {
    let custom = json!([{"name": "mine", "mountPath": "/config/custom-jvb.conf", "subPath": "jvb.conf"}]);
    let volumes = json!([{"name": "mine", "configMap": {"name": "mine"}}]);

    let option = "-Dvideobridge.load-management.load-measurements.packet-rate.load-threshold";

    for (mut jvb, threshold) in [
        (json!({}), Some(50_000)),
        (json!({"resources": {"requests": {"cpu": "8"}}}), Some(160_000)),
        (json!({"resources": {"requests": {"cpu": "500m"}, "limits": {"cpu": "1500m"}}}), Some(30_000)),
        (json!({"env": [{"name": "_JAVA_OPTIONS", "value": format!("-Xss1m {option}=90000")}]}), Some(90_000)),
        (json!({"volumeMounts": custom, "volumes": volumes}), None),
    ] {
        jvb["strategy"] = json!({"type": "autoscaled", "maxReplicas": 3});
        let model = shard_model(&from_spec(&json!({"domain": "m.org", "jvb": jvb})));
        let pod = json!(bridge(&model, &instance("meet-0-jvb-0", None), true)).to_string();

        assert_eq!(pod.contains("load-measurement=packet-rate"), threshold.is_some(), "{jvb}");
        assert!(threshold.is_none_or(|threshold| pod.contains(&format!("load-threshold={threshold} "))), "{jvb}");
    }
}
