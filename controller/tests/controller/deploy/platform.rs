//! Tests of what the chart offers a cluster's operators: CRDs, Roles, NetworkPolicies, alerts and the common values.

use testkit::{NoCluster, repository::file};

use super::{chart::template, *};

/// Renders the proxies alone in the namespace `jitsi`. `proxy` has their further values, and `others` further lines.
fn proxies(proxy: &str, others: &str) -> Vec<Value> {
    let values =
        format!("controller: {{enabled: false}}\nproxy: {{enabled: true, existingSecret: a, {proxy}}}\n{others}");
    template(&values, &["front", "--namespace", "jitsi"]).unwrap()
}

/// Returns the rules of a part's NetworkPolicy, as a map from each port to its peers. `null` admits anyone.
fn admitted(objects: &[Value], component: &str) -> Option<Value> {
    let is_for_part =
        |policy: &&Value| policy["spec"]["podSelector"]["matchLabels"]["app.kubernetes.io/component"] == component;
    let policy = of_kind(objects, "NetworkPolicy").into_iter().find(is_for_part)?;

    let mut peers = json!({});
    for rule in policy["spec"]["ingress"].as_array().unwrap() {
        for port in rule["ports"].as_array().unwrap() {
            peers[format!("{}/{}", port["port"], port["protocol"].as_str().unwrap())] = rule["from"].clone();
        }
    }
    Some(peers)
}

#[test]
fn crds_come_only_with_the_controller() {
    for (values, expected) in [
        ("{}", 2),
        ("{controller: {enabled: false}, proxy: {enabled: true, existingSecret: a}}", 0),
        ("{controller: {enabled: false}, machines: {enabled: true, name: a}}", 0),
    ] {
        let objects = template(values, &["--include-crds"]).unwrap();
        let is_cluster_scoped = |object: &&Value| CLUSTER_SCOPED.contains(&object["kind"].as_str().unwrap());

        assert_eq!(of_kind(&objects, "CustomResourceDefinition").len(), expected, "{values}");
        assert_eq!(objects.iter().find(is_cluster_scoped).is_some(), expected > 0, "{values}");
    }

    let error = template("{controller: {enabled: false}, jitsi: {enabled: true, domain: a, spec: {jwtt: {}}}}", &[]);
    assert!(error.unwrap_err().contains("jitsi.spec.jwtt"), "the spec is checked without the CRDs");
}

#[test]
fn helm_prints_the_crds_for_kubectl() {
    let no_cluster = NoCluster::default();
    let mut helm = no_cluster.command(file("target/helm-cli/bin/helm"));
    let output = helm.args(["show", "crds"]).arg(file("deploy/helm/roompin")).output().unwrap();

    assert!(render::documents(&String::from_utf8(output.stdout).unwrap()) == roompin_crds());
}

#[test]
fn proxies_may_read_only_what_they_watch_in_each_namespace() {
    let config = "config: {
        shards: {kubernetes: [
            {selector: a}, {namespace: east, pod_label: shard}, {namespace: east}, {namespace: 20261226},
            {namespace: far, kubeconfig: far.yaml}]},
        media: {bridges: {kubernetes: [{namespace: bridges}]}, peers: {selector: a, namespace: routers}}}";
    let objects = proxies(config, "");

    let mut readable = json!({});
    for (role, binding) in of_kind(&objects, "Role").into_iter().zip(of_kind(&objects, "RoleBinding")) {
        assert_eq!(binding["metadata"], role["metadata"]);
        assert_eq!(binding["roleRef"]["name"], role["metadata"]["name"]);
        assert_eq!(
            binding["subjects"],
            json!([{"kind": "ServiceAccount", "name": "front-proxy", "namespace": "jitsi"}])
        );

        let resources = role["rules"].as_array().unwrap().iter().flat_map(|rule| rule["resources"].as_array().unwrap());
        readable[role["metadata"]["namespace"].as_str().unwrap_or("jitsi")] = resources.cloned().collect();
    }
    let expected = json!({
        "jitsi": ["services", "endpointslices"],
        "east": ["services", "pods", "endpointslices"],
        "20261226": ["services", "endpointslices"],
        "bridges": ["pods"],
        "routers": ["pods"],
    });
    assert_eq!(readable, expected);

    for (proxy, roles) in [("", 1), ("createRoles: false", 0), ("config: {shards: {dns: [{srv: a.org}]}}", 0)] {
        assert_eq!(of_kind(&proxies(proxy, ""), "Role").len(), roles, "{proxy}");
    }
}

