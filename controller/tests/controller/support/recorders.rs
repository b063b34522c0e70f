//! Simulated recorders, one for each Jibri pod with an address. A recorder is idle until a recording starts, and
//! expired after the recording ends. All recorders respond to health requests. Recorders of a user's Deployment also
//! send a report on every change and once a minute, as Jibri does. In pods that the controller created, only the
//! scripts send reports: while a recording waits, and when it is stored.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use axum::{
    Router,
    body::Body,
    extract::ConnectInfo,
    http::{Request, StatusCode},
};
use controller_kubernetes::clients::recorder::Health;
use controller_plan::report::Report;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, runtime::reflector::Store};
use serde_json::json;
use tower::ServiceExt;

/// State and injected faults of one recorder.
#[derive(Clone, Debug)]
pub(crate) struct Jibri {
    pub(crate) status: &'static str,
    pub(crate) healthy: bool,
    /// Whether the recorder neither responds nor reports.
    pub(crate) unresponsive: bool,
    /// The `recordingWaits` value that the finalize script reports.
    pub(crate) recording_waits: Option<&'static str>,
    /// The result of the supervisor's check of the bucket.
    pub(crate) bucket_error: Option<u16>,
    address: IpAddr,
    uid: String,
    /// Webhook path for reports, or `None` if the recorder sends none.
    path: Option<String>,
    /// Whether the recorder sends reports only through the controller's scripts.
    has_scripts: bool,
    due: Timestamp,
    /// Every status of the recorder, with its start time.
    history: Vec<(Timestamp, &'static str)>,
}

#[derive(Default)]
struct JibrisState {
    recorders: BTreeMap<String, Jibri>,
    router: Option<Router>,
    /// Number of responses to reports, by status code.
    response_counts: BTreeMap<u16, u32>,
    /// Whether reports are dropped.
    drop_reports: bool,
    /// Pods that were deleted while recording.
    interrupted: BTreeSet<String>,
}

/// All recorders of a test.
#[derive(Clone, Default)]
pub(crate) struct Jibris(Arc<Mutex<JibrisState>>);

impl Jibris {
    fn all(&self) -> MutexGuard<'_, JibrisState> {
        self.0.lock().unwrap()
    }

    /// Sets the router that receives reports.
    pub(crate) fn route(&self, router: Router) {
        self.all().router = Some(router);
    }

    /// Drops all further reports.
    pub(crate) fn lose_reports(&self) {
        self.all().drop_reports = true;
    }

    pub(crate) fn response_counts(&self) -> BTreeMap<u16, u32> {
        self.all().response_counts.clone()
    }

    pub(crate) fn change(&self, pod: &str, change: impl FnOnce(&mut Jibri)) {
        change(self.all().recorders.get_mut(pod).unwrap());
    }

    /// Sets a recorder's status, as when a recording starts or ends. The change is reported immediately.
    pub(crate) fn set(&self, pod: &str, status: &'static str, now: Timestamp) {
        self.change(pod, |jibri| {
            jibri.status = status;
            jibri.due = now;
            jibri.history.push((now, status));
        });
    }

