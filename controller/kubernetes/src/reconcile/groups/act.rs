//! Executes a group's plan action by action. Every write requires leadership.
//!
//! A pod's new state is stored in its annotations before the pod receives a command. If an action fails, the remaining
//! actions for the same pod are left to the next reconcile, which plans from the pod's actual state. Actions for other
//! pods continue.

use std::collections::{BTreeMap, BTreeSet};

use controller_api::{ExposureType, GroupKind, JITSI_LABEL, MANAGER, SERVES, SHARD_LABEL};
use controller_objects::{
    build::{self, InstanceSettings},
    resources::disk,
};
use controller_plan::{
    Note,
    bridges::{Action, BridgeDrainState},
};
use controller_rest::audit::Entry;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, ListParams, Patch, Preconditions},
};
use serde_json::{Value, json};

use super::{
    bridges,
    create::{create, lacks_default_disk_space},
    group::{Group, GroupPlan},
    pod_state,
    state::GroupsState,
};
use crate::{
    apply::{self, patching, read, write},
    audit,
    observe::PodView,
    reconcile::{Context, Error},
};

/// Executor of one group's plan.
struct PlanExecutor<'a> {
    context: &'a Context,
    observed: &'a GroupsState,
    group: &'a Group,
    api: Api<Pod>,
    pods: BTreeMap<String, &'a Pod>,
    /// New resourceVersions of the pods that were patched during this reconcile.
    versions: BTreeMap<String, String>,
    notes: Vec<Note>,
}

/// Executes a group's plan.
///
/// # Errors
/// Returns the first error. Actions that do not depend on the failed action are still executed.
pub(super) async fn execute(context: &Context, observed: &GroupsState, group_plan: &GroupPlan) -> Result<(), Error> {
    let group = &group_plan.group;
    let mut executor = PlanExecutor {
        context,
        observed,
        group,
        api: Api::namespaced(context.client.clone(), &observed.model.namespace),
        pods: observed.pods_of(group.kind).map(|pod| (pod.name_any(), pod)).collect(),
        versions: BTreeMap::new(),
        notes: group_plan.notes.clone(),
    };
    context.state.store_ongoing_reasons(observed.uid(), group.kind, &group_plan.plan.ongoing_notes);

    // Such a pod counts as outdated. Its replacement may be created only in a later reconcile.
    if observed.pods_of(group.kind).any(lacks_default_disk_space) {
        context.state.record_disk_shortage(observed.now);
    }

    let mut first_error: Option<Error> = None;
    let mut skipped = BTreeSet::new();
    for action in &group_plan.plan.actions {
        if action.name().is_some_and(|name| skipped.contains(name)) {
            continue;
        }

        if let Err(error) = executor.act(action).await {
            if is_leadership_lost(&error) {
                return Err(error);
            }
            tracing::debug!(%error, ?action, "action failed, deferring to the next reconcile");
            skipped.extend(action.name().map(str::to_owned));
            first_error = first_error.or(Some(error));
        }
    }

    let entries = audit_entries(group_plan, &skipped);
    audit::record(context.audit_handles(), &observed.shard, group.kind, observed.now, &entries).await;

    let deleted = group_plan.plan.actions.iter().filter(|action| matches!(action, Action::Delete { .. }));
    skipped.extend(deleted.filter_map(|action| action.name().map(str::to_owned)));

    for member in group_plan.members.iter().filter(|member| !skipped.contains(&member.bridge.name)) {
        if let Some(metadata) = &member.metadata
            && let Err(error) = executor.patch(&member.bridge.name, &member.bridge.uid, metadata.clone()).await
        {
            if is_leadership_lost(&error) {
                return Err(error);
            }
            first_error = first_error.or(Some(error));
        }
    }

    let notes = std::mem::take(&mut executor.notes);
    context.events.publish(&observed.shard.object_ref(&()), &notes).await;
    first_error.map_or(Ok(()), Err)
}

/// Returns the audit entries of one reconcile: a change of the desired count, and the instances that were created,
/// retired and deleted.
fn audit_entries(group_plan: &GroupPlan, skipped: &BTreeSet<String>) -> Vec<Entry> {
    let mut created = Vec::new();
    let mut retired = Vec::new();
    let mut ended = Vec::new();

    for action in &group_plan.plan.actions {
        match action {
            Action::Create { name, .. } if !skipped.contains(name) => created.push(name.clone()),
            Action::StoreDrainState { name, drain_state, .. }
                if !skipped.contains(name) && drain_state.drain_since.is_some() =>
            {
                let before = group_plan.members.iter().find(|member| member.bridge.name == *name);
                if before.is_some_and(|member| member.bridge.drain_state.drain_since.is_none()) {
                    retired.push(name.clone());
                }
            }
            Action::Delete { name, .. } if !skipped.contains(name) => ended.push(name.clone()),
            _ => {}
        }
    }

    let count = group_plan.status.count;
    let desired = group_plan.status.desired;
    let mut entries: Vec<_> = group_plan.scaled.clone().into_iter().collect();
    if !created.is_empty() {
        entries.push(Entry::Launched { instances: created, count, desired });
    }
    if !retired.is_empty() {
        entries.push(Entry::Retired { instances: retired, count, desired });
    }
    if !ended.is_empty() {
        entries.push(Entry::Ended { instances: ended });
    }
    entries
}

