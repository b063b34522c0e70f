//! Describes the decision about a Jitsi and its shards, for the [preview](crate::preview).

use controller_api::{JitsiShard, JitsiShardSpec, SHARD_LABEL, write_time};
use controller_objects::{
    build::{Object, signalling_revision},
    model::ShardModel,
};
use controller_plan::{
    count,
    demand::Load,
    forecast::{Fate, Forecast, forecast},
    shards::{Action, DesiredShards, Health, Plan, Shard},
};
use kube::{ResourceExt, api::ObjectMeta};
use serde_json::json;

use super::observe::{JitsiObservation, Observed};
use crate::{
    apply::{self, merge_patch::patched},
    kube_client::reader::Reader,
    preview::{
        Error,
        capacity::{Demand, Pods},
        effects::Effects,
        fields,
    },
    reconcile::{
        Context,
        groups::{self, preview::Circumstances},
        runner::Observation,
        shard,
        step::Step,
    },
};

/// Maximum number of changed fields that are tested one by one for whether they replace a shard.
const MAX_TESTED_FIELDS: usize = 50;

/// What the controller is going to do.
#[derive(Default)]
pub(crate) struct Outlook {
    pub(crate) lines: Vec<String>,
    /// The pods that each stage of the rollout needs.
    pub(crate) stages: Vec<Demand>,
    pub(crate) notes: Vec<String>,
}

impl Outlook {
    fn add(&mut self, heading: String, details: &[String]) {
        self.lines.push(heading);
        self.lines.extend(details.iter().map(|line| format!("  {line}")));
    }
}

pub(crate) async fn outlook(context: &Context, reader: &Reader, meta: &ObjectMeta) -> Result<Outlook, Error> {
    let mut jitsi = match Observed::read(context, reader, meta).await? {
        Observed::Valid(jitsi, _) => jitsi,
        Observed::Invalid { rejection, .. } => return Err(Error::Invalid(rejection.text)),
        Observed::Malformed(malformed) => return Err(Error::Invalid(malformed.why)),
        Observed::Gone => return Err(Error::Unavailable("the Jitsi is being deleted".to_owned())),
    };
    if let Some(rejection) = jitsi.rejection.take() {
        return Err(Error::Invalid(rejection.text));
    }

    let load = |shard: &JitsiShard| {
        let status = shard.status.as_ref()?;
        let (people, conferences) = (status.people.unwrap_or(0).unsigned_abs(), status.conferences?.unsigned_abs());
        Some((shard.name_any(), Load { people, conferences }))
    };
    jitsi.loads = jitsi.own_shards().filter_map(load).collect();
    jitsi.proxies = None;
    jitsi.outlook(context, reader).await
}

