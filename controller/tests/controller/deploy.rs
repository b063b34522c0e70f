//! Tests of the manifests in deploy/: kustomize and Helm render them, the API server accepts every object unchanged,
//! and the programs can parse the rendered configuration.

mod chart;
mod configuration;
mod examples;
mod platform;
mod quick_start;
mod release;
mod render;
pub(crate) mod rules;
mod unknown_values;

use std::{collections::BTreeSet, fs, os::unix::fs::PermissionsExt, path::Path, sync::Mutex, time::Duration};

use controller_api::Jitsi;
use controller_kubernetes::crds;
use controller_objects::{
    build::{self, JitsiInput, JitsiSecrets, Kinds},
    validate::{self, Defaults},
};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, Patch, PatchParams, ValidationDirective},
    core::GroupVersionKind,
};
use rand::SeedableRng;
use serde_json::{Value, json};
use testkit::{ControlPlane, eventually, repository::read};

use self::render::{Case, helm, helm_in, kustomize};

/// Cluster-scoped kinds.
const CLUSTER_SCOPED: [&str; 5] =
    ["ClusterRole", "ClusterRoleBinding", "CustomResourceDefinition", "Namespace", "PriorityClass"];

/// Whether an applied object is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ApplyMode {
    Persist,
    /// The object is validated as usual but not stored, as with `--dry-run=server`.
    DryRun,
}

/// Applies an object as `kubectl apply --server-side --force-conflicts --validate=strict` does.
pub(crate) async fn apply(
    client: &Client,
    object: &Value,
    default_namespace: &str,
    mode: ApplyMode,
) -> Result<Value, String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let (version, kind) = (text(&object["apiVersion"]), text(&object["kind"]));
    let name = text(&object["metadata"]["name"]);
    let (group, version) = version.split_once('/').unwrap_or(("", &version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &kind));
    let api: Api<DynamicObject> = if CLUSTER_SCOPED.contains(&kind.as_str()) {
        Api::all_with(client.clone(), &resource)
    } else {
        Api::namespaced_with(
            client.clone(),
            object["metadata"]["namespace"].as_str().unwrap_or(default_namespace),
            &resource,
        )
    };
    let strict = Some(ValidationDirective::Strict);
    let params = PatchParams {
        field_validation: strict,
        dry_run: mode == ApplyMode::DryRun,
        ..PatchParams::apply("kubectl").force()
    };
    let response = api.patch(&name, &params, &Patch::Apply(object)).await;
    response.map(|object| serde_json::to_value(object).unwrap()).map_err(|error| format!("{kind} {name}: {error}"))
}

/// Returns a client for a real API server with Roompin's CRDs, the namespace `jitsi`, and the given CRDs of other
/// operators.
pub(crate) async fn prepare(extra_crds: &[Value]) -> Client {
    let client = ControlPlane::shared().client().await;
    let restricted = json!({"pod-security.kubernetes.io/enforce": "restricted"});
    let namespaces = [("jitsi", json!({})), ("restricted", restricted)].map(
        |(name, labels)| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}),
    );
    for object in namespaces.iter().chain(extra_crds) {
        apply(&client, object, "jitsi", ApplyMode::Persist).await.unwrap();
    }
    // A new CRD is not served immediately, and a new namespace gets its service account after a short delay.
    let accounts = ["jitsi", "restricted"].map(|name| format!("/api/v1/namespaces/{name}/serviceaccounts/default"));
    let objects = extra_crds.iter().map(|crd| {
        let (group, plural) = (&crd["spec"]["group"], &crd["spec"]["names"]["plural"]);
        let parts = [group, &crd["spec"]["versions"][0]["name"], plural];
        format!("/apis/{}", parts.map(|part| part.as_str().unwrap()).join("/"))
    });
    for path in accounts.into_iter().chain(objects) {
        eventually(&path, Duration::from_secs(20), || async {
            let request = http::Request::get(&path).body(Vec::new()).unwrap();
            client.request::<Value>(request).await.map(drop).map_err(|error| error.to_string())
        })
        .await;
    }
    client
}

pub(crate) fn roompin_crds() -> Vec<Value> {
    crds::definitions().iter().map(|crd| serde_json::to_value(crd).unwrap()).collect()
}

