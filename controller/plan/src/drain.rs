//! Decides when a draining shard can be deleted: it has no participants and can get no new ones.
//!
//! A label on the shard's web Service announces the drain to the proxies. The shard is *quiet* when every proxy has
//! seen the label and has no tunnel to it, and Jicofo has no conference. It is *drained* after two consecutive quiet
//! observations at least [`QUIET_PERIOD`] apart. A component that does not respond never counts as quiet, except
//! for the Jicofo of a shard that all proxies treat as down. At the deadline, the proxies move the remaining rooms. The
//! shard is then deleted regardless, and an event reports what was interrupted.
//!
//! Pins outlive their conferences by minutes, and a pinned room could still start on the shard. So if pins remain, the
//! shard must be quiet for longer and is then marked `down`, which makes the proxies pin those rooms to other shards.
//! The shard is drained when every proxy reports it as down and it is still quiet.

mod deadline;

use std::time::Duration;

use controller_api::ShardState;
use jiff::{SignedDuration, Timestamp};

pub use self::deadline::evacuation_since;
use super::{Note, count, elapsed, format_duration};

/// Time for which a shard must be observed quiet, with no conference and no tunnel, before it counts as drained.
pub(crate) const QUIET_PERIOD: Duration = Duration::from_secs(15);
/// Time for which a shard with idle pins must be quiet before it is marked `down`. If a participant's request has just
/// pinned a room, a tunnel or a conference appears within this time.
const IDLE_PIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Requeue interval for a draining shard.
pub const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Time for which Jicofo and Prosody must have been stable before a count of zero conferences is trusted. Jicofo loses
/// all conferences when it restarts, and 15 s after losing Prosody. Calls continue over the bridges meanwhile, and
/// reappear in Jicofo when Jitsi Meet reloads the page, which takes up to 30 s.
pub const STABILITY_PERIOD: Duration = Duration::from_secs(45);

/// Validates Jicofo's conference count. Zero is accepted only if `stable` is true: see [`STABILITY_PERIOD`].
///
/// # Errors
/// Fails if Jicofo did not respond, or if its count of zero cannot be trusted yet.
pub fn trusted_conference_count(conferences: Result<u64, String>, stable: bool) -> Result<u64, String> {
    match conferences {
        Ok(0) if !stable => Err("jicofo or prosody has just started or stopped".to_owned()),
        result => result,
    }
}

/// One proxy's report about the shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyReport {
    /// Name of the proxy's pod.
    pub pod: String,
    /// Whether the pod is ready. The drain does not wait for a proxy that is neither ready nor responding.
    pub ready: bool,
    /// The proxy's response, or the error. `Ok(None)` means that the proxy does not know the shard, and so routes
    /// nothing to it.
    pub response: Result<Option<ProxyShard>, String>,
}

/// A shard as reported by a proxy (`GET /v1/shards`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProxyShard {
    /// State from the proxy's discovery, ignoring health checks and overrides.
    pub discovery: ShardState,
    /// Number of pinned rooms.
    pub rooms: u64,
    /// Number of open tunnels, summed over all proxies that share pins with this one.
    pub tunnels: u64,
}

/// Reports from Jicofo and the proxies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reports {
    /// Number of conferences in Jicofo, or the reason why it is unknown.
    pub conferences: Result<u64, String>,
    /// Reports of all proxies that could route requests to the shard.
    pub proxies: Vec<ProxyReport>,
    /// Whether any proxies are expected to exist. If so, at least one proxy must confirm the drain.
    pub proxies_expected: bool,
}

/// Drain state, stored in the shard's status between reconciles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DrainState {
    /// Start time of the drain.
    pub started: Option<Timestamp>,
    /// Start of the current period in which the shard has been observed quiet.
    pub quiet_since: Option<Timestamp>,
    /// Whether the event for the end of the drain has been published.
    pub over: bool,
}

/// Input for one evaluation of a shard's drain.
#[derive(Clone, Copy, Debug)]
pub struct DrainInput<'a> {
    /// Whether the shard must drain, because its spec says so or it is being deleted.
    pub wanted: bool,
    /// State label of the shard's Service, read *before* the reports were requested.
    pub published_state: Option<ShardState>,
    /// Whether the shard was ever announced to the proxies.
    pub announced: bool,
    /// Maximum duration of the drain.
    pub deadline: Duration,
    /// Reports from Jicofo and the proxies, or `None` if they were not needed and not requested.
    pub reports: Option<&'a Reports>,
    /// Current time.
    pub now: Timestamp,
}

/// Progress of a drain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The shard is not draining.
    Idle,
    /// The drain is in progress. The text describes what it is waiting for.
    Waiting(String),
    /// The shard has no participants and can get no new ones.
    Drained,
    /// The deadline has passed. The text describes what remains on the shard.
    Overdue(String),
}

