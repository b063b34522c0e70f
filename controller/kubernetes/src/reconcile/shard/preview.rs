//! Describes the decision about a shard's objects, for the [preview](crate::preview).

use controller_plan::shard::Signalling;
use kube::api::ObjectMeta;

use super::observe::Observed;
use crate::{
    kube_client::reader::Reader,
    preview::{Error, effects::Effects},
    reconcile::{Context, runner::Observation, step::Step},
};

/// Returns the effects, including those that are deferred. The reader then assumes the written objects, because the
/// shard's groups depend on them.
pub(in crate::reconcile) async fn effects(
    context: &Context,
    reader: &Reader,
    meta: &ObjectMeta,
) -> Result<Effects, Error> {
    let mut effects = Effects::default();
    let Observed::Running(mut shard, _) = Observed::read(context, reader, meta).await? else { return Ok(effects) };
    if let Some((reports, conferences)) = shard.activity.reports.as_mut().zip(shard.status.conferences) {
        reports.conferences = Ok(conferences.unsigned_abs());
    }

    let plan = shard.plan(true);
    if plan.view.paused {
        return Ok(effects);
    }
    if let Signalling::Hold(why) = plan.signalling {
        effects.waits_for = Some(why);
    }

    // The planned state depends on polls.
    let state = shard.published_state;
    let step = shard.object_writes(shard.desired_objects(state), state, &Signalling::Apply);
    effects.add_step(&context.client, &step).await?;

    for step in step.leaves() {
        let Step::Apply(changes) = step else { continue };
        for change in changes {
            reader.assume(&change.target.resource.plural, change.desired.clone());
        }
    }
    Ok(effects)
}
