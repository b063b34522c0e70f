//! Runs all controllers and their watches while this replica is the leader.

use std::{fmt::Debug, future::ready, pin::pin, sync::Arc, time::Duration};

use controller_api::{Jitsi, JitsiShard, Phase};
use controller_kubernetes::{
    apply::scoped,
    kube_client::{
        cache::WatchCache,
        describe,
        watch::{RetryDelay, is_expired},
    },
    lease::Leadership,
    metrics::ShardSample,
    reconcile::{self, Context, Error, Kind, Runner},
};
use controller_plan::Note;
use futures_util::{FutureExt, StreamExt, future::FusedFuture};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::{
    Api, Resource,
    core::{DeserializeGuard, NamespaceResourceScope},
    runtime::{
        Controller,
        controller::{self, Action},
        reflector::ObjectRef,
        watcher,
    },
};
use serde::de::DeserializeOwned;
use tokio::{sync::watch, task::JoinSet, time::timeout};
use tracing::Instrument;

use super::{
    signalled,
    watches::{Trigger, Watches},
};

/// Debounce delay that merges a burst of changes into one reconcile. A rollout produces about a dozen changes.
const DEBOUNCE_DELAY: Duration = Duration::from_millis(200);
/// Maximum number of concurrent reconciles of each controller. It bounds memory, but lets 100 shards
/// be polled every 10 s even if each has a pod that takes 3 s to time out.
const MAX_CONCURRENT_RECONCILES: u16 = 32;
/// Timeout for a new leader's initial list of its resources. The leader reconciles nothing until that list has arrived,
/// so after the timeout another replica should take over.
const FIRST_LIST_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for one reconcile. Each of its requests times out within seconds, so only a bug can reach this limit.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(300);
/// Time that running reconciles get to finish when the controllers stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// Reason why the controllers stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// Leadership was lost, or the process is shutting down.
    Stopped,
    /// The resourceVersion of a watch has expired. All controllers restart with a new list.
    WatchExpired,
    /// A controller failed to start or stopped while this replica was the leader.
    Failed,
}

/// Runs all controllers until leadership is lost or the process shuts down, and waits for running reconciles.
pub(super) async fn run(
    context: &Arc<Context>,
    namespace: Option<&str>,
    mut leadership: Leadership,
    ended: watch::Receiver<bool>,
) -> End {
    let setup = Setup { context, namespace, cache: Arc::default(), end: watch::Sender::new(None) };
    let (jitsis, jitsi_trigger) = setup.controller::<Jitsi>();
    let (shards, shard_trigger) = setup.controller::<JitsiShard>();
    // A second controller for the same shards manages their groups of pods, such as bridges, which scale with load.
    let (groups, group_trigger) = setup.controller::<JitsiShard>();

    let watches = Watches {
        context,
        namespace,
        cache: &setup.cache,
        jitsis: jitsi_trigger,
        shards: shard_trigger,
        groups: group_trigger,
    };

    let polls = reconcile::changed_shards(context.clone()).for_each(|uids| {
        watches.shards.matching(|shard| shard.metadata.uid.as_ref().is_some_and(|uid| uids.contains(uid)));
        ready(())
    });

    let mut controllers = pin!(
        async {
            tokio::join!(
                setup.run::<Jitsi, _, _>(jitsis, |jitsi, runner| async move {
                    reconcile::reconcile_jitsi(&runner, jitsi.meta()).await
                }),
                setup.run::<JitsiShard, _, _>(shards, |object, runner| shard(object, runner, context.clone())),
                setup.run::<Groups, _, _>(groups, |shard, runner| async move {
                    reconcile::reconcile_groups(&runner, shard.meta()).await
                }),
            )
        }
        .fuse()
    );

    // Only this function watches for the loss of leadership. If each controller watched for it, a short loss could stop
    // some controllers and leave the others running.
    tokio::select! {
        biased;
        () = signalled(ended) => {}
        () = leadership.lost() => {}
        () = setup.stopping() => {}
        _ = &mut controllers => {}
        () = watches.run() => {}
        () = polls => {}
    }

    let end = setup.stop(End::Stopped);
    if !controllers.is_terminated() && timeout(STOP_TIMEOUT, controllers).await.is_err() {
        tracing::warn!("aborting reconciles that did not finish in time");
    }
    end
}

/// Reconciles a shard and updates its metrics.
async fn shard(
    object: Arc<DeserializeGuard<JitsiShard>>,
    runner: Arc<Runner>,
    context: Arc<Context>,
) -> Result<Action, Error> {
    let result = reconcile::reconcile_shard(&runner, object.meta()).await;

    let namespace = object.meta().namespace.as_deref().unwrap_or_default();
    let name = object.meta().name.as_deref().unwrap_or_default();
    context.metrics.shard(namespace, name, shard_sample(&object));
    result
}

