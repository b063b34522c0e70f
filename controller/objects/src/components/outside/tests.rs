//! Tests of the Service for machines outside the cluster, and of the ports that it targets.

use serde_json::{Value, json};

use crate::{
    build::{signalling_revision, tests::*},
    model::{JitsiModel, ShardModel},
};

fn jitsi(outside: &Value) -> JitsiModel {
    jitsi_model(&from_spec(&json!({"domain": "m.org", "shards": 2, "existingSecret": "a", "outside": outside})))
}

fn shard(parent: &JitsiModel, name: &str) -> ShardModel {
    named_shard(name, parent.shard_spec(None), Some(parent))
}

#[test]
fn each_port_leads_to_the_prosody_of_one_shard() {
    let parent = jitsi(&json!({"from": ["10.20.3.4/16", "fd00::7"]}));
    let service = find(build_jitsi(&parent).all(), "Service", "meet-xmpp")["spec"].clone();
    let expected = json!({
        "type": "LoadBalancer", "externalTrafficPolicy": "Cluster", "allocateLoadBalancerNodePorts": false,
        "loadBalancerSourceRanges": ["10.20.0.0/16", "fd00::7/128"],
    });
    assert_contains(&service, &expected);
    for (name, expected) in [("meet-0", vec![5222]), ("meet-3", vec![5225]), ("meet-4", vec![]), ("meet-03", vec![])] {
        let objects = build_shard(&shard(&parent, name), None);
        objects.all().into_iter().for_each(assert_valid);
        assert!(objects.all().iter().all(|object| !object.name().ends_with("-xmpp")));
        assert_contains(&template(&objects.prosody)["metadata"]["labels"], &service["selector"]);
        let xmpp = container(&objects.prosody)["ports"][0].clone();
        assert_eq!(xmpp["containerPort"], 5222);
        let ports = list(&service["ports"]).iter().filter(|port| port["targetPort"] == xmpp["name"]);
        assert_eq!(ports.map(|port| port["port"].clone()).collect::<Vec<_>>(), expected, "{name}");

        let internal = find(objects.all(), "Service", &format!("{name}-prosody"));
        assert_contains(&internal["spec"]["ports"][0], &json!({"port": 5222, "targetPort": xmpp["name"]}));
        let policy = find(objects.all(), "NetworkPolicy", &format!("{name}-prosody"));
        let rules = list(&policy["spec"]["ingress"]).iter().filter(|rule| rule.to_string().contains("10.20.0.0/16"));
        assert_eq!(rules.map(|rule| rule["ports"][0]["port"].clone()).collect::<Vec<_>>(), [5222]);
    }
}

#[test]
fn standalone_shard_has_its_own_service_with_one_port() {
    let settings = json!({"type": "NodePort", "externalTrafficPolicy": "Local"});
    let spec = jitsi(&json!({"from": ["10.0.0.0/8"], "service": settings})).shard_spec(None);
    let objects = build_shard(&named_shard("alone", spec, None), None);
    let service = find(objects.all(), "Service", "alone-xmpp")["spec"].clone();
    assert_contains(&service, &json!({"externalTrafficPolicy": "Local", "loadBalancerSourceRanges": null}));
    assert_eq!(list(&service["ports"]).len(), 1);
    assert_eq!(service["ports"][0]["targetPort"], container(&objects.prosody)["ports"][0]["name"]);
}

#[test]
fn only_enabling_or_disabling_changes_the_signalling_revision() {
    let revision = |outside: Value, name| signalling_revision(&shard(&jitsi(&outside), name));
    let enabled = revision(json!({"from": ["10.0.0.0/8"]}), "meet-0");
    assert_ne!(revision(json!(null), "meet-0"), enabled);
    let other = json!({"from": ["10.1.0.0/16"], "ports": 3, "service": {"type": "ClusterIP"}});
    for name in ["meet-1", "meet-9", "custom"] {
        assert_eq!(revision(other.clone(), name), enabled, "{name}");
    }
}
