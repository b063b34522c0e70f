//! Validates a Jitsi.

use controller_api::Jitsi;
use kube::ResourceExt;

use super::{
    account,
    autoscaling::autoscaling,
    overlay,
    shard::{self, ShardIdentity},
};
use crate::{
    build,
    checks::{
        defaults::Defaults,
        dependency::Existing,
        input::SpecInput,
        problems::{Invalid, Problems},
        size, syntax,
    },
    components,
    model::{JitsiModel, Owner},
};

/// Returns the desired state of a Jitsi. `existing` lists the Secrets and ConfigMaps among its [`super::dependencies`]
/// that exist, with their keys. If `existing` is `None`, the dependencies are not checked.
///
/// # Errors
/// Returns all validation errors, including those in the shard template.
pub fn jitsi(jitsi: &Jitsi, defaults: &Defaults, existing: Option<&Existing>) -> Result<JitsiModel, Invalid> {
    let mut problems = Problems::default();
    let spec = &jitsi.spec;
    let name = jitsi.name_any();

    problems.check(
        syntax::dns_label(&name, 40),
        "metadata.name",
        "must be at most 40 characters from a-z, 0-9 and '-', starting with a letter, such as 'meet'",
    );
    problems.check((0..=100).contains(&spec.shards), "spec.shards", "must be a number from 0 to 100");
    if spec.shards == 0 && spec.autoscaling.is_none() {
        problems.warn("spec.shards", "is 0, so no meeting can start");
    }
    for region in spec.shard_regions.iter().filter(|region| !syntax::label_value(region)) {
        problems.add(
            "spec.shardRegions",
            format!("'{region}' is not a valid region; use a label value such as 'europe' or 'eu-west-1'"),
        );
    }

    let (paused, graceful_upgrade, drain_deadline) = shard::reconcile_settings(&spec.reconcile, &mut problems);
    let owner = Owner::of(jitsi);
    let namespace = jitsi.namespace().unwrap_or_else(|| "default".to_owned());
    account::check(spec, &namespace, defaults, &mut problems);
    size::check(spec, &mut problems);

    let mut sample = shard::template(
        &SpecInput { spec: &spec.template, groups: &[], defaults, existing },
        ShardIdentity {
            name: format!("{name}-0"),
            namespace: namespace.clone(),
            owner: Owner { kind: "JitsiShard".to_owned(), ..Owner::default() },
            jitsi: Some(name.clone()),
        },
        &mut problems,
    );
    shard::node_settings(&spec.reconcile, &mut sample, &mut problems);

    let regions = if spec.shard_regions.is_empty() {
        vec![spec.template.region.as_ref().map(ToString::to_string)]
    } else {
        spec.shard_regions.iter().map(|region| Some(region.to_string())).collect()
    };
    let mut model = JitsiModel {
        domain: spec.template.domain.to_string(),
        shards: usize::try_from(spec.shards).unwrap_or_default(),
        autoscaling: spec.autoscaling.as_ref().map(|spec| autoscaling(spec, &mut problems)),
        regions,
        template: spec.template.clone(),
        paused,
        graceful_upgrade,
        max_surge: spec.max_surge.unwrap_or_default(),
        drain_deadline,
        metrics: spec.template.metrics,
        network: shard::network(spec.template.network_policy.as_ref(), defaults),
        overlays: overlay::collect(spec, &mut problems),
        sample: Box::new(sample),
        name,
        namespace,
        owner,
        ..JitsiModel::default()
    };

    for component in components::ALL {
        component.validate_jitsi(spec, defaults, &mut model, &mut problems);
    }
    build::check_jitsi_pods(&model, &mut problems);

    model.warnings = problems.finish()?;
    Ok(model)
}
