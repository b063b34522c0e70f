//! Tracks how much of a request body remains to be read.

use std::io;

use crate::http1::{
    chunks::{ChunkScanner, MalformedChunk},
    head::Framing,
};

/// The part of the current request's body that has not been consumed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Body {
    /// Number of bytes remaining.
    Length(u64),
    /// The body ends after the last chunk.
    Chunked(ChunkScanner),
}

impl From<Framing> for Body {
    fn from(framing: Framing) -> Self {
        match framing {
            Framing::Length(length) => Self::Length(length),
            Framing::Chunked => Self::Chunked(ChunkScanner::for_request()),
        }
    }
}

impl Body {
    /// Advances over bytes that are passed to pingora and returns how many of them belong to this body.
    pub(super) fn take(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Length(remaining) => {
                *remaining -= bytes.len() as u64;
                Ok(bytes.len())
            }
            Self::Chunked(chunks) => match chunks.scan(bytes) {
                Ok(None) => Ok(bytes.len()),
                Ok(Some(body_len)) => {
                    *self = Self::Length(0);
                    Ok(body_len)
                }
                Err(error) => Err(io::Error::new(io::ErrorKind::InvalidData, error)),
            },
        }
    }

    /// Advances over received bytes, which may include the next request, and returns whether the body ends within them.
    pub(super) fn ends_in(&mut self, bytes: &[u8]) -> Result<bool, MalformedChunk> {
        match self {
            Self::Length(remaining) => {
                *remaining = remaining.saturating_sub(bytes.len() as u64);
                Ok(*remaining == 0)
            }
            Self::Chunked(chunks) => Ok(chunks.scan(bytes)?.is_some()),
        }
    }
}
