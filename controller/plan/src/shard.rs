//! Decisions for one shard: the state published to the proxies, its phase, and changes that must wait for its
//! conferences to end.

use std::time::Duration;

use controller_api::{Phase, ShardState};
use jiff::Timestamp;

use super::{drain::Progress, elapsed};

/// Time for which a shard with participants may be unable to host conferences before it is marked down. Once the shard
/// is marked down, the proxies close its tunnels and every participant's page reloads. A quick container restart should
/// not cause that. But the shard must be marked down eventually, because clients that give up on it by themselves are
/// otherwise routed back to it indefinitely.
pub(crate) const OCCUPIED_OUTAGE_TIMEOUT: Duration = Duration::from_secs(8);
/// Time for which a shard without conferences may lack a component before it is marked down. This covers a container
/// restart or the replacement of the shard's only bridge.
pub(crate) const IDLE_OUTAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for which Jicofo may have no usable bridge, although bridge pods are ready, before the shard is marked down. If
/// a bridge responds slowly to health checks, Jicofo avoids it for a minute but does not move its participants.
const BRIDGE_AVOIDED_TIMEOUT: Duration = Duration::from_secs(90);
/// Interval at which a degraded shard checks that another shard still accepts new rooms.
const FALLBACK_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Time for which Jicofo still counts a bridge that was killed. It includes the 15 s that Prosody waits for the bridge
/// to reconnect.
pub const DEAD_BRIDGE_TTL: Duration = Duration::from_secs(20);

/// Availability of a shard's components.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ComponentHealth {
    /// Whether the web server is available.
    pub web: bool,
    /// Whether Prosody is available.
    pub prosody: bool,
    /// Whether Jicofo is available.
    pub jicofo: bool,
    /// Whether Jicofo has at least one usable bridge.
    pub bridges: bool,
}

impl ComponentHealth {
    /// Returns whether all components are available, so that the shard can host conferences.
    #[must_use]
    pub fn all(self) -> bool {
        self.signalling() && self.bridges
    }

    /// Returns whether web, Prosody and Jicofo are available, so that participants can connect and start conferences.
    #[must_use]
    pub fn signalling(self) -> bool {
        self.web && self.prosody && self.jicofo
    }

    /// Returns whether conferences fail in a way that HTTP requests to the shard do not reveal: Jicofo is unavailable,
    /// or Prosody is available but no bridge is.
    #[must_use]
    pub(crate) fn is_cut(self) -> bool {
        !self.jicofo || (self.prosody && !self.bridges)
    }

    /// Returns the availability after polling Jicofo. The poll's result overrides Jicofo's readiness probe, except that
    /// a failed poll is ignored if Jicofo has never responded. In that case Jicofo may be working but unreachable from
    /// the controller.
    #[must_use]
    pub fn with_jicofo_poll(self, responded: bool, responded_before: bool, bridges: &Bridges) -> Self {
        Self { jicofo: responded || (self.jicofo && !responded_before), bridges: bridges.available(), ..self }
    }

    /// Returns whether web, Prosody and Jicofo are all unavailable.
    #[must_use]
    pub fn none(self) -> bool {
        !(self.web || self.prosody || self.jicofo)
    }

    /// Describes what the shard is waiting for, such as `web and prosody to have a ready pod`.
    #[must_use]
    pub fn missing(self) -> String {
        let parts: Vec<_> = self.absent().collect();
        match parts.split_last() {
            Some((last, [])) => format!("{last} to have a ready pod"),
            Some((last, rest)) => format!("{} and {last} to have a ready pod", rest.join(", ")),
            None if self.bridges => String::new(),
            None => "a bridge to be ready".to_owned(),
        }
    }

    /// Returns the names of the unavailable signalling components.
    pub fn absent(self) -> impl Iterator<Item = &'static str> {
        let parts = [(self.web, "web"), (self.prosody, "prosody"), (self.jicofo, "jicofo")];
        parts.into_iter().filter(|(available, _)| !available).map(|(_, name)| name)
    }
}

/// Statistics that Jicofo reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JicofoStats {
    /// Number of conferences.
    pub conferences: u64,
    /// Number of participants, if reported. Visitors are excluded, because they do not load the shard's Prosody, and
    /// because adding a shard would not take any visitors off this one.
    pub people: Option<u64>,
    /// Number of visitors.
    pub visitors: u64,
    /// Number of usable bridges, if reported.
    pub bridges: Option<u64>,
    /// Bridges that are in graceful shutdown. They refuse new conferences and are not included in `bridges`.
    pub stopping_bridges: u64,
}

