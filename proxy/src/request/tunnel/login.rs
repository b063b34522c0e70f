//! Counts the outcome of a client's XMPP login. The counts are reported but trigger no action, because any client can
//! influence them.

use std::sync::Arc;

use memchr::memmem;

use crate::metrics::{JoinOutcome, ShardMetrics};

/// Number of bytes from the shard after which the search for the login's outcome stops. The shard sends about 600 bytes
/// before the outcome.
const MAX_SCANNED_BYTES: usize = 4096;

/// A login whose outcome is still unknown.
#[derive(Debug)]
pub(super) struct PendingLogin {
    counters: Arc<ShardMetrics>,
    has_token: bool,
    scanned: usize,
}

impl PendingLogin {
    pub(super) fn new(counters: Arc<ShardMetrics>, has_token: bool) -> Self {
        Self { counters, has_token, scanned: 0 }
    }

    /// Scans bytes from the shard, and returns whether the login is over.
    pub(super) fn scan(&mut self, bytes: &[u8]) -> bool {
        let contains = |text: &[u8]| memmem::find(bytes, text).is_some();
        let has_succeeded = contains(b"<success ");
        let has_failed = contains(b"<failure ");

        // Count a failure only if the client has a token that has not expired. A correctly configured shard also
        // refuses missing tokens, expired tokens and wrong passwords.
        if has_succeeded {
            self.counters.joins.inc(JoinOutcome::Accepted);
        } else if has_failed && self.has_token && !contains(b"expired") {
            self.counters.joins.inc(JoinOutcome::TokenRefused);
        }

        self.scanned += bytes.len();
        has_succeeded || has_failed || self.scanned > MAX_SCANNED_BYTES
    }
}
