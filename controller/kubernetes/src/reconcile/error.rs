//! The error type of all reconcilers.

use crate::{apply, observe::placement::exceeds_quota};

/// Error that ends a reconcile.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A request to the API server failed.
    #[error(transparent)]
    Apply(#[from] apply::Error),
    /// A command could not be sent to a pod, or the pod did not accept it.
    #[error("failed to send a command to {pod}: {why}")]
    PodCommand {
        /// Name of the pod.
        pod: String,
        /// Cause of the failure.
        why: String,
    },
    /// The resource does not match the schema that this controller expects.
    #[error("failed to parse the resource: {0}")]
    Malformed(String),
    /// The reconcile panicked or exceeded its timeout.
    #[error("reconcile was aborted: {0}")]
    Aborted(String),
}

impl Error {
    /// Returns whether the error is part of normal operation: a concurrent write, or a full quota.
    #[must_use]
    pub fn is_expected(&self) -> bool {
        let Self::Apply(error) = self else { return false };
        error.is_conflict() || error.refusal().is_some_and(|text| exceeds_quota(&text))
    }

    /// Returns the metric label value for this error.
    #[must_use]
    pub fn label(&self) -> &'static str {
        match self {
            Self::Apply(error) => error.label(),
            Self::PodCommand { .. } => "untold",
            Self::Malformed(_) => "malformed",
            Self::Aborted(_) => "aborted",
        }
    }
}
