//! Turns a spec into the desired state: applies defaults, derives names and reports all errors at once.
//!
//! The CRD's validation rules reject most errors at `kubectl apply`. This module adds the checks that span several
//! fields or depend on other objects. It also repeats those CRD rules that the code which builds the Kubernetes objects
//! relies on, because the installed CRD can be older than the controller.

mod account;
mod autoscaling;
mod jitsi;
mod overlay;
mod parse;
mod shard;

pub use self::{
    jitsi::jitsi,
    parse::parse,
    shard::{dependencies, shard},
};
pub use crate::checks::{
    defaults::{Adoption, Defaults},
    dependency::{Dependency, DependencyKind, Existing},
    problems::Invalid,
};

#[cfg(test)]
mod tests;
