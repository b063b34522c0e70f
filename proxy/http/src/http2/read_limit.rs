//! Divides a connection's response buffers among its streams.

use std::sync::Arc;

use proxy_base::stream::SCRATCH_SIZE;

/// Number of response bytes that the streams of a connection share.
const CONNECTION_BYTES: usize = 512 * 1024;
/// Smallest read, which fills one DATA frame.
const MIN_BYTES: usize = 16 * 1024;

/// Maximum size of one read from the shard, which is also the most data that a response buffers at a time. The default
/// value is for HTTP/1, where a response does not share its connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReadLimit(Option<Arc<()>>);

impl ReadLimit {
    /// Creates the limit for an HTTP/2 connection. Each stream holds a clone, and the limit shrinks as the number of
    /// clones grows.
    pub(crate) fn shared() -> Self {
        Self(Some(Arc::default()))
    }

    pub(crate) fn get(&self) -> usize {
        (CONNECTION_BYTES / self.0.as_ref().map_or(1, Arc::strong_count)).clamp(MIN_BYTES, SCRATCH_SIZE)
    }
}
