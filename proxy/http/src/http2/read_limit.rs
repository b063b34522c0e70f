//! Divides a connection's response buffers among its streams.

use std::sync::Arc;

use proxy_base::stream::SCRATCH_SIZE;

/// Number of response bytes that the streams of a connection share.
const CONNECTION_BYTES: usize = 512 * 1024;
/// Smallest read, which fills one DATA frame.
const MIN_BYTES: usize = 16 * 1024;

/// Maximum size of one read from the server, which is also the most data that a response buffers at a time. Each stream
/// of a connection holds a clone, and the limit shrinks as the number of clones grows.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReadLimit(Arc<()>);

impl ReadLimit {
    pub(crate) fn get(&self) -> usize {
        (CONNECTION_BYTES / Arc::strong_count(&self.0)).clamp(MIN_BYTES, SCRATCH_SIZE)
    }
}
