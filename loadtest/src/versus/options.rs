//! The options of `versus haproxy`, and the measurements that they select.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use tokio::process::Command;

use super::{
    cpu::Cores,
    result::Settings,
    workloads::{Idle, SITES_LABEL, SPLITS_LABEL, Workload},
};
use crate::{
    launch::default_binary,
    runtime::{Usage, count, duration},
};

const DEFAULT_NGINX: &str = "/usr/sbin/nginx";
const DEFAULT_COTURN: &str = "turnserver";
/// Number of shards behind each proxy.
pub(super) const SHARDS: usize = 2;
/// Maximum number of rooms used to measure how often HAProxy splits a room, for each number of replicas.
const MAX_HAPROXY_SPLIT_ROOMS: usize = 4_000;

/// Options of the `versus haproxy` command.
#[derive(Args, Clone, Debug)]
pub(crate) struct Options {
    /// Path to the Roompin binary [default: roompin-proxy next to this binary, or on the PATH]
    #[arg(long, value_name = "PATH", default_value_os_t = default_binary(), hide_default_value = true)]
    pub(super) proxy: PathBuf,
    /// YAML file whose top-level sections are appended to Roompin's generated configuration
    #[arg(long, value_name = "FILE")]
    pub(super) proxy_config: Option<PathBuf>,
    /// Compare throughput, latency and memory with this Roompin binary instead of HAProxy and nginx
    #[arg(long, value_name = "PATH")]
    pub(super) baseline: Option<PathBuf>,
    /// Like --proxy-config, for the baseline
    #[arg(long, value_name = "FILE", requires = "baseline")]
    pub(super) baseline_config: Option<PathBuf>,
    /// Also measure this Roompin binary, which is built without profile-guided optimisation
    #[arg(long, value_name = "PATH", conflicts_with_all = ["baseline", "train"])]
    pub(super) plain: Option<PathBuf>,
    /// Ignored; accepted for scripts that were written for 0.4.0
    #[arg(long = "pingora", hide = true)]
    _pingora: Option<PathBuf>,
    /// Path to the HAProxy binary
    #[arg(long, value_name = "PATH", env = "HAPROXY", default_value = "/usr/sbin/haproxy")]
    pub(super) haproxy: PathBuf,
    /// Path to the nginx binary
    #[arg(long, value_name = "PATH", default_value = DEFAULT_NGINX)]
    pub(super) nginx: PathBuf,
    /// Path to coturn's binary
    #[arg(long, value_name = "PATH", default_value = DEFAULT_COTURN)]
    pub(super) coturn: PathBuf,
    /// Measure only the rows whose label contains this text, such as HTTP/2, TURN, idle, visits or split; can be
    /// repeated
    #[arg(long, value_name = "TEXT")]
    pub(super) rows: Vec<String>,
    /// Number of rounds per proxy [default: 9; 1 with --quick]
    #[arg(long, value_parser = count(100))]
    pub(super) rounds: Option<usize>,
    /// Duration of each half-load measurement; at peak load, each proxy runs half as long [default: 1s; 200ms with
    /// --quick]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(super) duration: Option<Duration>,
    /// Number of tunnels under load
    #[arg(long, default_value_t = 64, value_parser = count(4_000))]
    pub(super) tunnels: usize,
    /// Payload size of a message, in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 512, value_parser = count(32_768))]
    pub(super) message: usize,
    /// Number of first visits to each whole site in a round, which starts with empty caches [default: 100; 2 with
    /// --quick]
    #[arg(long, value_name = "N", value_parser = count(10_000))]
    visits: Option<usize>,
    /// Number of new rooms in each split measurement, which runs once for each number of replicas; at most 4000 for
    /// HAProxy [default: 100000; 240 with --quick]
    #[arg(long, value_name = "N", value_parser = count(1_000_000))]
    pub(super) split_rooms: Option<usize>,
    /// Response delay of the shards while splits are measured
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "4ms")]
    pub(super) split_delay: Duration,
    /// Random seed for all load generators
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Skip the measurements that the summary table does not need, which shortens the run
    #[arg(long)]
    pub(super) summary_only: bool,
    /// Use a few short runs, which check the setup but give no reliable figures
    #[arg(long)]
    pub(super) quick: bool,
    /// Run only Roompin and stop it gracefully, so that an instrumented build writes its profile; omits complete joins
    #[arg(long, conflicts_with = "baseline")]
    pub(super) train: bool,
    /// Parts of the labels of rows that are omitted because a program is missing.
    #[arg(skip)]
    pub(super) omitted_rows: Vec<&'static str>,
    #[arg(skip)]
    pub(super) without_nginx: bool,
}

