//! The control loop: plans one group after another, stores the result, and then calls the providers.
//!
//! Calls to providers run as separate tasks, so a slow provider delays only the machines that wait for it. Groups are
//! planned one at a time, so `--max-machines`, which applies to all groups together, needs no further coordination.

mod step;
#[cfg(test)]
mod tests;

use std::{pin::pin, sync::Arc, time::Duration};

use controller_plan::machines::CallOutcome;
use tokio::{
    task::{JoinError, JoinSet},
    time::{Instant, sleep, sleep_until, timeout},
};

use self::step::{Allowance, Calls};
use super::{
    cloud::{self, Machine},
    groups::{Error, Groups},
    lists::{ListRequest, Lists},
    pacing::Pacing,
};

/// Minimum interval between iterations of the control loop, so that the results of many provider calls are stored
/// together.
const MIN_ROUND_INTERVAL: Duration = Duration::from_millis(50);
/// Time for which a shutdown waits for the results of launches and deletions.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);

/// The result of a launch or deletion.
struct Finished {
    group: String,
    cloud: String,
    subject: Subject,
    /// The machine's ID, if the call succeeded.
    result: Result<String, cloud::Error>,
}

enum Subject {
    /// The launch of the machine with this name.
    Launch(String),
    /// The deletion of the machine with this ID.
    Deletion(String),
}

type FinishedList = (ListRequest, Result<Vec<Machine>, cloud::Error>);

struct Control {
    groups: Arc<Groups>,
    lists: Lists,
    pacing: Pacing,
    calls: JoinSet<Finished>,
    list_calls: JoinSet<FinishedList>,
}

/// Manages the groups until `shutdown` completes.
pub async fn run(groups: Arc<Groups>, shutdown: impl Future<Output = ()>) {
    let mut control = Control {
        lists: Lists::load(&groups),
        groups: groups.clone(),
        pacing: Pacing::default(),
        calls: JoinSet::new(),
        list_calls: JoinSet::new(),
    };

    let mut shutdown = pin!(shutdown);
    let mut next_full_round = Instant::now();
    loop {
        control.collect_results();

        let mut names: Vec<_> = groups.take_due().into_iter().collect();
        let is_full_round = Instant::now() >= next_full_round;
        if is_full_round {
            names = groups.names();
            control.maintain_directory().await;
        }

        control.start_lists();
        control.plan(&names, true).await;
        if is_full_round {
            next_full_round = Instant::now() + groups.settings.interval;
        }

        sleep(MIN_ROUND_INTERVAL).await;
        tokio::select! {
            biased;
            () = &mut shutdown => break,
            Some(call) = control.calls.join_next() => control.finish_call(call),
            Some(list) = control.list_calls.join_next() => control.finish_list(list),
            () = groups.wakeup.notified() => {}
            () = sleep_until(next_full_round) => {}
        }
    }

    let wait = async {
        while let Some(call) = control.calls.join_next().await {
            control.finish_call(call);
        }
    };
    if timeout(SHUTDOWN_TIMEOUT, wait).await.is_err() {
        tracing::warn!(calls = control.calls.len(), "cancelling calls to the clouds; the next start resolves them");
    }

    control.calls.shutdown().await;
    control.plan(&Vec::from_iter(groups.take_due()), false).await;
}

/// Returns a task's result, or `None` if it was cancelled. A panic in the task is a bug in a provider, so it is
/// propagated to end the control loop and make the process restart.
fn join<T>(result: Result<T, JoinError>) -> Option<T> {
    result.map_err(|error| error.try_into_panic().map(std::panic::resume_unwind)).ok()
}

impl Control {
    fn collect_results(&mut self) {
        while let Some(call) = self.calls.try_join_next() {
            self.finish_call(call);
        }
        while let Some(list) = self.list_calls.try_join_next() {
            self.finish_list(list);
        }
    }

    /// Tests whether the state directory has become writable again after a failed write, and stores the cloud locations
    /// that are searched for orphans.
    async fn maintain_directory(&mut self) {
        if self.groups.is_unwritable() {
            let _ = self.groups.write(self.groups.lock().await, |groups| groups.store.probe()).await;
        }
        self.lists.save(&self.groups).await;
    }