impl JitsiObservation {
    async fn outlook(&mut self, context: &Context, reader: &Reader) -> Result<Outlook, Error> {
        let (shards, _, scaled) = self.desired_shards();
        let wanted = self.wanted(scaled.map(|scaled| scaled.spares));

        let mut outlook = Outlook::default();
        outlook.notes.extend(self.model.warnings.iter().map(ToString::to_string));
        let waiting_for = self.jitsi.status.as_ref().and_then(|status| status.waiting_for.as_ref());
        outlook.notes.extend(waiting_for.map(|why| format!("The Jitsi is already waiting for {why}.")));

        if self.model.paused {
            outlook.lines.extend(shards.iter().map(|shard| format!("{}: untouched", title(shard))));
            let summary = self.summary(shards.len(), &Forecast::default());
            outlook.lines.extend(["Shared objects: untouched".to_owned(), String::new(), summary]);
            outlook.notes.push("The Jitsi is paused. Preview it without `paused` to see what follows.".to_owned());
            return Ok(outlook);
        }

        if !wanted.at_once && shards.iter().any(|shard| shard.has_changed_login && shard.announced) {
            let text = "The login changes. If no new shard fits, one shard restarts, which interrupts its conferences.";
            outlook.notes.push(text.to_owned());
        }

        let mut reserved = self.reserved_ordinals();
        reserved.retain(|ordinal| shards.iter().all(|shard| shard.ordinal != Some(*ordinal)));
        let forecast = forecast(wanted, &shards, &reserved);

        let mut in_place = Vec::new();
        let resources: Vec<_> = self.own_shards().collect();
        for (shard, resource) in shards.iter().zip(resources) {
            let (verdict, causes, details) = match forecast.fates.get(&shard.name) {
                Some(Fate::Replaced) => ("replaced", self.causes_of_replacement(shard, resource), self.drain(shard)),
                Some(Fate::Removed) => ("removed", Vec::new(), self.drain(shard)),
                Some(Fate::StandsBy) => ("on standby", Vec::new(), vec!["Its conferences continue.".to_owned()]),
                Some(Fate::Updated) | None => {
                    let effects = self.update(context, reader, (shard, resource), wanted, &forecast).await?;
                    let (verdict, details) = effects.describe();
                    in_place.push(effects.demand);

                    let changed = if details.is_empty() { Vec::new() } else { self.differences(resource).1 };
                    (verdict, changed.iter().map(name).collect(), details)
                }
            };
            let why = if causes.is_empty() { String::new() } else { format!(", because of {}", fields::list(&causes)) };
            outlook.add(format!("{}: {verdict}{why}", title(shard)), &details);
        }

        // Later shards can take the names of deleted ones, so only the first ones are certain.
        let first = forecast.stages.first().map_or(0, |stage| stage.created);
        for (ordinal, _) in &forecast.new_shards[..first] {
            outlook.lines.push(format!("{}: added", self.model.shard_name(*ordinal as usize)));
        }

        let shared = self.shared_effects(context, &mut outlook.notes).await?;
        let (verdict, details) = shared.describe();
        outlook.add(format!("Shared objects: {verdict}"), &details);
        in_place.push(shared.demand);

        outlook.lines.extend([String::new(), self.summary(shards.len(), &forecast)]);
        outlook.stages = self.stages(&forecast, &in_place);
        Ok(outlook)
    }

    /// Returns what happens in a shard that stays.
    async fn update(
        &self,
        context: &Context,
        reader: &Reader,
        (shard, resource): (&Shard, &JitsiShard),
        wanted: DesiredShards,
        forecast: &Forecast,
    ) -> Result<Effects, Error> {
        let mut stored = json!(resource);
        if shard.differs {
            let plan = Plan { actions: vec![Action::Update(shard.name.clone())], ..Plan::default() };
            let writes = self.shard_writes(&plan, wanted, &[]);
            for step in writes.leaves() {
                if let Step::Write(write) = step {
                    stored = write.dry_run(&context.client).await?.unwrap_or(stored);
                }
            }
        }
        // These fields are patched separately.
        reader.assume("jitsishards", patched(&stored, &json!({"spec": {"paused": null, "drain": null}})));

        let meta = &resource.metadata;
        let circumstances =
            Circumstances { is_updated: shard.differs, has_new_sibling: !forecast.new_shards.is_empty() };
        let mut effects = Box::pin(shard::preview::effects(context, reader, meta)).await?;
        Box::pin(groups::preview::add_effects(context, reader, meta, circumstances, &mut effects)).await?;

        if shard.drain {
            effects.lines.push("Its drain is cancelled.".to_owned());
        }
        Ok(effects)
    }

    /// Returns what happens to the shared objects in the end. The controller defers some of that.
    async fn shared_effects(&mut self, context: &Context, notes: &mut Vec<String>) -> Result<Effects, Error> {
        let mut objects = self.shared_objects();
        let (_, waits_for) = self.keep_pads(&mut objects);
        notes.extend(waits_for.map(|why| format!("Etherpad waits for {why}.")));

        // An only proxy has a second one beside it just while it restarts.
        if let (Some(Object::StatefulSet(set)), Some(edge)) = (&mut objects.proxies, &self.model.edge) {
            set.spec.iter_mut().for_each(|spec| spec.replicas = Some(edge.proxy.replicas));
        }

        let mut in_use = self.services_in_use();
        in_use.retain(|object| self.model.services.etherpad.is_some() && object.name().ends_with("-etherpad"));
        let all = objects.all();
        let kept: Vec<_> = all.iter().copied().chain(&in_use).collect();
        let deletions = Step::sequence(apply::prune(&self.live, &self.model.owner.uid, &kept));

        let mut effects = Effects::default();
        let step = Step::Sequence(vec![Step::Apply(apply::changes(&self.live, &all)), deletions]);
        effects.add_step(&context.client, &step).await?;
        Ok(effects)
    }