impl Options {
    /// Omits the measurements whose program is missing, unless an option requests them. Only HAProxy is required.
    pub(super) async fn omit_unavailable(mut self) -> Self {
        let is_missing = async |program: &str, what: &str| {
            let is_missing = Command::new(program).arg("-h").output().await.is_err();
            if is_missing {
                tracing::warn!("cannot run {program}, so the comparison omits {what}");
            }
            is_missing
        };
        self.without_nginx = self.baseline.is_none()
            && !self.train
            && self.nginx == Path::new(DEFAULT_NGINX)
            && is_missing(DEFAULT_NGINX, "nginx").await;
        if self.is_custom() && !self.rows.iter().any(|text| label_contains(text, "pingora")) {
            self.omitted_rows.push("pingora");
        }

        let is_turn_optional = self.rows.is_empty() && self.coturn == Path::new(DEFAULT_COTURN);
        if is_turn_optional && is_missing(DEFAULT_COTURN, "the TURN rows").await {
            self.omitted_rows.push("TURN");
        }
        self
    }

    /// Returns whether the benchmark must not add optional sections to Roompin's configuration. A baseline may lack
    /// them, and an appended file may have its own.
    pub(super) fn is_custom(&self) -> bool {
        self.baseline.is_some() || self.proxy_config.is_some()
    }

    pub(super) fn settings(&self, cores: Option<&Cores>) -> anyhow::Result<Settings> {
        let (rounds, milliseconds, split_rooms) = if self.quick { (1, 200, 240) } else { (9, 1_000, 100_000) };
        let split_rooms = self.split_rooms.unwrap_or(split_rooms);
        let seconds = self.duration.unwrap_or(Duration::from_millis(milliseconds)).as_secs_f64();
        Ok(Settings {
            rounds: self.rounds.unwrap_or(rounds),
            seconds,
            // At peak load, the median of many short rounds is the most reliable figure.
            peak_seconds: Some(seconds / 2.0),
            tunnels: self.tunnels,
            tunnels_opened: if self.quick { 200 } else { 2_000 },
            message_bytes: self.message,
            connections: 64,
            rooms: if self.quick { 100 } else { 1_000 },
            shards: SHARDS,
            split_delay_ms: u64::try_from(self.split_delay.as_millis())?,
            split_rooms,
            split_rooms_others: split_rooms.min(MAX_HAPROXY_SPLIT_ROOMS),
            proxy_core: cores.map(|cores| cores.proxy),
            held: 0.0,
            seed: self.seed,
        })
    }

    /// Returns whether to measure the configurations and repetitions that only the HTML report needs.
    pub(super) fn is_complete(&self) -> bool {
        !self.summary_only && self.rows.is_empty()
    }

    /// Returns whether the row with this label is measured.
    pub(super) fn selects(&self, label: &str) -> bool {
        let is_requested = self.rows.is_empty() || self.rows.iter().any(|text| label_contains(label, text));
        is_requested && !self.omitted_rows.iter().any(|text| label.contains(text))
    }

    /// Fails if a value of `--rows` selects nothing.
    pub(super) fn check_rows(&self) -> Result<(), Usage> {
        let mut labels: Vec<_> = Workload::ALL.map(Workload::label).into();
        labels.extend(Idle::ALL.map(|kind| kind.label().to_owned()));
        labels.extend([SITES_LABEL, SPLITS_LABEL].map(String::from).into_iter().filter(|_| self.baseline.is_none()));
        match self.rows.iter().find(|text| !labels.iter().any(|label| label_contains(label, text))) {
            Some(text) => Err(Usage(format!("--rows {text:?} matches none of these rows:\n{}", labels.join("\n")))),
            None => Ok(()),
        }
    }

    /// Returns whether whole sites are measured.
    pub(super) fn measures_sites(&self) -> bool {
        self.selects(SITES_LABEL) && self.baseline.is_none() && !self.train && !self.without_nginx
    }

    pub(super) fn visits(&self) -> usize {
        self.visits.unwrap_or(if self.quick { 2 } else { 100 })
    }

    pub(super) fn workloads(&self) -> Vec<Workload> {
        // One row must show what the profile gains on other work than its training.
        let is_held_out = |workload: &Workload| self.train && *workload == Workload::Joins;

        Workload::ALL.into_iter().filter(|workload| self.selects(&workload.label()) && !is_held_out(workload)).collect()
    }

    /// Returns the memory measurements to run, each with its number of connections. A duplicate entry repeats the
    /// measurement.
    pub(super) fn idle(&self) -> Vec<(Idle, usize)> {
        let count = |kind| match kind {
            Idle::Participant | Idle::Http2Page if self.quick => 5,
            _ if self.quick => 50,
            Idle::Tunnel { .. } => 4_000,
            Idle::Http2 | Idle::Turn => 2_000,
            Idle::Participant | Idle::Http2Page => 1_000,
        };
        let kinds = Idle::ALL.into_iter().filter(|kind| !self.train && self.selects(kind.label()));
        // The repetitions are for the kernel's memory, which varies much more than that of the process.
        let is_repeated = |kind| self.is_complete() && !self.quick && matches!(kind, Idle::Tunnel { .. });
        kinds.flat_map(|kind| vec![(kind, count(kind)); if is_repeated(kind) { 3 } else { 1 }]).collect()
    }
}

fn label_contains(label: &str, text: &str) -> bool {
    label.to_lowercase().contains(&text.to_lowercase())
}
