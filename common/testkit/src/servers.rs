//! Runs real servers as child processes, and observes them from outside.

pub mod alerts;
pub mod dashboards;
pub mod haproxy;
mod metrics;
mod ports;
mod process;
mod prometheus;
mod resources;
pub(crate) mod wait;

pub use self::{
    metrics::Metrics,
    ports::Port,
    process::{Process, http_status, require},
    prometheus::Prometheus,
    resources::{cpu_time, memory_kib, raise_file_limit},
    wait::{PollResult, eventually, eventually_in_real_time, poll_until, until, with_scheduling_delay},
};
