//! Scaling of bridges, recorders and gateways on virtual machines.

#[allow(dead_code, unused_imports, reason = "the command is not wired up yet")]
mod cloud;
#[allow(dead_code, reason = "the command is not wired up yet")]
mod definition;
