//! Generates the pages in `docs/reference` that describe the programs, and compares them with the committed files.

pub mod cli;
pub mod metrics;
pub mod page;
