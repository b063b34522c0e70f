//! Rules that span several components. `tests/controller/accepted.rs` checks the pod security standard against an API
//! server.

use super::{shell::Shell, *};

#[test]
fn budgets_block_eviction_while_a_shard_is_in_use() {
    let model = shard_model(&sample());
    let budget = |in_use: bool| {
        let input = ShardInput { model: &model, secrets: &secrets(), state: None, in_use, kinds: Kinds::default() };
        let budgets = shard(input).policies.into_iter().filter(|object| object.kind() == "PodDisruptionBudget");
        let specs: Vec<_> = budgets.map(|object| object.document()["spec"].clone()).collect();
        // For bare pods, Kubernetes supports only an absolute `minAvailable`.
        let protected = json!({"matchLabels": {"apps.jit.si/protected": "true"}});
        assert_contains(&specs[3], &json!({"minAvailable": i32::MAX, "selector": protected}));
        json!(specs[..3].iter().map(|spec| [&spec["maxUnavailable"], &spec["minAvailable"]]).collect::<Vec<_>>())
    };
    assert_eq!(budget(true), json!([[0, null], [0, null], [null, 1]]), "prosody, jicofo, web");
    assert_eq!(budget(false), json!([[1, null], [1, null], [1, null]]));
}

#[test]
fn unsupported_kinds_are_not_built() {
    let model = shard_model(&maximal());
    let parent = jitsi_model(&maximal());
    let unknown = |kind: &str| kind == "PodMonitor" || kind == "HTTPRoute";
    let count = |kinds: Kinds| {
        let input = ShardInput { model: &model, secrets: &secrets(), state: None, in_use: true, kinds };
        let shard = shard(input);
        let edge = jitsi(JitsiInput { model: &parent, secrets: &jitsi_secrets(), kinds });
        shard.all().into_iter().chain(edge.all()).filter(|object| unknown(&object.kind())).count()
    };
    assert_eq!(count(Kinds::default()), 0);
    assert_eq!(count(ALL_KINDS), 3 + 1 + 1, "prosody, jicofo, jvb; proxies; the route");
}

#[test]
fn no_probe_restarts_a_pod_that_carries_calls() {
    let spec = json!({"domain": "m.org", "jigasi": {"enabled": true, "sipSecret": {"name": "sip"}}, "jibri": {"enabled": true}});
    let model = shard_model(&from_spec(&spec));
    let instance = InstanceSettings { name: "x".to_owned(), ..InstanceSettings::default() };
    let recorder = recorder(&model, GroupKind::Jibri, &RecorderSettings { name: "x", ..RecorderSettings::default() });
    let jigasi = jigasi_pod(&model, model.gateways.as_ref().unwrap(), &instance, true);
    for pod in [bridge(&model, &instance, true), jigasi, recorder.unwrap()] {
        let pod = as_workload(&pod);
        let container = container(&pod);
        // Only Jigasi has a liveness probe. The probe always succeeds while there are calls, which Jigasi's own tests
        // check.
        let probed = container["name"] == json!("jigasi");
        assert_eq!(!container["livenessProbe"].is_null(), probed, "{}", container["name"]);
        assert_ne!(container["readinessProbe"], Value::Null, "{}", container["name"]);
        assert_ne!(container["startupProbe"], Value::Null, "{}", container["name"]);
    }
}

/// The last call can take hours to end. Of the thousands of polls in that time, any may time out or fail.
// Uses real processes.
#[test]
fn jigasi_hook_waits_until_the_process_has_exited() {
    let spec = from_spec(&json!({"domain": "m.org", "jigasi": {"enabled": true, "sipSecret": {"name": "sip"}}}));
    let model = shard_model(&spec);
    let instance = InstanceSettings { name: "x".to_owned(), ..InstanceSettings::default() };
    let jigasi = as_workload(&jigasi_pod(&model, model.gateways.as_ref().unwrap(), &instance, true));
    let hook = container(&jigasi)["lifecycle"]["preStop"]["exec"]["command"][2].as_str().unwrap().to_owned();
    // curl's exit codes: success, timeout, HTTP error, empty reply, success, connection refused.
    let shell = Shell::new("0 28 22 52 0 7");
    shell.run(&hook, &[]);
    assert_eq!(shell.lines("slept").len(), 5, "{hook}");
    assert!(shell.lines("calls")[0].contains("POST"), "the shutdown request comes first: {hook}");
}
