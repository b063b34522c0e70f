//! Tests of the routes on a real state directory. No control loop runs, so the tests write records and lists themselves.
#![allow(clippy::unwrap_used, reason = "a test")]

mod groups;
mod parity;
mod sidecars;

use std::path::Path;

use axum::{
    body::{Body, to_bytes},
    http::{Request, header},
};
use serde_json::json;
use tempfile::TempDir;
use tower::ServiceExt;

use super::*;
use crate::{
    cloud::{self, Capabilities, Cloud, Clouds, Launch, Scope, Target},
    definition::GroupDefaults,
    groups::Settings,
    metrics::MachineMetrics,
    testing,
};

const NOW: &str = "2027-01-15T08:00:00.000Z";

/// A provider that accepts every group. The routes never call a provider.
struct UnusedCloud;

#[async_trait::async_trait]
impl Cloud for UnusedCloud {
    fn capabilities(&self) -> Capabilities {
        Capabilities { list: true, delete: true, repeat_launch: false }
    }

    async fn launch(&self, _: &Launch) -> Result<String, cloud::Error> {
        unreachable!()
    }

    async fn list(&self, _: &Scope, _: &[String], _regions: &[String]) -> Result<Vec<cloud::Machine>, cloud::Error> {
        unreachable!()
    }

    async fn delete(&self, _: &Target, _: &str) -> Result<(), cloud::Error> {
        unreachable!()
    }
}

fn definition(name: &str, kind: &str) -> Value {
    json!({
        "name": name, "type": kind, "region": "fra1", "environment": "prod", "cloud": "custom",
        "enableAutoScale": true, "enableLaunch": true, "enableReconfiguration": true,
        "scalingOptions": {"minDesired": 1, "maxDesired": 9, "desiredCount": 2},
    })
}

fn write_groups_file(directory: &Path, groups: &[Value]) {
    std::fs::write(directory.join("groups.json"), json!({ "groupEntries": groups }).to_string()).unwrap();
}

/// The routes, with the groups `bridges` and `recorders`.
struct Fixture {
    groups: Arc<Groups>,
    router: Router,
    directory: TempDir,
}

impl Fixture {
    fn new() -> Self {
        Self::with(|_| {})
    }

    fn with(configure: fn(&mut Settings)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        write_groups_file(directory.path(), &[definition("bridges", "JVB"), definition("recorders", "jibri")]);
        let mut settings = Settings { max_machines: 5, ..testing::settings(directory.path()) };
        configure(&mut settings);
        let mut clouds = Clouds::default();
        clouds.insert("custom", Arc::new(UnusedCloud));
        let groups =
            Groups::open(settings, clouds, MachineMetrics::new(false, &[]), Box::new(|| NOW.parse().unwrap())).unwrap();
        let router = routes(groups.clone(), Guard::Open, Arc::default());
        Self { groups, router, directory }
    }

    /// Stores the record of a machine that was launched, with `fields` replacing the defaults.
    async fn set_machine(&self, group: &str, id: &str, fields: &Value) {
        let mut record = json!({"name": format!("name-{id}"), "origin": "launched", "created": NOW, "reported": true});
        record.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        let record = serde_json::from_value(record).unwrap();
        let update =
            self.groups.update(group, |stored, _| Ok::<_, Error>(stored.state.machines.insert(id.into(), record)));
        update.await.unwrap();
    }

    /// Sends a request such as `GET /groups`, and returns the status and the body.
    async fn send(&self, token: &str, request: &str, body: &Value) -> (u16, String) {
        let (method, path) = request.split_once(' ').unwrap();
        let request =
            Request::builder().method(method).uri(path).header(header::AUTHORIZATION, format!("Bearer {token}"));
        let response = self.router.clone().oneshot(request.body(Body::from(body.to_string())).unwrap()).await.unwrap();
        let status = response.status().as_u16();
        (status, String::from_utf8(to_bytes(response.into_body(), usize::MAX).await.unwrap().to_vec()).unwrap())
    }

    async fn ok(&self, request: &str, body: &Value) -> Value {
        let (status, text) = self.send("", request, body).await;
        assert_eq!(status, 200, "{request}: {text}");
        serde_json::from_str(&text).unwrap()
    }

    async fn get(&self, path: &str) -> Value {
        self.ok(&format!("GET {path}"), &json!({})).await
    }

    async fn assert_error(&self, request: &str, body: &Value, expected_status: u16, message: &str) {
        let (status, text) = self.send("", request, body).await;
        assert!(status == expected_status && text.contains(message), "{request}: {status} {text}");
    }
}

#[track_caller]
fn assert_contains(value: &Value, expected: &Value) {
    assert!(controller_objects::contains::contains(value, expected), "{expected:#}\nis not all in\n{value:#}");
}
