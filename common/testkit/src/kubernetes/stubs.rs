//! Stubs of the HTTP endpoints that the controller polls: Jicofo's `/stats` and the proxies' `/v1/shards`. Each listens
//! on the address of its simulated pod. The `conferences` annotation of a Jicofo pod sets the shard's number of
//! conferences.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

use axum::{Json, Router, extract::State, routing::get};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::{Api, Client, ResourceExt, api::ListParams};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{net::TcpListener, task::JoinHandle};

const SHARD_LABEL: &str = "apps.jit.si/shard";
const SHARD_STATE_LABEL: &str = "apps.jit.si/shard-state";

#[derive(Default)]
struct StubState {
    /// State label of each shard's Service, as a proxy would discover it.
    states: BTreeMap<String, String>,
    /// Number of conferences on each shard.
    conferences: BTreeMap<String, u64>,
}

type Shared = Arc<Mutex<StubState>>;

/// Serves the stubs until the future is dropped.
pub async fn serve_stubs(client: Client, namespace: String) {
    let pods: Api<Pod> = Api::namespaced(client.clone(), &namespace);
    let services: Api<Service> = Api::namespaced(client, &namespace);
    let stub_state = Shared::default();
    let mut listening: BTreeMap<IpAddr, StubServer> = BTreeMap::new();
    loop {
        tokio::time::sleep(Duration::from_millis(300)).await;
        let selector = ListParams::default().labels("app.kubernetes.io/component in (jicofo, proxy)");
        let labelled = ListParams::default().labels(SHARD_STATE_LABEL);
        let (Ok(pods), Ok(services)) = (pods.list(&selector).await, services.list(&labelled).await) else { continue };
        update_state(&stub_state, &pods.items, &services.items);
        let pods_by_ip: BTreeMap<IpAddr, &Pod> =
            pods.iter().filter_map(|pod| Some((pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?, pod))).collect();
        listening.retain(|ip, _| pods_by_ip.contains_key(ip));
        for (ip, pod) in pods_by_ip {
            if !listening.contains_key(&ip)
                && let Ok(task) = listen(ip, pod, &stub_state).await
            {
                listening.insert(ip, task);
            }
        }
    }
}

struct StubServer(JoinHandle<()>);

impl Drop for StubServer {
    fn drop(&mut self) {
        self.0.abort();
    }
}

fn update_state(stub_state: &Shared, pods: &[Pod], services: &[Service]) {
    let mut stub_state = stub_state.lock();
    let state = |service: &Service| {
        let (shard, state) = (service.labels().get(SHARD_LABEL)?, service.labels().get(SHARD_STATE_LABEL)?);
        Some((shard.clone(), state.clone()))
    };
    stub_state.states = services.iter().filter_map(state).collect();
    let conferences = |pod: &Pod| {
        let number = pod.annotations().get("conferences").and_then(|text| text.parse().ok()).unwrap_or(0);
        Some((pod.labels().get(SHARD_LABEL)?.clone(), number))
    };
    stub_state.conferences = pods.iter().filter_map(conferences).collect();
}

async fn listen(ip: IpAddr, pod: &Pod, stub_state: &Shared) -> std::io::Result<StubServer> {
    let (port, router) = match pod.labels().get(SHARD_LABEL) {
        Some(shard) => {
            (8888, Router::new().route("/stats", get(stats)).with_state((shard.clone(), stub_state.clone())))
        }
        None => (9090, Router::new().route("/v1/shards", get(shards)).with_state(stub_state.clone())),
    };
    let listener = TcpListener::bind((ip, port)).await?;
    Ok(StubServer(tokio::spawn(async move {
        let _ = axum::serve(listener, router).await;
    })))
}

async fn stats(State((shard, stub_state)): State<(String, Shared)>) -> Json<Value> {
    let stub_state = stub_state.lock();
    let conferences = stub_state.conferences.get(&shard).copied().unwrap_or(0);
    Json(json!({"conferences": conferences, "participants": 3 * conferences}))
}

async fn shards(State(stub_state): State<Shared>) -> Json<Value> {
    let stub_state = stub_state.lock();
    let view = |(name, state): (&String, &String)| {
        let rooms = stub_state.conferences.get(name).copied().unwrap_or(0);
        json!({
            "name": name, "state": state, "why": "", "discovery": state, "weight": 100,
            "rooms": rooms, "tunnels": 3 * rooms, "tunnels_in_cluster": 3 * rooms,
        })
    };
    Json(json!({"shards": stub_state.states.iter().map(view).collect::<Vec<_>>()}))
}
