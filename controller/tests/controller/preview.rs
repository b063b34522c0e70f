//! The preview of a change agrees with what the API server and the controller then do.

mod command;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use controller_api::{Phase, SHARD_LABEL};
use controller_kubernetes::preview::{self, Manifest};
use controller_objects::validate::Defaults;
use kube::{Client, ResourceExt, api::ListParams};
use serde_json::{Value, json};
use testkit::{ControlPlane, MERGE};

use crate::support::TestController;

const JITSI: &str = "apps.jit.si/v1alpha1/jitsis/jitsi-sample";
const SHARED: &str = "Shared objects";
/// Number of polls, two seconds apart, for which a finished rollout must stay finished.
const QUIET_POLLS: u32 = 20;

fn jitsi(spec: &Value) -> Value {
    json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "Jitsi", "metadata": {"name": "jitsi-sample"}, "spec": spec})
}

/// Starts a controller that, like a real one, knows its namespace.
async fn start(plane: &ControlPlane, nodes: u8) -> TestController {
    let mut kit = TestController::with(plane, nodes, Defaults::default()).await;
    kit.defaults.namespace = Some(kit.namespace().to_owned());
    kit.with_leader().await
}

async fn preview(client: &Client, objects: &[Value]) -> String {
    let mut manifest = Manifest::parse(json!({"items": objects}).to_string().as_bytes()).unwrap();
    manifest.namespace = Some(client.default_namespace().to_owned());
    preview::run(client, &manifest).await.unwrap()
}

/// The shards' UIDs, the pods' UIDs by their shard and component, and the versions of the other objects.
struct Snapshot {
    shards: BTreeMap<String, String>,
    pods: BTreeMap<(String, String), BTreeSet<String>>,
    versions: BTreeMap<String, String>,
}

impl Snapshot {
    async fn take(kit: &TestController) -> Self {
        let mut pods = BTreeMap::<_, BTreeSet<_>>::new();
        for pod in kit.pods().list(&ListParams::default()).await.unwrap() {
            let owner = pod.labels().get(SHARD_LABEL).map_or(SHARED, String::as_str).to_owned();
            pods.entry((owner, pod.labels()["app.kubernetes.io/component"].clone())).or_default().extend(pod.uid());
        }

        let mut versions = kit.versions().await;
        versions.retain(|name, _| !name.starts_with("Jitsi") && !name.ends_with("-state") && !name.contains("audit"));
        let shards = kit.shards().list(&ListParams::default()).await.unwrap();
        Self { shards: shards.iter().map(|shard| (shard.name_any(), shard.uid().unwrap())).collect(), pods, versions }
    }

    fn versions_of(&self, owner: &str) -> Vec<(&String, &String)> {
        let is_of = |name: &str, shard: &str| name.contains(&format!("/{shard}-"));
        let is_shared = |name: &str| !self.shards.keys().any(|shard| is_of(name, shard));
        self.versions.iter().filter(|(name, _)| is_of(name, owner) || (owner == SHARED && is_shared(name))).collect()
    }

    /// Describes what has happened between two snapshots, in the form of [`predictions`].
    fn facts_until(&self, after: &Self, peak: usize) -> BTreeSet<String> {
        let (now, last) = (self.shards.len(), after.shards.len());
        let mut facts = BTreeSet::from([format!("Shards: {now} now, {peak} at the peak, {last} afterwards")]);

        for owner in self.shards.keys().map(String::as_str).chain([SHARED]) {
            if self.shards.get(owner) != after.shards.get(owner) {
                facts.insert(format!("{owner} is deleted"));
                continue;
            }

            let mut is_touched = self.versions_of(owner) != after.versions_of(owner);
            for (key, old) in self.pods.iter().filter(|((of, _), _)| of == owner) {
                let (component, new) = (&key.1, after.pods.get(key).cloned().unwrap_or_default());
                is_touched |= *old != new;
                if !new.is_empty() && old.is_disjoint(&new) {
                    facts.insert(format!("{owner}: {component} restarts"));
                }
                if old.len() != new.len() {
                    facts.insert(format!("{owner}: {component} scales from {} to {}", old.len(), new.len()));
                }
            }
            facts.extend((!is_touched).then(|| format!("{owner} is untouched")));
        }
        facts
    }
}

/// Extracts the statements from a preview.
fn predictions(text: &str) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    let mut owner = "";
    for line in text.lines() {
        let words: Vec<_> = line.split(' ').collect();
        if line.starts_with("Shards: ") {
            facts.extend(line.split('.').next().map(str::to_owned));
        } else if let ["", "", component, "restarts", ..] = words[..] {
            facts.insert(format!("{owner}: {component} restarts"));
        } else if let ["", "", _, "scales", ..] = words[..] {
            facts.insert(format!("{owner}: {}", words[2..8].join(" ")));
        } else if let Some((title, verdict)) = line.split_once(": ").filter(|_| !line.starts_with(' ')) {
            owner = title.split(" (").next().unwrap();
            match verdict.split(',').next().unwrap() {
                "replaced" | "removed" => facts.insert(format!("{owner} is deleted")),
                "untouched" => facts.insert(format!("{owner} is untouched")),
                _ => false,
            };
        }
    }
    facts
}

