//! Persists [`Router::is_complete`](router_core::router::Router::is_complete). The empty file
//! `<snapshot.path>.incomplete` marks a snapshot that may lack recent rooms. Earlier releases ignore it.

use std::{fs, io, path::Path, time::Duration};

use super::file;

const SUFFIX: &str = "incomplete";
/// Maximum age of a snapshot that counts as complete. An older one may lack many rooms that other replicas have placed
/// since it was written.
const MAX_AGE: Duration = Duration::from_mins(5);

/// Creates the marker. This function blocks.
pub(super) fn mark_incomplete(snapshot: &Path) -> io::Result<()> {
    file::replace(&file::with_suffix(snapshot, SUFFIX), &[])
}

/// Removes the marker, if it exists. This function blocks.
pub(super) fn mark_complete(snapshot: &Path) -> io::Result<()> {
    match fs::remove_file(file::with_suffix(snapshot, SUFFIX)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Returns whether a snapshot of this age has all recent rooms. This function blocks.
pub(super) fn is_complete(snapshot: &Path, age: Duration) -> bool {
    age < MAX_AGE && matches!(file::with_suffix(snapshot, SUFFIX).try_exists(), Ok(false))
}
