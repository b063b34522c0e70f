//! Every way of creating a site gives it the same protections.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use base64::{Engine, prelude::BASE64_STANDARD};
use controller_objects::{
    build::{self, JitsiInput, JitsiSecrets, Kinds, Object},
    validate::{self, Defaults},
};
use proxy_config::{Config, secret};
use serde_json::{Value, json};
use testkit::{ControlPlane, cluster_command, repository};

use super::shard::{OPEN, RECENT_APPLICATION, Shards};

const GUIDES: [&str; 2] = ["docs/replace-haproxy.md", "docs/replace-haproxy-kubernetes.md"];
const SYSTEM_DIRECTORY: &str = "/etc/roompin";
const CONFIG: &str = "roompin.yaml";

fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn run_proxy(directory: &Path, arguments: &str) {
    run(Command::new(env!("CARGO_BIN_EXE_roompin-proxy")).args(arguments.split(' ')).current_dir(directory));
}

/// Returns the first code block of the guides that contains `text`.
fn block_of_the_guide(text: &str) -> String {
    let guide = GUIDES.map(repository::read).concat();
    let block = guide.split("```").skip(1).step_by(2).find(|block| block.contains(text)).unwrap();
    block.split_once('\n').unwrap().1.to_owned()
}

fn follow_the_guide(directory: &Path) {
    fs::write(directory.join(CONFIG), block_of_the_guide("listen:")).unwrap();

    let site = rcgen::generate_simple_self_signed(["meet.example.org".to_owned()]).unwrap();
    fs::write(directory.join("site.pem"), site.cert.pem() + &site.signing_key.serialize_pem()).unwrap();

    let create_keys = block_of_the_guide("openssl rand").replace(SYSTEM_DIRECTORY, ".").replace("-g roompin ", "");
    run(Command::new("sh").args(["-ec", &create_keys]).current_dir(directory));
}

async fn init(directory: &Path) {
    let shards = Shards::start(OPEN, OPEN).await;
    shards.0.install_application(RECENT_APPLICATION);
    shards.1.install_application(RECENT_APPLICATION);

    let site = format!("meet.example {} {}", shards.0.address(), shards.1.address());
    run_proxy(directory, &format!("init {site} --address 127.0.0.1 --replica 127.0.0.2 --config {CONFIG}"));
}

fn import(directory: &Path) {
    let haproxy = "peers all\n peer one 127.0.0.1:1024\n peer two 127.0.0.2:1024\n\
        listen meet\n mode http\n bind :80\n option httpchk\n \
        stick-table type string size 1k expire 5m peers all\n stick on urlp(room)\n \
        server a 192.0.2.11:80 check\n server b 192.0.2.12:80 check\n";
    fs::write(directory.join("haproxy.cfg"), haproxy).unwrap();

    run_proxy(directory, &format!("import haproxy.cfg --domain meet.example --out {CONFIG}"));
}

fn install_chart(directory: &Path) {
    let values = directory.join("values.yaml");
    fs::write(&values, block_of_the_guide("controller: { enabled: false }")).unwrap();

    let cluster = ControlPlane::start(&[]);
    let mut helm = cluster_command(repository::file("target/helm-cli/bin/helm"), cluster.kubeconfig());
    helm.args(["template", "--dry-run=server", "roompin"]).arg(repository::file("deploy/helm/roompin"));
    let objects: Vec<Value> = serde_saphyr::from_multiple(&run(helm.arg("--values").arg(values))).unwrap();

    mount_volumes(&objects, directory);
}

fn apply_jitsi(directory: &Path) {
    let metadata = json!({"name": "meet", "namespace": "jitsi", "uid": "1"});
    let jitsi = serde_json::from_value(json!({"metadata": metadata, "spec": {"domain": "meet.example"}})).unwrap();
    let model = validate::jitsi(&jitsi, &Defaults::default(), None).unwrap();

    let secrets = JitsiSecrets::keep_or_generate("meet", |_| None, None, &mut rand::rng());
    let objects = build::jitsi(JitsiInput { model: &model, secrets: &secrets, kinds: Kinds::default() });
    mount_volumes(&objects.all().into_iter().map(Object::document).collect::<Vec<_>>(), directory);
}