/// Waits for the end of the rollout. Returns the highest number of shards, and all of their names.
async fn follow_rollout(kit: &TestController) -> (usize, BTreeSet<String>) {
    let (mut peak, mut names, mut quiet) = (0, BTreeSet::new(), 0);
    for _ in 0..1000 {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let shards = kit.shards().list(&ListParams::default()).await.unwrap().items;
        let address = json!({"status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.7"}]}}});
        kit.api().patch("v1/services/jitsi-sample-media/status", MERGE, &address).await;
        peak = peak.max(shards.len());
        names.extend(shards.iter().map(ResourceExt::name_any));

        let status = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap_or_default();
        let mut groups = shards.iter().flat_map(|shard| &shard.status).flat_map(|status| &status.groups);
        let is_done = matches!(status.phase, Some(Phase::Ready | Phase::Paused))
            && groups.all(|group| group.draining == 0 && group.ready == group.desired)
            && kit.cluster.pods().state().iter().all(|pod| pod.metadata.deletion_timestamp.is_none());

        quiet = if is_done { quiet + 1 } else { 0 };
        if quiet == QUIET_POLLS {
            return (peak, names);
        }
    }
    panic!("the rollout has not ended: {}", kit.api().get(JITSI).await.ok()["status"]);
}

/// Applies each change to a Jitsi with conferences on all shards, and compares the result with the preview. A change
/// replaces fields of the spec, or the key in the Secret `jwt`. The preview must also contain the given text.
async fn compare(changes: &[(Value, &str)]) {
    // Each bridge needs a node, also while it replaces another.
    let kit = start(ControlPlane::shared(), 6).await;
    // Like `kubectl exec`, this user has the controller's permissions.
    let client = kit.cluster.client_as("preview").await;
    (0..8).for_each(|ordinal| kit.set_conferences(&format!("jitsi-sample-{ordinal}"), 1 + (ordinal + 2) % 3));

    let mut spec = json!({"domain": "meet.example.org", "shards": 2, "drainDeadline": "90s"});
    let mut secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "jwt"}});
    let first = (json!({"key": "hunter1"}), "is new.\n\njitsi-sample-0: added\njitsi-sample-1: added\n");

    let mut mismatches = Vec::new();
    for (change, expected) in [&first].into_iter().chain(changes) {
        for (field, value) in change.as_object().unwrap() {
            match field.as_str() {
                "key" => secret["stringData"] = json!({"key": value}),
                _ if value.is_null() => _ = spec.as_object_mut().unwrap().remove(field),
                _ => spec[field] = value.clone(),
            }
        }

        let before = Snapshot::take(&kit).await;
        let text = preview(&client, &[secret.clone(), jitsi(&spec)]).await;
        println!("{change}\n{text}");
        assert!(!text.contains("hunter"), "the preview shows a secret");
        mismatches.extend((!text.contains(expected)).then(|| format!("{change}: no {expected:?}")));
        assert_eq!(kit.writes_by("preview"), Vec::<String>::new());

        kit.api().apply(JITSI, "kubectl", &jitsi(&spec)).await.ok();
        kit.api().apply("v1/secrets/jwt", "kubectl", &secret).await.ok();
        let (peak, names) = follow_rollout(&kit).await;

        let facts = before.facts_until(&Snapshot::take(&kit).await, peak.max(before.shards.len()));
        let predicted = predictions(&text);
        mismatches.extend((predicted != facts).then(|| format!("{change}: {predicted:?} instead of {facts:?}")));
        assert!(text.lines().filter_map(|line| line.strip_suffix(": added")).all(|name| names.contains(name)));
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

#[tokio::test(start_paused = true)]
async fn preview_agrees_with_changes_in_place() {
    let env = json!([{"name": "EXTRA", "value": "hunter2"}]);
    let bridges = json!({"strategy": {"replicas": 2}, "resources": {"requests": {"memory": "3Gi"}}});
    let at_once = json!({"disableGracefulUpgrade": true, "timezone": "Asia/Tokyo"});
    compare(&[
        (json!({}), "has no changes."),
        (json!({"drainDeadline": "2m"}), "has changes in drainDeadline."),
        (json!({"web": {"env": env}}), "restarted, because of web.env (EXTRA)\n  web restarts"),
        (json!({"web": null}), "restarted, because of web.env (EXTRA)\n  web restarts"),
        (json!({"web": {"replicas": 3}}), "because of web.replicas\n  web scales from 1 to 3 pods."),
        (json!({"jvb": {"strategy": {"replicas": 2}}}), "jvb scales from 1 to 2 pods."),
        (json!({"jvb": bridges}), "because of jvb.resources.requests.memory\n  jvb restarts"),
        (json!({"jvb": null}), "jvb scales from 2 to 1 pod."),
        (json!({"jvb": {"exposure": "router"}}), "because of jvb.exposure\n  jvb restarts"),
        (json!({"media": {"resources": {"requests": {"cpu": "300m"}}}}), "Shared objects: restarted\n  media restarts"),
        (json!({"proxy": {"resources": {"requests": {"cpu": "300m"}}}}), "Shared objects: restarted\n  proxy restarts"),
        (json!({"ingress": {"enabled": true}}), "Created: Ingress jitsi-sample-web."),
        (json!({"ingress": null}), "no longer in use: Ingress jitsi-sample-web."),
        (json!({"paused": true, "prosody": {"env": env}}), "The Jitsi is paused."),
        (json!({"paused": null, "disableGracefulUpgrade": true}), "prosody restarts at once, which interrupts"),
        (at_once, "jicofo restarts at once, which interrupts"),
        (json!({"shards": 3}), "jitsi-sample-2: added"),
        (json!({"shards": 2}), "jitsi-sample-1 (1 conference): removed"),
        (json!({"autoscaling": {"minShards": 3, "maxShards": 4}}), "jitsi-sample-1: added"),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn preview_agrees_with_replacements() {
    let variables = json!({"ENABLE_BREAKOUT_ROOMS": "false"});
    let jwt = json!({"appId": "meet", "secret": {"name": "jwt", "key": "key"}});
    let recorders = json!({"enabled": true, "env": [{"name": "EXTRA", "value": "1"}]});
    compare(&[
        (json!({"variables": variables, "web": {"replicas": 1}}), "because of variables.ENABLE_BREAKOUT_ROOMS\n"),
        (
            json!({"image": {"tag": "stable-11600"}, "maxSurge": "100%"}),
            "4 at the peak, 2 afterwards. They drain in 1 ",
        ),
        (json!({"web": {"image": "example.org/web:2", "replicas": 1}}), "replaced, because of web.image\n"),
        (json!({"jwt": jwt, "maxSurge": null}), "Note: The login changes."),
        (json!({"key": "hunter2"}), "replaced, because of the data of Secret/jwt/key\n"),
        (json!({"jibri": {"enabled": true}, "shards": 1}), "replaced, because of jibri.enabled\n"),
        (json!({"jibri": recorders}), "jibri restarts"),
        (json!({"whiteboard": {"enabled": true}}), "Deployment jitsi-sample-whiteboard"),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn preview_finds_the_capacity_that_a_replacement_lacks() {
    // The nodes of other tests would count too.
    let plane = ControlPlane::start(&["deploy/crds/jitsis.yaml", "deploy/crds/jitsishards.yaml"]);
    let kit = start(&plane, 1).await;
    let mut spec = json!({"domain": "meet.example.org"});
    kit.api().apply(JITSI, "kubectl", &jitsi(&spec)).await.ok();
    kit.wait_ready(1).await;
    kit.set_conferences("jitsi-sample-0", 1);

    spec["timezone"] = json!("Asia/Tokyo");
    let expect = async |client: Client, expected: &str| {
        let text = preview(&client, &[jitsi(&spec)]).await;
        assert!(text.contains(expected), "no {expected:?} in\n{text}");
    };
    let limit = async |pods: usize, memory: f64| {
        let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "team"},
            "spec": {"hard": {"pods": pods.to_string()}}});
        kit.api().apply("v1/resourcequotas/team", "test", &quota).await.ok();
        let is_counted =
            async || kit.api().get("v1/resourcequotas/team").await.ok()["status"]["hard"] == quota["spec"]["hard"];
        kit.eventually("the quota is in force", is_counted).await;

        let status = json!({"status": {"allocatable": {"memory": format!("{memory}Mi")}}});
        kit.api().patch(&format!("/api/v1/nodes/{}-a/status", kit.namespace()), MERGE, &status).await.ok();
    };

    // The replacement needs what the old shard has.
    let pods = kit.pods().list(&ListParams::default()).await.unwrap().items;
    let (mut number, mut memory) = (0, 0.0);
    for pod in &pods {
        let times = 1 + usize::from(pod.labels().contains_key(SHARD_LABEL));
        let request = json!(pod.spec)["containers"][0]["resources"]["requests"]["memory"].take();
        number += times;
        memory += times as f64 * controller_objects::quantity::amount(&request).unwrap() / 1_048_576.0;
    }

    limit(number - 1, memory).await;
    expect(kit.client(), "Quota: NOT ENOUGH pods").await;
    expect(kit.cluster.client_as("preview").await, "Nodes: unknown, because this user may not list the pods").await;
    limit(number, memory - 1.0).await;
    expect(kit.client(), "Quota: enough in team.\n  Nodes: NOT ENOUGH for 1 pod").await;

    kit.api().apply(JITSI, "kubectl", &jitsi(&spec)).await.ok();
    kit.wait_for_condition("Reconciling", "True", "").await;
    let lacks_memory = async || kit.api().get(JITSI).await.ok()["status"].to_string().contains("Insufficient memory");
    kit.eventually("a pod does not fit", lacks_memory).await;
    expect(kit.client(), "jitsi-sample-0 (1 conference): replaced, because of timezone").await;
    expect(kit.client(), "Note: The Jitsi is already waiting for").await;

    limit(number, memory).await;
    kit.wait_for_phase("jitsi-sample-0", Phase::Draining).await;
    expect(kit.client(), "It is already draining.").await;
}
