//! Tracks writes that the API server rejected, so that the next status can show the reason.

use std::{collections::BTreeMap, time::Duration};

use controller_api::GroupKind;
use controller_plan::elapsed;
use jiff::Timestamp;
use kube::Client;
use parking_lot::Mutex;

use super::Error;
use crate::{apply::LiveObjects, observe::admission};

/// Time for which the first rejection message is kept instead of being replaced by later ones. An admission webhook's
/// message may differ for every request, and each status change would trigger another reconcile.
const MESSAGE_TTL: Duration = Duration::from_secs(300);

/// The messages of rejected writes. The key is a shard's UID with the kind of a group, or with `None` for the shard's
/// other objects. The pods of a StatefulSet have the StatefulSet's UID with `None`.
#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<BTreeMap<Key, (Timestamp, String)>>);

type Key = (String, Option<GroupKind>);

impl Refusals {
    /// Records the result of executing a group's plan.
    pub(super) fn record(&self, shard: &str, kind: GroupKind, result: &Result<(), Error>, now: Timestamp) {
        let mut all = self.0.lock();
        all.retain(|_, (at, _)| elapsed(*at, now) < MESSAGE_TTL);

        let key = (shard.to_owned(), Some(kind));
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

    /// Records the result of writing a shard's objects.
    pub(super) fn record_objects(&self, shard: &str, result: &Result<(), Error>, now: Timestamp) {
        let mut all = self.0.lock();
        let key = (shard.to_owned(), None);

        match result {
            Ok(()) => _ = all.remove(&key),
            Err(Error::Apply(error)) => all.extend(error.obstacle().map(|obstacle| (key, (now, obstacle)))),
            Err(_) => {}
        }
    }

    /// Records in `live` why the API server refuses the pods of its StatefulSets.
    pub(super) async fn find_refused_pods(&self, client: &Client, live: &mut LiveObjects, now: Timestamp) {
        for (set, message) in admission::test_missing_pods(client, live, now).await {
            let mut all = self.0.lock();
            all.retain(|_, (at, _)| elapsed(*at, now) < MESSAGE_TTL);

            let (_, message) = all.entry((set.uid.unwrap_or_default(), None)).or_insert((now, message));
            live.refused_pods.insert(set.name.unwrap_or_default(), message.clone());
        }
    }

    pub(super) fn of_objects(&self, shard: &str) -> Option<String> {
        self.0.lock().get(&(shard.to_owned(), None)).map(|(_, message)| message.clone())
    }

    pub(super) fn get(&self, shard: &str, kind: GroupKind) -> Option<String> {
        let all = self.0.lock();
        all.get(&(shard.to_owned(), Some(kind))).map(|(_, message)| message.clone())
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
