//! Building blocks for Kubernetes objects that belong to no particular component.

pub(crate) mod bare_pod;
pub mod disk;
pub(crate) mod env;
pub(crate) mod input;
pub(crate) mod java;
pub mod labels;
pub(crate) mod monitor;
pub mod object;
pub(crate) mod overlay;
pub(crate) mod placement;
pub mod pod;
pub(crate) mod policy;
pub mod references;
pub mod secrets;
pub(crate) mod service;
pub(crate) mod shard;
pub(crate) mod wiring;
pub(crate) mod workload;
