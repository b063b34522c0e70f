//! The overlay for pod templates.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// A partial pod template.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct PodOverlay {}