/// Asserts that a set of objects passes all checks.
async fn check(what: &str, client: &Client, objects: &[Value]) {
    // Most sets contain the same CRDs, and validating one takes the API server seconds.
    static CHECKED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut errors = rules::invalid_selectors(objects);
    let is_new = |object: &&Value| {
        object["kind"] != "CustomResourceDefinition" || CHECKED.lock().unwrap().insert(object.to_string())
    };
    for object in objects.iter().filter(is_new) {
        let (kind, name) = (object["kind"].as_str().unwrap(), &object["metadata"]["name"]);
        if CLUSTER_SCOPED.contains(&kind) && !object["metadata"]["namespace"].is_null() {
            errors.push(format!("{kind} {name}: a cluster-scoped object has a namespace"));
        }
        errors.extend(
            rules::pod_security_violations(client, object)
                .await
                .into_iter()
                .map(|error| format!("{kind} {name}: {error}")),
        );
        // Namespaces are stored instead of applied as a dry run, because an object can only be validated once its
        // namespace exists.
        let mode = if kind == "Namespace" { ApplyMode::Persist } else { ApplyMode::DryRun };
        errors.extend(apply(client, object, "jitsi", mode).await.err());
    }
    assert!(errors.is_empty(), "{what}:\n{}", errors.join("\n"));
}

fn of_kind<'a>(objects: &'a [Value], kind: &str) -> Vec<&'a Value> {
    objects.iter().filter(|object| object["kind"] == kind).collect()
}

#[tokio::test]
async fn api_server_accepts_kustomize_output() {
    // All overlays add the ClusterRole for nodes. The base does not.
    for (directory, role, roles, nodes) in [
        ("base", "Role", 1, 0),
        ("overlays/default", "Role", 1, 1),
        ("overlays/cluster-wide", "ClusterRole", 2, 1),
        ("overlays/sample", "Role", 1, 1),
    ] {
        let objects = kustomize(directory);
        check(directory, &prepare(&[]).await, &objects).await;
        assert_eq!(of_kind(&objects, "CustomResourceDefinition").len(), 2, "{directory}");
        let is_bound = |role: &&Value| !role["metadata"]["labels"].to_string().contains("aggregate-to");
        assert_eq!(of_kind(&objects, role).into_iter().filter(is_bound).count(), roles, "{directory}");
        let deployment = of_kind(&objects, "Deployment")[0];
        let mut bindings = of_kind(&objects, &format!("{role}Binding"));
        assert_eq!(bindings.len(), roles, "{directory}");
        if role == "Role" {
            bindings.extend(of_kind(&objects, "ClusterRoleBinding"));
        }
        let node_bindings = bindings.iter().filter(|binding| binding["roleRef"]["name"] == "roompin-controller-nodes");
        assert_eq!(node_bindings.count(), nodes, "{directory}");
        for binding in bindings {
            assert_eq!(binding["subjects"][0]["namespace"], deployment["metadata"]["namespace"], "{directory}");
        }
        let container = &deployment["spec"]["template"]["spec"]["containers"][0];
        let proxies = container["env"].as_array().unwrap().iter().find(|one| one["name"] == "ROOMPIN_PROXY_IMAGE");
        assert_eq!(
            proxies.unwrap()["value"],
            container["image"],
            "{directory}: `images` must apply to controller and proxy"
        );
        let args = container["args"].as_array().unwrap();
        assert_eq!(args.contains(&json!("--all-namespaces")), role == "ClusterRole", "{directory}");
        assert_eq!(of_kind(&objects, "Jitsi").len(), usize::from(directory.ends_with("sample")));
    }
}

