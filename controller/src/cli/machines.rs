//! Arguments of the `machines` subcommand.

use std::{
    net::{Ipv6Addr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use clap::{Args, builder::RangedU64ValueParser};
use controller_machines::{Settings, cloud::CloudArgs, definition::GroupDefaults};
use controller_plan::machines::Timeouts;

use super::{LogFormat, Rest, Switch};

/// Text that follows the options in `--help`. clap wraps it at the terminal's width, so each line must fit into 80
/// columns.
pub(super) const AFTER_HELP: &str = "\
Examples:
  # Launch machines with a script, as jitsi-autoscaler's custom provider does.
  roompin-controller machines --name prod --state /var/lib/roompin-machines \\
    --groups groups.json --launch-script ./launch.sh
  # Log the actions that jitsi-autoscaler's variables would cause.
  roompin-controller machines --name prod --state ./state --dry-run

Run one process for each name. While it is down, only scaling pauses.

Signals:
  SIGTERM, SIGINT  shut down: wait up to 20 seconds for calls to the clouds

Exit codes:
  0   success
  64  invalid command line, or invalid settings of a cloud
  69  a port or the state directory is unavailable, or an internal task failed
  78  the groups file is invalid, and the state directory has no groups";

/// Prefixes of the variables of jitsi-autoscaler that have no effect here.
const IGNORED_VARIABLES: &str = "AUDIT_TTL_ CLOUD_GUARD_ CLOUD_PROVIDER_REQUEST_ CONSUL_ GROUP_JOBS_CREATION_GRACE_ \
    GROUP_LOCK_ GROUP_RELATED_ INSTANCE_STORE_ JOBS_CONCURRENCY JOBS_CREATION_ LOCK_PROVIDER METRICS_LOOP_ \
    METRICS_STORE_ METRIC_TTL_ PROMETHEUS_URL RECONFIGURE_TTL_ REDIS_ REPORT_EXT_ RESERVATION_ \
    SANITY_JOBS_CREATION_GRACE_ SANITY_LOOP_ SELENIUM_GRID_ SERVICE_LEVEL_ SHUTDOWN_STATUS_TTL_ SHUTDOWN_TTL_";
const DEFAULT_PORT: u16 = 9091;
const MAX_NAME_LEN: usize = 63;
/// Time allowed for listing a provider's machines, including retries.
const LIST_TIMEOUT: Duration = Duration::from_secs(120);

/// Arguments of the `machines` subcommand. Environment variables without the ROOMPIN_ prefix have the same names as in
/// jitsi-autoscaler.
#[derive(Args, Clone, Debug)]
pub(crate) struct Machines {
    /// Name of this installation, such as prod. Machines are tagged with it, and only those are ever deleted. A group's
    /// other machines can still receive the shutdown command.
    #[arg(long, value_name = "NAME", env = "ROOMPIN_NAME", value_parser = name)]
    pub(crate) name: String,
    /// Directory in which the groups and their machines are stored. Defaults to systemd's STATE_DIRECTORY.
    #[arg(long, value_name = "DIR", env = "ROOMPIN_STATE")]
    state: Option<String>,
    /// State directories that systemd has created, separated by colons.
    #[arg(long, hide = true, value_name = "DIRS", env = "STATE_DIRECTORY")]
    systemd_state: Option<String>,
    /// Groups in jitsi-autoscaler's JSON format. They are loaded if the state directory has no groups, and by the REST
    /// API's reset action.
    #[arg(long, value_name = "FILE", env = "GROUP_CONFIG_FILE")]
    groups: Option<String>,
    /// Listen address for health checks, metrics, the status page and the list of bridges. Defaults to port 9091 on
    /// all addresses.
    #[arg(long, value_name = "IP:PORT", env = "ROOMPIN_LISTEN")]
    listen: Option<SocketAddr>,
    /// Port to listen on, on all addresses, if --listen is not set.
    #[arg(long, hide = true, value_name = "PORT", env = "METRICS_PORT", default_value_t = DEFAULT_PORT)]
    metrics_port: u16,
    /// Maximum number of machines in all groups together.
    #[arg(long, value_name = "NUMBER", default_value_t = 200, env = "ROOMPIN_MAX_MACHINES")]
    max_machines: usize,
    /// Number of machines without a reporting sidecar at which a group stops launching. Machines that are still
    /// starting do not count.
    #[arg(long, value_name = "NUMBER", default_value_t = 40, env = "MAX_THROTTLE_THRESHOLD",
        value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    max_untracked: usize,
    /// Log the actions, but launch, shut down and delete nothing.
    #[arg(long, value_enum, value_name = "BOOL", env = "DRY_RUN", default_value_t = Switch::Off,
        num_args = 0..=1, default_missing_value = "true", ignore_case = true)]
    dry_run: Switch,
    /// Apply the groups' schedules.
    #[arg(long, value_enum, value_name = "BOOL", env = "SCHEDULED_SCALING_ENABLED", default_value_t = Switch::On,
        ignore_case = true)]
    scheduled_scaling: Switch,
    /// Accept bridges that are configured with more shards than exist, as with a Jitsi's `outside` ports.
    #[arg(long, value_enum, value_name = "BOOL", env = "ROOMPIN_ALLOW_UNUSED_SHARDS", default_value_t = Switch::Off,
        ignore_case = true)]
    allow_unused_shards: Switch,
    #[command(flatten)]
    defaults: GroupDefaults,
    /// Log level (error, warn, info, debug), or a filter such as controller=debug,warn. Defaults to info.
    #[arg(long, value_name = "FILTER", env = "ROOMPIN_LOG")]
    log_level: Option<String>,
    /// Log level if --log-level is not set.
    #[arg(long, hide = true, value_name = "LEVEL", env = "LOG_LEVEL")]
    autoscaler_log_level: Option<String>,
    /// Format of log lines.
    #[arg(long, value_enum, default_value_t = LogFormat::Text, env = "ROOMPIN_LOG_FORMAT")]
    pub(crate) log_format: LogFormat,
    #[command(flatten)]
    timing: Timing,
    #[command(flatten)]
    pub(crate) clouds: CloudArgs,
    #[command(flatten)]
    pub(crate) rest: Rest,
}

