//! Derives human-readable events from the difference between two views of the cluster. Every replica therefore shows
//! the same events, regardless of which replica made the change. No I/O.

use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;

use super::view::{GroupRow, InstanceRow, PageView, ShardRow};

/// Maximum number of events to keep.
const MAX_EVENTS: usize = 256;

/// An entry in the page's event log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Event {
    pub(super) id: u64,
    at_ms: i64,
    /// Severity: `good`, `info`, `warn` or `bad`.
    weight: &'static str,
    pub(super) text: String,
}

/// Ring buffer of the latest events.
#[derive(Default)]
pub(super) struct EventLog {
    last: u64,
    events: VecDeque<Event>,
}

impl EventLog {
    /// Records an event for each difference between two views.
    pub(super) fn record_changes(&mut self, before: &PageView, after: &PageView, at_ms: i64) {
        let leads = (before.leads != after.leads).then(|| ("info", after.leads.clone()));
        let shards = differences(&before.shards, &after.shards, |row| &row.key, shard);
        let groups = differences(&before.groups, &after.groups, |row| &row.key, group);
        let instances = differences(&before.instances, &after.instances, |row| &row.key, instance);

        for (weight, text) in leads.into_iter().chain(shards).chain(groups).chain(instances) {
            self.last += 1;
            if self.events.len() == MAX_EVENTS {
                self.events.pop_front();
            }
            self.events.push_back(Event { id: self.last, at_ms, weight, text });
        }
    }

    /// Returns the events after `id`, oldest first.
    pub(super) fn after(&self, id: u64) -> Vec<&Event> {
        self.events.iter().filter(|event| event.id > id).collect()
    }
}

type Description = (&'static str, String);

/// Describes each row that was added, changed or removed.
fn differences<'a, T>(
    before: &'a [T],
    after: &'a [T],
    key: impl Fn(&'a T) -> &'a String,
    describe: impl Fn(Option<&T>, Option<&T>) -> Option<Description>,
) -> Vec<Description> {
    let mut old: BTreeMap<_, _> = before.iter().map(|row| (key(row), row)).collect();
    let present: Vec<_> = after.iter().filter_map(|row| describe(old.remove(key(row)), Some(row))).collect();
    let removed = old.into_values().filter_map(|row| describe(Some(row), None));
    present.into_iter().chain(removed).collect()
}

fn shard(before: Option<&ShardRow>, after: Option<&ShardRow>) -> Option<Description> {
    Some(match (before, after) {
        (_, None) => ("warn", format!("shard {} is gone", before?.key)),
        (Some(old), Some(new)) if old.phase == new.phase => return None,
        (_, Some(new)) => {
            let weight = match new.phase.as_str() {
                "ready" => "good",
                "degraded" | "invalid" => "bad",
                "draining" => "warn",
                _ => "info",
            };
            let why = new.why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
            (weight, format!("shard {} is {}{why}", new.key, new.phase))
        }
    })
}

fn group(before: Option<&GroupRow>, after: Option<&GroupRow>) -> Option<Description> {
    let old = before?;
    let new = after?;

    if old.desired != new.desired {
        let why = new.why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        return Some(("info", format!("{} desired count is {}, was {}{why}", new.key, new.desired, old.desired)));
    }

    if old.limited == new.limited {
        return None;
    }

    let limited = new.limited.as_ref()?;
    Some(("warn", format!("{} is limited: {limited}", new.key)))
}

fn instance(before: Option<&InstanceRow>, after: Option<&InstanceRow>) -> Option<Description> {
    Some(match (before, after) {
        (Some(old), None) => ("info", format!("{} {} is gone", old.kind, old.key)),
        (Some(old), Some(new)) if old.state == new.state => return None,
        (_, new) => {
            let new = new?;
            let weight = match new.state {
                "active" | "spare" => "good",
                "draining" | "stopping" | "silent" => "warn",
                _ => "info",
            };
            let why = new.why.as_ref().map(|why| format!(" ({why})")).unwrap_or_default();
            (weight, format!("{} {} is {}{why}", new.kind, new.key, new.state))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(event_log: &EventLog) -> Vec<&str> {
        event_log.after(0).into_iter().map(|event| event.text.as_str()).collect()
    }

    #[test]
    fn each_change_is_recorded_once() {
        let shard = |phase: &str| ShardRow { key: "meet-0".into(), phase: phase.into(), ..ShardRow::default() };
        let bridge =
            |state| InstanceRow { key: "meet-0-jvb-1".into(), kind: "bridge", state, ..InstanceRow::default() };
        let group_row = |desired| GroupRow { key: "meet-0-jvb".into(), desired, ..GroupRow::default() };
        let of = |shards, groups, instances| PageView { shards, groups, instances, ..PageView::default() };
        let first = of(vec![shard("starting")], vec![group_row(1)], vec![]);
        let second = of(vec![shard("ready")], vec![group_row(2)], vec![bridge("starting")]);
        let third = of(vec![], vec![group_row(2)], vec![]);
        let mut event_log = EventLog::default();
        event_log.record_changes(&first, &second, 0);
        assert_eq!(
            texts(&event_log),
            ["shard meet-0 is ready", "meet-0-jvb desired count is 2, was 1", "bridge meet-0-jvb-1 is starting"]
        );
        event_log.record_changes(&second, &second.clone(), 0);
        event_log.record_changes(&second, &third, 0);
        assert_eq!(texts(&event_log)[3..], ["shard meet-0 is gone", "bridge meet-0-jvb-1 is gone"]);
    }

    #[test]
    fn event_log_is_bounded() {
        let mut event_log = EventLog::default();
        let of = |leads: usize| PageView { leads: leads.to_string(), ..PageView::default() };
        (0..1000).for_each(|n| event_log.record_changes(&of(n), &of(n + 1), 0));
        assert_eq!((event_log.after(0).len(), event_log.after(999).len()), (MAX_EVENTS, 1));
    }
}
