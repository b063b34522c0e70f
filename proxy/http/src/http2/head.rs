//! Translates message heads between HTTP/2 and HTTP/1.1.

use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, header, request as message};

use crate::http1::{
    head::{self, Head, HeadError},
    upstream_head::write_header,
};

/// Initial capacity for a request head, which is enough for a typical browser request.
const REQUEST_CAPACITY: usize = 1024;

/// Initial number of entries in the header map of a response.
const RESPONSE_HEADERS: usize = 12;

/// Translates a request head to HTTP/1.1 and validates the result. `has_body` is false if the stream ended with the
/// head. A body of unknown length gets chunked encoding.
///
/// Header injection is impossible, because the types of the `http` crate cannot hold CR, LF or NUL, and a method or a
/// target cannot hold a space. `h2` has rejected connection-specific headers, and it resets a stream whose data does
/// not match `Content-Length`.
///
/// # Errors
/// Fails if the head is malformed or ambiguous.
pub(crate) fn request(parts: &message::Parts, has_body: bool) -> Result<(Head, Vec<u8>), HeadError> {
    if parts.method == Method::CONNECT {
        return Err(HeadError::Connect);
    }
    let target = parts.uri.path_and_query().ok_or(HeadError::Target)?.as_str();

    let mut bytes = Vec::with_capacity(REQUEST_CAPACITY);
    for part in [parts.method.as_str(), " ", target, " HTTP/1.1\r\n"] {
        bytes.extend_from_slice(part.as_bytes());
    }
    write_header(&mut bytes, "Host", host(parts)?);

    let mut has_cookies = false;
    let mut has_length = false;
    for (name, value) in &parts.headers {
        has_length |= name == header::CONTENT_LENGTH;
        if name == header::COOKIE {
            has_cookies = true;
        } else if name != header::HOST {
            write_header(&mut bytes, name.as_str(), value.as_bytes());
        }
    }

    if has_cookies {
        // HTTP/2 clients may send several `Cookie` headers, but HTTP/1.1 allows only one (RFC 9113 §8.2.3).
        let cookies: Vec<_> = parts.headers.get_all(header::COOKIE).iter().map(HeaderValue::as_bytes).collect();
        write_header(&mut bytes, "cookie", &cookies.join(&b"; "[..]));
    }

    if !has_length && has_body {
        write_header(&mut bytes, "transfer-encoding", b"chunked");
    } else if !has_length && matches!(parts.method, Method::POST | Method::PUT | Method::PATCH) {
        // Some servers reject these methods without a length (RFC 9110 §8.6).
        write_header(&mut bytes, "content-length", b"0");
    }

    bytes.extend_from_slice(b"\r\n");
    Ok((head::parse(&bytes)?, bytes))
}

/// Returns the request's host. `:authority` and `Host` must agree, and must not name a user (RFC 9113 §8.3.1).
fn host(parts: &message::Parts) -> Result<&[u8], HeadError> {
    let authority = parts.uri.authority().map(|authority| authority.as_str().as_bytes());
    let mut headers = parts.headers.get_all(header::HOST).iter().map(HeaderValue::as_bytes);
    let host = match (authority, headers.next(), headers.next()) {
        (None, None, _) | (_, _, Some(_)) => return Err(HeadError::Host),
        (Some(authority), Some(host), _) if !host.eq_ignore_ascii_case(authority) => {
            return Err(HeadError::AmbiguousTarget);
        }
        (Some(host), ..) | (_, Some(host), _) => host,
    };

    if host.is_empty() || host.contains(&b'@') { Err(HeadError::InvalidHost) } else { Ok(host) }
}

