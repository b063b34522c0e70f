//! Tests of the material that operators use: docs, dashboards, alerts and log pipelines. They run real proxies and
//! Debian's Prometheus.

mod bans;
mod commands;
pub(crate) mod ctl;
mod day;
mod drain;
mod haproxy;
mod history;
mod import;
mod logs;
mod panels;
mod prefer;
