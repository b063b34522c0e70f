//! Access control for `/v1` and the status page.
//!
//! If a token is configured, every write requires it, and so does every read that is not local: a room's name is enough
//! to join it, and the API confirms names. A reload also accepts the token that it would put in force, because a client
//! reads the token from the new file.
//!
//! Without a token, only local requests are served, and only same-origin ones if a page sent them.
//!
//! A request is local if it comes from `127.0.0.1` or `::1`, has a loopback `Host` (against DNS rebinding), and has not
//! been forwarded by a Roompin proxy. Service meshes forward other pods' requests from addresses such as `127.0.0.6`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use axum::{
    extract::{ConnectInfo, Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use proxy_config::{Admin, secret};

use super::{
    AdminState,
    api::{ApiError, reload},
};

/// A bearer token, stored as a hash so that comparison takes constant time for any input.
#[derive(Clone)]
pub(super) struct Token(blake3::Hash);

impl Token {
    pub(super) fn new(token: &str) -> Self {
        Self(blake3::hash(token.as_bytes()))
    }

    fn matches(&self, sent: &[u8]) -> bool {
        // `blake3::Hash` compares in constant time.
        self.0 == blake3::hash(sent)
    }
}

/// Middleware that authorises requests to `/v1` and the status page.
pub(super) async fn guard(State(state): State<AdminState>, request: Request, next: Next) -> Result<Response, ApiError> {
    let is_reload = request.method() == Method::POST && request.uri().path() == reload::PATH;
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|info| info.0.ip());
    let headers = request.headers();

    match state.token.load_full().as_deref() {
        Some(token) if is_reload && check_bearer(token, headers).is_err() => {
            let next_token = state.scan(read_next_token).await?;
            check_bearer(next_token.as_ref().unwrap_or(token), headers)?;
        }
        Some(token) if is_write(request.method()) => check_bearer(token, headers)?,
        Some(token) if local_host(peer, headers).is_ok() || has_password(token, headers) => {}
        Some(token) if credentials(headers, "bearer ").is_some() => check_bearer(token, headers)?,
        Some(_) => return Ok(password_prompt()),
        None => check_local(peer, headers)?,
    }

    Ok(next.run(request).await)
}

/// Reads the token that the configuration file names now.
fn read_next_token(state: &AdminState) -> Option<Token> {
    let admin = Admin::load(state.config_file.as_ref()?).ok()?;
    secret::read_token(&admin.token_file?).ok().map(|token| Token::new(&token))
}

fn is_write(method: &Method) -> bool {
    !matches!(*method, Method::GET | Method::HEAD)
}

/// Returns what follows `scheme` in the `Authorization` header.
fn credentials<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a [u8]> {
    let (start, rest) = headers.get(header::AUTHORIZATION)?.as_bytes().split_at_checked(scheme.len())?;
    start.eq_ignore_ascii_case(scheme.as_bytes()).then(|| rest.trim_ascii())
}

fn check_bearer(token: &Token, headers: &HeaderMap) -> Result<(), ApiError> {
    match credentials(headers, "bearer ") {
        Some(sent) if token.matches(sent) => Ok(()),
        Some(_) => Err(ApiError::new(StatusCode::FORBIDDEN, "wrong token; send the contents of admin.token_file")),
        None => Err(ApiError::new(
            StatusCode::UNAUTHORIZED,
            "changes need a token: send 'Authorization: Bearer <token>' with the contents of admin.token_file",
        )),
    }
}

/// Returns whether the token is the password of HTTP Basic authentication. That permits only reads, because a browser
/// also adds the password to requests from other sites' pages.
fn has_password(token: &Token, headers: &HeaderMap) -> bool {
    let pair = credentials(headers, "basic ").and_then(|text| BASE64_STANDARD.decode(text).ok()).unwrap_or_default();
    pair.splitn(2, |byte| *byte == b':').nth(1).is_some_and(|password| token.matches(password.trim_ascii()))
}

/// Returns the refusal of a read, which makes a browser ask for the token.
fn password_prompt() -> Response {
    let message = "only requests for localhost on the proxy's machine need no token: send the contents of \
                   admin.token_file as 'Authorization: Bearer <token>', or enter it as the password with any user name";
    let mut response = ApiError::new(StatusCode::UNAUTHORIZED, message).into_response();

    response.headers_mut().append(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"roompin\""));
    response
}

fn check_local(peer: Option<IpAddr>, headers: &HeaderMap) -> Result<(), ApiError> {
    let refuse = |why: String| ApiError::new(StatusCode::FORBIDDEN, why);

    let host = local_host(peer, headers)
        .map_err(|why| refuse(format!("{why}; set admin.token_file and send the token to allow such requests")))?;
    let same_origin = match headers.get(header::ORIGIN).map(|origin| origin.to_str()) {
        None => true,
        Some(Ok(origin)) => origin.split_once("://").is_some_and(|(_, origin)| Some(origin) == host),
        Some(Err(_)) => false,
    };
    let fetch_site = headers.get("sec-fetch-site").map(HeaderValue::as_bytes);
    if same_origin && matches!(fetch_site, None | Some(b"same-origin" | b"none")) {
        return Ok(());
    }

    Err(refuse("refused: this request was sent by a page from another origin".into()))
}

