//! The backend of the REST API for machines. The routes themselves are shared with Kubernetes ([`controller_rest`]).

mod instances;
mod sidecar;
#[cfg(test)]
mod tests;

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use axum::Router;
use controller_plan::machines::Phase;
use controller_rest::{
    audit::{Entry, Item},
    auth::{Caller, Guard},
    backend::{Backend, Edit, InstanceState, Pending, Platform, SidecarMessage, SidecarReply},
    group::ScalingGroup,
    metrics::RestMetrics,
    refusal::{Problem, Refusal},
    report::iso,
};
use futures_util::future::{BoxFuture, ready};
use jiff::Timestamp;
use serde_json::Value;

use super::{
    definition::Definition,
    group::Group,
    groups::{Error, Groups},
};

/// Returns the routes of the REST API. `/health` returns 503 once `shutting_down` is set.
pub fn routes(groups: Arc<Groups>, guard: Guard, shutting_down: Arc<AtomicBool>) -> Router {
    controller_rest::routes(Arc::new(MachineBackend { groups, guard, shutting_down }))
}

struct MachineBackend {
    groups: Arc<Groups>,
    guard: Guard,
    shutting_down: Arc<AtomicBool>,
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        match error {
            Error::NotFound => Self::NotFound(error.to_string()),
            Error::Invalid(why) | Error::Conflict(why) => Self::invalid(Problem::body("", why, None)),
            Error::Storage(error) => Self::Failed(error.to_string()),
        }
    }
}

impl MachineBackend {
    /// Reads from a group under its lock.
    fn read<T: Send + 'static>(&self, name: &str, read: impl FnOnce(&Group) -> T) -> Pending<'static, T> {
        let result = self.groups.get(name).map(|group| read(&group.lock())).ok_or_else(|| Error::NotFound.into());
        Box::pin(ready(result))
    }

    fn scaling_group(&self, group: &Group) -> ScalingGroup {
        let settings = &self.groups.settings;
        group.stored.definition.scaling_group(Some(group.status(&settings.timeouts, self.now())), &settings.defaults)
    }

    /// Replaces a group's definition by the result of `change`.
    async fn redefine(
        &self,
        name: &str,
        change: impl FnOnce(&Group) -> Result<Definition, Refusal>,
    ) -> Result<(), Refusal> {
        let update = self.groups.update(name, |stored, group| {
            let definition = change(group)?;
            let changed = (definition != stored.definition).then(|| definition.clone());
            stored.definition = definition;
            Ok::<_, Refusal>(changed)
        });

        if let Some(definition) = update.await? {
            tracing::info!(group = name, "changed a group");
            definition.log_warnings(&self.groups.settings.defaults);
        }
        Ok(())
    }

    async fn create(&self, definition: Definition, keep_existing: bool) -> Result<(), Refusal> {
        self.groups.create(definition.clone(), keep_existing).await?;
        tracing::info!(group = definition.name, "created a group");
        definition.log_warnings(&self.groups.settings.defaults);
        Ok(())
    }

    /// Creates or redefines a group from its entry in the groups file. An existing group keeps its desired count,
    /// because that count is scaling state and not a setting.
    async fn reset_group(&self, configured: &Definition) -> Result<(), Refusal> {
        let reset = self.redefine(&configured.name, |group| {
            let current = &group.stored.definition;
            if !current.type_name.eq_ignore_ascii_case(&configured.type_name) && group.stored.state.size() > 0 {
                return Err(Error::Conflict("type cannot change while the group has machines".to_owned()).into());
            }

            let mut new = Definition { initial_count: current.initial_count, ..configured.clone() };
            // Keep a count and a scale-down protection that were requested through the API, because the control loop
            // may not have acted on them yet.
            new.spec.desired.clone_from(&current.spec.desired);
            new.spec.protect_launches_until.clone_from(&current.spec.protect_launches_until);
            Ok(new)
        });

        match reset.await {
            Err(Refusal::NotFound(_)) => self.create(configured.clone(), true).await,
            Err(refusal) => Err(refusal),
            // Forget failed starts, because an operator who has repaired an image or a script uses the reset to resume
            // launches.
            Ok(()) => {
                let clear = self.groups.update(&configured.name, |stored, _| {
                    stored.state.clear_failed_starts();
                    Ok(())
                });
                clear.await
            }
        }
    }

    /// Applies the groups file. Groups that it does not list stay unchanged, as in jitsi-autoscaler.
    async fn reset_all(&self) -> Result<(), Refusal> {
        if self.groups.settings.groups_file.is_none() {
            return Err(Refusal::BadRequest("there is no groups file; set --groups".to_owned()));
        }

        let groups = self.groups.clone();
        let read = tokio::task::spawn_blocking(move || groups.read_groups_file());
        let definitions = read.await.map_err(|error| Refusal::Failed(error.to_string()))??;

        let mut problems = Vec::new();
        for definition in &definitions {
            match self.reset_group(definition).await {
                Err(Refusal::Invalid(found)) => problems.extend(found.into_iter().map(|problem| Problem {
                    msg: format!("group {:?} was not reset: {}", definition.name, problem.msg),
                    ..problem
                })),
                result => result?,
            }
        }

        if problems.is_empty() { Ok(()) } else { Err(Refusal::Invalid(problems)) }
    }

