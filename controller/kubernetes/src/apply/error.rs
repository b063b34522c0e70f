//! The error of a request to the API server, and its classification.

use kube::core::Status;

use crate::{kube_client::describe, lease::Refused};

/// A failed request to the API server.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server returned an error, or the connection failed.
    #[error("{what}: {}", describe(&**.cause))]
    Api {
        /// The operation that failed.
        what: String,
        /// The error from the client. It is not a `source`, because the message already describes it.
        cause: Box<kube::Error>,
    },
    /// A write timed out, or was not sent because this replica is not the leader.
    #[error("{what}: {source}")]
    Refused {
        /// The operation that failed.
        what: String,
        /// The cause of the failure.
        #[source]
        source: Refused,
    },
    /// A read timed out.
    #[error("{0}: request timed out")]
    Slow(String),
    /// An object was not created, because another application's object has its name.
    #[error("{0}: another application's object has this name; remove that object or rename this resource")]
    Foreign(String),
}

impl Error {
    /// Returns whether the object was modified after it was read. The caller should read it again and retry.
    #[must_use]
    pub fn is_conflict(&self) -> bool {
        self.answer().is_some_and(Status::is_conflict)
    }

    /// Returns whether the object does not exist.
    #[must_use]
    pub(crate) fn is_not_found(&self) -> bool {
        self.answer().is_some_and(Status::is_not_found)
    }

    /// Returns whether an object with this name already exists.
    #[must_use]
    pub fn is_already_exists(&self) -> bool {
        self.answer().is_some_and(Status::is_already_exists)
    }

    /// Returns whether the object was deleted, replaced or modified after it was read. The next reconcile reads the
    /// object's current state.
    #[must_use]
    pub(crate) fn is_gone(&self) -> bool {
        self.is_not_found() || self.is_conflict()
    }

    /// Returns the API server's error response, if there was one.
    #[must_use]
    pub fn answer(&self) -> Option<&Status> {
        match self {
            Self::Api { cause, .. } => match &**cause {
                kube::Error::Api(status) => Some(status),
                _ => None,
            },
            _ => None,
        }
    }

    /// Returns the operation and the API server's message if the rejection will persist until an operator intervenes.
    /// Examples are an exceeded quota, an admission webhook, a missing permission and an unknown field.
    #[must_use]
    pub fn refusal(&self) -> Option<String> {
        if matches!(self, Self::Foreign(_)) {
            return Some(self.to_string());
        }

        let (Self::Api { what, .. }, status) = (self, self.answer()?) else { return None };
        let lasting = matches!(status.code, 400 | 403 | 404 | 413 | 422 | 500);
        lasting.then(|| format!("{what}: {}", status.message.trim_end_matches('.')))
    }

    /// If the error is a rejection that persists until an operator intervenes, returns text that completes the phrase
    /// "waiting for" in a status. The API server's message is left out, because it may differ for each request, which
    /// would cause endless status updates.
    pub(crate) fn obstacle(&self) -> Option<String> {
        self.refusal().map(|refusal| match self {
            Self::Foreign(_) => format!("a free name to {refusal}"),
            _ => format!("the API server, which refuses to {} (see events)", self.what()),
        })
    }

    /// Returns whether the request was rejected because the namespace is terminating.
    #[must_use]
    pub(crate) fn is_namespace_ending(&self) -> bool {
        let details = self.answer().and_then(|status| status.details.as_ref());
        details.is_some_and(|details| details.causes.iter().any(|cause| cause.reason == "NamespaceTerminating"))
    }

    /// Returns the operation that failed.
    #[must_use]
    pub fn what(&self) -> &str {
        match self {
            Self::Api { what, .. } | Self::Refused { what, .. } | Self::Slow(what) | Self::Foreign(what) => what,
        }
    }

    /// Returns whether the request was skipped because this replica lost leadership, which is not a fault.
    #[must_use]
    pub(crate) fn is_lost(&self) -> bool {
        matches!(self, Self::Refused { source: Refused::NotLeading(_), .. })
    }

    /// Returns the metric label value for this error.
    #[must_use]
    pub fn label(&self) -> &'static str {
        match self {
            Self::Api { .. } => match self.answer() {
                Some(status) if status.is_conflict() => "conflict",
                Some(status) if status.is_forbidden() => "forbidden",
                Some(status) if status.is_invalid() => "invalid",
                Some(_) => "refused",
                None => "transport",
            },
            Self::Refused { source: Refused::NotLeading(_), .. } => "not_leading",
            Self::Refused { .. } | Self::Slow(_) => "timeout",
            Self::Foreign(_) => "foreign",
        }
    }
}

/// Stores the first rejection by the API server, so that one rejected write does not block the others.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Option<Error>);

impl Refusals {
    /// Returns `Some` if the request succeeded. If the API server rejected it, stores the error and returns `None`.
    ///
    /// # Errors
    /// Returns all other errors, such as a timeout, lost leadership or a conflict. These abort the reconcile.
    pub(crate) fn keep<T>(&mut self, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Ok(done) => Ok(Some(done)),
            Err(error) if error.refusal().is_some() && !error.is_namespace_ending() => {
                self.0.get_or_insert(error);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the first rejection, if there was one.
    pub(crate) fn end(self) -> Result<(), Error> {
        self.0.map_or(Ok(()), Err)
    }
}