impl JicofoStats {
    /// Combines the statistics of all Jicofo pods that responded. There can be two during a replacement, and a pod on a
    /// lost node stays listed until the node returns.
    ///
    /// # Errors
    /// Fails if no pod responded.
    pub fn any(responses: &[Result<Self, String>]) -> Result<Self, String> {
        let all = responses.iter().flatten().copied().reduce(|all, one| Self {
            conferences: all.conferences + one.conferences,
            people: all.people.zip(one.people).map(|(all, one)| all + one),
            visitors: all.visitors + one.visitors,
            bridges: all.bridges.max(one.bridges),
            stopping_bridges: all.stopping_bridges.max(one.stopping_bridges),
        });

        all.ok_or_else(|| match responses.first() {
            Some(Err(why)) => why.clone(),
            _ => "it has no running pod".to_owned(),
        })
    }

    /// Returns the total number of conferences over all Jicofo pods.
    ///
    /// # Errors
    /// Fails if any pod did not respond, because its conferences would be missed.
    pub fn conferences(responses: &[Result<Self, String>]) -> Result<u64, String> {
        Self::any(responses)?;
        responses.iter().map(|response| response.as_ref().map(|stats| stats.conferences).map_err(Clone::clone)).sum()
    }
}

/// Bridge counts of a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bridges {
    /// Number of usable bridges according to Jicofo, including external ones. `None` if not reported or not reliable.
    pub known: Option<u64>,
    /// Bridges that are dead or shutting down, and that Jicofo may still count.
    pub dead: u64,
    /// Number of the shard's own bridge pods that are ready and not shutting down.
    pub ready: u64,
    /// Desired number of bridges, or `None` if none has been created yet.
    pub wanted: Option<u64>,
}

impl Bridges {
    /// Returns the number of usable bridges.
    #[must_use]
    pub fn number(&self) -> u64 {
        // Ready pods always count as alive, even if another pod is crash-looping and inflates the number of dead
        // bridges.
        self.known.map_or(self.ready, |known| known.saturating_sub(self.dead).max(known.min(self.ready)))
    }

    /// Returns whether a bridge is usable. A shard with a desired count of 0 uses external bridges, which are assumed
    /// to be available unless Jicofo reports otherwise.
    #[must_use]
    pub fn available(&self) -> bool {
        self.number() > 0 || (self.known.is_none() && self.wanted == Some(0))
    }
}

/// Observed state of a shard.
#[derive(Clone, Copy, Debug)]
pub struct View {
    /// Availability of the components.
    pub health: ComponentHealth,
    /// Current state label of the shard's Service.
    pub published_state: Option<ShardState>,
    /// Time at which a component became unavailable, if an earlier reconcile observed the outage.
    pub silent_since: Option<Timestamp>,
    /// Whether Jicofo has conferences, or had conferences and has not yet reported that they ended.
    pub occupied: bool,
    /// Whether bridges are assumed to be running, regardless of what Jicofo reports. True if the shard's own bridges
    /// are ready, or if external bridges have not yet had time to log in.
    pub bridges_run: bool,
    /// Whether a bridge is shutting down and may still carry calls.
    pub bridges_stopping: bool,
    /// Whether the shard is new and waits for visitor nodes (Prosody servers for visitors) or a recorder. Once a shard
    /// has been announced, losing those does not change its state, because most conferences need none.
    pub awaits_visitor_nodes: bool,
    /// Whether another shard behind the same proxies accepts new conferences.
    pub elsewhere: bool,
    /// Whether the shard must drain.
    pub draining: bool,
    /// Whether the shard must be on standby.
    pub standby: bool,
    /// Whether reconciliation of the shard is paused.
    pub paused: bool,
    /// Whether all objects of the shard exist.
    pub complete: bool,
    /// Current time.
    pub now: Timestamp,
}

impl View {
    /// Returns whether the shard has everything that it needs to accept conferences.
    pub fn is_up(&self) -> bool {
        self.health.all() && !self.awaits_visitor_nodes
    }

    /// Returns how long a component has been unavailable.
    fn outage_duration(&self) -> Duration {
        self.silent_since.map_or(Duration::ZERO, |since| elapsed(since, self.now))
    }

