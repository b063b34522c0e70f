//! Redirects, for `front.redirect_https` and for routes.

use http::HeaderValue;
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use proxy_config::Redirect;

use super::host;
use crate::{
    forwarded::Origin,
    http1::response::LocalResponse,
    info::{HeadError, RequestInfo},
};

pub(super) const HTTPS_PORT: u16 = 443;

/// Characters that are encoded when a request's path and query are copied into `Location`.
const UNSAFE: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'\\');

/// Returns a redirect to the same URL on the HTTPS port.
///
/// # Errors
/// Fails if the request has no valid host.
pub(super) fn to_https(request: &RequestInfo<'_>, origin: &Origin, port: u16) -> Result<LocalResponse, HeadError> {
    response(&Redirect { location: None, keep_path: true, status: None }, request, origin, port)
}

/// Returns the redirect that `rule` describes.
///
/// # Errors
/// Fails if the rule redirects to the request's own host, and that host is invalid.
pub(super) fn response(
    rule: &Redirect,
    request: &RequestInfo<'_>,
    origin: &Origin,
    https_port: u16,
) -> Result<LocalResponse, HeadError> {
    let mut location = match &rule.location {
        Some(location) => location.clone(),
        None => {
            let forwarded = origin.if_trusted(Some(request.forwarded_host).filter(|host| !host.is_empty()));
            let host = host::without_port(forwarded.unwrap_or(request.host)).ok_or(HeadError::Host)?;
            let port = if https_port == HTTPS_PORT { String::new() } else { format!(":{https_port}") };
            format!("https://{}{port}/", String::from_utf8_lossy(host))
        }
    };

    if rule.keep_path {
        // The appended path always starts with a slash, so it cannot extend the host name.
        location.truncate(location.trim_end_matches('/').len());
        let path = if request.url.path.starts_with(b"/") { request.url.path } else { b"/" };
        location.extend(percent_encode(path, UNSAFE));
        if let Some(query) = request.url.query {
            location.push('?');
            location.extend(percent_encode(query, UNSAFE));
        }
    }

    // 308 preserves the method and the body. `GET` and `HEAD` get 301, which more clients support.
    let status = rule.status.unwrap_or(if matches!(request.method, b"GET" | b"HEAD") { 301 } else { 308 });
    let location = HeaderValue::try_from(location).map_err(|_| HeadError::Target)?;
    Ok(LocalResponse { status, headers: vec![("Location", location)], body: bytes::Bytes::new() })
}
