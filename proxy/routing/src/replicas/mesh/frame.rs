//! Framing within an encrypted message, which holds a sequence of `length (u24, big-endian) | lane (u8) | body`.
//!
//! A frame never spans two messages, so at most one incomplete message is buffered per peer.

use bytes::{Buf, Bytes};
use router_core::cluster::Lane;

/// Size of the frame header, in bytes.
pub(super) const HEADER_LEN: usize = 4;
/// Maximum body size on the urgent lane.
pub const MAX_URGENT_BYTES: usize = 60 * 1024;
/// Maximum body size on the bulk lane. An urgent frame waits behind at most one bulk frame.
pub const MAX_BULK_BYTES: usize = 32 * 1024;

const URGENT: u8 = 0;
const BULK: u8 = 1;

/// Framing violation by a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum FrameError {
    /// The message ends in the middle of a frame.
    #[error("truncated frame")]
    Short,
    /// The frame exceeds its lane's maximum size.
    #[error("a frame of {0} bytes is too long")]
    Long(usize),
    /// The lane byte is neither urgent nor bulk.
    #[error("unknown frame kind {0}")]
    Kind(u8),
}

/// Returns the maximum body size for a lane.
pub(super) const fn max_body_len(lane: Lane) -> usize {
    match lane {
        Lane::Urgent => MAX_URGENT_BYTES,
        Lane::Bulk => MAX_BULK_BYTES,
    }
}

/// Appends a frame. The body must not exceed [`max_body_len`].
pub(super) fn put(out: &mut Vec<u8>, lane: Lane, body: &[u8]) {
    debug_assert!(body.len() <= max_body_len(lane), "checked when it was queued");
    let [_, high, middle, low] = u32::try_from(body.len()).unwrap_or(u32::MAX).to_be_bytes();
    let kind = if lane == Lane::Urgent { URGENT } else { BULK };
    out.extend_from_slice(&[high, middle, low, kind]);
    out.extend_from_slice(body);
}

/// Splits a message into frames without copying. Iteration stops after the first error.
pub(super) fn split(mut message: Bytes) -> impl Iterator<Item = Result<(Lane, Bytes), FrameError>> {
    std::iter::from_fn(move || {
        if message.is_empty() {
            return None;
        }

        let frame = next(&mut message);
        if frame.is_err() {
            message.clear();
        }
        Some(frame)
    })
}

fn next(message: &mut Bytes) -> Result<(Lane, Bytes), FrameError> {
    if message.len() < HEADER_LEN {
        return Err(FrameError::Short);
    }

    let header = message.get_u32();
    let [_, high, middle, low] = (header >> 8).to_be_bytes();
    let length = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
    let lane = match header.to_be_bytes()[3] {
        URGENT => Lane::Urgent,
        BULK => Lane::Bulk,
        kind => return Err(FrameError::Kind(kind)),
    };

    if length > max_body_len(lane) {
        return Err(FrameError::Long(length));
    }
    if length > message.len() {
        return Err(FrameError::Short);
    }

    Ok((lane, message.split_to(length)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_up_to_max_size_are_accepted() {
        for lane in [Lane::Urgent, Lane::Bulk] {
            let mut message = Vec::new();
            put(&mut message, lane, &vec![0; max_body_len(lane)]);
            assert_eq!(split(message.clone().into()).next().unwrap().unwrap().1.len(), max_body_len(lane));
            let long = u32::try_from(max_body_len(lane)).unwrap() + 1;
            message[..3].copy_from_slice(&long.to_be_bytes()[1..]);
            message.push(0);
            assert_eq!(split(message.into()).next(), Some(Err(FrameError::Long(max_body_len(lane) + 1))));
        }
        assert_eq!(split(vec![0, 0, 0, 7].into()).next(), Some(Err(FrameError::Kind(7))));
    }
}