    /// Returns a shard's spec without what is set for it alone, and the fields in which the desired one differs.
    fn differences(&self, shard: &JitsiShard) -> (JitsiShardSpec, Vec<fields::Field>) {
        let spec = shard.spec.clone();
        let actual = JitsiShardSpec { drain: false, standby: false, retire: false, groups: Vec::new(), ..spec };
        let changed = fields::changed(&json!(actual), &json!(self.desired_spec(self.region(shard)).0));
        (actual, changed)
    }

    fn causes_of_replacement(&self, shard: &Shard, resource: &JitsiShard) -> Vec<String> {
        let others = [(shard.cordoned, "its cordoned node"), (shard.health == Health::Lost, "its failure")];
        let mut causes: Vec<_> = others.iter().filter(|(holds, _)| *holds).map(|(_, why)| (*why).to_owned()).collect();
        if shard.current {
            return causes;
        }

        let (actual, changed) = self.differences(resource);
        let revision = |spec: &JitsiShardSpec| {
            self.model_of(spec).map(|model: ShardModel| (signalling_revision(&model), model.web.pod.image))
        };
        let before = revision(&actual);
        let replaces = |field: &&fields::Field| {
            let alone = serde_json::from_value::<JitsiShardSpec>(patched(&json!(actual), &field.patch));
            changed.len() > MAX_TESTED_FIELDS || alone.ok().and_then(|spec| revision(&spec)) != before
        };

        let mut found: Vec<_> = changed.iter().filter(replaces).map(name).collect();
        if found.is_empty() && revision(&self.desired_spec(self.region(resource)).0) != before {
            found = changed.iter().map(name).collect();
        }
        if found.is_empty() {
            found.push("the controller's version or flags".to_owned());
        }
        causes.extend(found);
        causes
    }

    fn drain(&self, shard: &Shard) -> Vec<String> {
        let deadline = write_time(self.model.drain_deadline);
        let end = if self.model.shards > 0 { "move to other shards" } else { "end" };
        let start = if shard.drains() { "It is already draining." } else { "It drains." };
        vec![format!("{start} Conferences that outlast {deadline} {end}.")]
    }

    fn summary(&self, now: usize, forecast: &Forecast) -> String {
        let sizes = || forecast.stages.iter().map(|stage| stage.shards);
        let (peak, last) = (sizes().fold(now, usize::max), sizes().next_back().unwrap_or(now));

        let mut text = format!("Shards: {now} now, {peak} at the peak, {last} afterwards.");
        if let Some(rounds) = forecast.stages.len().checked_sub(1).filter(|rounds| *rounds > 0) {
            let deadline = write_time(self.model.drain_deadline);
            text += &format!(" They drain in {} of up to {deadline}.", count(rounds as u64, "round"));
        }
        text
    }

    fn stages(&self, forecast: &Forecast, in_place: &[Demand]) -> Vec<Demand> {
        let pods_of_new = forecast.new_shards.iter().map(|(_, new)| Pods::of_shard(&self.model.sample, &new.sizes));
        let pods_of_new: Vec<_> = pods_of_new.collect();

        let stages = forecast.stages.iter().map(|stage| {
            let pods = pods_of_new[..stage.created].iter().chain(in_place.iter().map(|demand| &demand.pods));
            let deleted = stage.deleted.iter().map(|shard| format!("{SHARD_LABEL}={shard}"));
            let freed = deleted.chain(in_place.iter().flat_map(|demand| demand.freed.iter().cloned()));
            let rolling = in_place.iter().flat_map(|demand| demand.rolling.iter().cloned()).collect();
            Demand { pods: pods.flatten().cloned().collect(), freed: freed.collect(), rolling }
        });
        stages.collect()
    }
}

fn title(shard: &Shard) -> String {
    match shard.load {
        Some(load) => format!("{} ({})", shard.name, count(load.conferences, "conference")),
        None => shard.name.clone(),
    }
}

fn name(field: &fields::Field) -> String {
    field.name.replace("referenceRevisions.", "the data of ")
}
