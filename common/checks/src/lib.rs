//! Checks that only read the repository's files. They depend on no product crate, so they run before the build.
#![cfg(test)]

mod cited_tests;
mod deploy;
mod fields;
mod pages;
mod releases;

/// Parses a YAML file of the repository.
fn yaml(path: &str) -> serde_json::Value {
    serde_saphyr::from_str(&testkit::repository::read(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}
