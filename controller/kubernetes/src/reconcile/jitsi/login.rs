//! Reports the shards that still have the login of an earlier spec, to the operator and to the proxies.

use controller_api::{JITSI_LABEL, LAST_RESORT, MANAGER, Phase, SHARD_LABEL, SHARD_STATE_LABEL};
use controller_plan::{count, shards::Shard};
use k8s_openapi::api::core::v1::Service;
use kube::{
    Api, ResourceExt,
    api::{PartialObjectMeta, Patch},
};
use serde_json::json;

use super::reconciler::JitsiReconciler;
use crate::{
    apply::{self, patching, write},
    kube_client::pass,
    status::{Fact, kinds},
};

fn takes_rooms_with_old_login(shard: &Shard) -> bool {
    shard.has_changed_login && shard.announced && !shard.drains() && !shard.standby
}

/// Returns whether a shard with the new login is ready, so that the others drain as soon as the proxies accept it.
pub(super) fn is_about_to_switch(shards: &[Shard]) -> bool {
    let has_successor = shards.iter().any(|shard| !shard.has_changed_login && shard.phase == Some(Phase::Ready));
    has_successor && shards.iter().any(takes_rooms_with_old_login)
}

impl JitsiReconciler<'_> {
    /// Marks the shards that the plan could return to service. The proxies notice a failure sooner than this controller,
    /// and then need not wait for it.
    pub(super) async fn mark_last_resorts(&self, shards: &[Shard]) -> Result<(), apply::Error> {
        let services: Api<PartialObjectMeta<Service>> =
            Api::namespaced(self.context.client.clone(), &self.model.namespace);
        let selector = format!("{JITSI_LABEL}={},{SHARD_STATE_LABEL}", self.model.name);

        for service in apply::read("list the web Services", pass::list(&services, &selector)).await? {
            let Some(shard) = shards.iter().find(|shard| service.labels().get(SHARD_LABEL) == Some(&shard.name)) else {
                continue;
            };
            let qualifies = (shard.drain || shard.standby) && !shard.deleting && !shard.has_outdated_login;
            if qualifies == service.annotations().contains_key(LAST_RESORT) {
                continue;
            }

            let patch = Patch::Merge(json!({"metadata": {"annotations": {LAST_RESORT: qualifies.then_some("true")}}}));
            let (name, params) = (service.name_any(), patching(MANAGER));
            let patched = async {
                match services.patch(&name, &params, &patch).await {
                    Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
                    result => result.map(drop),
                }
            };
            write(&self.context.leadership, "annotate the web Service", patched).await?;
        }
        Ok(())
    }

    /// Returns the `OutdatedLogin` condition, if it is true.
    pub(super) fn login_condition(&self, shards: &[Shard]) -> Option<Fact> {
        let outdated: Vec<_> = shards.iter().filter(|shard| shard.has_changed_login && shard.announced).collect();
        if outdated.is_empty() {
            return None;
        }

        let conferences = |shard: &&Shard| self.shard_named(&shard.name)?.status.as_ref()?.conferences;
        let total = outdated.iter().map(conferences).sum::<Option<i64>>();
        let conferences = match total {
            Some(0) => "no conference".to_owned(),
            Some(number) => count(number.unsigned_abs(), "conference"),
            None => "an unknown number of conferences".to_owned(),
        };
        let names = outdated.iter().map(|shard| shard.name.as_str()).collect::<Vec<_>>().join(", ");

        let (reason, advice) = if shards.iter().any(takes_rooms_with_old_login) {
            ("NewRooms", "New rooms get it too, until a shard with the new login serves.")
        } else {
            ("RunningConferences", "New rooms get the new login.")
        };

        let text = format!("The earlier login is still in use on {names}, with {conferences}. {advice}");
        Some(Fact::new(kinds::OUTDATED_LOGIN, true, reason, text))
    }
}
