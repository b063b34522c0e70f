//! Turns a spec into Kubernetes objects: [`validate`] checks it and returns the desired state ([`model`]), from which
//! [`build`] constructs the objects. Each part of a Jitsi, such as the bridges, has a module in [`components`].
//!
//! This crate performs no I/O, so the same input always gives the same objects. It may use `controller-api`,
//! `controller-plan` and `proxy-config`.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

pub mod build;
pub mod checks;
pub mod components;
pub mod contains;
pub mod kinds;
pub mod model;
pub mod quantity;
pub mod resources;
pub mod validate;
pub mod webhook;