#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Timing")]
struct Timing {
    /// Number of milliseconds after the start in which nothing is changed, so that the sidecars of existing machines
    /// can report.
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 120_000, env = "INITIAL_WAIT_FOR_POOLING_MS")]
    initial_wait_ms: u64,
    /// Number of seconds between scaling decisions.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, env = "GROUP_JOBS_CREATION_INTERVAL_SEC",
        value_parser = seconds())]
    interval: u64,
    /// Number of seconds between lists of the clouds' machines, while no change is expected.
    #[arg(long, value_name = "SECONDS", default_value_t = 240, env = "SANITY_JOBS_CREATION_INTERVAL_SEC",
        value_parser = seconds())]
    list_interval: u64,
    /// Number of seconds for which a launch with an unknown result counts as a machine.
    #[arg(long, value_name = "SECONDS", default_value_t = 300, env = "ROOMPIN_LAUNCH_TIMEOUT_SEC",
        value_parser = seconds())]
    launch_timeout: u64,
    /// Number of seconds after which a new machine whose sidecar has not reported is deleted.
    #[arg(long, value_name = "SECONDS", default_value_t = 900, env = "PROVISIONING_TTL_SEC", value_parser = seconds())]
    startup_timeout: u64,
    /// Number of seconds without a report after which a machine is replaced. It must be more than twice the interval at
    /// which the sidecars poll.
    #[arg(long, value_name = "SECONDS", default_value_t = 300, env = "IDLE_TTL_SEC", value_parser = seconds())]
    silence_timeout: u64,
    /// Number of seconds after the shutdown command at which a machine is deleted even if it has participants. A
    /// recorder that reports that it is busy is not deleted.
    #[arg(long, value_name = "SECONDS", default_value_t = 14_400, env = "ROOMPIN_DRAIN_DEADLINE_SEC",
        value_parser = seconds())]
    drain_deadline: u64,
}

