//! Finds and parses the head of an HTTP/1 request.

use std::mem::MaybeUninit;

use crate::info::{HeadError, MAX_HEADERS, RequestInfo, Version};

/// Number of bytes to drop before a request line: the empty lines that old clients send after a body (RFC 9112 §2.2).
pub(crate) fn leading_empty_lines(bytes: &[u8]) -> usize {
    2 * bytes.as_chunks().0.iter().take_while(|pair| *pair == b"\r\n").count()
}

/// Returns the length of the head in `bytes`, or `None` if it is incomplete. An earlier call already scanned the first
/// `scanned` bytes.
///
/// # Errors
/// Fails as soon as a line ends in anything but CR LF, so that the caller does not wait for a terminator that will
/// never arrive.
pub(crate) fn find_end(bytes: &[u8], scanned: usize) -> Result<Option<usize>, HeadError> {
    // Rescan the last bytes, because a line ending may be split across two reads.
    let from = scanned.saturating_sub(3);
    for at in memchr::memchr3_iter(b'\r', b'\n', 0, &bytes[from..]).map(|at| from + at) {
        let is_valid = match bytes[at] {
            b'\n' => at > 0 && bytes[at - 1] == b'\r',
            b'\r' => bytes.get(at + 1).is_none_or(|&next| next == b'\n'),
            _ => false,
        };
        if !is_valid {
            return Err(HeadError::LineEnding);
        }

        if bytes[at] == b'\n' && bytes[..=at].ends_with(b"\r\n\r\n") {
            return Ok(Some(at + 1));
        }
    }

    Ok(None)
}

/// Parses and validates a complete head. `bytes` must end with the head's blank line.
///
/// # Errors
/// Fails if the head is malformed or ambiguous.
pub(crate) fn parse(bytes: &[u8]) -> Result<RequestInfo<'_>, HeadError> {
    if bytes.starts_with(b"\r") {
        // httparse would skip a leading empty line, but other code assumes that the request line comes first.
        return Err(HeadError::Syntax);
    }

    let mut fields = [const { MaybeUninit::uninit() }; MAX_HEADERS];
    let mut request = httparse::Request::new(&mut []);
    match request.parse_with_uninit_headers(bytes, &mut fields) {
        Ok(httparse::Status::Complete(len)) if len == bytes.len() => {}
        Err(httparse::Error::TooManyHeaders) => return Err(HeadError::TooManyHeaders),
        Err(httparse::Error::Version) if has_http_version(bytes) => return Err(HeadError::Version),
        Ok(_) | Err(_) => return Err(HeadError::Syntax),
    }

    let (Some(method), Some(target), Some(version)) = (request.method, request.path, request.version) else {
        return Err(HeadError::Syntax);
    };
    let fields = request.headers.iter().map(|field| (field.name.as_bytes(), field.value)).collect();
    RequestInfo::new(method, target, if version == 1 { Version::Http11 } else { Version::Http10 }, fields)
}

/// Returns whether the third token of the request line starts with `HTTP/`.
fn has_http_version(head: &[u8]) -> bool {
    head.splitn(3, |&byte| byte == b' ').nth(2).is_some_and(|rest| rest.starts_with(b"HTTP/"))
}

#[cfg(test)]
mod tests;
