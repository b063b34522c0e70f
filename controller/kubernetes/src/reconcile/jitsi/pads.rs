//! Gives Etherpad a claim for its pads. The controller creates that claim, but never changes or deletes it.
//!
//! A Deployment that was created without a claim has its pads in its pod, and nothing can copy them. It gets the claim
//! only when that pod is replaced for another reason, and a change of the spec waits until no meeting runs.

use controller_api::{JITSI_LABEL, MANAGER};
use controller_objects::{
    build::{self, Component, JitsiObjects, Object},
    components::etherpad::pads,
};
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{PersistentVolumeClaim, PodSpec},
};
use kube::{Api, ResourceExt};

use super::reconciler::JitsiReconciler;
use crate::{
    apply::{Error, creating, read, write},
    observe::{self, PodView},
};

impl JitsiReconciler<'_> {
    /// Completes Etherpad's Deployment in `objects`, or removes it if it must not be applied now, as after an error.
    /// Returns what Etherpad waits for.
    pub(super) async fn keep_pads(&self, objects: &mut JitsiObjects) -> Result<Option<String>, Error> {
        let jitsi = &self.model.name;
        let name = build::name(jitsi, Component::Etherpad);
        let is_etherpad = |object: &Object| matches!(object, Object::Deployment(_)) && object.name() == name;
        let Some(position) = objects.others.iter().position(is_etherpad) else { return Ok(None) };
        let mut desired = objects.others.remove(position);
        if self.model.paused {
            return Ok(None);
        }

        let existing = self.live.typed::<Deployment>("Deployment", &name);
        let lacks_claim = existing.and_then(|it| it.spec?.template.spec).is_some_and(|pod| pads::are_in_pod(&pod));
        if lacks_claim && self.etherpad_runs().await? {
            if self.live.is_applied(&desired) {
                objects.others.insert(position, desired);
                return Ok(None);
            }
            if self.live.has_calls {
                return Ok(Some("the meetings to end, because replacing Etherpad's pod loses its pads".to_owned()));
            }
        }

        let mut waiting_for = None;
        if pod_of(&mut desired).is_some_and(|pod| pads::are_in_pod(pod)) {
            let mut on_claim = desired.clone();
            pod_of(&mut on_claim).into_iter().for_each(|pod| pads::use_claim(pod, jitsi));

            let is_ready = observe::counts(&self.live, jitsi, Component::Etherpad).is_some_and(|pods| pods.ready > 0);
            let has_storage = (is_ready && self.live.is_applied(&on_claim)) || self.claim_storage().await?;
            if !has_storage && !lacks_claim {
                let claim = pads::claim_name(jitsi);
                waiting_for = Some(format!("a default StorageClass for the claim {claim}, or spec.etherpad.claimName"));
            }

            // An Etherpad that works must not get a claim that keeps it from starting.
            if has_storage || !lacks_claim {
                desired = on_claim;
            }
        }

        objects.others.insert(position, desired);
        Ok(waiting_for)
    }

    async fn etherpad_runs(&self) -> Result<bool, Error> {
        let component = Component::Etherpad.as_str();
        let selector = format!("{JITSI_LABEL}={},app.kubernetes.io/component={component}", self.model.name);
        let pods = observe::pods(&self.context.client, &self.model.namespace, &selector).await?;

        Ok(pods.iter().map(PodView).any(|pod| pod.phase() == "Running" && !pod.is_deleting()))
    }

    /// Creates the claim if it is missing, and returns whether it has a volume, or a class that provides one.
    async fn claim_storage(&self) -> Result<bool, Error> {
        let api: Api<PersistentVolumeClaim> = Api::namespaced(self.context.client.clone(), &self.model.namespace);
        let name = pads::claim_name(&self.model.name);
        let what = format!("create PersistentVolumeClaim {name}");

        let claim = match read(&format!("get PersistentVolumeClaim {name}"), api.get_opt(&name)).await? {
            Some(claim) if claim.labels().get(JITSI_LABEL) == Some(&self.model.name) => claim,
            Some(_) => return Err(Error::Foreign(what)),
            None => {
                let (params, claim) = (creating(MANAGER), pads::claim(&self.model));
                write(&self.context.leadership, &what, api.create(&params, &claim)).await?
            }
        };

        let spec = claim.spec.unwrap_or_default();
        Ok([spec.storage_class_name, spec.volume_name].iter().flatten().any(|name| !name.is_empty()))
    }
}

fn pod_of(deployment: &mut Object) -> Option<&mut PodSpec> {
    deployment.pod_template_mut()?.spec.as_mut()
}
