//! Scaling of bridges, recorders and gateways on virtual machines, as a replacement for jitsi-autoscaler.
//!
//! [`Groups`] holds the state that the REST routes and the control loop share. The decisions are made in
//! [`controller_plan::machines`].

pub(crate) mod bridges;
pub(crate) mod cloud;
mod control;
pub(crate) mod definition;
mod group;
mod groups;
mod lists;
pub(crate) mod metrics;
mod pacing;
pub(crate) mod rest;
mod store;
#[cfg(test)]
mod testing;
mod views;

pub(crate) use self::{
    control::run,
    group::Group,
    groups::{Error, Groups, Settings},
};
