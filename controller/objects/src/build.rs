//! Builds Kubernetes objects from the desired state.
//!
//! The functions are pure: equal input gives equal objects, so a caller can compare them with the existing ones and
//! write only the differences. Objects contain only the fields that the controller owns. They are written by
//! server-side apply with force, which leaves the fields of other managers unchanged.

mod groups;
mod jitsi;
pub mod login;
mod mounts;
mod objects;
mod overlay;
pub mod passwords;
mod secrets;
mod shard;
pub mod templates;

pub(crate) use self::mounts::{check_jitsi_pods, check_shard_pods};
pub use self::{
    groups::{
        brewery_address, bridge, bridge_revision, enabling_variable, jigasi_pod, jigasi_revision, recorder,
        recorder_revision,
    },
    jitsi::{jitsi, routers},
    objects::{JitsiObjects, ShardObjects},
    secrets::Secrets,
    shard::{ShardInput, shard, shared_env, signalling_revision, spec_revision},
};
pub use crate::{
    components::{
        jibri::objects::{RecorderSettings, of_kind as recorders_of},
        jvb::{
            balancer::{balanced_port, balancer_name, balancer_port},
            exposure::{advertised_port, service as bridge_service},
            routed::{turn_bridges, udp_bridges},
            stress::packet_capacity,
        },
        media_router::objects::routed_bridges,
        web::objects::add_replicas as add_web_replicas,
    },
    model::Component,
    resources::{
        bare_pod::{BalancerAddress, InstanceSettings},
        env::env_name,
        input::JitsiInput,
        labels::{controller_selector, jitsi_selector, name},
        object::{Kinds, Object, checksum},
        secrets::{ADMIN_TOKEN_KEY, JitsiSecrets},
    },
};

#[cfg(test)]
pub(crate) mod tests;