/// Returns the Jicofo addresses of this shard and of the other shards that the bridge serves.
fn jicofo_addresses(pods: &[Pod], shard: &str, serves: &str) -> Vec<String> {
    let served = |of: &str| of == shard || serves.split(',').any(|other| other == of);
    let jicofos = pods.iter().map(PodView).filter(|pod| pod.component() == Some("jicofo"));
    let jicofos = jicofos.filter(|pod| served(pod.label(SHARD_LABEL).unwrap_or_default()));
    jicofos.filter_map(PodView::running_address).map(str::to_owned).collect()
}

/// Requests that all participants be moved off the bridge. The request goes to the Jicofo of every shard that uses
/// the bridge. A failure is harmless: the drain then lasts until the participants leave or the drain deadline
/// passes.
pub(super) async fn move_participants(context: &Context, observed: &GroupsState, pod: &Pod) -> Result<(), Error> {
    let name = &pod.name_any();
    // The bridge has the same address in the brewery (the MUC in which Jicofo discovers bridges) on every XMPP server
    // that it connects to, so one address works for every Jicofo.
    let address = build::brewery_address(&observed.model, name);
    let serves = PodView(pod).annotation(SERVES);
    let ips = match (serves, &observed.model.jitsi) {
        (Some(serves), Some(jitsi)) => {
            let selector = format!("{JITSI_LABEL}={jitsi},app.kubernetes.io/component=jicofo");
            let params = ListParams::default().labels(&selector);
            let api = Api::namespaced(context.client.clone(), &pod.namespace().unwrap_or_default());
            let pods: Vec<Pod> = read("list the Jicofo pods", api.list(&params)).await?.items;
            jicofo_addresses(&pods, &observed.model.name, serves)
        }
        _ => jicofo_addresses(&observed.pods, &observed.model.name, ""),
    };

    for ip in ips {
        let request = context.pod_client.move_all(&ip, &address);
        let what = format!("move participants off {name}");
        match apply::command_pod(&context.leadership, &what, request).await? {
            Ok(number) => tracing::info!(pod = name, number, "moving participants off the bridge"),
            Err(why) => {
                let note =
                    Note::warning("MoveFailed", format!("Jicofo failed to move the participants off {name}: {why}."));
                context.events.publish(&observed.shard.object_ref(&()), &[note]).await;
            }
        }
    }
    Ok(())
}

fn is_leadership_lost(error: &Error) -> bool {
    matches!(error, Error::Apply(error) if error.is_lost())
}

