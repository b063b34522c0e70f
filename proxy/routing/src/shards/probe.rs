//! Health checks of shards, with one task per shard and kind of check.
//!
//! A check only reports its result. The registry applies the `rise` and `fall` thresholds, and combines all sources
//! into the strictest state. Draining and down shards are checked too, so that they can recover. A shard with several
//! addresses is healthy if any address is. The addresses are checked concurrently, so that an unresponsive one does not
//! use up the timeout.

mod agent;
mod check;
mod diagnosis;
mod error;
mod pace;
mod passive_check;
mod runner;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use diagnosis::{Observation, Symptom};
pub(crate) use error::ProbeError;
use pace::{FAST_INTERVAL_FRACTION, Pace};
pub use passive_check::FailureReports;
use proxy_base::liveness::TASKS;
use proxy_config::Probes;
use router_core::{
    registry::{ProbeFailure, ProbeKind, ShardInput, Sign},
    shard::{ShardId, ShardName},
    shard_set::ShardSet,
};
use tokio::{
    sync::{mpsc, watch},
    task::{AbortHandle, JoinHandle, JoinSet},
    time::{Instant, timeout_at},
};

pub use self::runner::MAX_TIMER_DELAY;
use self::{
    check::{Check, Success},
    runner::Runner,
};
use super::{activity::Activity, connect::Connector};
use crate::metrics::CheckStatus;

/// The first check runs at a random time within this fraction of the interval, so that checks start soon but not all at
/// once.
const FIRST_CHECK_FRACTION: f64 = 0.1;
/// Jitter of the interval, as a fraction in either direction.
const JITTER: f64 = 0.1;

/// A completed health check, for metrics.
#[derive(Debug)]
pub struct ProbeEvent {
    /// The checked shard.
    pub shard: ShardName,
    /// The kind of check.
    pub kind: ProbeKind,
    /// The result of the check.
    pub result: Result<(), ProbeError>,
    /// The duration of the check.
    pub elapsed: Duration,
}

impl ProbeEvent {
    /// Returns whether the check succeeded.
    #[must_use]
    pub(crate) fn ok(&self) -> bool {
        self.result.is_ok()
    }

    pub(crate) fn status(&self) -> CheckStatus {
        match &self.result {
            Ok(()) if self.kind == ProbeKind::Tcp => CheckStatus::Connected,
            Ok(()) => CheckStatus::Responded,
            Err(ProbeError::Unreachable(_)) => CheckStatus::ConnectTimeout,
            Err(ProbeError::Connect(_)) => CheckStatus::ConnectFailed,
            Err(ProbeError::Timeout(_)) => CheckStatus::ResponseTimeout,
            Err(ProbeError::Status(_)) => CheckStatus::WrongStatus,
            Err(_) => CheckStatus::InvalidResponse,
        }
    }
}

/// Callback for every [`ProbeEvent`]. It runs on the check's task and must not block.
pub(crate) type ProbeEvents = Arc<dyn Fn(ProbeEvent) + Send + Sync>;

/// Entry point for starting health checks.
#[derive(Debug)]
pub struct Prober;

impl Prober {
    /// Starts a task that checks each shard in `shards` periodically according to `config`, and ahead of schedule after
    /// a failure report. Results are sent to `inputs`.
    ///
    /// Must be called within a tokio runtime. The checks stop when the handle or the sender of `shards` is dropped.
    #[must_use = "dropping the handle stops the health checks"]
    pub fn spawn(
        config: &Probes,
        shards: watch::Receiver<Arc<ShardSet>>,
        inputs: mpsc::Sender<ShardInput>,
        events: ProbeEvents,
        (failure_reports, activity): (FailureReports, Activity),
        connector: Connector,
    ) -> ProberHandle {
        let context = Context { shards, inputs, events, failure_reports, activity, connector, epoch: Instant::now() };
        let task = start(config.clone(), context.clone(), true);
        ProberHandle { config: config.clone(), context, task }
    }
}

/// Handle to the running health checks. Dropping it stops them.
pub struct ProberHandle {
    config: Probes,
    context: Context,
    task: JoinHandle<()>,
}

impl ProberHandle {
    /// Applies a new configuration, and restarts all checks if it has changed.
    ///
    /// The rise and fall counters are in the registry and are not reset.
    pub fn replace(&mut self, config: &Probes) {
        if self.config == *config {
            return;
        }

        self.task.abort();
        self.config = config.clone();
        self.task = start(config.clone(), self.context.clone(), false);
    }
}

impl Drop for ProberHandle {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl fmt::Debug for ProberHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProberHandle").field("config", &self.config).finish_non_exhaustive()
    }
}

