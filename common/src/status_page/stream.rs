//! Server-sent events for status pages. Each message is built once and broadcast to all viewers.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use axum::{
    body::{Body, Bytes},
    http::header,
    response::{IntoResponse, Response},
};
use futures_util::{Stream, stream};
use tokio::{
    sync::{
        OwnedSemaphorePermit, Semaphore,
        broadcast::{self, Receiver, error::RecvError},
    },
    time::{Instant, timeout_at},
};

/// Maximum number of concurrent streams.
pub const MAX_VIEWERS: usize = 32;
/// Maximum number of messages queued for a slow viewer. A viewer that lags further skips them and gets a new snapshot
/// of the page's data instead.
const MAX_QUEUED_MESSAGES: usize = 16;
/// Lifetime of a stream, after which the page reconnects. It is shorter than the connection's maximum lifetime, so that
/// the stream ends cleanly.
const STREAM_TTL: Duration = Duration::from_secs(240);

/// The set of connected viewers of a status page. Clones share their state.
#[derive(Clone, Debug)]
pub struct Viewers {
    messages: broadcast::Sender<Arc<str>>,
    permits: Arc<Semaphore>,
    ended: Arc<AtomicBool>,
}

impl Default for Viewers {
    fn default() -> Self {
        Self {
            messages: broadcast::Sender::new(MAX_QUEUED_MESSAGES),
            permits: Arc::new(Semaphore::new(MAX_VIEWERS)),
            ended: Arc::default(),
        }
    }
}

impl Viewers {
    /// Broadcasts a message to all current viewers, if any. The message must be JSON without line breaks.
    pub fn broadcast(&self, message: String) {
        let _ = self.messages.send(message.into());
    }

    /// Subscribes to all later messages. The caller must subscribe and take the viewer's initial snapshot while holding
    /// the lock under which messages are produced. Otherwise an update could be missed or delivered twice.
    #[must_use]
    pub fn follow(&self) -> Receiver<Arc<str>> {
        self.messages.subscribe()
    }

    /// Returns the number of subscribed viewers.
    #[must_use]
    pub fn count(&self) -> usize {
        self.messages.receiver_count()
    }

    /// Ends all current and future streams. Their pages reconnect to whichever process is serving by then.
    pub fn end(&self) {
        self.ended.store(true, Relaxed);
        // An empty message wakes the waiting streams.
        self.broadcast(String::new());
    }

    /// Builds the response to `GET /v1/stream`, or returns `None` if [`MAX_VIEWERS`] streams are already open.
    ///
    /// `join` returns a full snapshot and a subscription to later messages ([`Self::follow`]). It is called again
    /// whenever the viewer has lagged too far.
    pub fn stream(&self, join: impl FnMut() -> (String, Receiver<Arc<str>>) + Send + 'static) -> Option<Response> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().ok()?;
        let ended = Arc::clone(&self.ended);
        let viewer = Viewer { join, ended, subscription: None, deadline: Instant::now() + STREAM_TTL, _permit: permit };

        let headers = [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store")];
        Some((headers, Body::from_stream(viewer.events())).into_response())
    }
}

/// The state of one viewer's stream.
struct Viewer<J> {
    join: J,
    ended: Arc<AtomicBool>,
    subscription: Option<Receiver<Arc<str>>>,
    deadline: Instant,
    _permit: OwnedSemaphorePermit,
}

impl<J: FnMut() -> (String, Receiver<Arc<str>>) + Send> Viewer<J> {
    /// Returns the next message, or `None` at the end of the stream.
    async fn next(&mut self) -> Option<Arc<str>> {
        if self.ended.load(Relaxed) {
            return None;
        }

        if let Some(subscription) = &mut self.subscription {
            match timeout_at(self.deadline, subscription.recv()).await {
                Ok(Ok(message)) => return Some(message).filter(|message| !message.is_empty()),
                Ok(Err(RecvError::Lagged(_))) => {}
                Ok(Err(RecvError::Closed)) | Err(_) => return None,
            }
        }

        let (snapshot, subscription) = (self.join)();
        self.subscription = Some(subscription);
        Some(snapshot.into())
    }

    fn events(self) -> impl Stream<Item = Result<Bytes, Infallible>> {
        stream::unfold(self, |mut viewer| async move {
            let message = viewer.next().await?;
            Some((Ok(Bytes::from(format!("data: {message}\n\n"))), viewer))
        })
    }
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt;

    use super::*;

    /// Opens a stream whose snapshots are the text `whole`.
    fn open_stream(viewers: &Viewers) -> impl Stream<Item = String> + Unpin {
        let all = viewers.clone();
        let response = viewers.stream(move || ("whole".to_owned(), all.follow())).expect("a permit is available");
        Box::pin(response.into_body().into_data_stream().map(|part| String::from_utf8(part.unwrap().into()).unwrap()))
    }

    #[tokio::test(start_paused = true)]
    async fn stream_sends_snapshot_then_updates_until_it_ends() {
        let viewers = Viewers::default();
        let mut stream = open_stream(&viewers);
        viewers.broadcast("before".into());
        assert_eq!(stream.next().await.as_deref(), Some("data: whole\n\n"));
        viewers.broadcast("after".into());
        assert_eq!(stream.next().await.as_deref(), Some("data: after\n\n"));
        assert_eq!(viewers.count(), 1);
        // A viewer that lags gets a new snapshot.
        (0..=MAX_QUEUED_MESSAGES).for_each(|n| viewers.broadcast(n.to_string()));
        assert_eq!(stream.next().await.as_deref(), Some("data: whole\n\n"));
        viewers.end();
        assert_eq!(stream.next().await, None);
        assert_eq!(open_stream(&viewers).next().await, None, "new streams end immediately");

        let viewers = Viewers::default();
        let mut stream = open_stream(&viewers);
        assert!(stream.next().await.is_some());
        assert_eq!(stream.next().await, None, "the stream ends after its lifetime");
    }

    #[tokio::test]
    async fn viewer_limit_is_enforced_and_permits_are_released() {
        let viewers = Viewers::default();
        let mut streams: Vec<_> = (0..MAX_VIEWERS).map(|_| open_stream(&viewers)).collect();
        let full = || viewers.stream(|| unreachable!("the stream is never polled")).is_none();
        assert!(full());
        streams.pop();
        assert!(!full());
    }
}
