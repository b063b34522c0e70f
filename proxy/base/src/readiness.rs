//! Readiness of the process, with a human-readable reason when it is not ready.

use std::{collections::BTreeSet, sync::Arc};

use parking_lot::Mutex;

/// Tracks whether this process should receive new connections. Clones refer to the same state.
#[derive(Clone, Debug, Default)]
pub struct Readiness(Arc<Mutex<Reasons>>);

#[derive(Debug, Default)]
struct Reasons {
    waiting_for: BTreeSet<String>,
    joining: bool,
    refused: Option<String>,
    media: Option<String>,
    isolated: bool,
    needs_shard: bool,
    draining: bool,
    /// It does not affect readiness, because a load balancer would have no better choice.
    has_critical_problem: bool,
}

impl Readiness {
    /// Creates a state that becomes ready once every entry of `waiting_for` has been [cleared](Self::clear).
    #[must_use]
    pub fn new(waiting_for: impl IntoIterator<Item = String>) -> Self {
        let waiting_for = waiting_for.into_iter().collect();
        Self(Arc::new(Mutex::new(Reasons { waiting_for, ..Reasons::default() })))
    }

    /// Removes `source` from the sources whose first response the process awaits before it becomes ready.
    pub fn clear(&self, source: &str) {
        self.with(|reasons| reasons.waiting_for.remove(source));
    }

    /// Stops waiting for all sources, whether or not they have responded.
    pub fn stop_waiting(&self) {
        self.with(|reasons| reasons.waiting_for.clear());
    }

    /// Sets whether this process has yet to find its first shard. No timeout ends this condition.
    pub fn set_needs_shard(&self, needs_shard: bool) {
        self.with(|reasons| reasons.needs_shard = needs_shard);
    }

    /// Returns whether the process still awaits a source's first response.
    #[must_use]
    pub fn is_starting(&self) -> bool {
        self.with(|reasons| !reasons.waiting_for.is_empty())
    }

    /// Returns whether startup has ended without any shard.
    #[must_use]
    pub fn has_started_without_shard(&self) -> bool {
        self.with(|reasons| reasons.needs_shard && reasons.waiting_for.is_empty())
    }

    /// Sets whether this process is still receiving pins from other replicas. This condition is independent of the
    /// sources in `waiting_for`.
    pub fn set_joining(&self, joining: bool) {
        self.with(|reasons| reasons.joining = joining);
    }

    /// Returns whether this process has started without a predecessor's pins, and has not joined the others yet.
    #[must_use]
    pub fn is_joining(&self) -> bool {
        self.with(|reasons| reasons.joining)
    }

    /// Sets the reason why this replica cannot join the cluster, such as a rejection by a peer. `None` clears it.
    pub fn set_refused(&self, why: Option<String>) {
        self.with(|reasons| reasons.refused = why);
    }

    /// Sets the reason why media cannot be routed, or clears it with `None`.
    pub fn set_media(&self, why: Option<String>) {
        self.with(|reasons| reasons.media = why);
    }

    /// Sets whether this replica is isolated, which means that it cannot reach any shard while another replica can.
    /// Returns the previous value.
    pub fn set_isolated(&self, isolated: bool) -> bool {
        self.with(|reasons| std::mem::replace(&mut reasons.isolated, isolated))
    }

    /// Sets whether any replica has a critical finding.
    pub fn set_critical_problem(&self, has_one: bool) {
        self.with(|reasons| reasons.has_critical_problem = has_one);
    }

    #[must_use]
    pub fn has_critical_problem(&self) -> bool {
        self.with(|reasons| reasons.has_critical_problem)
    }

    /// Marks the process as shutting down. This cannot be undone.
    pub fn set_draining(&self) {
        self.with(|reasons| reasons.draining = true);
    }

    /// Checks whether the process is ready.
    ///
    /// # Errors
    /// Returns the reason why it is not ready, as a message for operators.
    pub fn check(&self) -> Result<(), String> {
        self.with(|reasons| {
            if reasons.draining {
                return Err("draining: this proxy is shutting down".into());
            }
            if let Some(why) = &reasons.media {
                return Err(format!("media: {why}"));
            }

            if reasons.waiting_for.is_empty() {
                return match &reasons.refused {
                    Some(why) => Err(format!("joining: {why}")),
                    None if reasons.joining => Err("joining: receiving pins from the other replicas".into()),
                    None if reasons.isolated => Err("isolated: this replica reaches no shard, but another does".into()),
                    None if reasons.needs_shard => Err("no shard: discovery has not found any yet".into()),
                    None => Ok(()),
                };
            }

            let sources: Vec<_> = reasons.waiting_for.iter().map(String::as_str).collect();
            Err(format!("starting: waiting for {}", sources.join(", ")))
        })
    }

    /// Whether [`Readiness::check`] passes.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.check().is_ok()
    }

    fn with<T>(&self, f: impl FnOnce(&mut Reasons) -> T) -> T {
        f(&mut self.0.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_reports_each_reason_for_not_being_ready() {
        let readiness = Readiness::new(["dns b".into(), "dns a".into()]);
        assert_eq!(readiness.check().unwrap_err(), "starting: waiting for dns a, dns b");
        readiness.clone().clear("dns a");
        assert_eq!(readiness.check().unwrap_err(), "starting: waiting for dns b");
        readiness.clear("dns b");
        readiness.clear("dns b");
        assert!(readiness.is_ready());
        readiness.set_joining(true);
        readiness.stop_waiting();
        assert!(readiness.check().unwrap_err().starts_with("joining"), "stop_waiting does not end joining");
        readiness.set_joining(false);
        assert!(readiness.is_ready());
        readiness.set_refused(Some("10.0.0.1:7946 refuses this replica".into()));
        assert_eq!(readiness.check().unwrap_err(), "joining: 10.0.0.1:7946 refuses this replica");
        readiness.set_refused(None);
        assert!(readiness.is_ready());
        readiness.set_draining();
        assert!(readiness.check().unwrap_err().starts_with("draining"));
    }
}
