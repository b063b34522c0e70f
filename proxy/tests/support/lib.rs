//! Support code for end-to-end tests that run real processes: the proxy binary, HAProxy and Prosody.
//!
//! If a required server is not installed, the test fails and prints the installation command. It is never skipped.
#![allow(dead_code, reason = "the `proxy` and `crowd` test binaries each use only part of this module")]
#![allow(unused_imports, reason = "the `proxy` and `crowd` test binaries each use only part of this module")]

pub(crate) mod clients;
pub(crate) mod cluster;
pub(crate) mod dns;
mod haproxy;
pub(crate) mod nginx;
pub(crate) mod pebble;
mod pins;
pub(crate) mod prosody;
pub(crate) mod proxy;
pub(crate) mod relay;
pub(crate) mod shards;
pub(crate) mod tunnel;
pub(crate) mod wire;

pub(crate) use testkit::{
    Metrics, Port, Process, http_status, poll_until, raise_file_limit, require, until, with_scheduling_delay,
};

pub(crate) use self::{
    haproxy::haproxy,
    nginx::nginx,
    pins::write_pins,
    prosody::{CONFERENCE, DOMAIN, Prosody},
    proxy::TestProxy,
    shards::{RawShard, SWITCHING_PROTOCOLS, fixed, fixed_with, stub},
    tunnel::Tunnel,
};
