//! Finds the end and the content of an HTTP/1 body.

use bytes::BytesMut;

use super::chunks::{ChunkScanner, MalformedChunk};

/// The remaining part of a body that is being received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemainingBody {
    /// Number of bytes remaining.
    Length(u64),
    /// The body ends after the last chunk.
    Chunked(ChunkScanner),
    /// The body ends when the server closes the connection.
    UntilClose,
}

impl RemainingBody {
    pub fn is_complete(self) -> bool {
        self == Self::Length(0)
    }

    /// Advances over received bytes and returns how many of them belong to this body.
    pub fn take(&mut self, bytes: &[u8]) -> Result<usize, MalformedChunk> {
        match self {
            Self::UntilClose => Ok(bytes.len()),
            Self::Length(remaining) => {
                let body_len = usize::try_from(*remaining).unwrap_or(usize::MAX).min(bytes.len());
                *remaining -= body_len as u64;
                Ok(body_len)
            }
            Self::Chunked(chunks) => match chunks.scan(bytes)? {
                None => Ok(bytes.len()),
                Some(body_len) => {
                    *self = Self::Length(0);
                    Ok(body_len)
                }
            },
        }
    }

    /// Like [`Self::take`], and reduces `bytes` to the content of the body, without chunk framing and trailers.
    pub fn decode(&mut self, bytes: &mut BytesMut) -> Result<usize, MalformedChunk> {
        if !matches!(self, Self::Chunked(_)) {
            let body_len = self.take(bytes)?;
            bytes.truncate(body_len);
            return Ok(body_len);
        }

        let encoded = std::mem::replace(bytes, BytesMut::with_capacity(bytes.len()));
        self.decode_into(&encoded, bytes)
    }

    /// Like [`Self::take`], and appends the content of the body to `content`.
    pub fn decode_into(&mut self, bytes: &[u8], content: &mut BytesMut) -> Result<usize, MalformedChunk> {
        let Self::Chunked(chunks) = self else {
            return self.take(bytes).inspect(|body_len| content.extend_from_slice(&bytes[..*body_len]));
        };

        let end = chunks.scan_data(bytes, |range| content.extend_from_slice(&bytes[range]))?;
        if end.is_some() {
            *self = Self::Length(0);
        }
        Ok(end.unwrap_or(bytes.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunked_body_is_decoded_however_it_is_split() {
        let encoded = b"5;a=b\r\nhello\r\n3\r\n\r\n0\r\n0\r\nX-Trailer: t\r\n\r\n";
        for size in 1..=encoded.len() {
            let (mut body, mut content) = (RemainingBody::Chunked(ChunkScanner::for_request()), Vec::new());
            for part in encoded.chunks(size) {
                let mut bytes = BytesMut::from(part);
                assert_eq!(body.decode(&mut bytes), Ok(part.len()));
                content.extend(bytes);
            }
            assert!(body.is_complete());
            assert_eq!(content, b"hello\r\n0");
        }
    }
}
