//! The settings that are read from `config.js`, and their values.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The settings that are read, as paths below `config`.
pub(super) const SETTINGS: [&str; 9] = [
    "hosts.domain",
    "hosts.anonymousdomain",
    "hosts.muc",
    "hosts.focus",
    "websocket",
    "bosh",
    "conferenceRequestUrl",
    "deploymentInfo.shard",
    "prejoinConfig.enabled",
];

/// The settings that a shard gives to browsers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SiteConfig {
    /// The settings whose values are known. Only values that need no escaping in a URL or in XML are stored. An empty
    /// string means that the setting is known to be unset.
    pub(super) values: BTreeMap<String, String>,
    /// The line in which the first property ends that lacks its comma.
    pub(in crate::meeting_check) missing_comma: Option<usize>,
    /// Whether `config.js` contains Roompin's `roompin-e2ee` script.
    pub has_script: bool,
}