/// Handles shared by all health check tasks.
#[derive(Clone)]
struct Context {
    shards: watch::Receiver<Arc<ShardSet>>,
    inputs: mpsc::Sender<ShardInput>,
    events: ProbeEvents,
    failure_reports: FailureReports,
    activity: Activity,
    connector: Connector,
    /// The origin of the times at which regular checks run.
    epoch: Instant,
}

fn start(config: Probes, context: Context, new: bool) -> JoinHandle<()> {
    tokio::spawn(TASKS.restarting("probes", move || supervise(config.clone(), context.clone(), new)))
}

/// Runs one task per shard and kind of check; they stop when this task does. `new` is set if the health of the initial
/// shards is unknown. Shards that are added later always count as new.
async fn supervise(config: Probes, mut context: Context, mut new: bool) {
    let checks: Vec<Check> = [
        config.tcp.map(Check::Tcp),
        config.http.map(|probe| Check::Http(Arc::new(probe))),
        config.agent.map(Check::Agent),
    ]
    .into_iter()
    .flatten()
    .collect();

    // The primary check notifies other replicas of failures and triggers the diagnosis. The HTTP check is preferred,
    // because the web server accepts TCP connections even if Prosody is down.
    let uses_web_port = |check: &Check| !matches!(check, Check::Agent(_)) && check.port(None).is_none();
    let primary = checks.iter().rposition(uses_web_port);

    let mut tasks = JoinSet::new();
    let mut running: BTreeMap<(ShardName, usize), AbortHandle> = BTreeMap::new();
    loop {
        let set = context.shards.borrow_and_update().clone();
        let desired: BTreeSet<(ShardName, usize)> = set
            .iter()
            .flat_map(|shard| {
                let checks = checks.iter().enumerate();
                let checks =
                    checks.filter(|(_, check)| !matches!(check, Check::Agent(_)) || shard.agent_port.is_some());
                checks.map(|(index, _)| (shard.name.clone(), index))
            })
            .collect();

        running.retain(|key, task| {
            let keep = desired.contains(key);
            if !keep {
                task.abort();
            }
            keep
        });

        for key in desired {
            let check = checks[key.1].clone();
            let shard = key.0.clone();
            let context = context.clone();
            let is_primary = primary == Some(key.1);
            running.entry(key).or_insert_with(|| {
                let name = format!("probe {shard}");
                let pace = Pace::new(new, check.timing(), config.grace);
                let start =
                    move || watch_shard(shard.clone(), check.clone(), context.clone(), pace.clone(), is_primary);
                tasks.spawn(TASKS.restarting(&name, start))
            });
        }

        new = true;
        while tasks.try_join_next().is_some() {}
        if context.shards.changed().await.is_err() {
            return;
        }
    }
}

/// Runs one kind of check for a shard and, if it is the primary check, the shard's diagnosis.
async fn watch_shard(shard: ShardName, check: Check, context: Context, pace: Pace, is_primary: bool) {
    let (observations, receiver) = watch::channel(Observation::default());
    tokio::select! {
        () = check_periodically(&shard, &check, &context, pace, is_primary.then_some(&observations)) => {}
        _ = diagnosis::run(&shard, &check, receiver, &context.inputs), if is_primary => {}
    }
}

