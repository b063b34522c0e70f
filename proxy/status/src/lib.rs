//! What operators see and do: the admin port with its API and status page ([`admin`]), and the rules that turn the state
//! of the proxy into a list of problems ([`findings`]).
//!
//! This crate reads the state of the core and of the other leaves. It may use them all, and only `proxy` may use it.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

pub mod admin;
pub mod findings;

/// Returns the name that a unit variant has in JSON.
fn variant_name(variant: impl serde::Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or_default().into()
}
