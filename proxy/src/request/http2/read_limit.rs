//! Divides a connection's response buffers among its streams.

use std::sync::Arc;

use crate::stream::SCRATCH_SIZE;

/// Number of response bytes that the streams of a connection share.
const CONNECTION_BYTES: usize = 512 * 1024;
/// Smallest read, which fills one DATA frame.
const MIN_BYTES: usize = 16 * 1024;

/// Maximum size of a read from the shard. A response holds one such part at a time. The default is for a response that
/// has a connection to itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReadLimit(Option<Arc<()>>);

impl ReadLimit {
    /// Creates the limit of a connection. Each stream holds a clone.
    pub(crate) fn shared() -> Self {
        Self(Some(Arc::default()))
    }

    pub(crate) fn get(&self) -> usize {
        (CONNECTION_BYTES / self.0.as_ref().map_or(1, Arc::strong_count)).clamp(MIN_BYTES, SCRATCH_SIZE)
    }
}
