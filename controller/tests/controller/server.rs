//! The controller's long-running tasks when the API server fails: they recover, or the replica reports itself unhealthy.

use controller::server::{self, Clients, Options};
use controller_kubernetes::rest;
use controller_rest::auth::Guard;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{ResourceExt, api::ListParams};
use testkit::{Fault, Port};
use tokio::{task::JoinHandle, time::sleep};

use crate::{
    support,
    support::{MINUTE, TestController},
};

/// A complete replica named `one`, on the test's clock.
struct Replica {
    task: JoinHandle<anyhow::Result<()>>,
    http: Port,
    _rest: Port,
}

impl Replica {
    async fn start(kit: &TestController) -> Self {
        let (http, rest) = (Port::reserve(), Port::reserve());
        let options = Options {
            namespace: Some(kit.namespace().to_owned()),
            lease_namespace: kit.namespace().to_owned(),
            lease_name: "roompin-controller".to_owned(),
            identity: "one".to_owned(),
            listen: http.address(),
            rest_listen: rest.address(),
            rest: rest::Settings::default(),
            autoscaler_metrics: false,
            defaults: kit.defaults.clone(),
            webhook_url: Some("http://controller:3000".to_owned()),
        };
        let client = kit.cluster.client_as("one").await;
        let clients = Clients { api: client.clone(), lease: client };
        let task = tokio::spawn(server::run_with_clients(options, Guard::Open, clients, std::future::pending()));
        Self { task, http, _rest: rest }
    }

    /// Waits until the health port responds with this status and a body that contains `text`.
    async fn responds(&self, kit: &TestController, path: &str, status: u16, text: &str) {
        let address = self.http.address();
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        kit.eventually(&format!("{path} responds {status} {text}"), async || {
            let response =
                client.get(format!("http://{address}{path}")).send().await.map_err(|error| error.to_string())?;
            let (got, body) = (response.status().as_u16(), response.text().await.unwrap_or_default());
            if got == status && body.contains(text) { Ok(()) } else { Err(format!("{got} {body}")) }
        })
        .await;
    }
}

fn forbid_listing_jitsis() -> Fault {
    Fault::status(403).by("one").on("jitsis").verbs(&["list"])
}

#[tokio::test(start_paused = true)]
async fn leader_reconciles_after_losing_the_lease_before_its_first_list() {
    let kit = TestController::start().await;
    let list = kit.faults().add(forbid_listing_jitsis());
    let controller = kit.run_elected("one").await;
    kit.eventually("the controller leads", async || {
        controller.metrics.text().contains("\nroompin_controller_leader 1")
    })
    .await;
    let lease = kit.faults().add(Fault::status(403).by("one").on("leases"));
    sleep(MINUTE / 2).await;
    kit.faults().remove(list);
    kit.faults().remove(lease);
    kit.apply_sample().await;
    kit.wait_ready(1).await;
}

#[tokio::test(start_paused = true)]
async fn leader_that_cannot_list_fails_its_health_check_and_releases_the_lease() {
    let kit = TestController::start().await;
    kit.faults().add(forbid_listing_jitsis());
    let replica = Replica::start(&kit).await;
    replica.responds(&kit, "/readyz", 200, "leading").await;
    replica.responds(&kit, "/healthz", 503, "task 'reconcile loops' ended").await;
    replica.responds(&kit, "/readyz", 503, "task 'reconcile loops' ended").await;
    assert_eq!(replica.task.await.unwrap().unwrap_err().to_string(), "task 'reconcile loops' ended");
    assert_eq!(kit.leader().await.unwrap_or_default(), "");
}

#[tokio::test(start_paused = true)]
async fn replica_stays_healthy_while_the_api_is_unreachable_and_loads_the_webhook_key_later() {
    let kit = TestController::start().await;
    let outage = kit.faults().outage("one");
    let replica = Replica::start(&kit).await;
    sleep(4 * MINUTE).await;
    replica.responds(&kit, "/healthz", 200, "ok").await;
    kit.faults().remove(outage);
    replica.responds(&kit, "/readyz", 200, "leading").await;
    let secrets = kit.namespaced::<Secret>();
    kit.eventually("the key is created", async || secrets.get_opt("roompin-controller-webhook").await.unwrap()).await;

    // Repeat the outage while the replica is the leader.
    let outage = kit.faults().outage("one");
    sleep(4 * MINUTE).await;
    replica.responds(&kit, "/healthz", 200, "ok").await;
    kit.faults().remove(outage);
    kit.apply_sample().await;
    let recorders = ListParams::default().labels("app.kubernetes.io/component=jibri");
    let list = async || kit.namespaced::<Pod>().list(&recorders).await.unwrap().items.pop();
    let recorder = kit.eventually("a recorder is created", list).await;
    let env = recorder.spec.unwrap().containers.remove(0).env.unwrap();
    let url = env.into_iter().find(|variable| variable.name == "ROOMPIN_WEBHOOK").unwrap().value.unwrap();
    assert_eq!(url.rsplit('/').next().unwrap().len(), 40, "{url}");
}

#[tokio::test(start_paused = true)]
async fn caches_are_listed_again_after_their_resource_version_has_expired() {
    let kit = TestController::start().await;
    let client = kit.cluster.client_as("one").await;
    let (rest, _caches) = support::rest(
        client,
        kit.namespace(),
        kit.defaults.clone(),
        rest::Settings::default(),
        Box::new(kit.cluster.clock()),
    );
    kit.eventually("the caches are filled", async || rest.in_sync().is_ok()).await;
    let outage = kit.faults().outage("one");
    let _leader = kit.run("two").await;
    kit.apply_sample().await;
    kit.wait_ready(1).await;
    let version = kit.shards().get("jitsi-sample-0").await.unwrap().resource_version().unwrap();
    kit.faults().add(Fault::expired(version.parse().unwrap(), true).by("one"));
    kit.faults().remove(outage);
    kit.eventually("the shard is cached", async || rest.shard(kit.namespace(), "jitsi-sample-0")).await;
}
