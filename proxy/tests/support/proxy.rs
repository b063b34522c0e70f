//! The proxy under test: runs the real binary with a configuration that tests can rewrite, and observes it from
//! outside.

use std::{
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use futures_util::StreamExt;
use serde_json::Value;
use testkit::stub::{SHARD_HEADER, StubShard};

use super::{
    Metrics, Port, Process, Tunnel, poll_until,
    shards::{named, stub},
    until, wire,
    wire::Wire,
};

/// Timeout for a single operation. Only a failing test waits this long.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Health checks that detect a failure within half a second, without a grace period.
pub(crate) const FAST_HEALTH_CHECKS: &str =
    "probes: {grace: 0s, http: off, tcp: {interval: 150ms, timeout: 150ms, rise: 1, fall: 2}}\n";

/// Configuration of an admin port that requires the token stored in the file `token`.
pub(crate) const WITH_TOKEN: &str = "admin: {address: \"@ADMIN@\", token_file: token}\n";

/// Admin token used when the admin port is not on loopback.
const TOKEN: &str = "correct-horse-battery-staple";

/// A running proxy process and an HTTP client for its front and admin ports.
pub(crate) struct TestProxy {
    pub(crate) process: Process,
    listen: SocketAddr,
    admin: SocketAddr,
    http: reqwest::Client,
    _ports: Vec<Port>,
}

/// An HTTP response as the client received it.
#[derive(Debug)]
pub(crate) struct ProxyResponse {
    pub(crate) status: u16,
    /// Name of the shard that responded, taken from the stub's response header.
    pub(crate) shard: Option<String>,
    pub(crate) headers: reqwest::header::HeaderMap,
    pub(crate) body: String,
}

impl TestProxy {
    /// Starts a proxy with the configuration `body` and waits until it is ready. Missing `listen`, `admin` and
    /// `snapshot` fields are added, and `@LISTEN@` and `@ADMIN@` are replaced with the reserved addresses.
    pub(crate) async fn start(body: &str) -> Self {
        let mut proxy = Self::launch(body);
        proxy.ready().await;
        proxy
    }

    /// Starts a proxy for the given shards. Health checks and the access log are off unless `more` configures them.
    pub(crate) async fn for_shards(shards: &[(&str, SocketAddr)], more: &str) -> Self {
        Self::start(&config_for_shards(shards, more)).await
    }

    /// Starts a stub shard named `s1` and a proxy in front of it.
    pub(crate) async fn with_stub(more: &str) -> (Self, StubShard) {
        let stub = stub("s1").await;
        (Self::for_shards(&[("s1", stub.addr)], more).await, stub)
    }

    /// Starts a proxy without waiting for it to become ready.
    pub(crate) fn launch(body: &str) -> Self {
        Self::launch_binary(env!("CARGO_BIN_EXE_roompin-proxy").as_ref(), body)
    }

    /// Like [`TestProxy::launch`], but runs the given binary or symbolic link.
    pub(crate) fn launch_binary(program: &Path, body: &str) -> Self {
        let ports = [Port::reserve(), Port::reserve()];
        let mut proxy = Self::run(program, ports[0].address(), ports[1].address(), body);
        proxy._ports = ports.into();
        proxy
    }

    /// Like [`TestProxy::launch`], but listens on the given addresses in the calling thread's network namespace.
    pub(crate) fn launch_at(listen: SocketAddr, admin: SocketAddr, body: &str) -> Self {
        Self::run(env!("CARGO_BIN_EXE_roompin-proxy").as_ref(), listen, admin, body)
    }

    fn run(program: &Path, listen: SocketAddr, admin: SocketAddr, body: &str) -> Self {
        let directory = tempfile::tempdir().expect("create a directory for the proxy");
        let file = directory.path().join("roompin.yaml");
        fs::write(&file, configuration(listen, admin, body)).expect("write YAML");
        if body.contains("key_file: room.key") {
            fs::write(directory.path().join("room.key"), "0123456789abcdef".repeat(4)).expect("write the room key");
        }
        // Disable connection pooling: an upgrade hands over the admin port and may close an idle connection just as it
        // is reused.
        let mut http = reqwest::Client::builder().no_proxy().timeout(TEST_TIMEOUT).pool_max_idle_per_host(0);
        if !admin.ip().is_loopback() {
            fs::write(directory.path().join("token"), TOKEN).expect("write the token");
            let bearer =
                [(reqwest::header::AUTHORIZATION, format!("Bearer {TOKEN}").parse().expect("an ASCII header value"))];
            http = http.default_headers(bearer.into_iter().collect());
        }
        let http = http.build().expect("build a client");
        let mut command = Command::new(program);
        command.arg("run").arg("--config").arg(file);
        Self { process: Process::start("roompin-proxy", directory, command), listen, admin, http, _ports: Vec::new() }
    }

    /// Waits for `/readyz`.
    pub(crate) async fn ready(&mut self) {
        let (http, url) = (self.http.clone(), self.admin_url("/readyz"));
        self.process.ready(async || http.get(&url).send().await.is_ok_and(|response| response.status() == 200)).await;
    }

    /// Kills the proxy if it is running, starts it again, and waits until it is ready.
    pub(crate) async fn restart(&mut self) {
        self.process.restart();
        self.ready().await;
    }

    /// Returns the address that clients connect to.
    pub(crate) fn front(&self) -> SocketAddr {
        self.listen
    }

    /// Returns the base URL of the client-facing listener, without a trailing slash.
    pub(crate) fn base(&self) -> String {
        format!("http://{}", self.listen)
    }

    /// Returns the address of the admin port.
    pub(crate) fn admin(&self) -> SocketAddr {
        self.admin
    }

    pub(crate) fn admin_url(&self, path: &str) -> String {
        format!("http://{}{path}", self.admin())
    }

    /// Returns the path of a file in the configuration directory.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.process.directory().join(name)
    }

    /// Rewrites the configuration file without triggering a reload.
    pub(crate) fn write(&self, body: &str) {
        fs::write(self.file("roompin.yaml"), configuration(self.listen, self.admin, body)).expect("write YAML");
    }

    /// Rewrites the configuration file, sends SIGHUP, and returns whether the proxy accepted the new configuration.
    pub(crate) async fn reload(&self, body: &str) -> bool {
        self.write(body);
        self.send_sighup().await
    }

    /// Sends SIGHUP and returns whether the proxy accepted the configuration file.
    pub(crate) async fn send_sighup(&self) -> bool {
        let count = |log: &str| (log.matches("configuration reloaded").count(), log.matches("stays in force").count());
        let before = count(&self.process.log());
        self.process.signal("HUP");
        until("the reload is logged", async || count(&self.process.log()) != before).await;
        count(&self.process.log()).0 > before.0
    }

    /// Opens a raw connection to the client-facing listener.
    pub(crate) async fn connect(&self) -> Wire {
        Wire::connect(self.front()).await
    }

    /// Sends one raw request on a new connection and returns the response.
    pub(crate) async fn send_raw(&self, request: impl AsRef<[u8]>) -> wire::RawResponse {
        self.connect().await.request(request).await
    }

    /// Sends a GET request to the client-facing listener.
    pub(crate) async fn get(&self, path: &str) -> ProxyResponse {
        self.send(self.http.get(format!("{}{path}", self.base()))).await
    }

    async fn send(&self, request: reqwest::RequestBuilder) -> ProxyResponse {
        let description = format!("{request:?}");
        let exchange = async {
            let response = request.send().await?;
            let (status, headers) = (response.status().as_u16(), response.headers().clone());
            let shard = headers.get(SHARD_HEADER).map(|name| name.to_str().expect("an ASCII header value").to_owned());
            Ok(ProxyResponse { status, shard, headers, body: response.text().await? })
        };
        exchange.await.unwrap_or_else(|error: reqwest::Error| panic!("{description}: {error:?}"))
    }

    /// Sends a BOSH request for a room and returns the name of the shard that responded.
    pub(crate) async fn visit(&self, room: &str) -> String {
        let response = self.get(&format!("/http-bind?room={room}")).await;
        assert_eq!(response.status, 200, "{response:?}");
        response.shard.expect("the stub's shard header")
    }

    /// Sends a request for every room, eight at a time, and returns the shard of each room.
    pub(crate) async fn visit_all(&self, rooms: &[String]) -> BTreeMap<String, String> {
        let visits = futures_util::stream::iter(rooms.iter().cloned());
        visits
            .map(async |room| {
                let shard = self.visit(&room).await;
                (room, shard)
            })
            .buffer_unordered(8)
            .collect()
            .await
    }

    /// Opens a tunnel for a room.
    pub(crate) async fn tunnel(&self, room: &str) -> Tunnel {
        Tunnel::open(self.front(), &format!("/xmpp-websocket?room={room}")).await
    }

    /// Sends a request to the admin port.
    pub(crate) async fn admin_request(&self, method: &str, path: &str) -> ProxyResponse {
        self.admin_request_with(method, path, None, None).await
    }

    /// Sends a request to the admin port with an optional bearer token and JSON body.
    pub(crate) async fn admin_request_with(
        &self,
        method: &str,
        path: &str,
        token: Option<&str>,
        json: Option<Value>,
    ) -> ProxyResponse {
        // An upgrade hands over the admin port and closes idle connections, so do not keep this one alive.
        let mut request =
            self.http.request(method.parse().expect("a method"), self.admin_url(path)).header("connection", "close");
        if let Some(token) = token {
            request = request.bearer_auth(token);
        }
        if let Some(json) = json {
            request = request.json(&json);
        }
        self.send(request).await
    }

    /// Pins a room to a shard through the admin API.
    pub(crate) async fn put(&self, room: &str, shard: &str) -> ProxyResponse {
        self.admin_request_with("PUT", &format!("/v1/rooms/{room}"), None, Some(serde_json::json!({"shard": shard})))
            .await
    }

    /// Fetches an admin path and parses the response as JSON.
    pub(crate) async fn json(&self, path: &str) -> Value {
        let response = self.admin_request("GET", path).await;
        serde_json::from_str(&response.body).unwrap_or_else(|error| panic!("{path}: {error}: {response:?}"))
    }

    /// Returns the key and shard of every pinned room, as listed by the admin API.
    pub(crate) async fn pins(&self) -> BTreeMap<String, String> {
        let list = self.json("/v1/rooms?limit=1000").await;
        assert!(list["next"].is_null(), "more than a page");
        let text = |value: &Value| value.as_str().expect("a string").to_owned();
        list["rooms"]
            .as_array()
            .expect("a list")
            .iter()
            .map(|room| (text(&room["key"]), text(&room["shard"])))
            .collect()
    }

    /// Returns a shard's entry in `/v1/shards`, or `Null` if it is not listed.
    pub(crate) async fn shard(&self, name: &str) -> Value {
        let list = self.json("/v1/shards").await;
        let shards = list["shards"].as_array().expect("a list");
        shards.iter().find(|shard| shard["name"] == name).cloned().unwrap_or_default()
    }

    /// Waits until a shard's entry in `/v1/shards` satisfies `done`.
    pub(crate) async fn until_shard(&self, name: &str, what: &str, done: impl Fn(&Value) -> bool) -> Value {
        poll_until(&format!("{name}: {what}"), async || self.shard(name).await, done).await
    }

    /// Waits until `/v1/shards` reports the given state for a shard.
    pub(crate) async fn until_state(&self, name: &str, state: &str) -> Value {
        self.until_shard(name, state, |shard| shard["state"] == state).await
    }

    /// Fetches `/metrics`.
    pub(crate) async fn metrics(&self) -> Metrics {
        Metrics(self.admin_request("GET", "/metrics").await.body)
    }

    /// Waits until the metrics satisfy `done`.
    pub(crate) async fn until_metrics(&self, what: &str, done: impl Fn(&Metrics) -> bool) -> Metrics {
        poll_until(what, async || self.metrics().await, done).await
    }

    /// Waits until all current pins have been written to the snapshot file.
    pub(crate) async fn until_saved(&self) {
        const WRITTEN: &str = r#"roompin_snapshot_writes_total{result="ok"}"#;
        // Wait for two writes, because the first may have started before the last pin was created.
        let enough = self.metric(WRITTEN).await + 2.0;
        self.metric_reaches(WRITTEN, enough).await;
    }

    /// Returns the sum of all series that start with the given prefix.
    pub(crate) async fn metric(&self, series: &str) -> f64 {
        self.metrics().await.sum_by_prefix(series)
    }

    /// Waits until a metric has at least this value.
    pub(crate) async fn metric_reaches(&self, series: &str, value: f64) {
        self.until_metrics(&format!("{series} {value}"), |metrics| metrics.sum_by_prefix(series) >= value).await;
    }

    /// Returns the number of requests and connections that the proxy has refused for the given reason.
    pub(crate) async fn refused(&self, reason: &str) -> f64 {
        self.metric(&format!("roompin_front_refusals_total{{reason=\"{reason}\"}}")).await
    }

    /// Waits until all client connections are closed.
    pub(crate) async fn until_no_connections(&self) {
        self.until_metrics("no open connections", |metrics| metrics.sum_by_prefix("roompin_connections_open") == 0.0)
            .await;
    }

    /// Waits for a log line that contains all the given fragments.
    pub(crate) async fn until_logged(&self, fragments: &[&str]) -> String {
        self.process.until_logged(fragments).await
    }
}

