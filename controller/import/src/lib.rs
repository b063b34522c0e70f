//! Converts Helm values or the `.env` file of docker-jitsi-meet into a Jitsi resource, with a verdict for each setting.
//!
//! `dotenv` and `yaml` parse the files. `wrapper` finds the values in the documents of deployment tools, `parent` finds
//! them in those of a parent chart, and `release` merges them. `source` adds the defaults. `translate` applies the
//! tables in `rules` to build a `draft`, and `convert` repeats that until the controller accepts the result. `summary`
//! formats the report. Only `command` performs I/O.

mod command;
mod convert;
mod dotenv;
mod draft;
mod parent;
mod release;
mod report;
mod rules;
mod setting;
mod source;
mod summary;
mod template;
mod translate;
mod variables;
mod wrapper;
mod yaml;

pub use self::{
    command::Import,
    convert::{Accepted, Access},
};

#[cfg(test)]
mod tests;