    /// Returns how long a component may be unavailable before the shard is marked down, or `None` for no limit.
    fn outage_timeout(&self) -> Option<Duration> {
        match (self.health.is_cut(), self.occupied) {
            // A bridge that is shutting down may still carry calls. Marking the shard down would move its rooms and
            // drop those calls.
            (true, true) if self.health.jicofo && self.bridges_stopping => None,
            (true, true) if self.health.jicofo && self.bridges_run => Some(BRIDGE_AVOIDED_TIMEOUT),
            (true, true) => Some(OCCUPIED_OUTAGE_TIMEOUT),
            (_, false) => Some(IDLE_OUTAGE_TIMEOUT),
            // Jicofo has conferences, so it is connected to Prosody. A pod probably appears not ready because a
            // readiness probe is late or the kubelet cannot reach the API server. The proxies run their own health
            // checks on the web server.
            (false, true) => None,
        }
    }

    /// Returns the requeue delay: the time after which the state can change without a new event.
    #[must_use]
    pub fn requeue_delay(&self) -> Duration {
        let left = self
            .outage_timeout()
            .map_or(IDLE_OUTAGE_TIMEOUT, |outage_timeout| outage_timeout.saturating_sub(self.outage_duration()));

        if state(self) == Some(ShardState::Draining) && self.elsewhere {
            return left.min(FALLBACK_CHECK_INTERVAL);
        }

        // The timeout has expired, but no other shard is available. Keep polling, because another shard may become
        // available.
        if left.is_zero() { OCCUPIED_OUTAGE_TIMEOUT } else { left }
    }
}

/// Returns the state to publish to the proxies, or `None` if the shard is not to be announced yet.
#[must_use]
pub fn state(view: &View) -> Option<ShardState> {
    if view.paused {
        return view.published_state;
    }

    let up = if view.draining || view.standby { ShardState::Draining } else { ShardState::Ready };
    if view.is_up() {
        return Some(up);
    }

    match view.published_state {
        None => view.draining.then_some(up),
        Some(ShardState::Down) => Some(ShardState::Down),
        // This is the only shard. Marking it down would give participants an error, even though the shard may recover.
        Some(_) if !view.elsewhere => Some(up),
        Some(_) if view.outage_timeout().is_some_and(|outage_timeout| view.outage_duration() >= outage_timeout) => {
            Some(ShardState::Down)
        }
        // Keep the existing rooms, and send new rooms to working shards.
        Some(_) => Some(ShardState::Draining),
    }
}

/// Returns the shard's phase.
#[must_use]
pub fn phase(view: &View, progress: &Progress) -> Phase {
    if view.paused {
        Phase::Paused
    } else if progress.is_over() {
        Phase::Drained
    } else if view.draining || matches!(progress, Progress::Waiting(_)) {
        Phase::Draining
    } else if view.is_up() && view.standby {
        Phase::Spare
    } else if view.is_up() {
        Phase::Ready
    } else if view.published_state.is_some() {
        Phase::Degraded
    } else if view.complete {
        Phase::Starting
    } else {
        Phase::Pending
    }
}

/// Decision on whether to apply a change that restarts Prosody or Jicofo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Signalling {
    /// There is no change, or it can be applied now.
    Apply,
    /// The change is deferred. The text describes what it is waiting for.
    Hold(String),
}

/// Input for the decision about a change of Prosody or Jicofo.
#[derive(Clone, Copy, Debug)]
pub struct Change<'a> {
    /// The running revision, or `None` if nothing is running.
    pub running: Option<&'a str>,
    /// The desired revision.
    pub wanted: &'a str,
    /// Whether the change may interrupt conferences, by `disableGracefulUpgrade` or by the decision of the Jitsi.
    pub at_once: bool,
    /// Whether a Jitsi owns the shard and will replace it with a new one.
    pub owned: bool,
    /// Whether the shard was ever announced to the proxies. Until then it cannot have participants.
    pub announced: bool,
    /// Jicofo's conference count, or `None` if Jicofo was not polled.
    pub conferences: Option<&'a Result<u64, String>>,
}

/// Decides whether Prosody and Jicofo may be restarted to apply the current spec.
#[must_use]
pub fn signalling(change: &Change<'_>) -> Signalling {
    let Some(running) = change.running else { return Signalling::Apply };
    if running == change.wanted || change.at_once || !change.announced {
        return Signalling::Apply;
    }
    if change.owned {
        return Signalling::Hold("its Jitsi to replace it, because prosody or jicofo would have to restart".to_owned());
    }

    match change.conferences {
        Some(Ok(0)) => Signalling::Apply,
        Some(Ok(number)) => Signalling::Hold(format!(
            "{} to end before prosody or jicofo restart with the new spec",
            super::count(*number, "conference")
        )),
        Some(Err(why)) => {
            Signalling::Hold(format!("jicofo to report zero conferences ({why}) before it or prosody restarts"))
        }
        None => Signalling::Hold("jicofo's conference count before it or prosody restarts".to_owned()),
    }
}

#[cfg(test)]
mod tests;