/// Translates an HTTP/1.1 response head that the proxy has serialised. Returns `None` if HTTP/2 cannot represent it.
pub(super) fn response(status: u16, head: &[u8]) -> Option<Response<()>> {
    let mut headers = HeaderMap::with_capacity(RESPONSE_HEADERS);
    let mut line_ends = memchr::memchr_iter(b'\n', head);
    let mut start = line_ends.next()? + 1;
    for end in line_ends {
        let line = head[start..end].trim_ascii_end();
        start = end + 1;
        let Some(colon) = line.iter().position(|&byte| byte == b':') else { break };
        let name = HeaderName::from_bytes(&line[..colon]).ok()?;

        // Clients treat a response with one of these headers as malformed (RFC 9113 §8.2.2, RFC 9110 §8.6).
        let is_forbidden = matches!(name, header::CONNECTION | header::TRANSFER_ENCODING | header::TE)
            || (status == 204 && name == header::CONTENT_LENGTH);
        if !is_forbidden {
            // The value is copied instead of sliced from `head`. The HPACK table retains values, so a slice would keep
            // the whole buffer allocated on an idle connection.
            headers.append(name, HeaderValue::from_bytes(line[colon + 1..].trim_ascii_start()).ok()?);
        }
    }

    let mut response = Response::new(());
    *response.status_mut() = StatusCode::from_u16(status).ok()?;
    *response.headers_mut() = headers;
    Some(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translate(method: &str, uri: &str, headers: &[(&str, &str)], has_body: bool) -> Result<String, HeadError> {
        let builder = http::Request::builder().method(method).uri(uri);
        let builder = headers.iter().fold(builder, |builder, (name, value)| builder.header(*name, *value));
        let (_, bytes) = request(&builder.body(()).unwrap().into_parts().0, has_body)?;
        Ok(String::from_utf8(bytes).unwrap())
    }

    #[test]
    fn request_gets_one_host_one_cookie_header_and_one_framing() {
        let headers = [("cookie", "a=b"), ("host", "MEET"), ("accept", "*/*"), ("cookie", "c=d")];
        assert_eq!(
            translate("GET", "https://meet/%7Ea?b", &headers, false).unwrap(),
            "GET /%7Ea?b HTTP/1.1\r\nHost: meet\r\naccept: */*\r\ncookie: a=b; c=d\r\n\r\n"
        );
        for (headers, has_body, framing) in [
            (&[("host", "meet")][..], true, "transfer-encoding: chunked"),
            (&[("host", "meet")], false, "content-length: 0"),
            (&[("host", "meet"), ("content-length", "5")], true, "content-length: 5"),
        ] {
            let expected = format!("POST / HTTP/1.1\r\nHost: meet\r\n{framing}\r\n\r\n");
            assert_eq!(translate("POST", "/", headers, has_body).unwrap(), expected);
        }
    }

    #[test]
    fn ambiguous_request_is_rejected() {
        for (uri, headers, expected) in [
            ("/", &[][..], HeadError::Host),
            ("https://meet/", &[("host", "meet"), ("host", "meet")], HeadError::Host),
            ("https://meet/", &[("host", "other")], HeadError::AmbiguousTarget),
            ("https://user@meet/", &[], HeadError::InvalidHost),
            ("/", &[("host", "")], HeadError::InvalidHost),
            ("https://meet/", &[("content-length", "5"), ("content-length", "5")], HeadError::Framing),
            ("https://meet/", &[("content-length", "")], HeadError::Framing),
            ("https://meet/", &[("content-length", "5"), ("transfer-encoding", "chunked")], HeadError::Framing),
            ("https://meet/", &[("transfer-encoding", "chunked")], HeadError::Framing),
        ] {
            assert_eq!(translate("POST", uri, headers, true), Err(expected), "{uri} {headers:?}");
        }
    }

    #[test]
    fn response_loses_only_the_headers_that_http_2_forbids() {
        let head = b"HTTP/1.1 200 A: b\r\nSet-Cookie: a\r\nSet-Cookie: b:c\r\nX-Empty: \r\nTE: gzip\r\n\
            Transfer-Encoding: chunked\r\nContent-Length: 7\r\nConnection: close\r\n\r\n";
        let headers = |status| format!("{:?}", response(status, head).unwrap().headers());
        assert_eq!(headers(200), r#"{"set-cookie": "a", "set-cookie": "b:c", "x-empty": "", "content-length": "7"}"#);
        assert_eq!(headers(204), r#"{"set-cookie": "a", "set-cookie": "b:c", "x-empty": ""}"#);
    }
}