#[test]
fn proxies_admit_each_client_only_to_its_ports() {
    let label = json!({"matchLabels": {"app.kubernetes.io/name": "prometheus"}});
    let prometheus = json!([{"namespaceSelector": {}, "podSelector": label}]);
    let objects = proxies("", "");
    let replicas = json!([{"podSelector": of_kind(&objects, "StatefulSet")[0]["spec"]["selector"]}]);
    let default = json!({"8080/TCP": null, "9090/TCP": prometheus, "7946/TCP": replicas});
    assert_eq!(admitted(&objects, "proxy").unwrap(), default);

    // `helm upgrade --reuse-values` from an earlier chart leaves out the defaults in the same way.
    assert_eq!(admitted(&proxies("", "networkPolicy: null"), "proxy").unwrap(), default);
    assert_eq!(admitted(&proxies("config: {tls: off, media: off, haproxy: off}", ""), "proxy").unwrap(), default);
    assert_eq!(admitted(&proxies("", "networkPolicy: {enabled: false}"), "proxy"), None);

    let listeners = "config: {
        tls: {certificates: [{chain: a}]},
        haproxy: {name: a, table: b, peers: [{name: c}]},
        media: {listen: '[::]:3478', bridges: {}, peers: {selector: a}}}";
    let (agent, ingress) = (json!([{"podSelector": {}}]), json!([{"ipBlock": {"cidr": "10.0.0.0/8"}}]));
    let objects = proxies(listeners, &format!("networkPolicy: {{metricsFrom: {agent}, clientsFrom: {ingress}}}"));
    let expected = json!({
        "8080/TCP": ingress, "8443/TCP": ingress, "9090/TCP": agent, "7946/TCP": replicas,
        "1024/TCP": null, "3478/UDP": null, "10001/UDP": replicas,
    });
    assert_eq!(admitted(&objects, "proxy").unwrap(), expected);
}

#[test]
fn policies_never_open_an_unprotected_rest_api() {
    let operators = json!({"ipBlock": {"cidr": "10.0.0.0/8"}});
    for component in ["controller", "machines"] {
        let ports = |protected: &str, peers: Value| {
            let mut values = json!({"machines": {"enabled": true, "name": "a"}, "networkPolicy": {"restFrom": peers}});
            values[component]["rest"] = json!({"protected": protected});
            admitted(&template(&values.to_string(), &[]).unwrap(), component)
        };

        let default = ports("true", json!([])).unwrap();
        assert_eq!(default.get("3000/TCP"), Some(&Value::Null));
        assert!(default["9090/TCP"].to_string().contains("prometheus"), "{default}");
        assert_eq!([ports("false", json!([])), ports("off", json!([]))], [None, None]);

        let peers = &ports("false", json!([operators])).unwrap()["3000/TCP"];
        assert_eq!(peers[0], operators);
        assert_eq!(peers.to_string().contains("sip-jibri"), component == "controller", "{peers}");
    }
}

