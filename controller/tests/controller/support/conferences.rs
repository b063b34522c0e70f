//! Simulated conferences and proxy discovery, and a record of shards that were deleted while in use.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use controller_api::{JitsiShard, SHARD_LABEL, SHARD_STATE_LABEL, ShardState};
use controller_kubernetes::clients::PodClient;
use controller_plan::{drain::ProxyShard, report::Report, shard::JicofoStats, verdict::ProxyView};
use futures_util::{StreamExt, future::BoxFuture};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::{
    Api, Client, ResourceExt,
    runtime::{
        WatchStreamExt,
        reflector::{self, Store},
        watcher,
    },
};
use serde_json::json;

use super::FakePodClient;

/// Maximum delay until the simulated proxies see a label change.
const DISCOVERY_DELAY: Duration = Duration::from_secs(2);

/// The load on each shard, as Jicofo and the proxies report it. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Conferences(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    conferences: BTreeMap<String, Result<u64, String>>,
    /// Number of bridges that each shard's Jicofo reports. For a shard without an entry, Jicofo reports no count.
    bridges: BTreeMap<String, u64>,
    /// Number of rooms per shard that are pinned but have no participants.
    idle_pins: u64,
    /// Response of the proxies to a request for an evacuation. By default they refuse it.
    evacuation: Option<Result<bool, String>>,
    /// The faults that the proxies' meeting check finds, by shard.
    faults: BTreeMap<String, String>,
    are_proxies_silent: bool,
    /// The only token that the proxies accept. By default they accept any that is not empty.
    token: Option<String>,
    /// Every value set in `conferences`, with its time.
    history: Vec<(Timestamp, String, Result<u64, String>)>,
    /// Shards that were deleted while they had, or may have had, participants.
    interrupted: BTreeSet<String>,
    discovery: BTreeMap<String, ShardState>,
    shard_of: BTreeMap<String, String>,
}

impl State {
    fn authorize(&self, token: &str) -> Result<(), String> {
        let is_valid = self.token.as_ref().map_or(!token.is_empty(), |expected| expected == token);
        if is_valid { Ok(()) } else { Err("HTTP status 403 Forbidden".to_owned()) }
    }
}

impl PodClient for FakePodClient {
    fn focus<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<JicofoStats, String>> {
        let state = self.conferences.state();
        let shard = state.shard_of.get(ip).cloned().ok_or_else(|| "no connection".to_owned());
        let bridges = shard.as_ref().ok().and_then(|shard| state.bridges.get(shard).copied());
        let response = shard.and_then(|shard| state.conferences.get(&shard).cloned().unwrap_or(Ok(0)));
        Box::pin(async move {
            response.map(|conferences| JicofoStats {
                conferences,
                people: Some(3 * conferences),
                visitors: 100 * conferences,
                bridges,
                stopping_bridges: 0,
            })
        })
    }

    fn shard<'a>(
        &'a self,
        _: &'a str,
        token: &'a str,
        shard: &'a str,
    ) -> BoxFuture<'a, Result<Option<ProxyShard>, String>> {
        let state = self.conferences.state();
        let conferences = state.conferences.get(shard).cloned().unwrap_or(Ok(0)).unwrap_or_default();
        let known = state.discovery.get(shard).copied();
        let response = known.map(|discovery| ProxyShard {
            discovery,
            rooms: conferences + state.idle_pins,
            tunnels: 3 * conferences,
        });
        let response = state.authorize(token).map(|()| response);
        Box::pin(async move { response })
    }

    fn proxy_view<'a>(&'a self, _: &'a str, token: &'a str) -> Option<BoxFuture<'a, Result<ProxyView, String>>> {
        let state = self.conferences.state();
        let mut shards = Vec::new();
        let mut findings = Vec::new();

        for (name, discovery) in &state.discovery {
            let mut check = json!({"result": "passed"});
            if let Some(fault) = state.faults.get(name) {
                check = json!({"result": "failed", "fault": fault});
                findings.push(json!({"severity": "critical", "kind": "websocket", "subjects": [name], "cause": fault}));
            }
            shards.push(json!({
                "name": name, "state": discovery, "why": "", "discovery": discovery, "weight": 100, "meeting_check": check,
            }));
        }

        let view = serde_json::from_value(json!({"shards": shards, "findings": findings})).unwrap();
        let response = if state.are_proxies_silent {
            Err("no connection".to_owned())
        } else {
            state.authorize(token).map(|()| view)
        };
        Some(Box::pin(async move { response }))
    }

    fn evacuate<'a>(&'a self, _: &'a str, token: &'a str, _: &'a str, _: u64) -> BoxFuture<'a, Result<bool, String>> {
        let response = self.conferences.state().evacuation.clone().filter(|_| !token.is_empty());
        Box::pin(async move { response.unwrap_or(Ok(false)) })
    }

    fn recorder<'a>(&'a self, ip: &'a str, _: u16) -> BoxFuture<'a, Result<Report, String>> {
        let response = self.jibris.health(ip);
        Box::pin(async move { response })
    }
}

