//! A layer between a test's clients and the API server. It records requests, injects faults, simulates a client crash
//! after a given number of writes, and rewrites pod creation timestamps to the test's clock.

mod fault;
pub(crate) mod request;
mod response;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

use futures_util::future::BoxFuture;
use http::{Request, Response, StatusCode};
use jiff::Timestamp;
use kube::client::Body;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tower::{BoxError, Service};

pub use self::fault::Fault;
use self::{
    fault::{Kind, error_response},
    request::RequestInfo,
    response::{CreationTimes, ResponseBody},
};
use crate::kubernetes::clock::Clock;

/// User name of the test's own client. A fault affects this client only if the fault names this user explicitly.
pub(crate) const TEST_USER: &str = "test";

/// The default read timeout of kube's client.
const READ_TIMEOUT: Duration = Duration::from_secs(295);

/// Fault injection and request log for all clients of a test. Clones share their state.
#[derive(Clone)]
pub struct FaultLayer {
    state: Arc<Mutex<State>>,
    pub(crate) clock: Clock,
    creation_times: CreationTimes,
    /// Counter that is incremented to disconnect all open watches.
    watch_breaks: watch::Sender<u64>,
    crashes: watch::Sender<u64>,
}

#[derive(Default)]
struct State {
    faults: BTreeMap<usize, Fault>,
    last_fault_id: usize,
    requests: Vec<(Timestamp, RequestInfo)>,
    forbidden_requests: Vec<String>,
    scheduled_crashes: BTreeMap<String, ScheduledCrash>,
}

/// A client crash that is scheduled after `writes_left` more writes.
#[derive(Clone, Copy)]
struct ScheduledCrash {
    writes_left: u32,
    /// Whether the client receives the response to its last write.
    deliver_response: bool,
    crashed: bool,
}