/// State shared by all controllers.
struct Setup<'a> {
    context: &'a Arc<Context>,
    namespace: Option<&'a str>,
    cache: Arc<WatchCache>,
    /// Set once, to the first reason to stop all controllers.
    end: watch::Sender<Option<End>>,
}

impl Setup<'_> {
    fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        scoped(&self.context.client, self.namespace)
    }

    /// Stops all controllers. Returns the first reason that was given.
    fn stop(&self, reason: End) -> End {
        let mut first = reason;
        self.end.send_modify(|end| first = *end.get_or_insert(reason));
        first
    }

    /// Completes when [`Self::stop`] has been called.
    fn stopping(&self) -> impl Future<Output = ()> + Send + Sync + use<> {
        let mut end = self.end.subscribe();
        async move {
            let _ = end.wait_for(Option::is_some).await;
        }
    }

    /// Creates a controller whose watch continues when a resource cannot be deserialized.
    fn controller<K>(&self) -> (Controller<DeserializeGuard<K>>, Trigger<K>)
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
            + Clone
            + DeserializeOwned
            + Debug
            + Send
            + Sync
            + 'static,
    {
        let controller = Controller::new(self.api(), watcher::Config::default())
            .with_config(controller::Config::default().debounce(DEBOUNCE_DELAY).concurrency(MAX_CONCURRENT_RECONCILES))
            .trigger_backoff(RetryDelay)
            .graceful_shutdown_on(self.stopping());
        let (trigger, requests) = Trigger::new(controller.store());
        (controller.reconcile_on(requests), trigger)
    }

    /// Runs one controller. `T::NAME` is the controller's name in metrics and logs.
    async fn run<T, K, F>(&self, controller: Controller<K>, reconciler: impl Fn(Arc<K>, Arc<Runner>) -> F)
    where
        T: Kind + 'static,
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + Sync + 'static,
        F: Future<Output = Result<Action, Error>> + Send + 'static,
    {
        let store = controller.store();

        // If a controller is stopped before its first list has arrived, kube's graceful shutdown stops the watch but
        // waits for that list forever. No reconcile runs before the list, so such a controller can safely be dropped.
        let never_listed = async {
            let _ = timeout(FIRST_LIST_TIMEOUT, self.stopping()).await;
            if store.wait_until_ready().now_or_never().is_some() {
                std::future::pending::<()>().await;
            }
        };

        let runner = Arc::new(Runner::new(self.context.clone(), self.cache.clone()));
        let results = controller.run(
            |object, context| {
                let about = object.object_ref(&());
                // A filter such as `controller=debug,warn` disables kube's own span, whose level is `info`.
                let reference = ObjectRef::from_obj(&*object);
                let span =
                    tracing::error_span!(parent: None, "reconcile", controller = T::NAME, object.ref = %reference);

                timed::<T, _>(context, about, Box::pin(reconciler(object, runner.clone()))).instrument(span)
            },
            |object, error, context| context.retry(&failure_key::<T>(&object.meta().uid), error),
            self.context.clone(),
        );

        let watch_failures = self.context.metrics.failures(T::NAME, "watch");
        let results = results.for_each(|result| {
            if matches!(&result, Err(controller::Error::QueueError(error)) if is_expired(error)) {
                self.stop(End::WatchExpired);
            }
            if matches!(&result, Err(controller::Error::QueueError(_))) {
                watch_failures.inc();
            }
            log_result(T::NAME, result);
            ready(())
        });

        let reason = tokio::select! {
            () = results => "the controller's stream ended".to_owned(),
            () = never_listed => format!("{} could not be listed within {FIRST_LIST_TIMEOUT:?}", K::plural(&())),
        };
        if self.end.borrow().is_none() {
            tracing::error!(controller = T::NAME, reason, "reconcile loop is not running");
        }
        self.stop(End::Failed);
    }
}

/// Marker that names the group reconciler in metrics.
struct Groups;

impl Kind for Groups {
    const NAME: &'static str = "Fleet";
}