/// Checks one shard periodically. Only the primary check has `observations`, and its first failure makes the other
/// replicas check the shard too.
async fn check_periodically(
    shard: &ShardName,
    check: &Check,
    context: &Context,
    mut pace: Pace,
    observations: Option<&watch::Sender<Observation>>,
) {
    let timing = check.timing().clone();
    tokio::time::sleep(timing.interval.mul_f64(FIRST_CHECK_FRACTION * rand::random::<f64>())).await;

    let mut runner = Runner::new(shard, check);
    let mut agent_problem = None;
    let mut failure_reports: Option<passive_check::Listener> = None;
    let mut checked_early = false;
    loop {
        let started = Instant::now();
        let mut fraction = 1.0;
        if let Some((id, addresses, agent_port)) = addresses(context, shard) {
            if failure_reports.as_ref().is_none_or(|reports| reports.shard != id) {
                failure_reports = Some(context.failure_reports.subscribe(id));
            }
            if checked_early || failure_reports.as_mut().is_some_and(passive_check::Listener::take) {
                runner.reconnect();
            }

            let transport = context.connector.transport();
            let port = check.port(agent_port);
            let responses = context.activity.responses(id);
            let outcome = runner.run(&context.connector, &addresses, port).await;
            let has_responded = context.activity.responses(id) != responses;

            if runner.has_late_response() {
                context.activity.record_response(id);
            }
            if outcome.as_ref().is_err_and(ProbeError::is_local) {
                tokio::time::sleep_until(started + timing.interval).await;
                continue;
            }

            let elapsed = started.elapsed();
            if let Some(observations) = observations {
                let symptom = Symptom::of(check, outcome.as_ref().map(Success::status));

                // After an upgrade, only the calls show that a slow shard has worked with these settings.
                let has_worked = outcome.is_ok() || symptom == Some(Symptom::Timeout) && context.activity.has_calls(id);
                observations.send_if_modified(|last| last.update(addresses, transport, has_worked, symptom));
            }

            let (result, input) = match outcome {
                Ok(Success::Connected | Success::Status(_)) => (Ok(()), Some(Ok(()))),
                Ok(Success::Agent(reply)) => {
                    log_agent_problem(shard, &mut agent_problem, reply.complaint.as_ref().map(ToString::to_string));
                    if context.inputs.send(ShardInput::Agent { shard: shard.clone(), reply }).await.is_err() {
                        return;
                    }
                    (Ok(()), None)
                }
                // As in HAProxy, a failed agent check changes nothing, because the other checks determine reachability.
                Err(error) if matches!(check, Check::Agent(_)) => {
                    log_agent_problem(shard, &mut agent_problem, Some(error.to_string()));
                    (Err(error), None)
                }
                Err(error) if check.tolerates(&error) => (Ok(()), Some(Ok(()))),
                Err(error) => {
                    let sign = classify(&error, check, context, id, has_responded);
                    let failure = ProbeFailure { why: error.to_string(), sign };
                    (Err(error), Some(Err(failure)))
                }
            };

            let sign = match &input {
                Some(Err(failure)) => Err(failure.sign),
                _ => result.as_ref().copied().map_err(ProbeError::sign),
            };
            fraction = pace.next(sign, &timing);

            if let Some(result) = input {
                let probed = ShardInput::Probed { shard: shard.clone(), probe: check.kind(), result };
                if context.inputs.send(probed).await.is_err() {
                    return;
                }
            }

            let should_notify_replicas = observations.is_some() && timing.fast && pace.is_falling(&timing);
            if should_notify_replicas {
                context.failure_reports.confirm(shard);
            }
            (context.events)(ProbeEvent { shard: shard.clone(), kind: check.kind(), result, elapsed });
        }

        let jitter = 1.0 + JITTER * (2.0 * rand::random::<f64>() - 1.0);
        let mut next = started + timing.interval.mul_f64(fraction * jitter);
        if fraction >= 1.0 {
            next = align(next, timing.interval.mul_f64(JITTER), context.epoch);
        }

        if let Some(reports) = &mut failure_reports
            && timing.fast
            && timeout_at(next, reports.wait()).await.is_ok()
        {
            // Failure reports can arrive in the thousands, so only the first may trigger an immediate check.
            if checked_early || fraction < 1.0 {
                tokio::time::sleep_until(next.min(started + timing.interval.mul_f64(FAST_INTERVAL_FRACTION))).await;
            }
            checked_early = true;
        } else {
            checked_early = false;
            tokio::time::sleep_until(next).await;
        }
    }
}

/// Rounds the time of a regular check, so that the checks of many shards run together. Waking an idle thread costs more
/// than a check does.
fn align(time: Instant, step: Duration, epoch: Instant) -> Instant {
    epoch + step.mul_f64((time - epoch).div_duration_f64(step).round())
}

/// Decides what a failure says about the shard. Some failures of a busy shard look like those of a dead one, but a dead
/// shard closes its tunnels and sends nothing. `has_responded` is whether Prosody sent anything during the check.
fn classify(error: &ProbeError, check: &Check, context: &Context, shard: ShardId, has_responded: bool) -> Sign {
    let is_congested = error.sign() == Sign::Silent && has_responded;
    let is_at_limit = error.is_rejection() && check.reaches_web_server();

    if is_congested || is_at_limit && context.activity.has_calls(shard) { Sign::Slow } else { error.sign() }
}

/// Returns the shard's ID, current addresses and agent port, or `None` if it has no addresses or was just removed.
fn addresses(context: &Context, shard: &ShardName) -> Option<(ShardId, Vec<SocketAddr>, Option<u16>)> {
    let set = context.shards.borrow();
    let shard = set.by_name(shard.as_str())?;
    let addresses = shard.addresses.to_vec();
    (!addresses.is_empty()).then_some((shard.id, addresses, shard.agent_port))
}

/// Logs an agent check problem only when it changes.
fn log_agent_problem(shard: &ShardName, last: &mut Option<String>, problem: Option<String>) {
    if *last == problem {
        return;
    }

    match &problem {
        Some(problem) => tracing::warn!(%shard, problem, "agent check failed"),
        None => tracing::info!(%shard, "agent check recovered"),
    }
    *last = problem;
}

#[cfg(test)]
mod tests;
