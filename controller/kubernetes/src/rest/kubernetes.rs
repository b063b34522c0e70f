//! The backend for Kubernetes, where a group is a component of a JitsiShard and an instance is a pod.

pub(super) mod audit;
pub mod find;
mod load;
mod pods;
pub(super) mod state;
pub mod write;
