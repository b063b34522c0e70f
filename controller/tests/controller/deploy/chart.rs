//! Tests of chart values that Helm parses as numbers or booleans, and of the installed pods' probes.

use std::process::Command;

use testkit::{NoCluster, repository::root};

use super::*;

/// Runs `helm template` with a values file, so that Helm's own parsers choose the types.
pub(super) fn template(values: &str, args: &[&str]) -> Result<Vec<Value>, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, values).unwrap();
    let no_cluster = NoCluster::default();
    let mut helm = no_cluster.command(root().join("target/helm-cli/bin/helm"));
    helm.arg("template").args(args).arg(root().join("deploy/helm/roompin")).arg("--values").arg(file.path());
    let output = helm.output().expect("helm is missing: make test-tools installs it");
    if !output.status.success() {
        return Err(String::from_utf8(output.stderr).unwrap());
    }
    Ok(render::documents(&String::from_utf8(output.stdout).unwrap()))
}

fn container<'a>(objects: &'a [Value], kind: &str) -> &'a Value {
    &of_kind(objects, kind)[0]["spec"]["template"]["spec"]["containers"][0]
}

/// Chart values that include every string setting. `NUMBER` and `BOOLEAN` are placeholders for the test inputs.
const TEXT_SETTINGS: &str = "
image: {tag: NUMBER}
imagePullSecrets: [{name: NUMBER}]
x-pod: &pod
  podAnnotations: &map {a: NUMBER, b: BOOLEAN}
  nodeSelector: *map
  tolerations: [{key: NUMBER, value: BOOLEAN, effect: NoExecute, tolerationSeconds: 30}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In, values: [NUMBER]}]}]
controller:
  <<: *pod
  rest: {keySecret: NUMBER, sidecarKeySecret: NUMBER, audience: NUMBER, issuers: [NUMBER, BOOLEAN]}
  extraArgs: [--lease-name, NUMBER]
  extraEnv: [{name: A, value: NUMBER}, {name: B, value: BOOLEAN}]
  serviceAccount: {annotations: *map}
proxy:
  <<: *pod
  enabled: true
  existingMeshKeySecret: NUMBER
  existingAdminTokenSecret: NUMBER
  existingShardKeySecret: NUMBER
  service: {annotations: *map}
  ingress: {enabled: true, className: NUMBER, tlsSecretName: NUMBER, host: '*.example.org', annotations: *map}
monitoring: {podMonitor: true, labels: *map}
jitsi:
  enabled: true
  domain: meet.example.org
  spec:
    image: {tag: NUMBER}
    shardRegions: [NUMBER]
    variables: *map
    metrics: true
    jwt: {appId: NUMBER, secret: {name: NUMBER, key: NUMBER}}
    web: {replicas: 2, podLabels: *map, env: [{name: A, value: BOOLEAN}]}
";

#[tokio::test]
async fn unquoted_text_is_rendered_like_quoted_text() {
    let render = |number, boolean| {
        template(&TEXT_SETTINGS.replace("NUMBER", number).replace("BOOLEAN", boolean), &["true"]).unwrap()
    };
    let unquoted = render("20261226", "false");
    assert_eq!(unquoted, render("'20261226'", "'false'"));
    check("unquoted", &prepare(&prometheus_operator_crds()).await, &unquoted).await;

    let set = template("controller: {logLevel: off}", &["--set", "image.tag=20261226", "--namespace", "2026"]).unwrap();
    assert_eq!(container(&set, "Deployment")["image"], "ghcr.io/roompin/roompin:20261226");
    assert!(container(&set, "Deployment")["args"].as_array().unwrap().contains(&json!("--log-level=off")));
    assert_eq!(of_kind(&set, "RoleBinding")[0]["subjects"][0]["namespace"], "2026");
}

#[test]
fn proxy_reads_the_existing_shard_key() {
    let values =
        "proxy: {enabled: true, existingMeshKeySecret: a, existingAdminTokenSecret: b, existingShardKeySecret: c}";
    let objects = template(values, &[]).unwrap();

    let config = of_kind(&objects, "ConfigMap")[0]["data"]["roompin.yaml"].as_str().unwrap();
    assert!(config.contains("shard_module:\n  key_file: /etc/roompin/secrets/shard.key"), "{config}");

    let volumes = &of_kind(&objects, "StatefulSet")[0]["spec"]["template"]["spec"]["volumes"];
    assert_eq!(volumes[1]["projected"]["sources"][2]["secret"]["name"], "c");
}

