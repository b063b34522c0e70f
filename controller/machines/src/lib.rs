//! Scales bridges, recorders and gateways on virtual machines, as a replacement for jitsi-autoscaler.
//!
//! [`Groups`] holds the state that the REST routes and the control loop share. [`controller_plan::machines`] makes the
//! decisions. This crate may use `controller-rest` and the crates below that, but not `controller-kubernetes`.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

pub mod bridges;
pub mod cloud;
mod control;
pub mod definition;
mod group;
mod groups;
mod lists;
pub mod metrics;
mod pacing;
pub mod rest;
mod store;
#[cfg(test)]
mod testing;
mod views;

pub use self::{
    control::run,
    group::Group,
    groups::{Error, Groups, Settings},
    store::StoreError,
};