#[tokio::test]
async fn common_values_reach_every_part() {
    let digest = format!("sha256:{}", "0".repeat(64));
    let values = format!(
        "
fullnameOverride: video
commonLabels: {{team: 7, app.kubernetes.io/name: other}}
image: {{tag: mine, digest: '{digest}'}}
extraObjects:
  - {{apiVersion: v1, kind: ConfigMap, metadata: {{name: 'a-{{{{ .Release.Name }}}}'}}}}
  - '{{apiVersion: v1, kind: Secret, metadata: {{name: b}}}}'
x-pod: &pod
  enabled: true
  extraEnv: [{{name: EXTRA, value: 1}}]
  extraVolumes: [{{name: ca, secret: {{secretName: ca}}}}]
  extraVolumeMounts: [{{name: ca, mountPath: /ca}}]
x-service: &service {{type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerIP: 192.0.2.1}}
controller: *pod
jitsi: {{enabled: true, domain: meet.example.org}}
proxy:
  <<: *pod
  existingSecret: a
  config: {{tls: {{certificates: [{{chain: a}}]}}}}
  service: {{<<: *service, nodePorts: {{https: 30443}}, labels: {{public: true}}}}
machines: {{<<: *pod, name: a, service: *service}}
monitoring: {{alerts: true, podMonitor: true, labels: {{team: 7}}}}"
    );
    let objects = template(&values, &["front", "--namespace", "jitsi"]).unwrap();
    check("common values", &prepare(&prometheus_operator_crds()).await, &objects).await;

    let name = |object: &Value| object["metadata"]["name"].as_str().unwrap().to_owned();
    let others: BTreeSet<_> = objects.iter().map(name).filter(|name| !name.contains("video")).collect();
    assert_eq!(Vec::from_iter(others), ["a-front", "b", "front"], "only the Jitsi keeps the release's name");

    let pods: Vec<_> = objects.iter().map(|object| &object["spec"]["template"]).filter(|pod| pod.is_object()).collect();
    let own = objects.iter().filter(|object| !["a-front", "b"].contains(&name(object).as_str()));
    for labels in own.chain(pods.iter().copied()).map(|object| &object["metadata"]["labels"]) {
        assert_eq!([&labels["team"], &labels["app.kubernetes.io/name"]], ["7", "roompin"]);
    }

    assert_eq!(pods.len(), 3);
    for pod in pods {
        let has = |list: &Value, item: Value| assert!(list.as_array().unwrap().contains(&item), "{item}: {pod}");
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["image"], format!("ghcr.io/roompin/roompin:mine@{digest}"));
        has(&container["env"], json!({"name": "EXTRA", "value": "1"}));
        has(&container["volumeMounts"], json!({"name": "ca", "mountPath": "/ca"}));
        has(&pod["spec"]["volumes"], json!({"name": "ca", "secret": {"secretName": "ca"}}));
    }

    let service = |wanted: &str| of_kind(&objects, "Service").into_iter().find(|one| name(one) == wanted).unwrap();
    for spec in ["video-proxy", "video-machines"].map(|name| &service(name)["spec"]) {
        assert_eq!([&spec["externalTrafficPolicy"], &spec["loadBalancerIP"]], ["Local", "192.0.2.1"]);
    }
    let https = json!({"name": "https", "port": 443, "targetPort": "https", "protocol": "TCP", "nodePort": 30443});
    assert_eq!(service("video-proxy")["spec"]["ports"][1], https);
    assert_eq!(service("video-proxy")["metadata"]["labels"]["public"], "true");
}

#[test]
fn disabled_alerts_are_omitted() {
    let alerts = |disabled: &[&str]| -> Vec<String> {
        let objects = template(&json!({"monitoring": {"alerts": true, "disabledAlerts": disabled}}).to_string(), &[]);
        let groups = of_kind(&objects.unwrap(), "PrometheusRule")[0]["spec"]["groups"].as_array().unwrap().clone();
        let rules = groups.iter().flat_map(|group| group["rules"].as_array().unwrap());
        rules.map(|rule| rule["alert"].as_str().unwrap().to_owned()).collect()
    };
    let disabled = ["RoompinSplitHealed", "RoompinMachinesDown"];

    let mut expected = alerts(&[]);
    expected.retain(|name| !disabled.contains(&name.as_str()));
    assert_eq!(alerts(&disabled), expected);
}

#[test]
fn mistaken_values_are_refused() {
    for (values, message) in [
        ("monitoring: {disabledAlerts: [RoompinSplitHeald]}", "there is no alert named RoompinSplitHeald"),
        ("monitoring: {disabledAlerts: {RoompinSplitHealed: true}}", "must be a list"),
        ("image: {digest: abc}", "image.digest must be sha256:"),
        ("machines: {enabled: true, name: a, extraVolumes: [{name: tmp}]}", "already has a volume named tmp"),
    ] {
        let error = template(values, &[]).err().unwrap_or_default();
        assert!(error.contains(message), "{values}: {error}");
    }
}