    async fn request_reconfiguration(&self, name: &str) -> Result<Vec<InstanceState>, Refusal> {
        let settings = &self.groups.settings;
        let now = self.now();
        if settings.dry_run {
            return Err(Refusal::Disabled("no commands are sent to sidecars in a dry run".to_owned()));
        }

        let update = self.groups.update(name, |stored, group| {
            let mut notified = Vec::new();
            for machine in &group.snapshot(&settings.timeouts, now).machines {
                if let Some(record) = stored.state.machines.get_mut(machine.id)
                    && !matches!(machine.phase(), Phase::Stopping | Phase::Ended)
                {
                    record.reconfigure = Some(iso(now));
                    notified.push(InstanceState {
                        reconfigure: Some(iso(now)),
                        ..instances::one(group, machine, settings, now)
                    });
                }
            }

            if !notified.is_empty() {
                let instances = notified.iter().map(|instance| instance.id.clone()).collect();
                stored.record(Entry::ReconfigureAsked { instances }, now);
            }
            Ok(notified)
        });
        update.await
    }
}

impl Backend for MachineBackend {
    fn platform(&self) -> Platform {
        Platform::Machines
    }

    fn now(&self) -> Timestamp {
        self.groups.now()
    }

    fn metrics(&self) -> &RestMetrics {
        &self.groups.metrics.rest
    }

    fn guard(&self) -> &Guard {
        &self.guard
    }

    fn sidecar_refused(&self, refusal: &Refusal, address: Option<IpAddr>) {
        if self.groups.note_unattributed_message() {
            let address = address.map(tracing::field::display);
            tracing::warn!(address, reason = %refusal, "refused a sidecar's token; machines that do not report are kept");
        }
    }

    fn is_shutting_down(&self) -> bool {
        self.shutting_down.load(Relaxed)
    }

    fn in_sync(&self) -> Result<(), Refusal> {
        // The backend is always in sync, because the state directory is read before the server starts to listen.
        Ok(())
    }

    fn is_healthy(&self) -> BoxFuture<'_, bool> {
        Box::pin(ready(!self.groups.is_unwritable()))
    }

    fn groups(&self) -> Pending<'_, Vec<ScalingGroup>> {
        Box::pin(ready(Ok(self.groups.all().iter().map(|group| self.scaling_group(&group.lock())).collect())))
    }

    fn group<'a>(&'a self, name: &'a str) -> Pending<'a, ScalingGroup> {
        self.read(name, |group| self.scaling_group(group))
    }

    fn instances<'a>(&'a self, name: &'a str) -> Pending<'a, (ScalingGroup, Vec<InstanceState>)> {
        let settings = &self.groups.settings;
        self.read(name, |group| (self.scaling_group(group), instances::all(group, settings, self.now())))
    }

    fn audit<'a>(&'a self, name: &'a str) -> Pending<'a, Vec<Item>> {
        self.read(name, |group| group.stored.audit.clone())
    }

    fn write<'a>(&'a self, name: &'a str, edit: Edit<'a>) -> Pending<'a, ()> {
        Box::pin(self.redefine(name, move |group| {
            let definition = &group.stored.definition;
            let spec = edit(&self.scaling_group(group), definition.spec.clone())?;
            definition.with_spec(spec, &self.groups.settings.defaults)
        }))
    }

    fn put<'a>(&'a self, name: &'a str, body: &'a Value) -> Pending<'a, ()> {
        Box::pin(async move {
            let settings = &self.groups.settings;
            let now = self.now();

            let replace = self.redefine(name, |group| {
                let status = group.status(&settings.timeouts, now);
                group.stored.definition.replaced(body, Some(status), &settings.defaults, now)
            });

            match replace.await {
                Err(Refusal::NotFound(_)) => self.create(Definition::parse(body, &settings.defaults)?, false).await,
                result => result,
            }
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> Pending<'a, ()> {
        Box::pin(async move {
            match self.groups.remove(name).await {
                Ok(()) => tracing::info!(group = name, "deleted a group"),
                // jitsi-autoscaler also succeeds for a missing group.
                Err(Error::NotFound) => {}
                Err(Error::Conflict(_)) => {
                    let why = "This group has active instances. Set minDesired, maxDesired and desiredCount to 0, and \
                        wait until its report lists no machines. If their sidecars are silent, delete the machines in \
                        the cloud.";
                    return Err(Refusal::invalid(Problem::name(why)));
                }
                Err(error) => return Err(error.into()),
            }
            Ok(())
        })
    }

    fn reset(&self) -> Pending<'_, ()> {
        Box::pin(self.reset_all())
    }

    fn reconfigure<'a>(&'a self, name: &'a str) -> Pending<'a, Vec<InstanceState>> {
        Box::pin(self.request_reconfiguration(name))
    }

    fn replace<'a>(&'a self, name: &'a str) -> Pending<'a, ()> {
        Box::pin(async move {
            let update = self.groups.update(name, |stored, _| {
                stored.state.replace_all();
                Ok::<_, Refusal>(stored.state.size())
            });
            let machines = update.await?;

            tracing::info!(group = name, machines, "replacing all machines");
            Ok(())
        })
    }

    fn sidecar<'a>(&'a self, message: &'a SidecarMessage, _: &'a Caller) -> Pending<'a, SidecarReply> {
        Box::pin(async { Ok(sidecar::receive(&self.groups, message).await) })
    }
}
