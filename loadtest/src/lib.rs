//! roompin-loadtest: stub shards, simulated participants and an independent observer for testing a proxy.
//!
//! It reaches proxies only over the network, and connects only to addresses that it was given or to servers that it
//! started.

pub mod cli;
mod conferences;
pub mod crowd;
mod demo;
mod frame;
pub mod haproxy;
mod http;
mod jitsi;
mod launch;
pub mod load;
pub mod machine;
mod measure;
pub mod netns;
pub mod observer;
mod participant;
mod process;
mod progress;
mod random_proxy;
mod report;
pub mod result;
mod runtime;
mod stats;
pub mod stub;
mod table;
mod versus;
pub mod xmpp;

pub use measure::join;