    pub(crate) fn status(&self, pod: &str) -> Option<&'static str> {
        self.all().recorders.get(pod).map(|jibri| jibri.status)
    }

    /// Records a request to delete a pod.
    pub(crate) fn record_deletion(&self, at: Timestamp, pod: &str) {
        let mut all = self.all();
        let Some(jibri) = all.recorders.get(pod) else { return };
        let status_at_deletion = jibri.history.iter().rev().find(|(since, _)| *since <= at);
        if status_at_deletion.is_some_and(|(_, status)| *status == "BUSY") {
            all.interrupted.insert(pod.to_owned());
        }
    }

    pub(crate) fn interrupted(&self) -> BTreeSet<String> {
        self.all().interrupted.clone()
    }

    /// Tracks the recorder pods and sends their reports when due.
    pub(super) async fn run(self, pods: Store<Pod>, now: impl Fn() -> Timestamp) {
        loop {
            let pods = pods.state();
            // A recorder whose pod is deleted stops reporting, but its history is kept.
            let existing: BTreeSet<_> = pods.iter().filter_map(|pod| pod.uid()).collect();
            self.all().recorders.values_mut().filter(|jibri| !existing.contains(&jibri.uid)).for_each(|jibri| {
                jibri.path = None;
            });
            let component =
                |pod: &Pod| pod.labels().get("app.kubernetes.io/component").or(pod.labels().get("app")).cloned();
            for pod in pods.iter().filter(|pod| component(pod).is_some_and(|one| one.ends_with("jibri"))) {
                self.register(pod, now());
            }
            self.report(now()).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Returns the health response of the recorder at this address.
    pub(super) fn health(&self, ip: &str) -> Result<Report, String> {
        let all = self.all();
        let found = all.recorders.values().find(|jibri| jibri.address.to_string() == ip && !jibri.unresponsive);
        let report = found.map(|jibri| serde_json::from_str::<Health>(&body("x", jibri)).unwrap().answer());
        report.ok_or_else(|| "request timed out".to_owned())
    }

    fn register(&self, pod: &Pod, now: Timestamp) {
        let status = pod.status.clone().unwrap_or_default();
        let ready = status.conditions.iter().flatten().any(|one| one.type_ == "Ready" && one.status == "True");
        let Some(address) = status.pod_ip.and_then(|ip| ip.parse().ok()) else { return };
        let uid = pod.uid().unwrap();
        let env = pod.spec.as_ref().and_then(|spec| spec.containers[0].env.clone()).unwrap_or_default();
        let subscriber = env.into_iter().find(|one| one.name == "ROOMPIN_WEBHOOK").and_then(|one| one.value);
        let path = subscriber.and_then(|url| Some(format!("/webhook{}", url.split_once("/webhook")?.1)));
        let has_scripts = path.is_some();
        let path = path.or_else(|| pod.labels().get("app").map(|_| format!("/webhook/{}", pod.name_any())));
        let mut all = self.all();
        let known = all.recorders.get(&pod.name_any()).is_some_and(|jibri| jibri.uid == uid);
        if ready && !known {
            let jibri = Jibri {
                status: "IDLE",
                healthy: true,
                unresponsive: false,
                recording_waits: None,
                bucket_error: None,
                address,
                uid,
                path,
                has_scripts,
                due: now,
                history: vec![(now, "IDLE")],
            };
            all.recorders.insert(pod.name_any(), jibri);
        }
    }

    async fn report(&self, now: Timestamp) {
        let due: Vec<(String, Jibri)> = {
            let mut all = self.all();
            let due = all.recorders.iter_mut().filter(|(_, jibri)| jibri.due <= now);
            due.map(|(name, jibri)| {
                jibri.due = now + jiff::SignedDuration::from_secs(60);
                (name.clone(), jibri.clone())
            })
            .collect()
        };
        let (router, drop_reports) = {
            let all = self.all();
            (all.router.clone(), all.drop_reports)
        };
        let Some(router) = router.filter(|_| !drop_reports) else { return };
        for (name, jibri) in due {
            let has_problem = jibri.recording_waits.is_some() || jibri.bucket_error.is_some();
            let reports = !jibri.unresponsive && (!jibri.has_scripts || has_problem || jibri.status == "EXPIRED");
            let Some(path) = jibri.path.as_ref().filter(|_| reports) else { continue };
            let status = post(&router, &format!("{path}/v1/status"), jibri.address, &body(&name, &jibri)).await;
            *self.all().response_counts.entry(status.as_u16()).or_default() += 1;
        }
    }
}

/// Builds a status body in Jibri's format.
fn body(name: &str, jibri: &Jibri) -> String {
    let health = if jibri.healthy { "HEALTHY" } else { "UNHEALTHY" };
    let status = json!({"busyStatus": jibri.status, "health": {"healthStatus": health, "details": {}}});
    let context = (jibri.status == "BUSY").then(|| json!({"name": "x-0-prosody"}));
    let outcome = (jibri.has_scripts && jibri.status == "EXPIRED").then(|| json!({"result": "STORED"}));
    json!({"jibriId": name, "status": status, "environmentContext": context, "bucketError": jibri.bucket_error,
        "recordingWaits": jibri.recording_waits.filter(|_| outcome.is_none()), "outcome": outcome})
    .to_string()
}

/// Posts a report from the given address directly to the router, without a socket.
pub(crate) async fn post(router: &Router, path: &str, from: IpAddr, body: &str) -> StatusCode {
    let peer = ConnectInfo(SocketAddr::new(from, 40_000));
    let request = Request::post(path).extension(peer).body(Body::from(body.to_owned())).unwrap();
    router.clone().oneshot(request).await.unwrap().status()
}
