//! Desired state of the access from outside the cluster.

/// Desired state of the access to Prosody from outside the cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OutsideModel {}
