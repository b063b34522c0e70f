//! Settings for machines outside the cluster.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// Access to Prosody from outside the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct OutsideSpec {}
