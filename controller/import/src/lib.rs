//! Converts Helm values or the `.env` file of docker-jitsi-meet into a Jitsi resource, with a verdict for each setting.
//!
//! A verdict says what became of a setting: it was carried over, is not needed, was not read, or needs a *decision* by
//! the operator. A *blocking* decision leaves the Jitsi without shards until the operator has made it.
//!
//! `dotenv` and `yaml` parse the files. `wrapper` finds the Helm values in the documents of deployment tools, `parent`
//! finds them among the values of a parent chart, and `release` merges them. `source` adds the defaults. `translate`
//! applies the tables in `rules` to build a `draft`, and `version` chooses its Jitsi release. `convert` repeats the
//! translation until the controller accepts the result. `summary` formats the report. Only `command` performs I/O.

mod command;
mod convert;
mod dotenv;
mod draft;
mod parent;
mod recordings;
mod release;
mod report;
mod rules;
mod setting;
mod source;
mod summary;
mod template;
mod translate;
mod variables;
mod version;
mod wrapper;
mod yaml;

pub use self::{
    command::Import,
    convert::{Accepted, Access},
};

#[cfg(test)]
mod tests;
