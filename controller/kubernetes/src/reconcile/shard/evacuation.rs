//! Asks a proxy to move the rooms of a shard whose drain deadline has passed.

use controller_api::JitsiShard;
use controller_plan::{
    Note,
    drain::{self, DrainInput},
};
use kube::{Resource, ResourceExt};

use super::{decide::ShardWrites, observe::ShardObservation};
use crate::{
    apply::{Error, command_pod},
    observe::OwnerState,
    reconcile::Context,
    status::{Fact, kinds, true_since},
};

/// A request that a proxy move the shard's rooms to other shards. Each reconcile repeats it, so the evacuation restarts
/// on another proxy if the first one has terminated.
pub(super) struct Evacuation {
    rate: u64,
    /// The addresses of the proxies, always in the same order, so that each reconcile asks the same one.
    proxies: Vec<String>,
    token: String,
    /// What is written instead if the proxy refuses the request.
    pub(super) if_refused: ShardWrites,
}

impl ShardObservation {
    /// Extends an overdue `drain` while the proxies move the shard's rooms. Returns the `Evacuating` condition, which
    /// records when the move was first requested, and the rate to request now.
    pub(super) fn plan_evacuation(
        &self,
        drain: &mut drain::DrainDecision,
        input: &DrainInput<'_>,
        can_evacuate: bool,
    ) -> (Option<Fact>, Option<u64>) {
        let requested = true_since(&self.status.conditions, kinds::EVACUATING);
        let text = "The proxies were asked to move the remaining rooms to other shards.";
        let condition = Fact::new(kinds::EVACUATING, true, "DrainDeadlineExceeded", text);

        if can_evacuate
            && matches!(self.owner, OwnerState::Alive(_))
            && let Some((rate, meanwhile)) = drain::evacuation_since(requested, drain, input)
        {
            *drain = meanwhile;
            return (Some(condition), Some(rate));
        }
        ((requested.is_some() && drain.progress.is_over()).then_some(condition), None)
    }

    pub(super) fn evacuation(&self, rate: u64, if_refused: ShardWrites) -> Evacuation {
        let (proxies, token) = self.activity.proxy_access.clone();
        Evacuation { rate, proxies, token, if_refused }
    }
}

impl Evacuation {
    /// Returns `false` if a proxy refuses the request.
    pub(super) async fn request(&self, context: &Context, shard: &JitsiShard) -> Result<bool, Error> {
        let name = shard.name_any();

        for ip in &self.proxies {
            let request = context.pod_client.evacuate(ip, &self.token, &name, self.rate);
            let (why, is_refused) = match command_pod(&context.leadership, &format!("evacuate {name}"), request).await?
            {
                Ok(true) => return Ok(true),
                Ok(false) => ("the proxy refused the request".to_owned(), true),
                Err(error) => (format!("the proxy at {ip} failed: {error}"), false),
            };

            let note = Note::warning("MoveFailed", format!("The rooms cannot be moved, because {why}."));
            context.events.publish(&shard.object_ref(&()), &[note]).await;
            if is_refused {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
