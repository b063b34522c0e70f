//! Live updates for the status page. One update per second is computed once and sent to all viewers as a delta.

use std::{collections::BTreeMap, fmt::Write, sync::Arc, time::Duration};

use axum::{extract::State, http::StatusCode, response::Response};
use common::status_page::{MAX_VIEWERS, Trends, Viewers};
use parking_lot::{Mutex, MutexGuard};
use proxy_base::events::{Category, Severity};
use router_core::shard::{ShardName, ShardState};
use serde::Serialize;
use tokio::{
    sync::broadcast::Receiver,
    time::{MissedTickBehavior, interval},
};

use super::view::{PageView, ShardRow};
use crate::admin::{AdminState, api::ApiError};

/// Number of samples of the room count that are kept for each shard. Together they cover ten minutes.
const SAMPLES: usize = 60;
/// Seconds between two samples.
const SAMPLE_INTERVAL_SECS: u64 = 10;

/// Number of past events sent to a new viewer.
const INITIAL_EVENTS: usize = 100;

/// Broadcasts status page updates to viewers. Clones refer to the same state.
#[derive(Clone, Default)]
pub(in crate::admin) struct Live {
    sent: Arc<Mutex<Sent>>,
    viewers: Viewers,
}

/// The state last sent to viewers, in serialised form.
#[derive(Default)]
struct Sent {
    at_ms: u64,
    verdict: String,
    own: String,
    members: String,
    media: String,
    relays: String,
    certificates: String,
    refused_reload: String,
    shards: BTreeMap<ShardName, SentShard>,
    /// ID of the last event sent.
    event: u64,
    trends: Trends<ShardName, u32, SAMPLES>,
    ticks: u64,
}

struct SentShard {
    text: String,
    totals: [u64; 3],
    /// Whether the shard is draining and has no rooms or participants left.
    drained: bool,
}

impl Live {
    /// Computes and broadcasts an update every second for the lifetime of the process.
    pub(in crate::admin) async fn run(state: AdminState) {
        let mut tick = interval(Duration::from_secs(1));
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            tick.tick().await;
            state.routing.events.flush();

            let live = &state.live;
            if live.viewers.count() > 0 {
                state.update_prediction(false).await;
            }

            let mut sent = live.sent();
            let update = sent.next_update(&state);
            state.metrics.page_viewers.set(i64::try_from(live.viewers.count()).unwrap_or(i64::MAX));
            live.viewers.broadcast(update);
        }
    }

    /// Closes all streams. Browsers then reconnect to whichever process serves the port.
    pub(in crate::admin) fn close_streams(&self) {
        self.viewers.end();
    }

    /// Returns the full state and a receiver for subsequent updates.
    fn subscribe(&self, state: &AdminState) -> (String, Receiver<Arc<str>>) {
        // Take the state and subscribe under the same lock, so that no update is missed or delivered twice.
        let mut sent = self.sent();
        if sent.at_ms == 0 {
            // No update has been computed yet.
            sent.next_update(state);
        }
        (sent.full_state(state), self.viewers.follow())
    }

    fn sent(&self) -> MutexGuard<'_, Sent> {
        self.sent.lock()
    }
}

impl Sent {
    /// Computes the next update, which contains only what changed since the previous one.
    fn next_update(&mut self, state: &AdminState) -> String {
        let view = PageView::new(state, state.publish_diagnosis());
        let before = std::mem::replace(&mut self.at_ms, state.routing.clock.now().0);
        let seconds = Duration::from_millis(self.at_ms.saturating_sub(before)).as_secs_f64();

        let mut text = format!("{{\"at\":{}", self.at_ms);
        if self.ticks.is_multiple_of(SAMPLE_INTERVAL_SECS) {
            self.trends.sample(view.shards.iter().map(|shard| (&shard.name, shard.rooms)));
            push_field(&mut text, "samples", &SAMPLES.to_string());
            push_field(&mut text, "sample", &json_of(&self.trends.latest()));
        }
        self.ticks += 1;

        push_if_changed(&mut text, "verdict", &mut self.verdict, json_of(&view.diagnosis));
        push_if_changed(&mut text, "own", &mut self.own, json_of(&view.own));
        push_if_changed(&mut text, "members", &mut self.members, json_of(&view.members));
        push_if_changed(&mut text, "media", &mut self.media, json_of(&view.media));
        push_if_changed(&mut text, "relays", &mut self.relays, json_of(&view.relays));
        push_if_changed(&mut text, "certificates", &mut self.certificates, json_of(&view.certificates));
        push_if_changed(&mut text, "refused_reload", &mut self.refused_reload, json_of(&view.refused_reload));

        let shards = self.shards(state, view.shards, seconds);
        if !shards.is_empty() {
            push_field(&mut text, "shards", &json_array(shards.iter().map(String::as_str)));
        }

        let gone: Vec<_> = {
            let set = state.routing.router.shards();
            self.shards.extract_if(.., |name, _| set.by_name(name.as_str()).is_none()).map(|(name, _)| name).collect()
        };
        if !gone.is_empty() {
            push_field(&mut text, "gone", &json_of(&gone));
        }

        let events = state.routing.events.after(self.event);
        if let Some(last) = events.last() {
            self.event = last.id;
            push_field(&mut text, "events", &json_of(&events));
        }

        text.push('}');
        text
    }