impl FaultLayer {
    pub(crate) fn new(clock: Clock) -> Self {
        Self {
            state: Arc::default(),
            clock,
            creation_times: CreationTimes::default(),
            watch_breaks: watch::Sender::new(0),
            crashes: watch::Sender::new(0),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Adds a fault and returns an ID for removing it. If several faults match a request, the oldest applies.
    pub fn add(&self, fault: Fault) -> usize {
        let mut state = self.state();
        state.last_fault_id += 1;
        let id = state.last_fault_id;
        state.faults.insert(id, fault);
        id
    }

    /// Removes a fault. Requests that the fault has already blocked stay blocked.
    pub fn remove(&self, id: usize) {
        self.state().faults.remove(&id);
    }

    /// Breaks every open watch.
    pub fn break_watches(&self) {
        self.watch_breaks.send_modify(|count| *count += 1);
    }

    /// Makes the API server unreachable for a user until the fault with the returned ID is removed.
    pub fn outage(&self, user: &str) -> usize {
        let id = self.add(Fault::broken().by(user));
        self.break_watches();
        id
    }

    /// Simulates a crash of the user's client after `after` more writes, or in place of its next write if `after` is 0.
    /// All later requests fail with a connection error. Writes of Events and Leases are not counted. The client
    /// receives the response to its last write only if `deliver_response` is set.
    pub fn crash_after_writes(&self, user: &str, after: u32, deliver_response: bool) {
        self.state()
            .scheduled_crashes
            .insert(user.to_owned(), ScheduledCrash { writes_left: after, deliver_response, crashed: false });
    }

    /// Waits until the user's scheduled crash has happened.
    pub async fn wait_for_crash(&self, user: &str) {
        let mut crashes = self.crashes.subscribe();
        while !self.state().scheduled_crashes.get(user).is_some_and(|crash| crash.crashed) {
            if crashes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the requests recorded since the previous call of this method, each with its timestamp.
    pub fn take_requests(&self) -> Vec<(Timestamp, RequestInfo)> {
        std::mem::take(&mut self.state().requests)
    }

    /// Returns the requests that the API server has rejected with 403 so far.
    #[must_use]
    pub fn forbidden_requests(&self) -> Vec<String> {
        self.state().forbidden_requests.clone()
    }

    fn fault_for(&self, info: &RequestInfo) -> Option<Kind> {
        let mut state = self.state();
        let is_counted = info.is_write() && !matches!(info.resource.as_str(), "events" | "leases");
        if let Some(crash) = state.scheduled_crashes.get_mut(&info.user)
            && (crash.crashed || (is_counted && crash.writes_left == 0))
        {
            crash.crashed = true;
            drop(state);
            self.crashes.send_modify(|count| *count += 1);
            return Some(Kind::Break);
        }
        if let Some(fault) = state.faults.values_mut().find(|fault| fault.matches(info)) {
            fault.times = fault.times.map(|times| times - 1);
            return Some(fault.kind);
        }
        state.requests.push((self.clock.now(), info.clone()));
        None
    }

    /// Counts a completed write, and returns whether the client receives the response.
    fn count_write(&self, info: &RequestInfo) -> bool {
        if !info.is_write() || matches!(info.resource.as_str(), "events" | "leases") {
            return true;
        }
        let mut state = self.state();
        let Some(crash) = state.scheduled_crashes.get_mut(&info.user).filter(|crash| !crash.crashed) else {
            return true;
        };
        crash.writes_left = crash.writes_left.saturating_sub(1);
        crash.crashed = crash.writes_left == 0;
        let (crashed, delivered) = (crash.crashed, !crash.crashed || crash.deliver_response);
        drop(state);
        if crashed {
            self.crashes.send_modify(|count| *count += 1);
        }
        delivered
    }
}

/// A tower service that passes one client's requests through the fault layer.
pub(crate) struct FaultService<S> {
    pub(crate) layer: FaultLayer,
    pub(crate) user: String,
    pub(crate) inner: S,
}

impl<S, B> Service<Request<Body>> for FaultService<S>
where
    S: Service<Request<Body>, Response = Response<B>, Error = BoxError>,
    S::Future: Send + 'static,
    B: http_body::Body<Data = bytes::Bytes> + Send + Unpin + 'static,
    B::Error: Into<BoxError>,
{
    type Response = Response<ResponseBody>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let info = RequestInfo::from_request(&self.user, &request);
        let layer = self.layer.clone();
        match layer.fault_for(&info) {
            Some(Kind::Hang) => {
                return Box::pin(async {
                    tokio::time::sleep(READ_TIMEOUT).await;
                    Err("injected fault: request timed out".into())
                });
            }
            Some(Kind::Break) => return Box::pin(async { Err("injected fault: connection closed".into()) }),
            Some(Kind::Status(code)) => {
                return Box::pin(async move { Ok(error_response(code, false).map(response::full_body)) });
            }
            Some(Kind::Expired { by_status, .. }) => {
                return Box::pin(async move { Ok(error_response(410, !by_status).map(response::full_body)) });
            }
            None => {}
        }
        let watch_breaks = layer.watch_breaks.subscribe();
        let response = self.inner.call(request);
        Box::pin(async move {
            let in_flight = layer.clock.in_flight();
            let (head, body) = response.await?.into_parts();
            if head.status == StatusCode::FORBIDDEN {
                layer.state().forbidden_requests.push(format!("{}: {} {}", info.user, info.verb, info.path));
            }
            let creation_times = (info.resource == "pods").then(|| (layer.creation_times.clone(), layer.clock.clone()));
            if info.verb == "watch" && head.status.is_success() {
                drop(in_flight);
                return Ok(Response::from_parts(head, response::watch_body(body, creation_times, watch_breaks)));
            }
            let body = response::read(body, creation_times).await?;
            if layer.count_write(&info) {
                Ok(Response::from_parts(head, response::full_body(body)))
            } else {
                Err("injected fault: connection closed before the response".into())
            }
        })
    }
}

/// Runs `run` for each crash point, on all cores. `run` returns whether the client crashed at that point. Returns the
/// number of crashes.
///
/// # Panics
/// If `run` panics.
pub fn each_crash_point<P: Sync>(points: &[P], run: impl Fn(&P) -> bool + Sync) -> usize {
    let (next, crashes) = (AtomicUsize::new(0), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(point) = points.get(next.fetch_add(1, Relaxed)) {
                    crashes.fetch_add(usize::from(run(point)), Relaxed);
                }
            });
        }
    });
    crashes.into_inner()
}
