//! Parses the head of a response.

use proxy_base::framing::{body::RemainingBody, chunks::ChunkScanner};

use super::HttpError;

/// Maximum size of a response head.
const MAX_HEAD: usize = 16 * 1_024;
/// Maximum number of response headers.
const MAX_HEADERS: usize = 128;

#[derive(Debug, PartialEq, Eq)]
pub struct ResponseHead {
    pub status: u16,
    is_http_1_0: bool,
    headers: Vec<(String, String)>,
}

impl ResponseHead {
    fn new(status: u16, response: &httparse::Response<'_, '_>) -> Self {
        let headers = response.headers.iter().map(|it| (it.name.into(), String::from_utf8_lossy(it.value).into()));
        Self { status, is_http_1_0: response.version == Some(0), headers: headers.collect() }
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    pub(super) fn keeps_alive(&self) -> bool {
        let mut options = self.header("connection").unwrap_or_default().split(',');
        !self.is_http_1_0 && !options.any(|option| option.trim().eq_ignore_ascii_case("close"))
    }

    pub(super) fn body(&self) -> RemainingBody {
        if matches!(self.status, 204 | 304) {
            RemainingBody::Length(0)
        } else if self.header("transfer-encoding").is_some() {
            RemainingBody::Chunked(ChunkScanner::for_response())
        } else {
            let length = self.header("content-length").and_then(|digits| digits.parse().ok());
            length.map_or(RemainingBody::UntilClose, RemainingBody::Length)
        }
    }
}

/// Incremental parser for a response head.
#[derive(Default)]
pub(super) struct HeadParser {
    /// The bytes received so far or, once the head is complete, the start of the body.
    pub(super) bytes: Vec<u8>,
    /// Number of bytes already searched for the end of a blank line.
    searched: usize,
}

impl HeadParser {
    /// Appends bytes, and returns the head of the final response once it is complete.
    pub(super) fn feed(&mut self, mut more: &[u8]) -> Result<Option<ResponseHead>, HttpError> {
        // Skip leading blank lines here, because the parser would rescan them on every call.
        while let (true, [b'\r' | b'\n', rest @ ..]) = (self.bytes.is_empty(), more) {
            more = rest;
        }

        self.bytes.extend_from_slice(more);

        // Parse only after a blank line, so that a response that arrives byte by byte is not reparsed for each byte.
        while let Some(end) = self.blank_line() {
            let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
            let mut response = httparse::Response::new(&mut headers);
            match response.parse(&self.bytes[..end]).map_err(HttpError::NotHttp)? {
                httparse::Status::Complete(length) => match response.code {
                    // Interim responses (100, 103) are followed by another response; 101 is final.
                    Some(code) if (100..200).contains(&code) && code != 101 => {
                        self.bytes.drain(..length);
                        self.searched = 0;
                    }
                    Some(status) => {
                        let head = ResponseHead::new(status, &response);
                        self.bytes.drain(..length);
                        return Ok(Some(head));
                    }
                    None => return Err(HttpError::NotHttp(httparse::Error::Status)),
                },
                httparse::Status::Partial => self.searched = end,
            }
        }

        if self.bytes.len() >= MAX_HEAD { Err(HttpError::TooLong(MAX_HEAD)) } else { Ok(None) }
    }

    /// Returns the index after the first blank line that ends beyond `searched`.
    fn blank_line(&mut self) -> Option<usize> {
        for end in self.searched + 1..=self.bytes.len().min(MAX_HEAD) {
            let before = &self.bytes[..end];
            if before.ends_with(b"\n\r\n") || before.ends_with(b"\n\n") {
                return Some(end);
            }
        }
        self.searched = self.bytes.len();
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_at_once(bytes: &[u8]) -> Result<Option<u16>, HttpError> {
        Ok(HeadParser::default().feed(bytes)?.map(|response| response.status))
    }

    #[test]
    fn status_is_parsed_regardless_of_chunking() {
        let response = b"HTTP/1.1 503 Service Unavailable\r\nServer: nginx\r\n\r\nbody";
        assert_eq!(all_at_once(response).unwrap(), Some(503));
        let mut head = HeadParser::default();
        let statuses: Vec<_> = response.iter().filter_map(|byte| head.feed(&[*byte]).unwrap()).collect();
        assert_eq!((statuses[0].status, statuses[0].header("server")), (503, Some("nginx")));
    }

    #[test]
    fn interim_responses_are_skipped() {
        let response =
            b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 204 No\r\n\r\n";
        assert_eq!(all_at_once(response).unwrap(), Some(204));
        assert_eq!(all_at_once(b"HTTP/1.1 101 Switching\r\n\r\n").unwrap(), Some(101));
    }

    #[test]
    fn leading_blank_lines_are_skipped() {
        assert_eq!(all_at_once(b"\r\n\n\r\nHTTP/1.0 200 OK\n\n").unwrap(), Some(200));
    }
}
