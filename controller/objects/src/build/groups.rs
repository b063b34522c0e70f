//! Builds the pods that the group reconcilers create individually.
//!
//! A pod is *settled* if the shard's existing ConfigMap already has the desired shared environment. An unsettled pod
//! gets a revision that matches no template, so it is replaced later.

use controller_api::GroupKind;
use k8s_openapi::api::core::v1::Pod;

use super::signalling_revision;
use crate::{
    components::{
        jibri::{self, objects::RecorderSettings},
        jigasi, jvb, wire,
    },
    model::{JigasiModel, ShardModel},
    resources::{bare_pod::InstanceSettings, placement},
};

/// Builds the pod of one bridge. `settled` is false while the shared environment in the cluster is outdated.
pub fn bridge(model: &ShardModel, instance: &InstanceSettings, settled: bool) -> Pod {
    let mut pod = jvb::objects::bridge(&wire(model), instance, settled);
    // The bridge's own revision leaves this out, so that no running bridge is replaced for it.
    placement::add_to_bridge(model, &signalling_revision(model), &mut pod);
    pod
}

/// Returns the checksum of the bridges' pod template. It excludes the settings of an individual bridge: its name, its
/// port and the shards that it serves.
pub fn bridge_revision(model: &ShardModel) -> String {
    jvb::objects::revision(&wire(model))
}

/// Returns the XMPP address of a bridge in the brewery, the room in which Jicofo discovers bridges.
pub fn brewery_address(model: &ShardModel, pod: &str) -> String {
    jvb::objects::brewery_address(&wire(model), pod)
}

/// Returns a variable that enabling the group adds to the shared environment. Bridges are always enabled.
pub fn enabling_variable(kind: GroupKind) -> Option<&'static str> {
    match kind {
        GroupKind::Jvb => None,
        GroupKind::Jibri => Some(jibri::objects::BREWERY_MUC),
        GroupKind::SipJibri => Some(jibri::objects::SIP_BREWERY_MUC),
        GroupKind::Jigasi => Some(jigasi::BREWERY_MUC),
    }
}

/// Builds the pod of one recorder, or returns `None` if recorders of this kind are disabled.
pub fn recorder(model: &ShardModel, kind: GroupKind, settings: &RecorderSettings<'_>) -> Option<Pod> {
    jibri::objects::recorder(&wire(model), kind, settings)
}

/// Returns the checksum of the recorders' pod template, which excludes the settings of individual pods.
pub fn recorder_revision(model: &ShardModel, kind: GroupKind) -> Option<String> {
    jibri::objects::revision(&wire(model), kind)
}

/// Builds the pod of one Jigasi instance. `settled` is false while the shared environment in the cluster is outdated.
pub fn jigasi_pod(model: &ShardModel, jigasi: &JigasiModel, instance: &InstanceSettings, settled: bool) -> Pod {
    jigasi::objects::instance(&wire(model), jigasi, instance, settled)
}

/// Returns the checksum of Jigasi's pod template.
pub fn jigasi_revision(model: &ShardModel, jigasi: &JigasiModel) -> String {
    jigasi::objects::revision(&wire(model), jigasi)
}
