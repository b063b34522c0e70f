//! Prepares response heads for the client, with the same result as the fast path.

use http::{HeaderName, HeaderValue, Version, header};
use pingora::{Result, http::ResponseHeader, proxy::Session};

use crate::{
    forward::response::{MAX_HEAD, ResponseError},
    http1::{client::ClientStream, response::LocalResponse},
};

/// Rejects a response that pingora accepts, but that not every client could receive.
pub(super) fn validate(head: &ResponseHeader) -> Result<(), ResponseError> {
    if head.status == 101 {
        return Err(ResponseError::Switch(101));
    }

    let mut codings = head.headers.get_all(header::TRANSFER_ENCODING).iter();
    let has_invalid_coding = codings.next().is_some_and(|coding| !coding.as_bytes().eq_ignore_ascii_case(b"chunked"))
        || codings.next().is_some();
    let is_list = |length: &HeaderValue| length.as_bytes().contains(&b',');
    if has_invalid_coding || head.headers.get_all(header::CONTENT_LENGTH).iter().any(is_list) {
        return Err(ResponseError::Framing);
    }

    let size: usize = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum();
    if size > MAX_HEAD { Err(ResponseError::TooLarge) } else { Ok(()) }
}

/// Removes the hop-by-hop headers of a final response, and applies the `configured` headers. Pingora then sets
/// `Connection` and `Date`.
pub(super) fn prepare(
    session: &mut Session,
    head: &mut ResponseHeader,
    configured: &[(HeaderName, HeaderValue)],
) -> Result<()> {
    head.set_version(Version::HTTP_11);
    for name in ["keep-alive", "proxy-connection", "upgrade"] {
        head.remove_header(name);
    }

    // Reduce repeated `Content-Length` headers to one. Pingora has checked that their values are equal.
    if let Some(length) = head.headers.get_all(header::CONTENT_LENGTH).iter().nth(1).cloned() {
        head.insert_header(header::CONTENT_LENGTH, length)?;
    }

    let is_http_10 = session.req_header().version == Version::HTTP_10;
    // HTTP/1.0 has no chunked encoding (RFC 9112 §6.1), so closing the connection ends the body.
    if is_http_10 && head.remove_header(&header::TRANSFER_ENCODING).is_some() {
        session.set_keepalive(None);
    }

    for (name, value) in configured {
        if value.is_empty() {
            head.remove_header(name);
        } else {
            head.insert_header(name.clone(), value)?;
        }
    }

    Ok(())
}

/// Sends an error response from a hook. The connection closes afterwards.
pub(super) async fn respond(
    session: &mut Session,
    response: &LocalResponse,
    configured: &[(HeaderName, HeaderValue)],
) -> Result<()> {
    let mut head = ResponseHeader::build(response.status, None)?;
    for (name, value) in &response.headers {
        head.insert_header(*name, value)?;
    }
    head.insert_header(header::CONTENT_LENGTH, response.body.len())?;

    session.set_keepalive(None);
    prepare(session, &mut head, &response.applicable(configured))?;

    let body = response.body_for(session.req_header().method.as_str().as_bytes());
    session.write_response_header(Box::new(head), false).await?;
    session.write_response_body(Some(body), true).await
}

/// Resets the client connection to signal a failure in the middle of a close-delimited response, as sent to HTTP/1.0
/// clients. HTTP/1.1 clients need no reset, because they notice the missing last chunk. A stalled client is reset in
/// order to free its socket buffer.
pub(super) fn reset_if_needed(session: &Session, is_stalled: bool) {
    let framing = [header::CONTENT_LENGTH, header::TRANSFER_ENCODING];
    if let Some(response) = session.response_written()
        && !response.status.is_informational()
        && (is_stalled || !framing.iter().any(|name| response.headers.contains_key(name)))
        && let Some(client) = session.stream().and_then(|stream| stream.as_any().downcast_ref::<ClientStream>())
    {
        client.reset_on_drop();
    }
}
