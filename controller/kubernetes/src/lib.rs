//! Keeps a cluster in line with its `Jitsi` and `JitsiShard` resources. [`reconcile`] adds and removes shards, scales the
//! bridges and isolates busy recorders. It reads the cluster through [`observe`], and writes through [`apply`] while it
//! holds the [`lease`].
//!
//! `controller-plan` makes the decisions, and `controller-objects` builds the objects. This crate may use both and
//! `controller-rest`, but not `controller-machines`.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

pub mod adopt;
pub mod apply;
pub mod audit;
pub mod clients;
pub mod crds;
pub mod events;
pub mod kube_client;
pub mod lease;
pub mod metrics;
pub mod observe;
pub mod preview;
pub mod reconcile;
pub mod rest;
pub mod status;