#[test]
fn meeting_check_uses_the_host_of_the_ingress_unless_the_values_say_otherwise() {
    for (host, config, expected) in [
        ("a.org", "{}", json!({"domain": "a.org"})),
        ("a.org", "{jitsi: {path: /video}}", json!({"domain": "a.org", "path": "/video"})),
        ("a.org", "{jitsi: {domain: b.org}}", json!({"domain": "b.org"})),
        ("a.org", "{jitsi: off}", json!(false)),
        ("*.a.org", "{}", Value::Null),
    ] {
        let ingress = format!("{{enabled: true, host: '{host}'}}");
        let values = format!("proxy: {{enabled: true, existingSecret: a, ingress: {ingress}, config: {config}}}");
        let objects = template(&values, &[]).unwrap();

        let text = of_kind(&objects, "ConfigMap")[0]["data"]["roompin.yaml"].as_str().unwrap();
        assert_eq!(serde_saphyr::from_str::<Value>(text).unwrap()["jitsi"], expected, "{host} {config}");
    }
}

#[test]
fn operators_and_sidecars_have_separate_keys() {
    let rest = "rest: {keySecret: operators, sidecarKeySecret: sidecars}";
    let objects =
        template(&format!("controller: {{{rest}}}\nmachines: {{enabled: true, name: a, {rest}}}"), &[]).unwrap();
    let named =
        |list: &Value, name: &str| list.as_array().unwrap().iter().find(|one| one["name"] == name).unwrap().clone();

    for kind in ["Deployment", "StatefulSet"] {
        let container = container(&objects, kind);
        let volumes = &of_kind(&objects, kind)[0]["spec"]["template"]["spec"]["volumes"];
        for (variable, volume, secret) in [
            ("ROOMPIN_ASAP_PUB_KEY_FILE", "keys", "operators"),
            ("ROOMPIN_SIDECAR_KEY_FILE", "sidecar-keys", "sidecars"),
        ] {
            let mount = named(&container["volumeMounts"], volume);
            let file = format!("{}/public.pem", mount["mountPath"].as_str().unwrap());
            assert_eq!(named(&container["env"], variable)["value"], file, "{kind}");
            assert_eq!(named(volumes, volume)["secret"]["secretName"], secret, "{kind}");
        }
    }
}

#[test]
fn number_that_may_have_lost_digits_is_refused() {
    for tag in ["1.10", "1234e56"] {
        let error = template(&format!("image: {{tag: {tag}}}"), &[]).unwrap_err();
        assert!(error.contains("image.tag was read as the number") && error.contains("in quotes"), "{error}");
    }
}

#[test]
fn installed_pods_have_the_probe_settings_of_the_pods_that_the_controller_builds() {
    let jitsi: Jitsi = serde_saphyr::from_str(include_str!("../../data/sample.yaml")).unwrap();
    let model = validate::jitsi(&jitsi, &Defaults::default(), None).unwrap();
    let secrets = JitsiSecrets::generate(&mut rand::rngs::StdRng::seed_from_u64(1));
    let built = build::jitsi(JitsiInput { model: &model, secrets: &secrets, kinds: Kinds::default() });
    let built: Vec<Value> = built.all().iter().map(|object| object.document()).collect();
    let chart = template("proxy: {enabled: true, existingMeshKeySecret: a, existingAdminTokenSecret: b}", &[]).unwrap();
    let base = kustomize("base");
    for installed in [container(&chart, "Deployment"), container(&chart, "StatefulSet"), container(&base, "Deployment")]
    {
        for probe in ["livenessProbe", "readinessProbe"] {
            for setting in ["periodSeconds", "timeoutSeconds", "failureThreshold"] {
                let expected = &container(&built, "StatefulSet")[probe][setting];
                assert_eq!(&installed[probe][setting], expected, "{} {probe} {setting}", installed["name"]);
            }
        }
    }
}

#[tokio::test]
async fn api_server_and_command_line_accept_the_machines_values() {
    let values = "
controller: {enabled: false}
monitoring: {podMonitor: true}
machines:
  enabled: true
  name: 2026
  groups: [{name: 7, tags: {release: 20261226}, scalingOptions: {maxDesired: 3, scaleUpThreshold: 0.8}}]
  envSecret: cloud
  filesSecret: files
  rest: {keySecret: keys, audience: autoscaler, issuers: [operators]}
  service: {type: LoadBalancer, loadBalancerSourceRanges: [10.20.0.0/16]}
  storage: {className: fast}
";
    let objects = template(values, &[]).unwrap();
    check("machines", &prepare(&prometheus_operator_crds()).await, &objects).await;
    assert_eq!(of_kind(&objects, "PodMonitor").len(), 1);
    let groups = of_kind(&objects, "ConfigMap")[0]["data"]["groups.json"].as_str().unwrap();
    let options = json!({"maxDesired": 3, "scaleUpThreshold": 0.8});
    let entry = json!({"name": "7", "tags": {"release": "20261226"}, "scalingOptions": options});
    assert_eq!(serde_json::from_str::<Value>(groups).unwrap(), json!({"groupEntries": [entry]}));

    // The parser rejects an unknown flag before it reaches --help.
    let args = container(&objects, "StatefulSet")["args"].as_array().unwrap().iter().map(|arg| arg.as_str().unwrap());
    let output = Command::new(env!("CARGO_BIN_EXE_roompin-controller")).args(args).arg("--help").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let error = template("machines: {enabled: true}", &[]).unwrap_err();
    assert!(error.contains("machines.name is missing"), "{error}");
}

