//! Counts the participants who are in their meeting again after a failure of its shard.
//!
//! The shard modules list the sessions in each meeting, so the count covers all replicas and BOSH. A participant has
//! returned once a shard lists a new session of the same browser in the same room.

use std::{collections::HashMap, ops::Add, time::Duration};

use proxy_meetings::shard_module::Attendance;
use router_core::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::count;

/// Time after the start of a failure in which returns are counted.
const COUNT_TIMEOUT: Duration = Duration::from_secs(600);
/// Time after a recovery by which Prosody has ended the sessions that were not resumed.
const SESSION_TIMEOUT: Duration = Duration::from_secs(90);

/// The current sessions by their browser.
pub(super) struct Sessions<'a> {
    by_browser: HashMap<&'a str, Vec<&'a str>>,
    /// Whether every working shard lists its sessions.
    is_complete: bool,
}

impl<'a> Sessions<'a> {
    pub(super) fn new(meetings: impl IntoIterator<Item = &'a Attendance>, is_complete: bool) -> Self {
        let mut by_browser = HashMap::<_, Vec<_>>::new();
        for (browser, session) in meetings.into_iter().flat_map(Attendance::sessions) {
            by_browser.entry(browser).or_default().push(session);
        }
        Self { by_browser, is_complete }
    }
}

/// The next process takes it over, so the field names are fixed.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub(super) struct Returns {
    /// Browsers that are in the same room with a new session, on a shard that has a working bridge.
    pub(super) entered: usize,
    /// Participants whose old session still exists, as after an outage of nginx.
    pub(super) kept: usize,
    /// Participants whom no shard lists. This includes those who left just before the failure.
    pub(super) missing: usize,
    /// Participants who cannot be followed: a working shard lists no sessions, an upgrade has ended the count, or the
    /// old session has ended soon after the recovery.
    pub(super) unknown: usize,
}

impl Add for Returns {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            entered: self.entered + other.entered,
            kept: self.kept + other.kept,
            missing: self.missing + other.missing,
            unknown: self.unknown + other.unknown,
        }
    }
}

impl Returns {
    pub(super) fn total(self) -> usize {
        self.entered + self.kept + self.missing + self.unknown
    }

    /// Returns the result of a count that has to end early.
    pub(super) fn interrupted(self) -> Self {
        Self { missing: 0, unknown: self.unknown + self.missing, ..self }
    }

    pub(super) fn describe(self) -> String {
        let mut counts = vec![format!("entered again: {}", self.entered)];
        let others = [("kept the session", self.kept), ("not back", self.missing), ("unknown", self.unknown)];
        counts
            .extend(others.iter().filter(|(_, number)| *number > 0).map(|(name, number)| format!("{name}: {number}")));

        format!("its meetings had {} ({})", count(self.total() as u64, "participant"), counts.join(", "))
    }
}

/// Follows the participants that a shard had when it failed.
#[derive(Clone, Debug)]
pub(super) struct ReturnCount {
    started: Timestamp,
    browsers: HashMap<String, Browser>,
    /// Whether a participant who is not listed is known to be absent.
    is_complete: bool,
}

/// A browser in one room. It has a session for each tab.
#[derive(Clone, Debug, Default)]
struct Browser {
    sessions: Vec<String>,
    entered: usize,
    kept: usize,
    /// The sessions that the shard still had when it recovered. If one ends, its participant may have resumed and left.
    outlasted: usize,
}

impl ReturnCount {
    pub(super) fn new(meetings: &[Attendance], started: Timestamp) -> Self {
        let mut browsers = HashMap::<_, Browser>::new();
        for (browser, session) in meetings.iter().flat_map(Attendance::sessions) {
            browsers.entry(browser.to_owned()).or_default().sessions.push(session.to_owned());
        }
        Self { started, browsers, is_complete: false }
    }

    /// `since_recovery` is `None` while the failure lasts.
    pub(super) fn observe(&mut self, current: &Sessions<'_>, since_recovery: Option<Duration>) {
        self.is_complete = current.is_complete;

        for (id, browser) in &mut self.browsers {
            let listed = current.by_browser.get(id.as_str()).map_or(&[][..], Vec::as_slice);
            let old = browser.sessions.iter().filter(|session| listed.contains(&session.as_str())).count();
            browser.entered = listed.len().saturating_sub(old).clamp(browser.entered, browser.sessions.len());

            if since_recovery.is_none_or(|elapsed| elapsed <= SESSION_TIMEOUT) {
                browser.kept = old;
            }
            if since_recovery.is_some() {
                browser.outlasted = browser.outlasted.max(old);
            }
        }
    }

    pub(super) fn is_finished(&self, now: Timestamp) -> bool {
        let is_back = |browser: &Browser| browser.entered == browser.sessions.len();
        now.since(self.started) >= COUNT_TIMEOUT || self.browsers.values().all(is_back)
    }

    pub(super) fn returns(&self) -> Returns {
        let sum = self.browsers.values().map(Browser::returns).fold(Returns::default(), Add::add);
        if self.is_complete { sum } else { sum.interrupted() }
    }
}

impl Browser {
    fn returns(&self) -> Returns {
        let others = self.sessions.len() - self.entered;
        let kept = self.kept.min(others);
        let unknown = self.outlasted.min(others).saturating_sub(kept);

        Returns { entered: self.entered, kept, unknown, missing: others - kept - unknown }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meeting(sessions: &str) -> [Attendance; 1] {
        [serde_json::from_value(serde_json::json!({"sessions": sessions})).unwrap()]
    }

    #[test]
    fn only_a_new_session_of_the_same_browser_counts_as_a_return() {
        let mut count = ReturnCount::new(&meeting("ann:1 ann:2 bob:1 cy:1 dan:1"), Timestamp(0));

        for (sessions, is_complete, since_recovery, expected) in [
            ("", false, None, "entered again: 0, unknown: 5"),
            ("stranger:1", true, None, "entered again: 0, not back: 5"),
            ("ann:3 bob:2 bob:3", true, None, "entered again: 2, not back: 3"),
            ("bob:1 cy:1 dan:1", true, Some(0), "entered again: 2, kept the session: 2, not back: 1"),
            ("cy:1", true, Some(90), "entered again: 2, kept the session: 1, not back: 1, unknown: 1"),
            ("ann:3 ann:4", true, Some(200), "entered again: 3, kept the session: 1, unknown: 1"),
        ] {
            count.observe(&Sessions::new(&meeting(sessions), is_complete), since_recovery.map(Duration::from_secs));
            assert_eq!(count.returns().describe(), format!("its meetings had 5 participants ({expected})"));
        }

        assert_eq!([599_000, 600_000].map(|time| count.is_finished(Timestamp(time))), [false, true]);
    }
}