    /// Returns the serialised rows of the shards that changed.
    fn shards(&mut self, state: &AdminState, rows: Vec<ShardRow>, seconds: f64) -> Vec<String> {
        let mut changed_rows = Vec::new();
        for mut row in rows {
            let last = self.shards.get(&row.name);
            if let Some(last) = last
                && seconds > 0.0
            {
                let [rate, errors, traffic] =
                    std::array::from_fn(|each| per_second(last.totals[each], row.counted[each], seconds));
                row.rate = rate;
                row.errors = errors;
                row.traffic = traffic.round();
            }

            let drained = row.state == ShardState::Draining && row.rooms == 0 && row.people == 0;
            if drained && last.is_some_and(|last| !last.drained) {
                let text = format!("{} is drained: it has no rooms and no connections", row.name);
                state.routing.events.record(Category::Shard, Severity::Good, Some(&row.name), text);
            }

            let text = json_of(&row);
            if last.is_none_or(|last| last.text != text) {
                changed_rows.push(text.clone());
            }
            self.shards.insert(row.name, SentShard { text, totals: row.counted, drained });
        }

        changed_rows
    }

    /// Serialises the full state for a new viewer.
    fn full_state(&self, state: &AdminState) -> String {
        let mut events = state.routing.events.after(0);
        events.retain(|event| event.id <= self.event);
        let events = &events[events.len().saturating_sub(INITIAL_EVENTS)..];

        let mut text = format!("{{\"full\":true,\"at\":{},\"every_s\":{SAMPLE_INTERVAL_SECS}", self.at_ms);
        push_field(&mut text, "verdict", &self.verdict);
        push_field(&mut text, "own", &self.own);
        push_field(&mut text, "members", &self.members);
        push_field(&mut text, "media", &self.media);
        push_field(&mut text, "relays", &self.relays);
        push_field(&mut text, "certificates", &self.certificates);
        push_field(&mut text, "refused_reload", &self.refused_reload);
        push_field(&mut text, "shards", &json_array(self.shards.values().map(|shard| shard.text.as_str())));
        push_field(&mut text, "trends", &json_of(self.trends.all()));
        push_field(&mut text, "events", &json_of(&events));

        text.push('}');
        text
    }
}

fn per_second(before: u64, now: u64, seconds: f64) -> f64 {
    let rate = now.saturating_sub(before) as f64 / seconds;
    (rate * 10.0).round() / 10.0
}

fn json_of(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("invariant: plain structs with string keys serialise to JSON")
}

fn push_field(text: &mut String, name: &str, json: &str) {
    // Writing to a String does not fail.
    let _ = write!(text, ",\"{name}\":{json}");
}

fn push_if_changed(text: &mut String, name: &str, last: &mut String, json: String) {
    if *last != json {
        push_field(text, name, &json);
        *last = json;
    }
}

fn json_array<'a>(items: impl Iterator<Item = &'a str>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(","))
}

/// `GET /v1/stream`: server-sent events with the full state first, then one delta per second.
pub(super) async fn stream(State(state): State<AdminState>) -> Result<Response, ApiError> {
    let viewer_state = state.clone();
    state.live.viewers.stream(move || viewer_state.live.subscribe(&viewer_state)).ok_or_else(|| {
        state.metrics.page_refusals.inc();
        let message = format!("{MAX_VIEWERS} pages are already open; close one of them");
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_rounded_and_tolerate_counter_resets() {
        assert_eq!(per_second(10, 25, 1.0), 15.0);
        assert_eq!(per_second(0, 1, 3.0), 0.3);
        assert_eq!(per_second(10, 3, 1.0), 0.0);
    }
}