/// Renders the configuration that [`TestProxy::for_shards`] uses.
pub(crate) fn config_for_shards(shards: &[(&str, SocketAddr)], more: &str) -> String {
    let defaults = [("probes:", "probes: {tcp: off}\n"), ("log:", "log: {level: info, access: off}\n")];
    let defaults = defaults.map(|(section, text)| if more.contains(section) { "" } else { text }).concat();
    format!("{}{defaults}{more}", named(shards))
}

fn configuration(listen: SocketAddr, admin: SocketAddr, body: &str) -> String {
    let open = if admin.ip().is_loopback() { "admin: {address: \"@ADMIN@\"}\n" } else { WITH_TOKEN };
    let only_media = body.contains("media:") && !body.contains("shards:");
    let listen_field = if only_media { "" } else { "listen: [\"@LISTEN@\"]\n" };
    // With a snapshot, a test could not show that a restarted proxy has received its pins from elsewhere.
    let defaults = [("listen:", listen_field), ("admin:", open), ("snapshot:", "snapshot: off\n")];
    let missing =
        defaults.map(|(field, text)| if body.lines().any(|line| line.starts_with(field)) { "" } else { text });
    let text = missing.concat() + body;
    text.replace("@LISTEN@", &listen.to_string()).replace("@ADMIN@", &admin.to_string())
}

/// Builds an HTTP client that ignores the system's proxy settings.
pub(crate) fn client() -> reqwest::Client {
    reqwest::Client::builder().no_proxy().timeout(TEST_TIMEOUT).build().expect("build a client")
}

/// Generates `count` room names with the given prefix.
pub(crate) fn rooms(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{prefix}{n}")).collect()
}
