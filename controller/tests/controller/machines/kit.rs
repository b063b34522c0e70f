//! An installation in a temporary directory, with a cloud whose machines are processes.

use std::{fs, fs::OpenOptions, path::PathBuf, process::Command, sync::Arc, time::Duration};

use jiff::Timestamp;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{PollResult, Port, Process, eventually};

pub(super) const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/machines");

pub(crate) async fn wait_until<A: PollResult>(description: &str, predicate: impl AsyncFnMut() -> A) -> A::Value {
    eventually(description, Duration::from_secs(90), predicate).await
}

/// Returns a group of at most three bridges that reacts to load within seconds.
pub(crate) fn group(name: &str, autoscale: bool, desired: i32) -> Value {
    json!({
        "name": name, "type": "JVB", "region": "local", "cloud": "custom",
        "enableAutoScale": autoscale, "enableLaunch": true, "gracePeriodTTLSec": 1,
        "scalingOptions": {
            "minDesired": desired.min(1), "maxDesired": 3, "desiredCount": desired, "scalePeriod": 1,
            "scaleUpQuantity": 2, "scaleUpThreshold": 0.8, "scaleUpPeriodsCount": 1,
            "scaleDownQuantity": 1, "scaleDownThreshold": 0.2, "scaleDownPeriodsCount": 1,
        },
    })
}

/// The files and ports of an installation. Its machines exit once the directory is deleted.
pub(crate) struct Site {
    directory: Arc<TempDir>,
    pub(crate) http: Port,
    pub(super) rest: Port,
    pub(super) client: reqwest::Client,
}

impl Site {
    pub(crate) fn new(groups: &[Value]) -> Self {
        let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(30)).build().unwrap();
        let site = Self {
            directory: tempfile::tempdir().unwrap().into(),
            http: Port::reserve(),
            rest: Port::reserve(),
            client,
        };
        fs::write(site.path("groups.json"), json!({"groupEntries": groups}).to_string()).unwrap();
        for name in ["launched", "machines"] {
            fs::create_dir(site.path(name)).unwrap();
        }
        std::os::unix::fs::symlink(format!("{DATA}/cloud.sh"), site.path("cloud.sh")).unwrap();
        site.set_stress(0.5);
        site
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the command that runs the controller without waits, and appends its log to a file.
    pub(crate) fn command(&self) -> Command {
        self.command_for(env!("CARGO_BIN_EXE_roompin-controller"))
    }

    pub(super) fn command_for(&self, binary: &str) -> Command {
        let rest = self.rest.address();
        let mut command = Command::new(binary);
        command.arg("machines").env_clear().envs([
            ("PATH", "/usr/bin:/bin"),
            ("TEST_PID", &std::process::id().to_string()),
            ("REST", &format!("{}/{}", rest.ip(), rest.port())),
            ("ROOMPIN_NAME", "test"),
            ("ROOMPIN_LISTEN", &self.http.address().to_string()),
            ("ROOMPIN_REST_LISTEN", &rest.to_string()),
            ("PROTECTED_API", "false"),
            ("INITIAL_WAIT_FOR_POOLING_MS", "0"),
            ("GROUP_JOBS_CREATION_INTERVAL_SEC", "1"),
            ("SANITY_JOBS_CREATION_INTERVAL_SEC", "1"),
        ]);
        for (variable, name) in [
            ("CLOUD", ""),
            ("STATE_DIRECTORY", "state"),
            ("GROUP_CONFIG_FILE", "groups.json"),
            ("CUSTOM_CONFIGURATION_LAUNCH_SCRIPT_FILE_PATH", "cloud.sh"),
            ("ROOMPIN_LIST_SCRIPT", "cloud.sh"),
            ("ROOMPIN_DELETE_SCRIPT", "cloud.sh"),
        ] {
            command.env(variable, self.path(name));
        }
        command.stderr(OpenOptions::new().create(true).append(true).open(self.path("log")).unwrap());
        command
    }

    pub(crate) fn start(&self, command: Command) -> Process {
        Process::start("roompin-controller", Arc::clone(&self.directory), command)
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap()
    }

    /// Sets the stress that every machine reports.
    pub(super) fn set_stress(&self, stress: f64) {
        fs::write(self.path("stress.new"), format!("{stress}\n")).unwrap();
        fs::rename(self.path("stress.new"), self.path("stress")).unwrap();
    }

    /// Returns the number of machines that were ever launched.
    pub(super) fn launched(&self) -> usize {
        fs::read_dir(self.path("launched")).unwrap().count()
    }

    /// Returns the IDs of the existing machines, in no particular order.
    pub(super) fn machines(&self) -> Vec<String> {
        let entries = fs::read_dir(self.path("machines")).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    /// Returns each deleted machine's ID, whether it had participants, and the time of its deletion.
    pub(super) fn deleted(&self) -> Vec<(String, bool, Timestamp)> {
        let parse = |line: &str| {
            let fields: Vec<_> = line.split(' ').collect();
            let time = Timestamp::from_nanosecond(fields[2].replace('.', "").parse().unwrap()).unwrap();
            (fields[0].to_owned(), fields[1] == "busy", time)
        };
        fs::read_to_string(self.path("deleted")).unwrap_or_default().lines().map(parse).collect()
    }

    /// Returns the content of a group's state file.
    pub(super) fn stored(&self, stem: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path(&format!("state/groups/{stem}.json"))).unwrap()).unwrap()
    }

    /// Sends a request to the port for health checks and metrics.
    pub(crate) async fn get(&self, path: &str) -> reqwest::Result<String> {
        self.client.get(format!("http://{}{path}", self.http.address())).send().await?.error_for_status()?.text().await
    }

    /// Checks that a scrape has the line `roompin_machines_{line}`. The error includes the log.
    pub(super) async fn check_metric(&self, line: &str) -> Result<(), String> {
        match self.get("/metrics").await {
            Ok(text) if text.contains(&format!("\nroompin_machines_{line}\n")) => Ok(()),
            result => Err(format!("{result:?}\n{}", self.log())),
        }
    }

    pub(crate) async fn wait_for_metric(&self, line: &str) {
        wait_until(line, async || self.check_metric(line).await).await;
    }

    /// Returns the view in the first message of the status page's stream.
    pub(super) async fn page_view(&self) -> Result<Value, String> {
        let request = self.client.get(format!("http://{}/v1/stream", self.http.address()));
        let (mut response, mut bytes) = (request.send().await.map_err(|error| error.to_string())?, Vec::new());
        while !bytes.contains(&b'\n') {
            bytes.extend(response.chunk().await.unwrap().unwrap());
        }
        let line = bytes.split(|byte| *byte == b'\n').next().unwrap();
        Ok(serde_json::from_slice::<Value>(line.strip_prefix(b"data: ").unwrap()).unwrap()["picture"].take())
    }
}
