//! End-to-end scenarios: calls stay connected while an operator works on a cluster with real nodes.
//!
//! `deploy/e2e/run` prepares the cluster and the images, and runs these tests. See `deploy/e2e/README.md`.

#![allow(clippy::unwrap_used, reason = "helper functions of tests")]

mod call;
mod cluster;
mod concurrent;
mod exclusive;
mod ingress;
mod site;
