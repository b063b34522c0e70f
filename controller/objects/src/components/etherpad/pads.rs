//! The claim that stores the pads if the spec gives them no other place.
//!
//! These functions take the finished pod, because `env`, `volumes` and `podTemplate` can all choose that place.

use k8s_openapi::{
    api::core::v1::{
        PersistentVolumeClaim, PersistentVolumeClaimSpec, PersistentVolumeClaimVolumeSource, PodSpec,
        VolumeResourceRequirements,
    },
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::ObjectMeta},
};

use super::objects::{DATA_DIRECTORY, VOLUME};
use crate::{
    model::{Component, JitsiModel},
    resources::labels::jitsi_meta,
};

/// The values of `DB_TYPE` that store the pads in the file `DB_FILENAME`.
const FILE_DATABASES: [&str; 3] = ["sqlite", "dirty", "rustydb"];

/// Returns whether the pads would be lost with this pod.
pub fn are_in_pod(pod: &PodSpec) -> bool {
    let main = pod.containers.iter().filter(|container| container.name == Component::Etherpad.as_str());
    let variables: Vec<_> = main.flat_map(|container| container.env.iter().flatten()).collect();
    let value = |name: &str| variables.iter().find(|one| one.name == name).and_then(|one| one.value.as_deref());

    value("DB_TYPE").is_some_and(|kind| FILE_DATABASES.contains(&kind))
        && value("DB_FILENAME").is_some_and(|file| file.starts_with(&format!("{DATA_DIRECTORY}/")))
        && pod.volumes.iter().flatten().any(|volume| volume.name == VOLUME && volume.empty_dir.is_some())
}

/// Returns the name of a Jitsi's claim.
pub fn claim_name(jitsi: &str) -> String {
    format!("{jitsi}-pads")
}

/// Builds the claim. It has no owner, so that it outlives its Jitsi.
pub fn claim(model: &JitsiModel) -> PersistentVolumeClaim {
    let metadata = jitsi_meta(model, claim_name(&model.name), Component::Etherpad.as_str());
    let requests = [("storage".to_owned(), Quantity("1Gi".to_owned()))].into();

    PersistentVolumeClaim {
        metadata: ObjectMeta { owner_references: None, ..metadata },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            resources: Some(VolumeResourceRequirements { requests: Some(requests), limits: None }),
            ..Default::default()
        }),
        status: None,
    }
}

/// Makes the pod store its pads on the Jitsi's claim.
pub fn use_claim(pod: &mut PodSpec, jitsi: &str) {
    for volume in pod.volumes.iter_mut().flatten().filter(|volume| volume.name == VOLUME) {
        volume.empty_dir = None;
        volume.persistent_volume_claim =
            Some(PersistentVolumeClaimVolumeSource { claim_name: claim_name(jitsi), read_only: None });
    }
}
