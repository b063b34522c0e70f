//! Lets a reconcile continue after the API server rejects some of its writes.

use super::Error;

/// Stores the first rejection by the API server, so that one rejected object blocks neither the other objects nor later
/// steps. The rejection is returned after all steps have run.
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

    /// Returns the first rejection.
    #[must_use]
    pub(crate) fn first(&self) -> Option<&Error> {
        self.0.as_ref()
    }

    /// Returns the overall result, after all steps have run.
    ///
    /// # Errors
    /// Returns the first rejection, if there was one.
    pub(crate) fn end(self) -> Result<(), Error> {
        self.0.map_or(Ok(()), Err)
    }
}