/// Accepts durations from one second to 30 days.
fn seconds() -> RangedU64ValueParser {
    RangedU64ValueParser::new().range(1..=30 * 86_400)
}

/// Accepts the names that are valid in the tags of all clouds.
fn name(text: &str) -> Result<String, String> {
    let is_valid = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
    if is_valid && (1..=MAX_NAME_LEN).contains(&text.len()) {
        Ok(text.to_owned())
    } else {
        Err(format!("use 1 to {MAX_NAME_LEN} letters, digits, hyphens and underscores"))
    }
}

/// Treats an empty variable as unset.
fn non_empty(value: Option<&String>) -> Option<&str> {
    value.map(String::as_str).filter(|value| !value.is_empty())
}

impl Machines {
    /// Logs the names of the variables that are set but have no effect: those of jitsi-autoscaler, and misspelt ones.
    pub(crate) fn warn_of_ignored_variables() {
        let names =
            std::env::vars_os().filter(|(_, value)| !value.is_empty()).filter_map(|(name, _)| name.into_string().ok());
        let (ignored, mut unknown): (Vec<_>, Vec<_>) =
            names.partition(|name| IGNORED_VARIABLES.split(' ').any(|prefix| name.starts_with(prefix)));

        let command = Self::augment_args(clap::Command::new("machines"));
        unknown.retain(|name| {
            name.starts_with("ROOMPIN_") && command.get_arguments().all(|one| one.get_env() != Some(name.as_ref()))
        });

        if !unknown.is_empty() {
            tracing::warn!(variables = unknown.join(", "), "these variables set no option; see --help");
        }
        if !ignored.is_empty() {
            tracing::warn!(variables = ignored.join(", "), "these variables of jitsi-autoscaler have no effect");
        }
    }

    pub(crate) fn listen(&self) -> SocketAddr {
        self.listen.unwrap_or_else(|| (Ipv6Addr::UNSPECIFIED, self.metrics_port).into())
    }

    pub(crate) fn log_level(&self) -> &str {
        // Map the three log levels that only jitsi-autoscaler has to the nearest ones here.
        let autoscaler = non_empty(self.autoscaler_log_level.as_ref()).map(|level| match level {
            "http" => "info",
            "verbose" | "silly" => "debug",
            level => level,
        });
        non_empty(self.log_level.as_ref()).or(autoscaler).unwrap_or("info")
    }

    /// Returns the settings of the groups, or a message for the operator.
    pub(crate) fn settings(&self) -> Result<Settings, String> {
        let systemd = non_empty(self.systemd_state.as_ref()).and_then(|list| list.split(':').next());
        let state = non_empty(self.state.as_ref()).or(systemd).ok_or("--state (ROOMPIN_STATE) is required")?;

        let timing = &self.timing;
        let seconds = Duration::from_secs;
        Ok(Settings {
            state_directory: state.into(),
            groups_file: non_empty(self.groups.as_ref()).map(PathBuf::from),
            defaults: self.defaults.clone(),
            timeouts: Timeouts {
                initial_wait: Duration::from_millis(timing.initial_wait_ms),
                launch: seconds(timing.launch_timeout),
                startup: seconds(timing.startup_timeout),
                silence: seconds(timing.silence_timeout),
                drain: seconds(timing.drain_deadline),
                list: seconds(2 * timing.list_interval + timing.interval) + LIST_TIMEOUT,
                pause: seconds(2 * timing.interval) + seconds(timing.silence_timeout) / 4,
            },
            interval: seconds(timing.interval),
            list_interval: seconds(timing.list_interval),
            max_machines: self.max_machines,
            max_untracked: self.max_untracked,
            allows_unused_shards: self.allow_unused_shards == Switch::On,
            scheduled_scaling: self.scheduled_scaling == Switch::On,
            dry_run: self.dry_run == Switch::On,
        })
    }
}