    fn start_lists(&mut self) {
        for request in self.lists.due(&self.groups, &self.pacing) {
            self.list_calls.spawn(async move {
                let result = request.provider.list(&request.location.scope, &request.groups, &request.regions).await;
                (request, result)
            });
        }
    }

    /// Plans the named groups and starts the resulting launches and deletions. If `may_call` is false, the new state is
    /// stored but nothing is launched or deleted.
    async fn plan(&mut self, names: &[String], may_call: bool) {
        if names.is_empty() {
            return;
        }

        let groups = self.groups.clone();
        let mut existing = groups.existing();
        for name in names {
            let step = groups.update(name, |stored, group| {
                let allowance = Allowance {
                    machines: groups.settings.max_machines.saturating_sub(existing),
                    requests: if may_call { self.pacing.available(stored.definition.cloud()) } else { 0 },
                };
                Ok::<_, Error>(step::plan(&groups, stored, group, allowance))
            });

            match step.await {
                Ok(step) => {
                    existing = (existing + step.size_after).saturating_sub(step.size_before);
                    if let Some(calls) = step.commit(&groups, name) {
                        self.start_calls(calls);
                    }
                }
                Err(Error::NotFound) => {}
                Err(error) => tracing::error!(%error, "failed to store the state; nothing is launched"),
            }
        }
    }

    fn start_calls(&mut self, Calls { cloud, provider, target, launches, deletions }: Calls) {
        for launch in launches {
            self.pacing.consume(&cloud);
            let cloud = cloud.clone();
            let provider = provider.clone();
            self.calls.spawn(async move {
                let result = provider.launch(&launch).await;
                Finished { group: launch.target.group, cloud, subject: Subject::Launch(launch.name), result }
            });
        }

        for id in deletions {
            self.pacing.consume(&cloud);
            let cloud = cloud.clone();
            let provider = provider.clone();
            let target = target.clone();
            self.calls.spawn(async move {
                let result = provider.delete(&target, &id).await.map(|()| id.clone());
                Finished { group: target.group, cloud, subject: Subject::Deletion(id), result }
            });
        }
    }

    fn finish_call(&mut self, call: Result<Finished, JoinError>) {
        let Some(Finished { group, cloud, subject, result }) = join(call) else { return };

        let (call, machine) = match &subject {
            Subject::Launch(name) => ("launch", name),
            Subject::Deletion(id) => ("delete", id),
        };
        self.count(&cloud, call, result.as_ref().err());
        if let Err(error) = &result {
            tracing::warn!(group, machine, %error, "failed to {call} machine");
        }

        let outcome = match result {
            Ok(id) => CallOutcome::Done(id),
            Err(cloud::Error::Uncertain(_)) => CallOutcome::Uncertain,
            Err(cloud::Error::NoCapacity(_)) => CallOutcome::NoCapacity,
            Err(_) => CallOutcome::Refused,
        };

        let Some(shared) = self.groups.get(&group) else { return };
        let observed = &mut shared.lock().observed;
        let now = self.groups.now();
        match subject {
            Subject::Launch(name) => observed.launch_finished(&name, outcome, now),
            Subject::Deletion(id) => observed.deletion_finished(&id, outcome, now),
        }
        self.groups.plan_soon(&group);
    }

    fn finish_list(&mut self, list: Result<FinishedList, JoinError>) {
        let Some((request, result)) = join(list) else { return };
        self.count(&request.location.cloud, "list", result.as_ref().err());
        self.lists.finish(&self.groups, &request, result);
    }

    /// Counts a call to a provider in the metrics. If the call was rate limited, also pauses further calls to that
    /// provider.
    fn count(&mut self, cloud: &str, call: &str, error: Option<&cloud::Error>) {
        let result = match error {
            None => "ok",
            Some(cloud::Error::NotDone(_)) => "refused",
            Some(cloud::Error::NoCapacity(_)) => "no_capacity",
            Some(cloud::Error::Uncertain(_)) => "uncertain",
            Some(cloud::Error::RateLimited { retry_after }) => {
                self.pacing.pause(cloud, *retry_after);
                "rate_limited"
            }
        };
        self.groups.metrics.count_call(cloud, call, result);
    }
}
