//! roompin-loadtest: the demo, stub servers and benchmarks.
//!
//! It reaches proxies only over the network, and connects only to addresses that it was given or to servers that it
//! started.

pub mod cli;
mod conferences;
mod demo;
pub mod haproxy;
mod jitsi;
mod launch;
mod load;
mod machine;
mod measure;
mod process;
mod progress;
mod random_proxy;
mod report;
mod result;
mod runtime;
mod stats;
mod table;
mod versus;

pub use measure::join;
