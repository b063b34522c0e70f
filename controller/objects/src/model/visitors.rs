//! Desired state of the visitor nodes.

use super::pod::PodModel;

/// Desired state of a shard's visitor nodes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct VisitorsModel {
    /// Pod settings.
    pub pod: PodModel,
    /// Number of nodes.
    pub nodes: i32,
    /// Number of participants after which newcomers to a conference become visitors.
    pub after: i32,
    /// Number of a conference's visitors on one node after which the next node is used.
    pub per_node: i32,
}

impl VisitorsModel {
    /// Returns the number of visitors that the nodes of one shard are sized for. This is also the capacity of one
    /// conference, because a conference never spans shards.
    pub fn capacity(&self) -> i64 {
        i64::from(self.nodes) * i64::from(self.per_node)
    }
}