impl Progress {
    /// Returns whether the shard can be deleted.
    #[must_use]
    pub fn is_over(&self) -> bool {
        matches!(self, Self::Drained | Self::Overdue(_))
    }
}

/// Result of evaluating a drain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrainDecision {
    /// State to store. After a cancelled drain, it must be stored *before* the shard is announced as ready.
    pub drain_state: DrainState,
    /// Progress of the drain.
    pub progress: Progress,
    /// Time at which the drain ends at the latest.
    pub deadline_at: Option<Timestamp>,
    /// Events to publish.
    pub notes: Vec<Note>,
    /// Whether the shard is empty and must be marked `down`, so that the proxies stop routing pinned rooms to it.
    pub closed: bool,
}

impl DrainDecision {
    /// Returns `Down` if the drain requires that value in the shard's state label, or `None` if the drain does not
    /// override the label.
    pub fn state(&self) -> Option<ShardState> {
        self.closed.then_some(ShardState::Down)
    }
}

/// Evaluates a shard's drain.
#[must_use]
pub fn evaluate(drain_state: DrainState, input: &DrainInput<'_>) -> DrainDecision {
    if !input.wanted {
        let notes = match drain_state.started {
            Some(_) => vec![Note::normal("DrainCancelled", "The shard is needed again and accepts new conferences.")],
            None => Vec::new(),
        };
        return DrainDecision {
            drain_state: DrainState::default(),
            progress: Progress::Idle,
            deadline_at: None,
            notes,
            closed: false,
        };
    }

    let mut notes = Vec::new();
    let started = drain_state.started.unwrap_or_else(|| {
        notes.push(Note::normal(
            "Draining",
            format!(
                "The shard accepts no new conferences and is removed after the last one ends, in {} at the latest.",
                format_duration(input.deadline)
            ),
        ));
        input.now
    });
    let deadline_at = deadline_at(started, input.deadline);

    let mut quiet_since = None;
    let mut closed = false;
    let progress = if !input.announced && input.published_state.is_none() {
        // The shard was never announced to a proxy, so it never had participants.
        Progress::Drained
    } else {
        match obstacle(input) {
            None => {
                let since = drain_state.quiet_since.filter(|since| *since <= input.now).unwrap_or(input.now);
                quiet_since = Some(since);
                let quiet = elapsed(since, input.now);

                let pinned = idle_pins(input) > 0 && input.now < deadline_at;
                let required = if pinned { IDLE_PIN_TIMEOUT } else { QUIET_PERIOD };
                closed = quiet >= required && (pinned || input.published_state == Some(ShardState::Down));

                if quiet < required {
                    Progress::Waiting(format!("the shard to stay empty for {}", format_duration(required)))
                } else if pinned && !is_down_everywhere(input) {
                    Progress::Waiting("the proxies to stop routing idle rooms to the shard".to_owned())
                } else {
                    Progress::Drained
                }
            }
            Some(obstacle) if input.now >= deadline_at => Progress::Overdue(obstacle.interrupted),
            Some(obstacle) => Progress::Waiting(format!("{}, until {deadline_at:.0} at the latest", obstacle.waiting)),
        }
    };

    let mut over = drain_state.over;
    if !over && progress.is_over() {
        over = true;
        notes.push(match &progress {
            Progress::Overdue(interrupted) => Note::warning(
                "DrainDeadlineExceeded",
                format!(
                    "The drain deadline of {} has passed. The shard is removed with {interrupted}.",
                    format_duration(input.deadline)
                ),
            ),
            _ => Note::normal("Drained", "The shard has no participants left."),
        });
    }
    // A drained shard can get participants again, for example through an operator's pin. `over` is then reset, so that
    // the event for the end of the drain is published again.
    over &= progress.is_over();

    DrainDecision {
        drain_state: DrainState { started: Some(started), quiet_since, over },
        progress,
        deadline_at: Some(deadline_at),
        notes,
        closed,
    }
}

/// Returns the outcome for a paused shard, whose drain is suspended. The deadline is kept, but the quiet period
/// restarts, because participants are not observed during the pause.
#[must_use]
pub fn hold(drain_state: DrainState, deadline: Duration) -> DrainDecision {
    DrainDecision {
        drain_state: DrainState { quiet_since: None, ..drain_state },
        progress: Progress::Idle,
        deadline_at: drain_state.started.map(|started| deadline_at(started, deadline)),
        notes: Vec::new(),
        closed: false,
    }
}

/// Returns the progress of a standby shard. A standby shard waits for the same conditions as a draining shard, and also
/// for pins to expire and recordings to be collected. No deadline applies, and the final progress is `Idle`.
#[must_use]
pub fn standing_by(input: &DrainInput<'_>, recordings: u64) -> Progress {
    match obstacle(input) {
        Some(obstacle) => Progress::Waiting(obstacle.waiting),
        None if idle_pins(input) > 0 => Progress::Waiting(format!("{} to expire", count(idle_pins(input), "pin"))),
        None if recordings > 0 => Progress::Waiting(format!("{} to be collected", count(recordings, "recording"))),
        None => Progress::Idle,
    }
}

