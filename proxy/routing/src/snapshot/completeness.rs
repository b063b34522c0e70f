//! The file `<snapshot.path>.complete`, which shows that the snapshot has the pins of all recent rooms. It contains the
//! time of writing, in Unix milliseconds. Earlier releases ignore it. All functions block.
//!
//! Only the final snapshot of a proxy without a cluster qualifies. A periodic snapshot lacks the rooms that opened before
//! a crash, and a replica's snapshot lacks those that the other replicas have opened since it stopped.

use std::{fs, io, path::Path, time::Duration};

use common::atomic_file;
use router_core::time::Timestamp;

use super::file;

const SUFFIX: &str = "complete";
/// After a longer stop, pins have expired, or another program may have served the rooms.
const MAX_AGE: Duration = Duration::from_mins(5);

pub(super) fn mark(snapshot: &Path, now: Timestamp) -> io::Result<()> {
    file::replace(&file::with_suffix(snapshot, SUFFIX), now.0.to_string().as_bytes())
}

/// Returns whether the snapshot was marked recently. Removes the marker, because this process will open more rooms.
pub fn take_mark(snapshot: &Path, now: Timestamp) -> bool {
    let marker = file::with_suffix(snapshot, SUFFIX);
    let written = fs::read_to_string(&marker).ok().and_then(|text| text.trim().parse().ok());
    // The previous process's clock may have been slightly ahead. A time far in the future is not evidence of anything.
    let is_recent = written.is_some_and(|written| Duration::from_millis(now.0.abs_diff(written)) < MAX_AGE);

    // The removal must be durable, or the marker could return after a power failure.
    atomic_file::remove(&marker).is_ok() && is_recent
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::NOW;

    #[test]
    fn mark_is_valid_once_and_only_while_it_is_recent() {
        let directory = tempfile::tempdir().unwrap();
        let snapshot = directory.path().join("pins");

        mark(&snapshot, NOW).unwrap();
        assert!(take_mark(&snapshot, NOW));
        assert!(!take_mark(&snapshot, NOW));

        mark(&snapshot, NOW).unwrap();
        assert!(!take_mark(&snapshot, NOW + MAX_AGE));

        mark(&snapshot, NOW + MAX_AGE).unwrap();
        assert!(!take_mark(&snapshot, NOW));
    }
}