/// Returns the metrics sample for a cached shard, or `None` if the shard is malformed or about to disappear.
fn shard_sample(object: &DeserializeGuard<JitsiShard>) -> Option<ShardSample> {
    let shard = object.0.as_ref().ok()?;
    let status = shard.status.clone().unwrap_or_default();

    // No reconcile runs once the shard is gone, so it is removed from the metrics as soon as it is marked for deletion
    // and is not draining.
    let disappearing = shard.metadata.deletion_timestamp.is_some() && status.phase != Some(Phase::Draining);

    // A shard that is kept after its drain is neither draining nor overdue.
    let is_drained = status.phase == Some(Phase::Drained);
    let (start, deadline) = if is_drained { (None, None) } else { (status.drain_started_at, status.drain_deadline_at) };
    (!disappearing).then(|| ShardSample {
        phase: status.phase.unwrap_or_default(),
        draining_since: start.map(|time| time.0.as_second()),
        drain_deadline: deadline.map(|time| time.0.as_second()),
    })
}

/// Returns the key under which consecutive failures are counted. It includes the controller's name, because several
/// controllers reconcile the same resource.
fn failure_key<K: Kind>(uid: &Option<String>) -> Option<String> {
    uid.as_ref().map(|uid| format!("{} {uid}", K::NAME))
}

async fn timed<K: Kind, F: Future<Output = Result<Action, Error>> + Send + 'static>(
    context: Arc<Context>,
    about: ObjectReference,
    work: F,
) -> Result<Action, Error> {
    let start = tokio::time::Instant::now();
    let result = isolated(work).await;
    match &result {
        // It does not count as a failed reconcile, so it raises no alert.
        Err(error) if error.is_expected() => {
            context.metrics.reconciled(K::NAME, start.elapsed(), None);
            context.metrics.failures(K::NAME, error.label()).inc();
        }
        result => context.metrics.reconciled(K::NAME, start.elapsed(), result.as_ref().err().map(Error::label)),
    }

    if let Err(Error::Apply(error)) = &result
        && let Some(message) = error.refusal()
    {
        // Publish an event, because users who inspect the resource do not see the controller's log.
        let note = Note::warning("Refused", format!("{message}. Retrying."));
        context.events.publish(&about, &[note]).await;
    }

    context.count(failure_key::<K>(&about.uid), result.is_err());
    result
}

/// Runs a reconcile in its own task. A panic or a stall becomes an error of that resource, which is retried; in
/// kube, a panic would end the controller, and a stall would block the resource forever.
async fn isolated(work: impl Future<Output = Result<Action, Error>> + Send + 'static) -> Result<Action, Error> {
    // A `JoinSet` aborts the task when it is dropped.
    let mut task = JoinSet::new();
    task.spawn(work.in_current_span());
    match timeout(RECONCILE_TIMEOUT, task.join_next()).await {
        Ok(Some(result)) => result.unwrap_or_else(|error| Err(Error::Aborted(error.to_string()))),
        Ok(None) | Err(_) => Err(Error::Aborted(format!("no result within {RECONCILE_TIMEOUT:?}"))),
    }
}

/// Logs the result of a reconcile, or the error of a watch.
fn log_result<K: Debug>(controller: &str, result: Result<(K, Action), controller::Error<Error, watcher::Error>>) {
    match result {
        Ok((object, action)) => tracing::debug!(?object, ?action, "reconciled"),
        // The deletion of an owned object triggered a reconcile after its owner was deleted.
        Err(controller::Error::ObjectNotFound(object)) => tracing::debug!(%object, "resource no longer exists"),
        // A conflict with a concurrent write is expected.
        Err(controller::Error::ReconcilerFailed(Error::Apply(error), object)) if error.is_conflict() => {
            tracing::debug!(%object, %error, "write conflict, retrying");
        }
        Err(error) => tracing::warn!(error = describe(&error), controller, "reconcile or watch failed, retrying"),
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn only_an_unfinished_drain_has_a_start_and_a_deadline() {
        for (phase, times) in [("Draining", (Some(1), Some(60))), ("Drained", (None, None))] {
            let status = serde_json::json!({
                "phase": phase, "drainStartedAt": "1970-01-01T00:00:01Z", "drainDeadlineAt": "1970-01-01T00:01:00Z"
            });
            let shard = serde_json::json!({"metadata": {}, "spec": {"domain": "m.org"}, "status": status});

            let sample = shard_sample(&serde_json::from_value(shard).unwrap()).unwrap();
            assert_eq!((sample.draining_since, sample.drain_deadline), times, "{phase}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn reconcile_that_panics_or_stalls_becomes_an_error() {
        let panicked = isolated(async { panic!("a bug") }).await.unwrap_err().to_string();
        assert!(panicked.contains("a bug"), "{panicked}");
        let stalled = isolated(std::future::pending()).await.unwrap_err();
        assert_eq!(stalled.to_string(), "reconcile was aborted: no result within 300s");
    }
}