/// Returns the shard as each responding proxy sees it.
fn proxy_views<'a>(input: &DrainInput<'a>) -> impl Iterator<Item = &'a ProxyShard> + use<'a> {
    let proxies = input.reports.into_iter().flat_map(|reports| &reports.proxies);
    proxies.filter_map(|proxy| proxy.response.as_ref().ok()?.as_ref())
}

/// Number of rooms that are still pinned to a quiet shard.
fn idle_pins(input: &DrainInput<'_>) -> u64 {
    proxy_views(input).map(|shard| shard.rooms).max().unwrap_or(0)
}

fn is_down_everywhere(input: &DrainInput<'_>) -> bool {
    input.published_state == Some(ShardState::Down)
        && proxy_views(input).all(|shard| shard.discovery == ShardState::Down)
}

fn deadline_at(started: Timestamp, deadline: Duration) -> Timestamp {
    let limit = SignedDuration::try_from(deadline).unwrap_or(SignedDuration::MAX);
    started.checked_add(limit).unwrap_or(Timestamp::MAX)
}

struct Obstacle {
    /// Text that follows "waiting for" in the status.
    waiting: String,
    /// Text that follows "The shard is removed with" in the deadline event.
    interrupted: String,
}

/// Returns everything that keeps the shard from being quiet, or `None` if the shard is quiet.
fn obstacle(input: &DrainInput<'_>) -> Option<Obstacle> {
    if !matches!(input.published_state, Some(ShardState::Draining | ShardState::Down)) {
        return Some(Obstacle {
            waiting: "its Service to be marked as draining".to_owned(),
            interrupted: "proxies that were not notified".to_owned(),
        });
    }
    let Some(reports) = input.reports else {
        return Some(Obstacle {
            waiting: "reports from jicofo and the proxies".to_owned(),
            interrupted: "an unknown number of conferences".to_owned(),
        });
    };

    let mut waiting = Vec::new();
    let mut interrupted = Vec::new();
    match &reports.conferences {
        Ok(0) => {}
        Ok(number) => {
            waiting.push(format!("{} to end", count(*number, "conference")));
            interrupted.push(count(*number, "conference"));
        }
        // Jicofo need not respond if every proxy treats the shard as down, because none of them routes to it. The check
        // below still requires that the shard's tunnels have closed.
        Err(_) if reports.proxies_expected && is_down_everywhere(input) => {}
        Err(why) => {
            waiting.push(format!("jicofo to respond ({why})"));
            interrupted.push("an unknown number of conferences, as jicofo does not respond".to_owned());
        }
    }

    let mut unresponsive = Vec::new();
    let mut unacknowledged = Vec::new();
    let mut tunnels = 0;
    for proxy in &reports.proxies {
        match &proxy.response {
            Err(why) if proxy.ready => unresponsive.push(format!("{} ({why})", proxy.pod)),
            Err(_) | Ok(None) => {}
            Ok(Some(shard)) => {
                if shard.discovery == ShardState::Ready {
                    unacknowledged.push(proxy.pod.as_str());
                }
                // Each proxy reports the total over all replicas, so use the largest value.
                tunnels = tunnels.max(shard.tunnels);
            }
        }
    }

    if !unresponsive.is_empty() {
        waiting.push(format!("proxies to respond: {}", unresponsive.join(", ")));
        let noun = if unresponsive.len() == 1 { "proxy" } else { "proxies" };
        interrupted.push(format!("{} {noun} that did not respond", unresponsive.len()));
    }

    let lacks_confirmation = reports.proxies_expected && !reports.proxies.iter().any(|proxy| proxy.response.is_ok());
    if lacks_confirmation && unresponsive.is_empty() {
        waiting.push("a proxy to confirm that it no longer routes to the shard".to_owned());
        interrupted.push("no confirmation from any proxy".to_owned());
    }
    if !unacknowledged.is_empty() {
        waiting.push(format!("proxies to acknowledge the drain: {}", unacknowledged.join(", ")));
    }
    if tunnels > 0 {
        waiting.push(format!("{} at the proxies to close", count(tunnels, "tunnel")));
        interrupted.push(format!("{} at the proxies", count(tunnels, "tunnel")));
    }

    if waiting.is_empty() {
        return None;
    }
    if interrupted.is_empty() {
        interrupted.push("proxies that may still route participants to it".to_owned());
    }
    Some(Obstacle { waiting: waiting.join(", "), interrupted: interrupted.join(", ") })
}

#[cfg(test)]
mod exhaustive;
#[cfg(test)]
mod tests;
