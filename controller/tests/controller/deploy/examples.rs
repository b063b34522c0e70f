//! Tests of the examples for Argo CD, Flux, jitsi-helm and on-call staff.

use std::{env, time::Duration};

use serde_json::{Value, json};
use testkit::{
    NoCluster, eventually,
    repository::{examples, file, read},
};

use super::{ApplyMode, apply, chart::template, of_kind, prepare, render::documents};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const JITSI_HELM_VALUES: &str = "deploy/helm/examples/jitsi-helm.yaml";

fn example(name: &str) -> Vec<Value> {
    documents(&read(format!("deploy/helm/examples/{name}.yaml")))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Renders the chart as Argo CD does, which reports any difference between two renderings as drift.
fn render_twice(values: &Value) -> Vec<Value> {
    let render = || template(&values.to_string(), &["roompin", "--namespace=jitsi", "--include-crds"]).unwrap();
    let objects = render();
    assert!(objects == render(), "two renderings of {values} differ");
    assert!(of_kind(&objects, "Secret").is_empty(), "{values}");
    objects
}

fn gitops_values() -> Value {
    example("argocd")[0]["spec"]["source"]["helm"]["valuesObject"].clone()
}

fn controller_values() -> Value {
    let mut values = example("two-shards").remove(0);
    values["jitsi"]["domain"] = json!("meet.example.org");
    values
}

#[test]
fn argo_cd_and_flux_install_the_same_chart_with_the_same_values() {
    let (argo, flux) = (example("argocd"), example("flux"));
    let (source, repository, release) = (&argo[0]["spec"]["source"], &flux[0]["spec"], &flux[1]["spec"]);

    assert_eq!(source["targetRevision"], format!("v{VERSION}"));
    assert!(file(source["path"].as_str().unwrap()).join("Chart.yaml").exists());
    assert_eq!(
        [&source["repoURL"], &source["targetRevision"], &source["path"], &gitops_values()],
        [&repository["url"], &repository["ref"]["tag"], &release["chart"]["spec"]["chart"], &release["values"]]
    );
}

#[test]
fn gitops_proxies_render_reproducibly_and_need_only_the_documented_secret() {
    let objects = render_twice(&gitops_values());
    assert!(of_kind(&objects, "CustomResourceDefinition").is_empty());

    let volumes = items(&of_kind(&objects, "StatefulSet")[0]["spec"]["template"]["spec"]["volumes"]);
    let secrets: Vec<_> =
        volumes.flat_map(|volume| items(&volume["projected"]["sources"])).map(|source| &source["secret"]).collect();
    assert!(secrets.iter().all(|secret| secret["name"] == "roompin-keys"), "{secrets:?}");

    let keys: Vec<_> =
        secrets.iter().flat_map(|secret| items(&secret["items"])).map(|item| item["key"].as_str().unwrap()).collect();
    let command = format!("for key in {}; do", keys.join(" "));
    assert!(read("docs/gitops.md").contains(&command), "{command}");
}

#[test]
fn gitops_controller_renders_reproducibly_with_its_crds() {
    let objects = render_twice(&controller_values());
    assert_eq!(of_kind(&objects, "CustomResourceDefinition").len(), 2);
    assert_eq!(of_kind(&objects, "Jitsi").len(), 1);
}

#[test]
fn documented_values_disable_an_alert() {
    let (values, _) = examples("alerts").remove(0);
    let rules = of_kind(&template(&values, &["roompin"]).unwrap(), "PrometheusRule")[0].to_string();
    let name = &documents(&values)[0]["monitoring"]["disabledAlerts"][0];
    assert!(rules.contains("\"alert\":") && !rules.contains(&format!("\"alert\":{name}")), "{name}");
}

/// Returns the volume and the mount of a pod's first container at this path.
fn mounted<'a>(pod: &'a Value, path: &str) -> (&'a Value, &'a Value) {
    let mount = items(&pod["containers"][0]["volumeMounts"]).find(|mount| mount["mountPath"] == path).expect(path);
    (items(&pod["volumes"]).find(|volume| volume["name"] == mount["name"]).expect(path), mount)
}

/// Asserts that the pods of Prosody and web load the files of this release, with the key of the chart's proxies.
fn assert_shard_has_module(prosody: &Value, web: &Value, variables: &Value) {
    assert_eq!(variables["XMPP_MUC_MODULES"], "roompin");
    let (_, include) = variables["WEB_CONFIG_PREFIX"].as_str().unwrap().split_once("include virtual=\"").unwrap();
    let script = format!("/usr/share/jitsi-meet{}", include.split_once('"').unwrap().0);
    assert_eq!(mounted(web, &script).1["subPath"], "rejoin.js");

    let repository = &documents(&read("deploy/helm/roompin/values.yaml"))[0]["image"]["repository"];
    for (pod, path) in [(prosody, "/prosody-plugins/mod_roompin"), (web, script.as_str())] {
        let writer = &pod["initContainers"][0];
        let output = &writer["volumeMounts"][0];
        assert_eq!(writer["image"], format!("{}:{VERSION}", repository.as_str().unwrap()));
        assert_eq!(writer["args"], json!(["shard-files", output["mountPath"]]));
        assert_eq!(mounted(pod, path).0, &json!({"name": output["name"], "emptyDir": {}}));
    }

    let secret = &mounted(prosody, "/etc/roompin").0["secret"];
    assert_eq!(secret["secretName"], gitops_values()["proxy"]["existingShardKeySecret"]);
    assert_eq!(secret["items"], json!([{"key": "shard.key", "path": "shard.key"}]));
}