impl Conferences {
    pub(crate) fn set_bridges(&self, shard: &str, number: u64) {
        self.state().bridges.insert(shard.to_owned(), number);
    }

    pub(crate) fn set_evacuation_response(&self, response: Result<bool, String>) {
        self.state().evacuation = Some(response);
    }

    pub(crate) fn set_fault(&self, shard: &str, fault: Option<&str>) {
        let faults = &mut self.state().faults;
        faults.remove(shard);
        faults.extend(fault.map(|fault| (shard.to_owned(), fault.to_owned())));
    }

    /// Makes the requests for the proxies' verdicts fail.
    pub(crate) fn silence_proxies(&self, is_silent: bool) {
        self.state().are_proxies_silent = is_silent;
    }

    pub(crate) fn require_token(&self, token: &str) {
        self.state().token = Some(token.to_owned());
    }

    pub(crate) fn set_idle_pins(&self, number: u64) {
        self.state().idle_pins = number;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// Sets the number of conferences that the shard's Jicofo reports, or an error.
    pub(crate) fn set(&self, now: Timestamp, shard: &str, response: Result<u64, String>) {
        let mut state = self.state();
        state.history.push((now, shard.to_owned(), response.clone()));
        state.conferences.insert(shard.to_owned(), response);
    }

    /// Records a request to delete a shard.
    pub(super) fn record_deletion(&self, at: Timestamp, shard: &str) {
        let mut state = self.state();
        let load_at_deletion = state.history.iter().rev().find(|(since, name, _)| name == shard && *since <= at);
        if !matches!(load_at_deletion, None | Some((_, _, Ok(0)))) {
            state.interrupted.insert(shard.to_owned());
        }
    }

    /// Returns the shards that were deleted while in use.
    pub(super) fn interrupted(&self) -> BTreeSet<String> {
        self.state().interrupted.clone()
    }

    /// Watches the cluster. As in a real proxy, changes to labels and pods take effect after a short delay. Shard
    /// deletions are recorded immediately.
    pub(super) async fn watch_cluster(self, client: Client, namespace: String, pods: Store<Pod>) {
        let (services, writer) = reflector::store();
        let labelled = watcher::Config::default().labels(SHARD_STATE_LABEL);
        let service_watch = watcher(Api::<Service>::namespaced(client.clone(), &namespace), labelled);
        let service_watch = service_watch.default_backoff().reflect(writer).for_each(|_| std::future::ready(()));
        let shard_watch = watcher(Api::<JitsiShard>::namespaced(client, &namespace), watcher::Config::default());
        let shard_watch = shard_watch.default_backoff().for_each(|event| {
            if let Ok(watcher::Event::Delete(shard)) = event {
                let (mut state, deleted_shard) = (self.state(), shard.name_any());
                if !matches!(state.conferences.get(&deleted_shard), None | Some(Ok(0))) {
                    state.interrupted.insert(deleted_shard);
                }
            }
            std::future::ready(())
        });
        let discovery_loop = async {
            loop {
                self.update_discovery(&services.state(), &pods.state());
                tokio::time::sleep(DISCOVERY_DELAY).await;
            }
        };
        tokio::join!(service_watch, shard_watch, discovery_loop);
    }

    fn update_discovery(&self, services: &[Arc<Service>], pods: &[Arc<Pod>]) {
        let state = |service: &Service| match service.labels()[SHARD_STATE_LABEL].as_str() {
            "ready" => ShardState::Ready,
            "draining" => ShardState::Draining,
            _ => ShardState::Down,
        };
        let discovery = services.iter().filter_map(|one| Some((one.labels().get(SHARD_LABEL)?.clone(), state(one))));
        let ip_and_shard =
            |pod: &Arc<Pod>| Some((pod.status.as_ref()?.pod_ip.clone()?, pod.labels().get(SHARD_LABEL)?.clone()));
        let mut shared = self.state();
        shared.discovery = discovery.collect();
        shared.shard_of = pods.iter().filter_map(ip_and_shard).collect();
    }
}
