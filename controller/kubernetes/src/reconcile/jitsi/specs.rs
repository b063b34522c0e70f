//! The ordinals, regions and desired specs of a Jitsi's shards.

use controller_api::{JITSI_LABEL, JitsiShard, JitsiShardSpec};
use controller_objects::{build::signalling_revision, model::ShardModel, validate};
use kube::ResourceExt;

use super::observe::JitsiObservation;

impl JitsiObservation {
    pub(super) fn ordinal(&self, shard: &JitsiShard) -> Option<u32> {
        self.ordinal_in(&shard.name_any())
    }

    pub(super) fn ordinal_in(&self, name: &str) -> Option<u32> {
        let number = name.strip_prefix(&self.model.name)?.strip_prefix('-')?;
        number.parse().ok().filter(|ordinal: &u32| ordinal.to_string() == number)
    }

    /// Returns the desired spec of a shard in this region, and its signalling revision: the checksum of the settings
    /// whose change restarts Prosody or Jicofo.
    pub(super) fn desired_spec(&self, region: Option<&str>) -> (JitsiShardSpec, String) {
        let mut spec = self.model.shard_spec(region);

        // With these in its spec, a shard keeps its images when a controller with other defaults takes over.
        let image = spec.template.image.get_or_insert_default();
        image.registry.get_or_insert_with(|| self.defaults.registry.clone());
        image.tag.get_or_insert_with(|| self.defaults.tag.clone());

        // Validation should succeed, because the template was already validated as part of the Jitsi.
        let revision = signalling_revision(self.model_of(&spec).as_ref().unwrap_or(&self.model.sample));
        (spec, revision)
    }

    /// Returns the desired state of a shard with this spec, if the spec is valid.
    pub(super) fn model_of(&self, spec: &JitsiShardSpec) -> Option<ShardModel> {
        let mut sample = JitsiShard::new(&self.model.shard_name(0), spec.clone());
        sample.metadata.namespace = Some(self.model.namespace.clone());
        // Without this label, the shard would be standalone and could not use media routers.
        sample.labels_mut().insert(JITSI_LABEL.to_owned(), self.model.name.clone());

        validate::shard(&sample, &self.defaults, None).ok()
    }

    /// Returns the region of a shard. A shard keeps its current region as long as the spec lists it.
    pub(super) fn region<'b>(&'b self, shard: &'b JitsiShard) -> Option<&'b str> {
        let own = shard.spec.template.region.as_deref();
        if self.model.regions.iter().any(|region| region.as_deref() == own) {
            own
        } else {
            self.model.region(self.ordinal(shard).map_or(0, |ordinal| ordinal as usize))
        }
    }

    /// Returns the region for a new shard. Each existing shard fills one entry of the configured sequence of regions,
    /// and the new shard gets the first unfilled entry.
    pub(super) fn region_of_new(&self, present: &[Option<String>]) -> Option<String> {
        let mut present = present.to_vec();
        for position in 0..self.model.shards {
            let region = self.model.region(position).map(str::to_owned);
            match present.iter().position(|one| *one == region) {
                Some(found) => {
                    present.swap_remove(found);
                }
                None => return region,
            }
        }
        self.model.region(self.model.shards).map(str::to_owned)
    }
}
