//! Converts errors of the API server to responses.

use controller_rest::refusal::{Problem, Refusal};

use crate::apply;

impl From<apply::Error> for Refusal {
    fn from(error: apply::Error) -> Self {
        let apply::Error::Api { cause, .. } = &error else { return Self::Unavailable(error.to_string()) };

        match &**cause {
            kube::Error::Api(status) if status.is_not_found() => Self::NotFound(status.message.clone()),
            kube::Error::Api(status) if owners(status).is_some() => {
                let managers = owners(status).unwrap_or_default();
                Self::Owned(format!("{}. Change it there, or leave that field to {}.", status.message, managers))
            }
            kube::Error::Api(status) if status.is_conflict() => {
                Self::Unavailable("the object was modified concurrently; try again".to_owned())
            }
            kube::Error::Api(status) if status.is_invalid() || status.code == 400 => {
                Self::invalid(Problem::body("", status.message.clone(), None))
            }
            kube::Error::Api(status) if status.code == 429 || status.code >= 500 => {
                Self::Unavailable(status.message.clone())
            }
            kube::Error::Api(status) => Self::Failed(status.message.clone()),
            other => Self::Unavailable(other.to_string()),
        }
    }
}

/// Returns the field managers that a server-side apply conflicted with, separated by commas.
#[must_use]
pub fn owners(status: &kube::core::Status) -> Option<String> {
    let causes = status.details.as_ref().map(|details| details.causes.as_slice()).unwrap_or_default();
    let mut names: Vec<_> = causes
        .iter()
        .filter(|cause| cause.reason == "FieldManagerConflict")
        .map(|cause| cause.message.split('"').nth(1).unwrap_or("another field manager").to_owned())
        .collect();

    names.sort();
    names.dedup();
    (!names.is_empty()).then(|| names.join(", "))
}
