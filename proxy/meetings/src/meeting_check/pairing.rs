//! What `roompin-shard` reports about a machine that is one of a pair.

use http::Method;
use serde::{Deserialize, Serialize};

use super::client::{Target, Web};

const PATH: &str = "/roompin-shard/status";
/// The status with which nginx responds while the service that writes the report is not running.
const TOO_EARLY: u16 = 425;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pairing {
    /// Whether the machine is known to have the site's current accounts.
    pub is_current: bool,
    /// Whether the machine has lost changes that the other one has, as after a restore.
    #[serde(default)]
    pub is_restored: bool,
    pub findings: Vec<PairingFinding>,
    /// Whether the site has only this machine.
    #[serde(default)]
    pub is_alone: bool,
    /// The files that lack an edit of `roompin-shard setup`.
    #[serde(default)]
    pub lost_edits: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PairingFinding {
    pub cause: String,
    pub cure: String,
    /// Whether the machines' accounts differ, so that a deleted one may still work.
    #[serde(default)]
    pub is_critical: bool,
}

impl Pairing {
    /// Updates `known`, unless the request fails. It is `None` for a shard that is not one of a pair.
    pub(super) async fn update(known: &mut Option<Self>, web: &mut Web, target: Target<'_>) {
        match web.fetch(target, Method::GET, PATH).await {
            Ok((TOO_EARLY, _)) => *known = Some(Self::without_service()),
            Ok((429 | 500.., _)) | Err(_) => {}
            Ok((_, body)) => *known = serde_json::from_slice(&body).ok(),
        }
    }

    fn without_service() -> Self {
        let cause = "the service that keeps the two machines equal is not running".into();
        let cure = "Run 'sudo systemctl start roompin-follow' there, and check its log.".into();
        let findings = vec![PairingFinding { cause, cure, is_critical: false }];
        Self { is_current: false, is_restored: false, findings, is_alone: false, lost_edits: Vec::new() }
    }
}