/// Gives `directory` the files that the proxies' pods have in the system directory.
fn mount_volumes(objects: &[Value], directory: &Path) {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let of_kind = |kind: &'static str| objects.iter().filter(move |object| object["kind"] == kind);
    let relocate = |text: &str| text.replace(SYSTEM_DIRECTORY, directory.to_str().unwrap());

    let config = of_kind("ConfigMap").next().unwrap()["data"][CONFIG].as_str().unwrap();
    fs::write(directory.join(CONFIG), relocate(config)).unwrap();

    let set = &of_kind("StatefulSet").next().unwrap()["spec"];
    assert_eq!(set["replicas"], 2);
    let pod = &set["template"]["spec"];
    let mut has_state_directory = false;

    for mount in list(&pod["containers"][0]["volumeMounts"]) {
        let volume = list(&pod["volumes"]).into_iter().find(|volume| volume["name"] == mount["name"]).unwrap();
        let path = mount["mountPath"].as_str().unwrap();
        has_state_directory |=
            path == "/var/lib/roompin" && volume["emptyDir"].is_object() && mount["readOnly"] != true;

        let sources = list(&volume["projected"]["sources"]).into_iter().chain([volume]);
        for source in sources.filter_map(|source| source.get("secret").cloned()) {
            let name = source.get("secretName").unwrap_or(&source["name"]);
            let secret = of_kind("Secret").find(|secret| secret["metadata"]["name"] == *name).unwrap();
            fs::create_dir_all(relocate(path)).unwrap();

            for (key, value) in secret["data"].as_object().unwrap() {
                let item = list(&source["items"]).into_iter().find(|item| item["key"] == *key);
                let file = item.as_ref().map_or(key.as_str(), |item| item["path"].as_str().unwrap());
                let content = BASE64_STANDARD.decode(value.as_str().unwrap()).unwrap();
                fs::write(Path::new(&relocate(path)).join(file), content).unwrap();
            }
        }
    }
    assert!(has_state_directory, "the pods have no place for the snapshot");
}

/// Returns the protections that the site lacks. Its keys must differ from each other and from those in `known_keys`.
fn missing_protections(directory: &Path, known_keys: &mut BTreeSet<Vec<u8>>) -> Vec<&'static str> {
    let config = Config::load(&directory.join(CONFIG)).unwrap_or_else(|errors| panic!("{errors}")).config;

    let mut is_secret = |file: Option<&Path>| {
        file.map(|file| secret::read(file).unwrap()).is_some_and(|key| key.len() >= 32 && known_keys.insert(key))
    };
    let cluster = config.cluster.as_ref().filter(|cluster| !cluster.peers.is_empty());
    let is_admin_local = config.admin.address.ip().is_loopback();

    let protections = [
        ("room key", is_secret(config.rooms.key_file.as_deref())),
        ("mesh key", is_secret(cluster.map(|cluster| cluster.key_file.as_path()))),
        ("closed admin API", is_admin_local || is_secret(config.admin.token_file.as_deref())),
        ("snapshot", config.snapshot.is_some()),
        ("last resort", config.rooms.fail_over_to_drained),
        ("health check of Prosody", config.probes.http.is_some_and(|http| http.path == "/http-bind")),
        ("meeting check", config.jitsi.is_some()),
        ("rejoin", config.tunnels.rejoin.is_automatic),
        ("no access by a claimed address", config.front.has_default_trust || config.front.trusted_proxies.is_empty()),
    ];
    protections.into_iter().filter(|(_, is_on)| !is_on).map(|(name, _)| name).collect()
}

#[tokio::test]
#[ignore = "needs Prosody, nginx, Helm and an API server: make test-all"]
async fn five_ways_to_a_site_of_two_replicas_give_the_same_protections() {
    let mut known_keys = BTreeSet::new();
    let mut missing = Vec::new();

    for way in ["guide", "init", "import", "chart", "controller"] {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        match way {
            "guide" => follow_the_guide(directory),
            "init" => init(directory).await,
            "import" => import(directory),
            "chart" => install_chart(directory),
            _ => apply_jitsi(directory),
        }

        missing
            .extend(missing_protections(directory, &mut known_keys).into_iter().map(|name| format!("{way}: {name}")));
    }
    assert_eq!(missing, [""; 0]);
}