impl PlanExecutor<'_> {
    async fn act(&mut self, action: &Action) -> Result<(), Error> {
        let pod_client = &*self.context.pod_client;
        let is_jigasi = self.group.kind == GroupKind::Jigasi;

        match action {
            Action::Create { name, port, attempt, protected_until } => {
                let settings = InstanceSettings {
                    name: name.clone(),
                    port: port.map(|port| port.number),
                    shared_port: port.is_some_and(|port| port.shared),
                    serves: self.group.serves.clone(),
                    balancer: self.group.balancer.clone(),
                    attempt: *attempt,
                    protected_until: *protected_until,
                };
                self.create(settings).await
            }
            Action::StoreDrainState { name, uid, drain_state } => {
                let mut drain_state = drain_state.clone();
                if is_jigasi {
                    // Jigasi has no drain mode, so draining it means shutting it down.
                    drain_state.shutdown_since = drain_state.shutdown_since.or(drain_state.drain_since);
                }
                self.store_drain_state(name, uid, &drain_state).await
            }
            // Jigasi has only a shutdown command, which cannot be reverted.
            Action::Drain { name } | Action::Shutdown { name } if is_jigasi => {
                let ip = self.address(name)?;
                self.send_command(name, "shutdown", pod_client.stop_gateway(&ip)).await
            }
            Action::Undrain { .. } | Action::Move { .. } if is_jigasi => Ok(()),
            Action::Drain { name } => {
                let ip = self.address(name)?;
                self.send_command(name, "drain", pod_client.drain(&ip, true)).await
            }
            Action::Undrain { name } => {
                let ip = self.address(name)?;
                self.send_command(name, "undrain", pod_client.drain(&ip, false)).await
            }
            Action::Shutdown { name } => {
                let ip = self.address(name)?;
                self.send_command(name, "shutdown", pod_client.shutdown(&ip)).await
            }
            Action::Move { name } => match self.pods.get(name) {
                Some(pod) => move_participants(self.context, self.observed, pod).await,
                None => Ok(()),
            },
            Action::Delete { name, uid, grace } => self.delete(name, uid, *grace).await,
            Action::Note { note, .. } => {
                self.notes.push(note.clone());
                Ok(())
            }
        }
    }

    fn address(&self, name: &str) -> Result<String, Error> {
        let ip = self.pods.get(name).and_then(|pod| PodView(pod).running_address()).map(str::to_owned);
        ip.ok_or_else(|| Error::PodCommand { pod: name.to_owned(), why: "the pod has no IP address".to_owned() })
    }

    /// Sends a command to a pod, and marks the pod's cached report as stale.
    async fn send_command(
        &self,
        name: &str,
        what: &str,
        request: impl Future<Output = Result<(), String>>,
    ) -> Result<(), Error> {
        if let Some(uid) = self.pods.get(name).and_then(|pod| pod.uid()) {
            self.context.state.invalidate_report(self.observed.uid(), self.group.kind, &uid);
        }

        tracing::info!(pod = name, what, "sending command to pod");
        let what = format!("send {what} command to {name}");
        let response = apply::command_pod(&self.context.leadership, &what, request).await?;
        response.map_err(|why| Error::PodCommand { pod: name.to_owned(), why })
    }

    async fn create(&mut self, mut settings: InstanceSettings) -> Result<(), Error> {
        let (context, observed) = (self.context, self.observed);
        let settled = self.observed.env_current;
        let mut port_lock = None;
        let pod = match (self.group.kind, &observed.model.gateways) {
            (GroupKind::Jigasi, Some(gateways)) => build::jigasi_pod(&observed.model, gateways, &settings, settled),
            (GroupKind::Jigasi, None) => return Ok(()),
            _ => {
                port_lock = bridges::prepare(context, observed, &mut settings).await?;
                build::bridge(&observed.model, &settings, settled)
            }
        };

        let mut pod = build::passwords::read_from_copy(pod, &observed.model, observed.passwords.as_ref());
        if context.state.has_disk_shortage(observed.now) {
            disk::remove_default_request(&mut pod);
        }

        let created = match create(context, MANAGER, pod).await {
            Ok(created) => created,
            // Another replica created the pod, or an earlier attempt succeeded and its response was lost.
            Err(error) if error.is_already_exists() => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        drop(port_lock);

        let reason = if self.group.kind == GroupKind::Jvb { "BridgeCreated" } else { "GatewayCreated" };
        self.notes.push(Note::normal(reason, format!("Created pod {}.", settings.name)));
        if self.group.kind == GroupKind::Jvb && observed.model.bridges.exposure == ExposureType::NodePort {
            bridges::transfer_service_to_pod(&created).send(&context.client, &context.leadership).await?;
        }
        Ok(())
    }

    async fn store_drain_state(&mut self, name: &str, uid: &str, drain_state: &BridgeDrainState) -> Result<(), Error> {
        self.patch(name, uid, json!({"annotations": pod_state::drain_annotations(drain_state)})).await
    }

    /// Patches a pod's metadata. The patch fails if the pod's UID or resourceVersion has changed since this reconcile
    /// last read or patched the pod.
    async fn patch(&mut self, name: &str, uid: &str, mut metadata: Value) -> Result<(), Error> {
        metadata["uid"] = json!(uid);
        metadata["resourceVersion"] = json!(self.version(name));

        let params = patching(MANAGER);
        let patch = Patch::Merge(json!({"metadata": metadata}));
        let patched = self.api.patch(name, &params, &patch);
        let pod = write(&self.context.leadership, &format!("patch Pod {name}"), patched).await?;

        self.versions.extend(pod.resource_version().map(|version| (name.to_owned(), version)));
        Ok(())
    }

    fn version(&self, name: &str) -> Option<String> {
        self.versions.get(name).cloned().or_else(|| self.pods.get(name)?.resource_version())
    }

    async fn delete(&self, name: &str, uid: &str, grace: u32) -> Result<(), Error> {
        let params = DeleteParams {
            grace_period_seconds: Some(grace),
            preconditions: Some(Preconditions { uid: Some(uid.to_owned()), resource_version: self.version(name) }),
            ..DeleteParams::background()
        };

        let deleted = self.api.delete(name, &params);
        match write(&self.context.leadership, &format!("delete Pod {name}"), deleted).await {
            Ok(_) => {
                tracing::info!(pod = name, "deleted pod");
                Ok(())
            }
            Err(error) if error.is_not_found() => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_bridge_uses_jicofo_of_every_served_shard() {
        let pod = |shard: &str, component: &str, ip: &str| {
            let labels = json!({SHARD_LABEL: shard, "app.kubernetes.io/component": component});
            let pod = json!({"metadata": {"labels": labels}, "status": {"phase": "Running", "podIP": ip}});
            serde_json::from_value(pod).unwrap()
        };
        let pods = [
            pod("meet-0", "jicofo", "10.0.0.1"),
            pod("meet-0", "jvb", "10.0.0.2"),
            pod("meet-1", "jicofo", "10.0.0.3"),
            pod("meet-10", "jicofo", "10.0.0.4"),
        ];
        assert_eq!(jicofo_addresses(&pods, "meet-0", "meet-1"), ["10.0.0.1", "10.0.0.3"]);
        assert_eq!(jicofo_addresses(&pods, "meet-0", ""), ["10.0.0.1"]);
    }
}
