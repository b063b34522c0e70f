//! Runs real servers as child processes, and observes them from outside.

pub mod alerts;
pub mod dashboards;
mod metrics;
mod ports;
mod process;
mod prometheus;
pub(crate) mod wait;

pub use self::{
    metrics::Metrics,
    ports::Port,
    process::{Process, http_status, raise_file_limit, require},
    prometheus::Prometheus,
    wait::{PollResult, eventually, eventually_in_real_time, poll_until, until, with_scheduling_delay},
};
