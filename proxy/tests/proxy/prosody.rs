//! `roompin-proxy` in front of real shards: two Prosody servers, and real XMPP clients over WebSocket and BOSH.

mod accounts;
pub(crate) mod address;
mod bosh;
mod brewery;
pub(crate) mod conference;
mod meeting;
mod module;
mod outage;
mod participant;
mod rejoin;
pub(crate) mod resumption;
pub(crate) mod session;
mod subtitles;

use testkit::xmpp::xml;
