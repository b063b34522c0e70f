//! Describes what a reconciler's decision does to the pods and objects of one shard, or to those that all shards share.

use std::collections::BTreeMap;

use controller_plan::count;
use kube::Client;
use serde_json::Value;

use super::{
    Error,
    capacity::{Demand, Pods},
    fields,
};
use crate::{apply::ownership::COMPONENT, reconcile::Step};

#[derive(Default)]
pub(crate) struct Effects {
    /// The condition on which the restart of Prosody and Jicofo waits.
    pub(crate) waits_for: Option<String>,
    pub(crate) restarts: bool,
    pub(crate) lines: Vec<String>,
    /// The other objects that change, by the verb that describes the change.
    objects: BTreeMap<&'static str, Vec<String>>,
    pub(crate) demand: Demand,
}

/// A change of a workload or group.
pub(crate) struct PodChange<'a> {
    pub(crate) component: &'a str,
    /// The label selector of the existing pods.
    pub(crate) selector: String,
    pub(crate) before: usize,
    pub(crate) after: Pods,
    pub(crate) restarts: bool,
    /// Whether a restart starts a new pod before it stops an old one.
    pub(crate) surges: bool,
}

impl Effects {
    /// Adds the objects that a step creates, changes and deletes.
    pub(crate) async fn add_step(&mut self, client: &Client, step: &Step) -> Result<(), Error> {
        for step in step.leaves() {
            match step {
                Step::Write(write) if write.is_deletion() && write.target.resource.kind != "Pod" => {
                    let name = format!("{} {}", write.target.resource.kind, write.target.name);
                    self.objects.entry("Deleted when no longer in use").or_default().push(name);
                }
                Step::Apply(changes) => {
                    for change in changes {
                        let has_pods = change.desired["spec"]["template"].is_object();
                        if has_pods && change.is_new() {
                            self.demand.pods.push(Pods::of_workload(&change.desired));
                        } else if has_pods && self.add_workload(&change.live, &change.dry_run(client).await?) {
                            continue;
                        }

                        let name = format!("{} {}", change.target.resource.kind, change.target.name);
                        self.objects.entry(if change.is_new() { "Created" } else { "Updated" }).or_default().push(name);
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Compares a workload with the result of its dry run. Returns whether its pods change.
    fn add_workload(&mut self, old: &Value, new: &Value) -> bool {
        let labels = old["spec"]["selector"]["matchLabels"].as_object().into_iter().flatten();
        let terms: Vec<_> =
            labels.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default())).collect();

        self.add_pods(PodChange {
            component: new["metadata"]["labels"][COMPONENT].as_str().unwrap_or_default(),
            selector: terms.join(","),
            before: Pods::of_workload(old).count.unwrap_or_default(),
            after: Pods::of_workload(new),
            restarts: old["spec"]["template"] != new["spec"]["template"],
            surges: new["spec"]["strategy"]["type"] == "RollingUpdate",
        })
    }

    /// Returns whether the pods change.
    pub(crate) fn add_pods(&mut self, change: PodChange<'_>) -> bool {
        let PodChange { component, selector, before, after, surges, .. } = change;
        let restarts = change.restarts && after.count != Some(0);
        let resized = after.count.filter(|after| *after != before);

        if let Some(after) = resized {
            self.lines.push(format!("{component} scales from {before} to {}.", count(after as u64, "pod")));
        }
        if restarts {
            let line = format!("{component} restarts {}.", self.manner(component));
            if !self.lines.contains(&line) {
                self.lines.push(line);
            }
            self.restarts = true;
        }

        if restarts && surges {
            self.demand.rolling.push((selector, after));
        } else if restarts {
            self.demand.freed.push(selector);
            self.demand.pods.push(after);
        } else {
            let count = Some(after.count.unwrap_or_default().saturating_sub(before));
            self.demand.pods.push(Pods { count, ..after });
        }
        restarts || resized.is_some()
    }

    /// Describes the restart of a component, and its effect on calls.
    fn manner(&self, component: &str) -> &'static str {
        match component {
            "prosody" | "jicofo" | "visitors" if self.waits_for.is_some() => "once the shard is empty",
            "prosody" | "jicofo" | "visitors" => "at once, which interrupts the shard's conferences",
            "web" | "proxy" => "one pod at a time. Clients reconnect, and calls continue",
            "jvb" => "one pod at a time, each after its calls have ended or at jvb.gracefulShutdownTimeout",
            "jibri" | "sip-jibri" => "at once if it is idle, and otherwise after its session",
            "jigasi" | "media" => "one pod at a time. An old pod keeps its calls until they end",
            _ => "at once, which interrupts its sessions",
        }
    }

    /// Returns the verdict, and the lines that explain it.
    pub(crate) fn describe(&self) -> (&'static str, Vec<String>) {
        let mut lines = self.lines.clone();
        lines.extend(self.objects.iter().map(|(verb, names)| format!("{verb}: {}.", fields::list(names))));
        lines.extend(self.waits_for.iter().map(|why| format!("The shard first waits for {why}.")));

        let verdict = match (self.restarts, lines.is_empty()) {
            (true, _) => "restarted",
            (false, false) => "updated",
            (false, true) => "untouched",
        };
        (verdict, lines)
    }
}
