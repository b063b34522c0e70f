//! Scaling of bridges, recorders and gateways on virtual machines.

#[allow(dead_code, reason = "the command is not wired up yet")]
mod definition;
