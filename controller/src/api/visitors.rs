//! Settings for visitors.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// Settings of the visitor nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct VisitorsSpec {}
