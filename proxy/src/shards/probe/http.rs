//! The HTTP health check: one GET request, of whose response only the status is evaluated.

use futures_util::FutureExt;
use router_core::shard::ShardName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::ProbeError;
use crate::{
    config::HttpProbe,
    framing::{chunks::ChunkScanner, response_body::ResponseBody},
    shards::connect::{Connector, ShardStream},
};

/// Maximum size of a response head.
const MAX_HEAD: usize = 16 * 1_024;
/// Maximum number of response headers.
const MAX_HEADERS: usize = 128;
const READ_BYTES: usize = 2_048;
/// Maximum size of a body that is read so that the connection can be reused.
const MAX_BODY: usize = 128 * 1_024;

/// The parts of a response that health checks evaluate.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ResponseHead {
    pub(super) status: u16,
    pub(super) location: Option<String>,
    body: ResponseBody,
}

impl ResponseHead {
    fn new(status: u16, headers: &[httparse::Header<'_>]) -> Self {
        let header = |name: &str| {
            let header = headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
            Some(String::from_utf8_lossy(header.value))
        };

        let body = if matches!(status, 204 | 304) {
            ResponseBody::Length(0)
        } else if header("transfer-encoding").is_some() {
            ResponseBody::Chunked(ChunkScanner::for_response())
        } else {
            let length = header("content-length").and_then(|digits| digits.parse().ok());
            length.map_or(ResponseBody::UntilClose, ResponseBody::Length)
        };

        Self { status, location: header("location").map(String::from), body }
    }

    pub(super) fn is_expected(&self, probe: &HttpProbe) -> bool {
        probe.expect.iter().any(|&(from, to)| (from..=to).contains(&self.status))
    }
}

/// An HTTP connection that carries one request at a time. The caller must apply timeouts.
pub(super) struct Connection {
    stream: ShardStream,
    head: HeadParser,
    /// The unread part of the last response.
    body: ResponseBody,
}

impl Connection {
    pub(super) fn new(stream: ShardStream) -> Self {
        Self { stream, head: HeadParser::default(), body: ResponseBody::UntilClose }
    }

    /// Sends the check's request, and returns the response status if it is an expected one.
    pub(super) async fn check(
        &mut self,
        probe: &HttpProbe,
        shard: &ShardName,
        connector: &Connector,
    ) -> Result<u16, ProbeError> {
        let host = probe.host.as_deref().unwrap_or(shard.as_str());
        let head = self.get(&probe.path, host, &connector.authorization_line()).await?;
        if head.is_expected(probe) { Ok(head.status) } else { Err(ProbeError::Status(head.status)) }
    }

    /// Sends a GET request with additional header lines, and reads the response head.
    pub(super) async fn get(&mut self, path: &str, host: &str, headers: &str) -> Result<ResponseHead, ProbeError> {
        let request =
            format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: roompin-probe\r\nAccept: */*\r\n{headers}\r\n");
        self.stream.write_all(request.as_bytes()).await.map_err(ProbeError::Io)?;
        self.stream.flush().await.map_err(ProbeError::Io)?;

        self.response().await
    }

    /// Reads the response head. This method is cancel safe.
    pub(super) async fn response(&mut self) -> Result<ResponseHead, ProbeError> {
        let mut chunk = [0; READ_BYTES];
        loop {
            let read = self.stream.read(&mut chunk).await.map_err(ProbeError::Io)?;
            if read == 0 {
                return Err(ProbeError::Closed);
            }

            if let Some(response) = self.head.feed(&chunk[..read])? {
                self.body = response.body;
                return Ok(response);
            }
        }
    }

    /// Discards the body of the last response without waiting. Returns whether exactly that body has arrived, and the
    /// connection is still open.
    pub(super) fn is_reusable(&mut self) -> bool {
        let rest = std::mem::take(&mut self.head).bytes;
        if self.body.take(&rest) != Ok(rest.len()) {
            return false;
        }

        let mut chunk = [0; READ_BYTES];
        for _ in 0..MAX_BODY / READ_BYTES {
            match self.stream.read(&mut chunk).now_or_never() {
                None => return self.body.is_complete(),
                Some(Ok(read @ 1..)) if self.body.take(&chunk[..read]) == Ok(read) => {}
                Some(_) => return false,
            }
        }
        false
    }
}

/// Returns the status of a path that a shard's web server forwards to Prosody. The caller must apply a timeout.
pub(crate) async fn bosh_status(
    stream: ShardStream,
    shard: &ShardName,
    connector: &Connector,
) -> Result<u16, ProbeError> {
    let mut connection = Connection::new(stream);
    Ok(connection.get(&connector.bosh_path(), shard.as_str(), &connector.authorization_line()).await?.status)
}

/// Incremental parser for a response head.
#[derive(Default)]
pub(super) struct HeadParser {
    /// The bytes received so far or, once the head is complete, the start of the body.
    bytes: Vec<u8>,
    /// Number of bytes already searched for the end of a blank line.
    searched: usize,
}

impl HeadParser {
    /// Appends bytes, and returns the head of the final response once it is complete.
    pub(super) fn feed(&mut self, mut more: &[u8]) -> Result<Option<ResponseHead>, ProbeError> {
        // Skip leading blank lines here, because the parser would rescan them on every call.
        while let (true, [b'\r' | b'\n', rest @ ..]) = (self.bytes.is_empty(), more) {
            more = rest;
        }

        let room = MAX_HEAD - self.bytes.len();
        self.bytes.extend_from_slice(&more[..more.len().min(room)]);

        // Parse only after a blank line, so that a response that arrives byte by byte is not reparsed for each byte.
        while let Some(end) = self.blank_line() {
            let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
            let mut response = httparse::Response::new(&mut headers);
            match response.parse(&self.bytes[..end]).map_err(ProbeError::NotHttp)? {
                httparse::Status::Complete(length) => match response.code {
                    // Interim responses (100, 103) are followed by another response; 101 is final.
                    Some(code) if (100..200).contains(&code) && code != 101 => {
                        self.bytes.drain(..length);
                        self.searched = 0;
                    }
                    Some(status) => {
                        let head = ResponseHead::new(status, response.headers);
                        self.bytes.drain(..length);
                        return Ok(Some(head));
                    }
                    None => return Err(ProbeError::NotHttp(httparse::Error::Status)),
                },
                httparse::Status::Partial => self.searched = end,
            }
        }

        if self.bytes.len() == MAX_HEAD { Err(ProbeError::TooLong(MAX_HEAD)) } else { Ok(None) }
    }

    /// Returns the index after the first blank line that ends beyond `searched`.
    fn blank_line(&mut self) -> Option<usize> {
        for end in self.searched + 1..=self.bytes.len() {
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

    fn all_at_once(bytes: &[u8]) -> Result<Option<u16>, ProbeError> {
        Ok(HeadParser::default().feed(bytes)?.map(|response| response.status))
    }

    #[test]
    fn status_is_parsed_regardless_of_chunking() {
        let response = b"HTTP/1.1 503 Service Unavailable\r\nServer: nginx\r\n\r\nbody";
        assert_eq!(all_at_once(response).unwrap(), Some(503));
        let mut head = HeadParser::default();
        let statuses: Vec<_> = response.iter().filter_map(|byte| head.feed(&[*byte]).unwrap()).collect();
        assert_eq!(statuses.first(), Some(&ResponseHead::new(503, &[])));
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
