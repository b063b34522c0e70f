//! Tracks writes that the API server rejected, so that the next status can show the reason.

use std::{collections::BTreeMap, time::Duration};

use controller_api::GroupKind;
use controller_plan::elapsed;
use jiff::Timestamp;
use kube::Client;
use parking_lot::Mutex;

use super::Error;
use crate::{
    apply::{self, LiveObjects},
    observe::admission,
};

/// Time for which the first rejection message is kept instead of being replaced by later ones. An admission webhook's
/// message may differ for every request, and each status change would trigger another reconcile.
const MESSAGE_TTL: Duration = Duration::from_secs(300);

/// The messages of rejected writes, by the UID of the resource, or of the StatefulSet whose pods are refused.
#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<BTreeMap<Key, (Timestamp, String)>>);

type Key = (String, Subject);

/// What a rejected write was about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Objects,
    StoredState,
    Group(GroupKind),
}

impl Refusals {
    /// Records the result of executing a group's plan.
    pub(super) fn record_group(&self, shard: &str, kind: GroupKind, result: &Result<(), Error>, now: Timestamp) {
        let mut all = self.0.lock();
        all.retain(|_, (at, _)| elapsed(*at, now) < MESSAGE_TTL);

        let key = (shard.to_owned(), Subject::Group(kind));
        match result {
            Ok(()) => _ = all.remove(&key),
            Err(Error::Apply(error)) if !error.is_gone() => {
                if let Some(refusal) = error.refusal() {
                    all.entry(key).or_insert_with(|| (now, explain(&refusal)));
                }
            }
            Err(_) => {}
        }
    }

    /// Records the result of other writes. Returns whether a refusal has begun or ended, so that the decision was based
    /// on the opposite.
    pub(super) fn record(
        &self,
        uid: &str,
        subject: Subject,
        result: &Result<(), apply::Error>,
        now: Timestamp,
    ) -> bool {
        let mut all = self.0.lock();
        let key = (uid.to_owned(), subject);

        match result {
            Ok(()) => all.remove(&key).is_some(),
            Err(error) => error.obstacle().is_some_and(|obstacle| all.insert(key, (now, obstacle)).is_none()),
        }
    }

    /// Records in `live` why the API server refuses the pods of its StatefulSets.
    pub(super) async fn find_refused_pods(&self, client: &Client, live: &mut LiveObjects, now: Timestamp) {
        for (set, message) in admission::test_missing_pods(client, live, now).await {
            let mut all = self.0.lock();
            all.retain(|_, (at, _)| elapsed(*at, now) < MESSAGE_TTL);

            let (_, message) = all.entry((set.uid.unwrap_or_default(), Subject::Objects)).or_insert((now, message));
            live.refused_pods.insert(set.name.unwrap_or_default(), message.clone());
        }
    }

    pub(super) fn get(&self, uid: &str, subject: Subject) -> Option<String> {
        self.0.lock().get(&(uid.to_owned(), subject)).map(|(_, message)| message.clone())
    }

    /// Returns why the API server refused the latest write of each of a shard's groups.
    pub(super) fn of_groups(&self, shard: &str) -> BTreeMap<GroupKind, String> {
        GroupKind::ALL.into_iter().filter_map(|kind| Some((kind, self.get(shard, Subject::Group(kind))?))).collect()
    }
}

fn explain(refusal: &str) -> String {
    let advice = if refusal.contains("hostPort") {
        "; to avoid host ports, set spec.jvb.exposure to router, loadBalancer or nodePort"
    } else {
        ""
    };
    format!("the API server refuses to {refusal}{advice}")
}
