//! The input from which a component validates its part of a shard.

use std::time::Duration;

use controller_api::{GroupSpec, PodSettings, ShardTemplate, TimeText, parse_time};
use k8s_openapi::api::core::v1::ResourceRequirements;

use super::{
    defaults::Defaults,
    dependency::Existing,
    pod::{self, Source},
    problems::Problems,
};
use crate::model::PodModel;

/// Default time that a terminating pod waits for its calls to end.
pub(crate) const DEFAULT_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(4 * 3600);

/// The spec of a shard, with everything else that its validation depends on.
pub(crate) struct SpecInput<'a> {
    pub(crate) spec: &'a ShardTemplate,
    /// Scaling overrides of this shard.
    pub(crate) groups: &'a [GroupSpec],
    pub(crate) defaults: &'a Defaults,
    /// Keys of the referenced Secrets and ConfigMaps, or `None` if they were not read.
    pub(crate) existing: Option<&'a Existing>,
}

impl SpecInput<'_> {
    /// Resolves the pod settings at `path` for the docker-jitsi-meet image `image`. `resources` applies if the spec
    /// sets no resources.
    pub(crate) fn official_pod(
        &self,
        image: &str,
        path: &str,
        settings: Option<&PodSettings>,
        resources: ResourceRequirements,
        problems: &mut Problems,
    ) -> PodModel {
        let images = self.spec.image.clone().unwrap_or_default();
        let registry = images.registry.as_ref().unwrap_or(&self.defaults.registry).trim_end_matches('/');
        let tag = images.tag.as_ref().unwrap_or(&self.defaults.tag);

        let source = Source {
            image: format!("{registry}/{image}:{tag}"),
            pull_policy: images.pull_policy.as_deref().unwrap_or("IfNotPresent"),
            pull_secrets: &self.spec.image_pull_secrets,
            official: true,
        };
        pod::resolve(path, settings.unwrap_or(&PodSettings::default()), source, resources, problems)
    }
}

/// Parses the optional duration at `path`.
pub(crate) fn duration(text: Option<&TimeText>, path: &str, default: Duration, problems: &mut Problems) -> Duration {
    text.map_or(default, |text| {
        parse_time(text).unwrap_or_else(|| {
            problems.add(path, "must be a duration from '1s' to '30d', such as '4h'");
            default
        })
    })
}