#[test]
fn jitsi_helm_values_mount_the_module_of_this_release() {
    let values = documents(&read(JITSI_HELM_VALUES)).remove(0);
    let pod = |part: &Value| {
        json!({
            "initContainers": part["extraInitContainers"],
            "volumes": part["extraVolumes"],
            "containers": [{"volumeMounts": part["extraVolumeMounts"]}],
        })
    };
    assert_shard_has_module(&pod(&values["prosody"]), &pod(&values["web"]), &values["extraCommonEnvs"]);
}

#[tokio::test]
#[ignore = "needs a checkout of jitsi-contrib/jitsi-helm in JITSI_HELM"]
async fn real_jitsi_helm_renders_a_shard_with_the_module_that_the_default_selector_finds() {
    let no_cluster = NoCluster::default();
    let mut helm = no_cluster.command(file("target/helm-cli/bin/helm"));
    helm.args(["template", "shard-1", &env::var("JITSI_HELM").expect("JITSI_HELM"), "--values"]);
    helm.arg(file(JITSI_HELM_VALUES)).arg("--set=publicURL=https://meet.example.org,jvb.publicIPs={192.0.2.1}");
    let output = helm.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    // The chart writes octal numbers as in YAML 1.1.
    let objects =
        documents(&String::from_utf8(output.stdout).unwrap().replace("defaultMode: 0755", "defaultMode: 493"));
    let find = |kind: &str, part: &str| {
        let name = format!("shard-1-jitsi-meet-{part}");
        of_kind(&objects, kind).into_iter().find(|object| object["metadata"]["name"] == name).expect(part)
    };
    let workloads = [find("StatefulSet", "prosody"), find("Deployment", "web")];
    let [prosody, web] = workloads.map(|workload| &workload["spec"]["template"]["spec"]);
    let variables = &find("ConfigMap", "common")["data"];
    assert_shard_has_module(prosody, web, variables);
    assert_eq!(variables["ENABLE_XMPP_WEBSOCKET"], "true");
    let key = mounted(web, "/config/nginx/site-confs/roompin.conf").1["subPath"].as_str().unwrap();
    assert!(find("ConfigMap", "web-extrafiles")["data"][key].as_str().unwrap().contains("real_ip_header"));

    let client = prepare(&[]).await;
    for workload in workloads {
        apply(&client, workload, "restricted", ApplyMode::DryRun).await.unwrap();
    }

    let proxies = render_twice(&gitops_values());
    let config = documents(of_kind(&proxies, "ConfigMap")[0]["data"]["roompin.yaml"].as_str().unwrap()).remove(0);
    let (label, value) = config["shards"]["kubernetes"][0]["selector"].as_str().unwrap().split_once('=').unwrap();
    let mut services = of_kind(&objects, "Service");
    services.retain(|service| service["metadata"]["labels"][label] == value);
    assert_eq!(services, [find("Service", "web")]);
}

#[tokio::test]
async fn on_call_role_reaches_only_the_proxies_ports_and_the_controllers_page() {
    let client = prepare(&[]).await;
    for object in example("on-call") {
        apply(&client, &object, "jitsi", ApplyMode::Persist).await.unwrap();
    }

    let is_allowed = async |method: &str, path: &str| {
        let request = http::Request::builder().method(method).uri(format!("/api/v1/namespaces/jitsi/{path}"));
        let request = request.header("Impersonate-User", "alice").header("Impersonate-Group", "on-call");
        // The objects do not exist, so an authorised request fails too, but with another status.
        let response = client.request_text(request.body(Vec::new()).unwrap()).await;
        !matches!(response, Err(kube::Error::Api(status)) if status.code == 403)
    };
    let name = |objects: &[Value], kind| of_kind(objects, kind)[0]["metadata"]["name"].as_str().unwrap().to_owned();
    let (proxies, site) = (render_twice(&gitops_values()), render_twice(&controller_values()));
    let controller = format!("services/{}", name(&site, "Service"));
    let page = format!("{controller}:http/proxy/v1/stream");
    eventually("the role to apply", Duration::from_secs(20), async || {
        if is_allowed("GET", &page).await { Ok(()) } else { Err("forbidden".to_owned()) }
    })
    .await;

    let mut forbidden = vec![
        ("POST", page.clone()),
        ("GET", format!("{controller}:rest/proxy/groups")),
        ("GET", "secrets/roompin-keys".to_owned()),
        ("POST", "pods/meet-0-prosody-0/portforward".to_owned()),
    ];
    for pod in [format!("pods/{}-0", name(&proxies, "StatefulSet")), format!("pods/{}-proxy-0", name(&site, "Jitsi"))] {
        assert!(is_allowed("GET", &pod).await && is_allowed("POST", &format!("{pod}/portforward")).await, "{pod}");
        forbidden.extend(["exec", "attach", "eviction"].map(|action| ("POST", format!("{pod}/{action}"))));
        forbidden.extend([("GET", format!("{pod}/exec")), ("PATCH", pod.clone()), ("DELETE", pod)]);
    }
    for (method, path) in forbidden {
        assert!(!is_allowed(method, &path).await, "{method} {path}");
    }
}
