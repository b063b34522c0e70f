//! Builds a view of the cluster every two seconds, and sends it to all clients of the status page if it has changed.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use common::status_page::{MAX_VIEWERS, Trends, Viewers};
use controller_kubernetes::lease;
use jiff::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::{
    sync::broadcast::Receiver,
    time::{MissedTickBehavior, interval},
};

use super::{Source, changes::EventLog, view::PageView};

/// Interval at which the view is rebuilt.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between samples of the load history, in seconds. A shorter interval would gain little, because the
/// controller normally updates the participant counts in a shard's status only once a minute.
const TREND_INTERVAL_SECS: i64 = 60;
/// Number of trend samples to keep (six hours).
const MAX_TREND_SAMPLES: usize = 360;

/// Function that builds the view at the given time.
type ViewBuilder = Arc<dyn Fn(Timestamp) -> PageView + Send + Sync>;

/// Builds and broadcasts the page's updates. Clones share their state.
#[derive(Clone)]
pub(super) struct Live {
    build_view: ViewBuilder,
    latest: Arc<Mutex<Latest>>,
    viewers: Viewers,
}

#[derive(Default)]
struct Latest {
    view: Option<PageView>,
    event_log: EventLog,
    last_sent_id: u64,
    /// Participants, conferences and telephone calls of each shard.
    load: Trends<String, [Option<i64>; 3], MAX_TREND_SAMPLES>,
    /// Desired count of each group.
    desired: Trends<String, i32, MAX_TREND_SAMPLES>,
    /// Time of the latest trend sample, in Unix minutes.
    sampled_minute: i64,
}

impl Live {
    pub(super) fn new(build_view: ViewBuilder) -> Self {
        Self { build_view, latest: Arc::default(), viewers: Viewers::default() }
    }

    /// Closes all event streams.
    pub(super) fn end(&self) {
        self.viewers.end();
    }

    /// Builds and broadcasts a view at every tick. Never returns.
    pub(super) async fn run(self) {
        let mut tick = interval(REFRESH_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            tick.tick().await;
            let now = Timestamp::now();
            let view = (self.build_view)(now);

            let mut latest = self.latest();
            let message = latest.update(view, now.as_millisecond());
            self.viewers.broadcast(message);
        }
    }

    /// Returns the full state and a receiver for subsequent updates.
    fn subscribe(&self) -> (String, Receiver<Arc<str>>) {
        // Read the state and subscribe under the same lock, so that no update is missed or sent twice.
        let latest = self.latest();
        (latest.full_message(), self.viewers.follow())
    }

    fn latest(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock()
    }
}

/// Builds the view of a Kubernetes cluster.
pub(super) fn cluster_view(source: &Source, now: Timestamp) -> PageView {
    let leads = match source.leadership.state() {
        lease::State::Leading { .. } => "this replica is the leader".to_owned(),
        lease::State::Following { holder: Some(holder) } => format!("{holder} is the leader"),
        lease::State::Following { holder: None } => "there is no leader".to_owned(),
    };

    let rest = match source.in_sync() {
        Ok(rest) => rest,
        Err(why) => return PageView { leads, waits: Some(why), ..PageView::default() },
    };

    let shards = rest.shards.state();
    let pods = rest.pods.state();
    let parsed = shards.iter().filter_map(|guard| guard.0.as_ref().ok());
    PageView { leads, ..PageView::new(parsed, pods.iter().map(AsRef::as_ref), &rest.load(), now) }
}

impl Latest {
    /// Stores the next view and returns the message to broadcast.
    fn update(&mut self, view: PageView, at: i64) -> String {
        // Compare only with a view from after the initial sync of the watch caches. Otherwise every existing object
        // would be logged as new.
        if let Some(before) = self.view.as_ref().filter(|before| before.waits.is_none()) {
            self.event_log.record_changes(before, &view, at);
        }

        let events = self.event_log.after(self.last_sent_id);
        let last_sent_id = events.last().map_or(self.last_sent_id, |event| event.id);
        let mut message = if self.view.as_ref() == Some(&view) {
            json!({"at": at})
        } else {
            json!({"at": at, "picture": view, "events": events})
        };

        let minute = at / 1000 / TREND_INTERVAL_SECS;
        if std::mem::replace(&mut self.sampled_minute, minute) != minute {
            self.load.sample(view.shards.iter().map(|row| (&row.key, [row.people, row.conferences, row.calls])));
            self.desired.sample(view.groups.iter().map(|row| (&row.key, row.desired)));
            message["trends"] = self.trends();
        }

        self.last_sent_id = last_sent_id;
        self.view = Some(view);
        message.to_string()
    }

    fn trends(&self) -> Value {
        json!({"every_s": TREND_INTERVAL_SECS, "load": self.load.all(), "wanted": self.desired.all()})
    }

    fn full_message(&self) -> String {
        let at = Timestamp::now().as_millisecond();
        let events = self.event_log.after(0);
        json!({"full": true, "at": at, "picture": self.view, "events": events, "trends": self.trends()}).to_string()
    }
}

/// `GET /v1/stream`: server-sent events.
pub(super) async fn stream(State(live): State<Live>) -> Response {
    let subscriber = live.clone();
    let full = || {
        (StatusCode::SERVICE_UNAVAILABLE, format!("the limit of {MAX_VIEWERS} viewers is reached\n")).into_response()
    };
    live.viewers.stream(move || subscriber.subscribe()).unwrap_or_else(full)
}