#[tokio::test]
async fn api_server_accepts_helm_output() {
    let chart = helm(&[
        Case { case: "defaults", name: "roompin", values: json!({}) },
        Case { case: "cluster-wide", name: "roompin", values: json!({"controller": {"clusterWide": true}}) },
        Case { case: "no nodes", name: "roompin", values: json!({"controller": {"nodes": false}}) },
        Case {
            case: "three shards",
            name: "meet",
            values: json!({"jitsi": {"enabled": true, "domain": "meet.example.org", "shardCount": 3}}),
        },
        Case {
            case: "proxy alone",
            name: "front",
            values: json!({
                "controller": {"enabled": false},
                "monitoring": {"labels": {"release": "stack"}},
                "proxy": {"enabled": true, "existingMeshKeySecret": "mesh", "existingAdminTokenSecret": "admin",
                    "config": {"shards": {"static": [{"name": "one", "address": "10.0.0.1:80"}]}},
                    "podMonitor": true, "podAnnotations": {"example.org/team": "video"},
                    "ingress": {"enabled": true, "host": "meet.example.org", "className": "nginx",
                        "tlsSecretName": "meet-tls", "annotations": {"example.org/a": "b"}}},
            }),
        },
        Case {
            case: "watched",
            name: "roompin",
            values: json!({"monitoring": {"alerts": true, "podMonitor": true, "dashboards": true, "labels": {"release": "stack"}}}),
        },
        Case { case: "no domain", name: "meet", values: json!({"jitsi": {"enabled": true}}) },
    ]);
    assert_eq!(chart.lint_errors, Vec::<String>::new());
    for case in ["defaults", "cluster-wide", "no nodes", "three shards"] {
        check(case, &prepare(&[]).await, &chart.objects(case)).await;
    }
    let names: Vec<Value> =
        chart.objects("defaults").iter().map(|object| json!([object["kind"], object["metadata"]["name"]])).collect();
    assert!(names.contains(&json!(["Role", "roompin-controller"])), "{names:?}");
    for (case, number) in [("defaults", 3), ("cluster-wide", 4), ("no nodes", 0)] {
        assert_eq!(of_kind(&chart.objects(case), "ClusterRole").len(), number, "{case}");
    }
    let three = chart.objects("three shards");
    let jitsi = of_kind(&three, "Jitsi")[0];
    assert_eq!((&jitsi["metadata"]["name"], &jitsi["spec"]["shards"]), (&json!("meet"), &json!(3)));

    let monitor = rules::third_party_crd("monitoring.coreos.com", "podmonitors", "PodMonitor");
    let alone = chart.objects("proxy alone");
    check("proxy alone", &prepare(&[monitor]).await, &alone).await;
    assert!(of_kind(&alone, "Deployment").is_empty() && of_kind(&alone, "StatefulSet").len() == 1);
    assert_eq!(of_kind(&alone, "PodMonitor")[0]["metadata"]["labels"]["release"], "stack");
    let config = of_kind(&alone, "ConfigMap")[0]["data"]["roompin.yaml"].as_str().unwrap();
    assert!(
        config.contains("10.0.0.1:80") && !config.contains("kubernetes"),
        "static shards must replace Kubernetes discovery: {config}"
    );

    // Alerts, dashboards and the PodMonitor are rendered only when enabled.
    assert!(of_kind(&chart.objects("defaults"), "PrometheusRule").is_empty());
    let monitored = chart.objects("watched");
    check("watched", &prepare(&prometheus_operator_crds()).await, &monitored).await;
    assert_monitoring(&monitored);
    assert_eq!(of_kind(&monitored, "PrometheusRule")[0]["metadata"]["labels"]["release"], "stack");

    let error = chart.cases["no domain"]["error"].as_str().unwrap();
    assert!(error.contains("jitsi.domain is missing: set it to the public host name"), "{error}");
}

/// Returns the CRDs of the Prometheus operator.
fn prometheus_operator_crds() -> Vec<Value> {
    let group = "monitoring.coreos.com";
    vec![
        rules::third_party_crd(group, "podmonitors", "PodMonitor"),
        rules::third_party_crd(group, "prometheusrules", "PrometheusRule"),
    ]
}

/// Asserts that alerts and dashboards match their source files, and that the PodMonitor selects the controller's pods.
fn assert_monitoring(objects: &[Value]) {
    let alerts: Value = serde_saphyr::from_str(&read("deploy/prometheus/alerts.yaml")).unwrap();
    assert_eq!(of_kind(objects, "PrometheusRule")[0]["spec"], alerts);
    let dashboards = of_kind(objects, "ConfigMap")[0]["data"].as_object().unwrap();
    for name in ["roompin-proxy.json", "roompin-controller.json"] {
        assert_eq!(dashboards[name].as_str().unwrap(), read(format!("deploy/grafana/{name}")), "{name}");
    }
    let monitor = &of_kind(objects, "PodMonitor")[0]["spec"];
    let pods = &of_kind(objects, "Deployment")[0]["spec"]["template"];
    for (label, value) in monitor["selector"]["matchLabels"].as_object().unwrap() {
        assert_eq!(&pods["metadata"]["labels"][label], value, "{label}");
    }
    let ports = pods["spec"]["containers"][0]["ports"].as_array().unwrap();
    assert!(ports.iter().any(|port| port["name"] == monitor["podMetricsEndpoints"][0]["port"]));
    // Otherwise, the controller's namespace would replace that of each Jitsi in the metrics.
    assert_eq!(monitor["podMetricsEndpoints"][0]["honorLabels"], true);
}

