//! Gives Etherpad a claim for its pads. The controller creates that claim, but never changes or deletes it.
//!
//! A Deployment that was created without a claim has its pads in its pod, and nothing can copy them. It gets the claim
//! only when that pod is replaced for another reason, and a change of the spec waits until no meeting runs.

use controller_api::JITSI_LABEL;
use controller_objects::{
    build::{self, Component, JitsiObjects, Object},
    components::etherpad::pads,
    model::JitsiModel,
};
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{PersistentVolumeClaim, PodSpec},
};
use kube::ResourceExt;

use super::observe::JitsiObservation;
use crate::{
    apply::{Error, LiveObjects, Write},
    kube_client::reader::Reader,
    observe::{self, PodView},
    reconcile::step::Step,
};

/// The state of the claim for the pads.
#[derive(Default)]
pub(super) enum Claim {
    /// No watch covers claims, so the claim is not read while Etherpad works and nothing is written.
    #[default]
    Unread,
    Missing,
    Exists {
        /// Whether it has a volume, or a class that provides one.
        has_storage: bool,
    },
    /// The claim cannot be read, or belongs to another application.
    Unusable(Error),
}

impl Claim {
    pub(super) async fn read(reader: &Reader, model: &JitsiModel, live: &LiveObjects) -> Self {
        if model.services.etherpad.is_none() || model.paused || (is_ready(live, model) && !reader.is_fresh()) {
            return Self::Unread;
        }

        let name = pads::claim_name(&model.name);
        match reader.get(&reader.api::<PersistentVolumeClaim>(&model.namespace), &name).await {
            Ok(Some(claim)) if claim.labels().get(JITSI_LABEL) == Some(&model.name) => {
                let spec = claim.spec.unwrap_or_default();
                let has_storage = [spec.storage_class_name, spec.volume_name].iter().flatten().any(|it| !it.is_empty());
                Self::Exists { has_storage }
            }
            Ok(Some(_)) => Self::Unusable(Error::Foreign(format!("create PersistentVolumeClaim {name}"))),
            Ok(None) => Self::Missing,
            Err(error) => Self::Unusable(error),
        }
    }
}

fn is_ready(live: &LiveObjects, model: &JitsiModel) -> bool {
    observe::counts(live, &model.name, Component::Etherpad).is_some_and(|pods| pods.ready > 0)
}

impl JitsiObservation {
    /// Completes Etherpad's Deployment in `objects`, or removes it if it must not be applied now. Returns the step that
    /// creates the claim, and what Etherpad waits for.
    pub(super) fn keep_pads(&mut self, objects: &mut JitsiObjects) -> (Step, Option<String>) {
        let claim = std::mem::take(&mut self.claim);
        let jitsi = &self.model.name;
        let name = build::name(jitsi, Component::Etherpad);

        let is_etherpad = |object: &Object| matches!(object, Object::Deployment(_)) && object.name() == name;
        let Some(position) = objects.others.iter().position(is_etherpad) else { return (Step::default(), None) };
        let mut desired = objects.others.remove(position);
        if self.model.paused {
            return (Step::default(), None);
        }

        let existing = self.live.typed::<Deployment>("Deployment", &name);
        let lacks_claim = existing.and_then(|it| it.spec?.template.spec).is_some_and(|pod| pads::are_in_pod(&pod));
        if lacks_claim && self.etherpad_runs() {
            if self.live.is_applied(&desired) {
                objects.others.insert(position, desired);
                return (Step::default(), None);
            }
            if self.live.has_calls {
                let waiting_for = "the meetings to end, because replacing Etherpad's pod loses its pads";
                return (Step::default(), Some(waiting_for.to_owned()));
            }
        }

        let mut waiting_for = None;
        if pod_of(&mut desired).is_some_and(|pod| pads::are_in_pod(pod)) {
            let mut on_claim = desired.clone();
            pod_of(&mut on_claim).into_iter().for_each(|pod| pads::use_claim(pod, jitsi));

            let claim_name = pads::claim_name(jitsi);
            let works = is_ready(&self.live, &self.model) && self.live.is_applied(&on_claim);
            let has_storage = match if works { Claim::Unread } else { claim } {
                Claim::Unread => true,
                Claim::Exists { has_storage } => has_storage,
                Claim::Missing => {
                    let create = Write::create(&pads::claim(&self.model));
                    return (create.into(), Some(format!("the claim {claim_name} to be created")));
                }
                Claim::Unusable(error) => return (Step::Fail(error), None),
            };
            if !has_storage && !lacks_claim {
                waiting_for =
                    Some(format!("a default StorageClass for the claim {claim_name}, or spec.etherpad.claimName"));
            }

            // An Etherpad that works must not get a claim that keeps it from starting.
            if has_storage || !lacks_claim {
                desired = on_claim;
            }
        }

        objects.others.insert(position, desired);
        (Step::default(), waiting_for)
    }

    fn etherpad_runs(&self) -> bool {
        self.pods_of(Component::Etherpad).iter().map(PodView).any(|pod| pod.phase() == "Running" && !pod.is_deleting())
    }
}

fn pod_of(deployment: &mut Object) -> Option<&mut PodSpec> {
    deployment.pod_template_mut()?.spec.as_mut()
}