/// Returns the `Host` of a local request, or the reason why the request is not local.
fn local_host(peer: Option<IpAddr>, headers: &HeaderMap) -> Result<Option<&str>, &'static str> {
    if !peer.map(|peer| peer.to_canonical()).is_some_and(|ip| ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST) {
        return Err("no token is configured, so /v1 is served on this machine only");
    }

    let is_forwarded = |names: &HeaderValue| memchr::memmem::find(names.as_bytes(), b"roompin-").is_some();
    if headers.get_all("cdn-loop").iter().any(is_forwarded) {
        return Err("the request came through the proxy's public port");
    }

    match headers.get(header::HOST).map(HeaderValue::to_str) {
        // A request without `Host` comes from an HTTP/1.0 client. Browsers always send the header.
        None => Ok(None),
        Some(Ok(host)) if is_loopback_host(host) && headers.get_all(header::HOST).iter().count() == 1 => Ok(Some(host)),
        Some(_) => Err("the request must be for localhost, 127.0.0.1 or [::1]"),
    }
}

/// Returns whether a `Host` value, ignoring its port, is `localhost` or a loopback address.
fn is_loopback_host(host: &str) -> bool {
    let name = host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(host, |(name, _)| name);
    let name = name.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(name);
    name.eq_ignore_ascii_case("localhost") || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderName;

    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pair = |&(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value));
        pairs.iter().map(pair).collect()
    }

    fn status(result: Result<(), ApiError>) -> u16 {
        result.map_or_else(|error| error.status().as_u16(), |()| 200)
    }

    #[test]
    fn only_the_configured_bearer_token_is_accepted() {
        let token = Token::new("s3cret");
        let status_for = |value| status(check_bearer(&token, &headers(&[("authorization", value)])));
        assert_eq!(status_for("Bearer s3cret"), 200);
        assert_eq!(status_for("bearer  s3cret"), 200);
        assert_eq!(status_for("Bearer s3cre"), 403);
        assert_eq!(status_for("Bearer s3cret2"), 403);
        assert_eq!(status_for("Bearer "), 403);
        assert_eq!(status_for("Basic s3cret"), 401);
        assert_eq!(status_for("s3cret"), 401);
        assert_eq!(status_for(""), 401);
        assert_eq!(status(check_bearer(&token, &headers(&[]))), 401);
    }

    #[test]
    fn without_token_only_local_same_origin_requests_pass() {
        let loopback: Option<IpAddr> = Some([127, 0, 0, 1].into());
        let status_for = |pairs: &[(&'static str, &'static str)]| status(check_local(loopback, &headers(pairs)));
        for host in ["localhost", "LocalHost:9090", "127.0.0.1:9090", "127.1.2.3", "[::1]:9090", "[::1]"] {
            assert_eq!(status_for(&[("host", host)]), 200, "{host}");
        }
        assert_eq!(status_for(&[]), 200);
        assert_eq!(status_for(&[("host", "localhost"), ("host", "evil.example")]), 403);
        for host in [
            "evil.example",
            "localhost.evil.example:9090",
            "10.0.0.1",
            "127.0.0.1.evil.example",
            "[::2]",
            "localhost:1@evil",
            "",
        ] {
            assert_eq!(status_for(&[("host", host)]), 403, "{host}");
        }
        let host = ("host", "localhost:9090");
        assert_eq!(status_for(&[host, ("origin", "http://localhost:9090")]), 200);
        for origin in ["http://evil.example", "null", "http://localhost:8080", "http://localhost", "", "localhost:9090"]
        {
            assert_eq!(status_for(&[host, ("origin", origin)]), 403, "{origin}");
        }
        assert_eq!(status_for(&[host, ("sec-fetch-site", "same-origin")]), 200);
        assert_eq!(status_for(&[host, ("sec-fetch-site", "none")]), 200);
        assert_eq!(status_for(&[host, ("sec-fetch-site", "same-site")]), 403);
        assert_eq!(status_for(&[host, ("sec-fetch-site", "cross-site")]), 403);
        let from = |peer: &str| status(check_local(Some(peer.parse().unwrap()), &headers(&[host])));
        assert_eq!(from("::1"), 200);
        assert_eq!(from("::ffff:127.0.0.1"), 200);
        assert_eq!(from("192.0.2.1"), 403);
        assert_eq!(from("127.0.0.6"), 403);
        assert_eq!(status(check_local(None, &headers(&[host]))), 403);
    }
}
