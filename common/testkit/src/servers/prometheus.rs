//! Runs Prometheus on the loopback interface with deploy/prometheus/alerts.yaml, to scrape the processes that a test
//! has started.

use std::{
    fmt::Write as _,
    fs,
    net::SocketAddr,
    process::Command,
    time::{Duration, Instant},
};

use reqwest::Url;
use serde_json::Value;

use super::{Port, Process, require};
use crate::repository::file;

/// Timeout for a query to return data. The controller writes some values only once a minute.
const QUERY_TIMEOUT: Duration = Duration::from_secs(180);

/// Maximum expected duration of a gap in the scraped data.
const MAX_SCRAPE_GAP: Duration = Duration::from_secs(20);

/// A Prometheus process, which is killed when the test ends.
pub struct Prometheus {
    _process: Process,
    port: Port,
    http: reqwest::Client,
}

impl Prometheus {
    /// Like [`Self::launch`], but waits until every target has been scraped.
    pub async fn start(jobs: &[(&str, &[SocketAddr])]) -> Self {
        let (this, targets) = (Self::launch(jobs), jobs.iter().map(|(_, targets)| targets.len()).sum::<usize>());
        this.until("up", &format!("count(up == 1) == {targets}")).await;
        this
    }

    /// Starts Prometheus with these jobs and their targets. It scrapes them and evaluates all alerts every second.
    pub fn launch(jobs: &[(&str, &[SocketAddr])]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut config = format!(
            "global: {{scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}}\n\
             rule_files: ['{}']\nscrape_configs:\n",
            file("deploy/prometheus/alerts.yaml").display()
        );
        for (job, targets) in jobs {
            let targets: Vec<_> = targets.iter().map(|target| format!("'{target}'")).collect();
            writeln!(config, "  - {{job_name: '{job}', static_configs: [{{targets: [{}]}}]}}", targets.join(", "))
                .unwrap();
        }
        let path = directory.path().join("prometheus.yaml");
        fs::write(&path, config).unwrap();
        let port = Port::reserve();
        let address = port.address();
        let mut command = Command::new(require("prometheus", "prometheus"));
        command.arg(format!("--config.file={}", path.display())).arg(format!("--web.listen-address={address}"));
        // Debian's default directory would be shared by all tests.
        command.arg(format!("--storage.tsdb.path={}", directory.path().join("data").display()));
        let process = Process::start("prometheus", directory, command);
        let http = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(10)).build().unwrap();
        Self { _process: process, port, http }
    }

    async fn get(&self, path: &str, parameters: &[(&str, &str)]) -> Result<Value, String> {
        let url = Url::parse_with_params(&format!("http://{}/api/v1/{path}", self.port.address()), parameters).unwrap();
        let response = self.http.get(url).send().await.map_err(|error| error.to_string())?;
        let response: Value = response.json().await.map_err(|error| error.to_string())?;
        if response["status"] == "success" { Ok(response["data"].clone()) } else { Err(response["error"].to_string()) }
    }

    /// Runs an instant query, and returns its series or Prometheus's error message.
    pub async fn query(&self, expr: &str) -> Result<Vec<Value>, String> {
        let data = self.get("query", &[("query", expr)]).await?;
        data["result"].as_array().cloned().ok_or_else(|| format!("the result is not a list: {data}"))
    }

    /// Runs an instant query that should return series. An empty result is retried for a while, because a late scrape
    /// leaves a gap and a rate needs two samples.
    pub async fn series(&self, expr: &str) -> Result<Vec<Value>, String> {
        let start = Instant::now();
        loop {
            match self.query(expr).await {
                Ok(none) if none.is_empty() && start.elapsed() < MAX_SCRAPE_GAP => {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
                response => return response,
            }
        }
    }

    /// Waits until a query returns at least one series.
    pub async fn until(&self, what: &str, expr: &str) {
        let start = Instant::now();
        loop {
            let response = self.query(expr).await;
            if response.as_ref().is_ok_and(|series| !series.is_empty()) {
                return;
            }
            assert!(start.elapsed() < QUERY_TIMEOUT, "{what}: {expr}: {response:?}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Returns the rules of a group as Prometheus has loaded them.
    pub async fn rules(&self, group: &str) -> Vec<Value> {
        let data = self.get("rules", &[]).await.unwrap();
        let groups = data["groups"].as_array().unwrap();
        let group =
            groups.iter().find(|one| one["name"] == group).unwrap_or_else(|| panic!("no group {group}: {data}"));
        group["rules"].as_array().unwrap().clone()
    }
}
