//! What the sidecars of instances report, and the metadata and status flags that the controller stores from it.

pub mod report;

use serde::{Deserialize, Serialize};

/// Maximum length of a string reported by a sidecar, in characters.
const MAX_TEXT_LEN: usize = 128;

/// Metadata and status flags reported by a sidecar.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SidecarState {
    /// Instance ID reported by the sidecar, which may differ from the pod's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_id: Option<String>,
    /// Instance name (`name`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Version of the instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Public IP address of the instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_ip: Option<String>,
    /// Whether a shutdown is in progress.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shutdown_status: bool,
    /// Whether the shutdown failed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shutdown_error: bool,
    /// Whether the reconfiguration failed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reconfigure_error: bool,
    /// Whether the sidecar failed to read the instance's statistics.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stats_error: bool,
    /// Time of the last completed reconfiguration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reconfigured: Option<String>,
}

/// Trims and truncates a reported string and removes control characters. Returns `None` if it is missing or blank.
fn sanitize_text(text: Option<&str>) -> Option<String> {
    sanitize(text, MAX_TEXT_LEN)
}

/// Like [`sanitize_text`], with another maximum length.
fn sanitize(text: Option<&str>, max_len: usize) -> Option<String> {
    let text = text.map(str::trim).filter(|text| !text.is_empty())?;
    Some(text.chars().filter(|c| !c.is_control()).take(max_len).collect())
}
