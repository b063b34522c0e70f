//! Asks a proxy to move the rooms of a shard whose drain deadline has passed.

use controller_plan::{
    Note,
    drain::{self, DrainInput, Outcome},
};
use kube::{Resource, ResourceExt};

use super::reconciler::ShardReconciler;
use crate::{
    apply::{Error, command_pod},
    kube_client::pass,
    observe::{self, OwnerState, PodView},
    status::{Fact, kinds, true_since},
};

impl ShardReconciler<'_> {
    /// Extends an overdue `drain` while the proxies move the shard's rooms. Returns the `Evacuating` condition, which
    /// records when the move was first requested.
    pub(super) async fn evacuate(&self, drain: &mut Outcome, input: &DrainInput<'_>) -> Result<Option<Fact>, Error> {
        let requested = true_since(&self.status.conditions, kinds::EVACUATING);

        if let Some((rate, meanwhile)) = drain::evacuation_since(requested, drain, input)
            && self.request_evacuation(rate).await?
        {
            *drain = meanwhile;
        } else if requested.is_none() || !drain.progress.is_over() {
            return Ok(None);
        }

        let text = "The proxies were asked to move the remaining rooms to other shards.";
        Ok(Some(Fact::new(kinds::EVACUATING, true, "DrainDeadlineExceeded", text)))
    }

    /// Requests that a proxy move the shard's rooms to other shards. Each reconcile repeats the request, so the
    /// evacuation restarts on another proxy if the first one has terminated. Returns `false` if the rooms cannot be
    /// moved, because the shard has no Jitsi or the proxy refused the request.
    async fn request_evacuation(&self, rate: u64) -> Result<bool, Error> {
        let OwnerState::Alive(jitsi) = &self.owner else { return Ok(false) };
        pass::restart_if_cached().await;

        let client = &self.context.client;
        let shard = self.shard.name_any();
        let namespace = self.shard.namespace().unwrap_or_default();

        let token = observe::admin_token(client, &namespace, &jitsi.name).await?;

        // The list is sorted by name, so each reconcile asks the same proxy.
        let proxies = observe::proxy_pods(client, &namespace, &jitsi.name).await?;
        for ip in proxies.iter().filter(|pod| PodView(pod).is_ready()).filter_map(|pod| PodView(pod).assigned_address())
        {
            let request = self.context.media.evacuate(ip, &token, &shard, rate);
            let response = command_pod(&self.context.leadership, &format!("evacuate {shard}"), request).await?;

            match response {
                Ok(true) => return Ok(true),
                Ok(false) => {
                    self.report_failed_evacuation("the proxy refused the request").await;
                    return Ok(false);
                }
                Err(error) => self.report_failed_evacuation(&format!("the proxy at {ip} failed: {error}")).await,
            }
        }
        Ok(true)
    }

    async fn report_failed_evacuation(&self, why: &str) {
        let note = Note::warning("MoveFailed", format!("The rooms cannot be moved, because {why}."));
        self.context.events.publish(&self.shard.object_ref(&()), &[note]).await;
    }
}