#[tokio::test]
async fn api_server_accepts_monitored_overlay_with_prometheus_crds() {
    let objects = kustomize("overlays/monitored");
    check("monitored", &prepare(&prometheus_operator_crds()).await, &objects).await;
    assert_monitoring(&objects);
    assert_eq!(of_kind(&objects, "ClusterRoleBinding")[0]["roleRef"]["name"], "roompin-controller-nodes");
    assert_eq!(of_kind(&objects, "ClusterRoleBinding")[0]["subjects"][0]["namespace"], "jitsi");
}

/// Verifies that the checks above can fail.
#[tokio::test]
async fn checks_detect_unknown_field_empty_selector_and_excess_privileges() {
    let client = prepare(&[]).await;
    let mut objects = kustomize("base");
    let misspelt = |objects: &[Value]| {
        let mut one = of_kind(objects, "Deployment")[0].clone();
        one["spec"]["replica"] = json!(2);
        one
    };
    let error = apply(&client, &misspelt(&objects), "jitsi", ApplyMode::DryRun).await.unwrap_err();
    assert!(error.contains("spec.replica"), "{error}");
    for object in &mut objects {
        if object["kind"] == "PodDisruptionBudget" {
            object["spec"]["selector"] = json!({});
        }
        if object["kind"] == "Deployment" {
            object["spec"]["template"]["spec"]["containers"][0]["securityContext"]["capabilities"] = json!(null);
            assert_eq!(rules::pod_security_violations(&client, object).await.len(), 1);
        }
    }
    assert_eq!(rules::invalid_selectors(&objects).len(), 1, "{:?}", rules::invalid_selectors(&objects));
}

#[test]
fn helm_renders_the_rbac_rules_of_the_kustomization() {
    let rules = |path: &str| -> Value {
        let all: Value = serde_saphyr::from_str(&read(path)).unwrap();
        all["rules"].clone()
    };
    let base = rules("deploy/kustomize/base/role.yaml");
    let nodes = rules("deploy/kustomize/components/nodes/cluster-role.yaml");
    let wide = &helm(&[Case { case: "wide", name: "x", values: json!({"controller": {"clusterWide": true}}) }]);
    let wide = wide.objects("wide");
    let roles: Vec<_> = of_kind(&wide, "ClusterRole").into_iter().map(|role| &role["rules"]).collect();
    let default = kustomize("overlays/default");
    let aggregated = |role| {
        let label = format!("rbac.authorization.k8s.io/aggregate-to-{role}");
        &default.iter().find(|object| object["metadata"]["labels"][&label] == "true").unwrap()["rules"]
    };
    assert_eq!(roles, [&base, &nodes, aggregated("view"), aggregated("edit")], "rules rendered by Helm");
}

/// Runs roompin-proxy's parser on a configuration, with its file paths redirected to `directory`.
pub(crate) fn parse(text: &str, directory: &Path) {
    let here = directory.to_str().unwrap();
    let text = text.replace("/etc/roompin", here).replace("/var/lib/roompin", here);
    let loaded = proxy_config::Config::parse(&text, &directory.join("roompin.yaml"));
    let loaded = loaded.unwrap_or_else(|errors| panic!("{errors}\n{text}"));
    assert!(loaded.warnings.is_empty(), "{:?}\n{text}", loaded.warnings);
}

/// Writes a Secret's keys to files, like a volume mount.
fn mount(secret: &Value, directory: &Path) {
    let secret: Secret = serde_json::from_value(secret.clone()).unwrap();
    fs::create_dir_all(directory).unwrap();
    for (file, bytes) in secret.data.unwrap() {
        let _ = fs::remove_file(directory.join(&file));
        fs::write(directory.join(&file), bytes.0).unwrap();
        // Both the chart and the controller set `defaultMode` 0440.
        fs::set_permissions(directory.join(file), fs::Permissions::from_mode(0o440)).unwrap();
    }
}