#[test]
fn controller_replicas_prefer_different_nodes_and_zones() {
    let topologies = |objects: &[Value]| -> Vec<Value> {
        let pod = &of_kind(objects, "Deployment")[0]["spec"]["template"];
        let terms = &pod["spec"]["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
        let terms = terms.as_array().into_iter().flatten().map(|term| &term["podAffinityTerm"]);
        let own = terms.filter(|term| term["labelSelector"]["matchLabels"] == pod["metadata"]["labels"]);
        own.map(|term| term["topologyKey"].clone()).collect()
    };
    let with_node_affinity = template("controller: {affinity: {nodeAffinity: {}}}", &[]).unwrap();
    for objects in [kustomize("base"), with_node_affinity] {
        assert_eq!(topologies(&objects), ["kubernetes.io/hostname", "topology.kubernetes.io/zone"]);
    }
    assert!(topologies(&template("controller: {affinity: {podAntiAffinity: {}}}", &[]).unwrap()).is_empty());
}

#[test]
fn jitsi_gets_the_pull_secrets_of_the_chart_unless_it_has_its_own() {
    for (spec, expected) in [("{}", "chart"), ("{imagePullSecrets: [{name: own}]}", "own")] {
        let values =
            format!("imagePullSecrets: [{{name: chart}}]\njitsi: {{enabled: true, domain: a.org, spec: {spec}}}");
        let objects = template(&values, &[]).unwrap();

        assert_eq!(of_kind(&objects, "Jitsi")[0]["spec"]["imagePullSecrets"], json!([{"name": expected}]));
    }
}

#[test]
fn pods_get_the_labels_priority_and_security_context_of_their_part() {
    let values = "
x-pod: &pod
  enabled: true
  podLabels: {team: 7, app.kubernetes.io/name: other}
  priorityClassName: high
  podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
  securityContext: {readOnlyRootFilesystem: false, procMount: Default}
controller: {<<: *pod, createRoles: false}
proxy: {<<: *pod, existingMeshKeySecret: a, existingAdminTokenSecret: b}
machines: {<<: *pod, name: a}";
    let objects = template(values, &[]).unwrap();

    let pods: Vec<_> = objects.iter().map(|object| &object["spec"]["template"]).filter(|pod| pod.is_object()).collect();
    assert_eq!(pods.len(), 3);
    for pod in pods {
        let (labels, spec) = (&pod["metadata"]["labels"], &pod["spec"]);
        assert_eq!([&labels["team"], &labels["app.kubernetes.io/name"]], ["7", "roompin"]);
        assert_eq!(spec["priorityClassName"], "high");
        assert_eq!(
            spec["securityContext"],
            json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}})
        );

        let container = &spec["containers"][0]["securityContext"];
        assert_eq!([&container["readOnlyRootFilesystem"], &container["allowPrivilegeEscalation"]], [false; 2]);
    }
    assert!(of_kind(&objects, "ClusterRole").is_empty());
}

/// `helm upgrade --reuse-values` from 0.3.0 leaves out the defaults in the same way.
#[test]
fn security_context_without_its_defaults_is_still_restricted() {
    let values = "
controller:
  podSecurityContext: {runAsNonRoot: null, runAsUser: null, seccompProfile: null, fsGroup: 7}
  securityContext: {allowPrivilegeEscalation: null, capabilities: null, procMount: Default}";
    let objects = template(values, &[]).unwrap();

    let pod = &of_kind(&objects, "Deployment")[0]["spec"]["template"]["spec"]["securityContext"];
    assert_eq!(json!([pod["runAsNonRoot"], pod["runAsUser"], pod["fsGroup"]]), json!([true, 65532, 7]));
    assert_eq!(pod["seccompProfile"]["type"], "RuntimeDefault");

    let container = &container(&objects, "Deployment")["securityContext"];
    assert_eq!(container["allowPrivilegeEscalation"], false);
    assert_eq!(container["capabilities"]["drop"], json!(["ALL"]));
}

#[test]
fn chart_and_examples_name_the_default_release_of_jitsi() {
    let default = Defaults::default().tag;
    for (values, expected) in [
        ("", json!(default)),
        (", spec: {image: {registry: mirror}}", json!(default)),
        (", spec: {image: {tag: mine}}", json!("mine")),
        ("}\ncontroller: {extraArgs: [--image-tag=mine]", Value::Null),
    ] {
        let objects = template(&format!("jitsi: {{enabled: true, domain: example.org{values}}}"), &[]).unwrap();
        assert_eq!(of_kind(&objects, "Jitsi")[0]["spec"]["image"]["tag"], expected, "{values}");
    }

    let examples = ["deploy/helm/examples/two-shards.yaml", "deploy/kustomize/overlays/sample/jitsi.yaml"];
    for file in examples.into_iter().chain(["docs/kubernetes-options.md"]) {
        assert!(read(file).contains(&format!("tag: {default}")), "{file}");
    }
}
