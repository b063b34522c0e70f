//! Desired state of the visitor nodes.

/// Desired state of the visitor nodes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct VisitorsModel {}