/// Renders the chart with the proxy enabled, and lets Helm look up objects in the cluster.
fn render_proxy(cluster: &ControlPlane) -> Vec<Value> {
    let case = Case { case: "proxy", name: "front", values: json!({"proxy": {"enabled": true}}) };
    helm_in(&[case], Some(cluster.kubeconfig())).objects("proxy")
}

#[tokio::test]
async fn helm_generates_mesh_key_once_and_only_with_cluster_access() {
    let cluster = ControlPlane::start(&[]);
    // As with `helm install --create-namespace`, the release's namespace does not exist yet.
    let first = render_proxy(&cluster);
    assert_eq!(of_kind(&first, "Secret").len(), 3);
    let client = cluster.client().await;
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "jitsi"}});
    apply(&client, &namespace, "jitsi", ApplyMode::Persist).await.unwrap();
    for secret in of_kind(&first, "Secret") {
        apply(&client, secret, "jitsi", ApplyMode::Persist).await.unwrap();
    }
    let data = |objects: &[Value]| of_kind(objects, "Secret").iter().map(|one| one["data"].clone()).collect::<Vec<_>>();
    assert_eq!(data(&render_proxy(&cluster)), data(&first), "an upgrade keeps the keys");

    // Without cluster access, every rendering would generate different keys.
    let offline_case = |name, values| Case { case: name, name: "front", values: json!({"proxy": values}) };
    let chart = helm(&[
        offline_case("nothing", json!({"enabled": true})),
        offline_case("one", json!({"enabled": true, "existingSecret": "keys"})),
        offline_case("mesh", json!({"enabled": true, "existingMeshKeySecret": "mesh"})),
        offline_case(
            "both",
            json!({"enabled": true, "existingMeshKeySecret": "mesh", "existingAdminTokenSecret": "admin"}),
        ),
    ]);
    for case in ["nothing", "mesh"] {
        let error = chart.cases[case]["error"].as_str().unwrap();
        assert!(error.contains("proxy.existingSecret is missing"), "{error}");
    }
    for (case, has_room_key) in [("both", false), ("one", true)] {
        assert!(of_kind(&chart.objects(case), "Secret").is_empty());
        assert_eq!(names_room_key(&chart.objects(case)), has_room_key, "{case}");
    }
}

fn names_room_key(objects: &[Value]) -> bool {
    of_kind(objects, "ConfigMap")[0].to_string().contains("room.key")
}

#[tokio::test]
async fn helm_upgrade_keeps_the_room_key_with_which_the_site_runs() {
    let cluster = ControlPlane::start(&[]);
    let client = cluster.client().await;
    let store = async |object: &Value| apply(&client, object, "jitsi", ApplyMode::Persist).await.unwrap();
    store(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "jitsi"}})).await;
    store(&json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}})).await;

    let new = render_proxy(&cluster);
    let values = json!({"proxy": {"enabled": true, "existingMeshKeySecret": "a", "existingAdminTokenSecret": "b"}});
    let earlier = helm(&[Case { case: "earlier", name: "front", values }]).objects("earlier");
    assert!(names_room_key(&new));

    // Each kind of object is better evidence than the one before it.
    store(of_kind(&earlier, "ConfigMap")[0]).await;
    assert!(!names_room_key(&render_proxy(&cluster)), "an existing site got a key");

    let mut set = of_kind(&new, "StatefulSet")[0].clone();
    set["spec"]["replicas"] = json!(0);
    store(&set).await;
    let case = Case { case: "proxy", name: "front", values: json!({"proxy": {"enabled": true}}) };
    let error = helm_in(&[case], Some(cluster.kubeconfig())).cases["proxy"]["error"].to_string();
    assert!(error.contains("front-proxy-room-key is missing"), "{error}");

    for secret in of_kind(&new, "Secret") {
        store(secret).await;
    }
    assert_eq!(render_proxy(&cluster), new);

    let mut pod = of_kind(&earlier, "StatefulSet")[0]["spec"]["template"]["spec"].clone();
    pod["serviceAccountName"] = json!("default");
    store(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "front-proxy-0"}, "spec": pod})).await;
    assert!(!names_room_key(&render_proxy(&cluster)), "the running pods have the built-in key");

    let values = json!({"proxy": {"enabled": true, "existingSecret": "keys"}});
    store(of_kind(&helm(&[Case { case: "own", name: "front", values }]).objects("own"), "ConfigMap")[0]).await;
    let case = Case { case: "proxy", name: "front", values: json!({"proxy": {"enabled": true}}) };
    let error = helm_in(&[case], Some(cluster.kubeconfig())).cases["proxy"]["error"].to_string();
    assert!(error.contains("have the room key of proxy.existingSecret"), "{error}");
}

