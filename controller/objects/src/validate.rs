//! Turns a spec into the desired state: applies defaults, derives names and reports all errors at once.
//!
//! The CRD's validation rules reject most errors at `kubectl apply`. This module adds the checks that span several
//! fields or depend on other objects. It also repeats those CRD rules that the code which builds the Kubernetes objects
//! relies on, because the installed CRD can be older than the controller.

mod account;
mod autoscaling;
mod jitsi;
mod overlay;
mod shard;

pub use self::{
    jitsi::jitsi,
    shard::{dependencies, shard},
};
pub use crate::{
    checks::{
        defaults::{Adoption, Defaults, TokenRules},
        dependency::{Dependency, DependencyKind, Existing},
        problems::Invalid,
    },
    model::{
        BridgesModel, BucketModel, EdgeModel, GatewayModel, IngressModel, JigasiModel, JitsiModel, NetworkModel, Owner,
        PodModel, Problem, ProxyModel, RecordersModel, ShardModel, Strategy, WebFile, WebModel,
    },
};

#[cfg(test)]
mod tests;

// Aliases that keep the names from earlier releases available.
#[doc(hidden)]
pub use self::{
    Dependency as Need, DependencyKind as NeedKind, JigasiModel as GatewayPodsModel, dependencies as needs,
};
// Keeps this function available under its path from earlier releases.
#[doc(hidden)]
pub use controller_api::parse_time;
