//! Gives the head of an HTTP/2 request the form that all requests have.

use http::{HeaderValue, Method, header, request::Parts};

use crate::info::{HeadError, RequestInfo, Version};

/// Returns about the size that the head has in HTTP/1.1.
pub(crate) fn size(parts: &Parts) -> usize {
    let target = parts.uri.path_and_query().map_or(0, |target| target.as_str().len());
    target + parts.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum::<usize>()
}

/// Validates a request head. `has_body` is false if the stream ended with the head.
///
/// Header injection is impossible, because the types of the `http` crate cannot hold CR, LF or NUL, and a method or a
/// target cannot hold a space. `h2` has rejected connection-specific headers, and it resets a stream whose data does
/// not match `Content-Length`.
///
/// # Errors
/// Fails if the head is malformed or ambiguous.
pub(crate) fn parse(parts: &mut Parts, has_body: bool) -> Result<RequestInfo<'_>, HeadError> {
    if parts.method == Method::CONNECT {
        return Err(HeadError::Connect);
    }

    // HTTP/2 clients may send several `Cookie` headers, but HTTP/1.1 allows only one (RFC 9113 §8.2.3).
    if parts.headers.get_all(header::COOKIE).iter().nth(1).is_some() {
        let cookies: Vec<_> = parts.headers.get_all(header::COOKIE).iter().map(HeaderValue::as_bytes).collect();
        let joined = HeaderValue::try_from(cookies.join(&b"; "[..])).map_err(|_| HeadError::Syntax)?;
        parts.headers.insert(header::COOKIE, joined);
    }

    let mut fields = Vec::with_capacity(parts.headers.len() + 1);
    fields.push((&b"Host"[..], host(parts)?));
    let others = parts.headers.iter().filter(|(name, _)| *name != header::HOST);
    fields.extend(others.map(|(name, value)| (name.as_str().as_bytes(), value.as_bytes().trim_ascii())));

    let target = parts.uri.path_and_query().ok_or(HeadError::Target)?.as_str();
    RequestInfo::new(parts.method.as_str(), target, Version::Http2 { has_body }, fields)
}

/// Returns the request's host. `:authority` and `Host` must agree, and must not name a user (RFC 9113 §8.3.1).
fn host(parts: &Parts) -> Result<&[u8], HeadError> {
    let authority = parts.uri.authority().map(|authority| authority.as_str().as_bytes());
    let mut headers = parts.headers.get_all(header::HOST).iter().map(|host| host.as_bytes().trim_ascii());
    let host = match (authority, headers.next(), headers.next()) {
        (None, None, _) | (_, _, Some(_)) => return Err(HeadError::Host),
        (Some(authority), Some(host), _) if !host.eq_ignore_ascii_case(authority) => {
            return Err(HeadError::AmbiguousTarget);
        }
        (Some(host), ..) | (_, Some(host), _) => host,
    };

    if host.is_empty() || host.contains(&b'@') { Err(HeadError::InvalidHost) } else { Ok(host) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::info::Framing;

    fn parts(uri: &str, headers: &[(&str, &str)]) -> Parts {
        let builder = http::Request::post(uri);
        let builder = headers.iter().fold(builder, |builder, (name, value)| builder.header(*name, *value));
        builder.body(()).unwrap().into_parts().0
    }

    #[test]
    fn request_gets_one_host_one_cookie_header_and_one_framing() {
        let headers = [("cookie", "a=b"), ("host", "MEET"), ("accept", "*/*"), ("cookie", "c=d")];
        let mut head = parts("https://meet/%7Ea?b", &headers);
        let request = parse(&mut head, false).unwrap();
        assert_eq!(request.target, b"/%7Ea?b");
        assert_eq!(request.fields, [(&b"Host"[..], &b"meet"[..]), (b"cookie", b"a=b; c=d"), (b"accept", b"*/*")]);

        for (headers, has_body, framing) in [
            (&[("host", "meet")][..], true, Framing::Chunked),
            (&[("host", "meet")], false, Framing::Length(0)),
            (&[("host", "meet"), ("content-length", "5")], true, Framing::Length(5)),
        ] {
            assert_eq!(parse(&mut parts("/", headers), has_body).unwrap().framing, framing);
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
            assert_eq!(parse(&mut parts(uri, headers), true).err(), Some(expected), "{uri} {headers:?}");
        }
    }
}