#[tokio::test]
async fn only_proxy_of_the_chart_surges_and_keeps_its_workload_and_key_when_replicas_are_added() {
    let cluster = ControlPlane::start(&[]);
    let client = cluster.client().await;
    let store = async |object: &Value| apply(&client, object, "jitsi", ApplyMode::Persist).await.unwrap();
    let render = |replicas: u32| {
        let case = Case {
            case: "proxy",
            name: "front",
            values: json!({"proxy": {"enabled": true, "replicas": replicas}, "controller": {"enabled": false}}),
        };
        helm_in(&[case], Some(cluster.kubeconfig())).objects("proxy")
    };
    store(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "jitsi"}})).await;

    let one = render(1);
    let deployment = of_kind(&one, "Deployment")[0];
    assert_eq!(deployment["spec"]["strategy"]["rollingUpdate"], json!({"maxSurge": 1, "maxUnavailable": 0}));
    for object in of_kind(&one, "Secret").into_iter().chain([deployment]) {
        store(object).await;
    }

    let three = render(3);
    assert!(of_kind(&three, "StatefulSet").is_empty());
    assert_eq!(of_kind(&three, "Deployment")[0]["spec"]["template"], deployment["spec"]["template"]);
}

#[test]
fn proxy_parses_config_rendered_by_helm() {
    let directory = tempfile::tempdir().unwrap();
    let objects = render_proxy(&ControlPlane::start(&[]));
    for secret in of_kind(&objects, "Secret") {
        mount(secret, &directory.path().join("secrets"));
    }
    fs::rename(directory.path().join("secrets/room.key"), directory.path().join("secrets/generated-room.key")).unwrap();
    let config = of_kind(&objects, "ConfigMap")[0]["data"]["roompin.yaml"].as_str().unwrap();
    parse(config, directory.path());
}

#[test]
fn proxy_parses_config_built_by_controller() {
    let directory = tempfile::tempdir().unwrap();
    let mut jitsi: Jitsi = serde_saphyr::from_str(include_str!("../data/sample.yaml")).unwrap();
    jitsi.metadata.namespace = Some("jitsi".to_owned());
    jitsi.metadata.uid = Some("00000000-0000-0000-0000-000000000001".to_owned());
    let secrets = JitsiSecrets::generate(&mut rand::rngs::StdRng::seed_from_u64(1));
    // nginx accepts a CIDR range whose host bits are set, but the proxy rejects it.
    jitsi.spec.template.trusted_proxies = ["100.64.0.1/10", "fd00::1/08", "192.0.2.1"].map(str::to_owned).into();
    for config in [json!({}), json!({"rooms": {"ttl": "20m"}, "log": {"level": "debug"}})] {
        jitsi.spec.proxy = Some(serde_json::from_value(json!({"config": config})).unwrap());
        let model = validate::jitsi(&jitsi, &Defaults::default(), None).unwrap();
        let objects = build::jitsi(JitsiInput { model: &model, secrets: &secrets, kinds: Kinds::default() });
        let documents: Vec<Value> = objects.all().iter().map(|object| object.document()).collect();
        for secret in of_kind(&documents, "Secret") {
            let name = secret["metadata"]["name"].as_str().unwrap();
            let volume = ["admin", "mesh", "shard"].into_iter().find(|volume| name.contains(volume));
            let volume = volume.unwrap_or("unused");
            mount(secret, &directory.path().join(volume));
        }
        let config = of_kind(&documents, "ConfigMap")[0]["data"]["roompin.yaml"].as_str().unwrap();
        parse(config, directory.path());
    }
}
