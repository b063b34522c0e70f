//! Authentication of API clients with RS256 Bearer tokens, compatible with jitsi-autoscaler.

mod keys;
mod sidecars;

use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use axum::{
    extract::{ConnectInfo, FromRequestParts, Request, State},
    http::{header, request::Parts},
    middleware::Next,
    response::{IntoResponse, Response},
};

pub use self::keys::{Fetch, KeyError, KeyServer, http as key_server};
pub(crate) use self::sidecars::{SidecarAccess, SidecarArgs};
use super::{backend::Backend, refusal::Refusal};
use crate::jwt::{Claims, Rules, Token};

/// Source of the public keys.
pub enum Keys {
    /// No keys are configured, so every request is rejected.
    None,
    /// A PEM file, such as a mounted Secret. It is re-read periodically.
    File(keys::KeyFile),
    /// A key server with one file per key.
    Server(KeyServer),
}

impl Keys {
    /// Creates a source that reads keys from a PEM file.
    #[must_use]
    pub fn file(path: PathBuf) -> Self {
        Self::File(keys::KeyFile::new(path))
    }
}

/// Authentication policy of the API.
pub enum Guard {
    /// No authentication. It must be selected explicitly.
    Open,
    /// Requires a token that is signed by one of the keys and satisfies the rules.
    Tokens(Keys, Rules),
}

/// Identity of the client that sent a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// Subject of the client's token.
    pub subject: Option<String>,
    /// Source address of the request.
    pub address: Option<IpAddr>,
}

impl<S: Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(Self {
            subject: parts.extensions.get::<Claims>().and_then(|claims| claims.sub.clone()),
            address: address(parts.extensions.get()),
        })
    }
}

/// Returns the client's address. An IPv4-mapped address from a dual-stack socket is converted to IPv4.
#[must_use]
pub fn address(info: Option<&ConnectInfo<SocketAddr>>) -> Option<IpAddr> {
    info.map(|ConnectInfo(address)| address.ip().to_canonical())
}

/// The routes that a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Groups,
    Sidecars,
}

/// Reason for rejecting a request: a metric label, and the response.
type Rejection = (&'static str, Refusal);

/// Middleware that rejects unauthenticated requests and attaches the token's claims to the others.
pub(super) async fn require(
    State((backend, scope)): State<(Arc<dyn Backend>, Scope)>,
    mut request: Request,
    next: Next,
) -> Response {
    let Guard::Tokens(keys, rules) = backend.guard() else { return next.run(request).await };
    let authorization =
        request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()).map(str::to_owned);
    match claims(&*backend, scope, keys, rules, authorization.as_deref()).await {
        Ok(claims) => {
            request.extensions_mut().insert(claims);
            next.run(request).await
        }
        Err((reason, refusal)) => {
            backend.metrics().refused(reason);
            tracing::debug!(reason, %refusal, "authentication failed");
            refusal.into_response()
        }
    }
}

async fn claims(
    backend: &dyn Backend,
    scope: Scope,
    keys: &Keys,
    rules: &Rules,
    authorization: Option<&str>,
) -> Result<Claims, Rejection> {
    let unauthorized = |reason: &'static str, why: String| (reason, Refusal::Unauthorized(why));
    let (scheme, token) = authorization.and_then(|text| text.split_once(' ')).unwrap_or_default();
    if !scheme.eq_ignore_ascii_case("bearer") {
        return Err(unauthorized("missing", "missing Bearer token".to_owned()));
    }
    let refuse = |error: crate::jwt::Error| unauthorized(metric_label(&error), error.to_string());
    let token = Token::parse(token).map_err(refuse)?;
    let kid = token.kid().map_err(refuse)?;
    let now = backend.now();
    let key_error = |error| match error {
        KeyError::Unknown => unauthorized("unknown_key", "unknown key ID".to_owned()),
        // The token could not be checked but may be valid, so the client should retry.
        KeyError::Unreachable(why) => ("keys_unreachable", Refusal::Unavailable(format!("public keys: {why}"))),
    };
    let access = backend.sidecar_access();
    let rules = access.map_or_else(|| rules.clone(), |access| access.extend(rules));
    let sidecar_keys = access.map(|access| access.keys(now)).transpose().map_err(key_error)?.unwrap_or_default();
    let (claims, is_sidecar) = match token.verify(&sidecar_keys, &rules, now) {
        Ok(claims) => (claims, true),
        Err(crate::jwt::Error::Signature) => {
            let found = match keys {
                Keys::None => return Err(unauthorized("no_keys", "no public key is configured".to_owned())),
                Keys::File(file) => file.get(now),
                Keys::Server(server) => server.get(kid, now, backend.metrics()).await,
            };
            let claims = token.verify(&found.map_err(key_error)?, &rules, now).map_err(refuse)?;
            let is_sidecar = access.is_some_and(|access| access.is_issuer_of(&claims));
            (claims, is_sidecar)
        }
        Err(error) => return Err(refuse(error)),
    };
    if is_sidecar && scope != Scope::Sidecars {
        return Err(("scope", Refusal::Forbidden("a sidecar's token is valid only for /sidecar/*".to_owned())));
    }
    Ok(claims)
}

fn metric_label(error: &crate::jwt::Error) -> &'static str {
    use crate::jwt::Error;
    match error {
        Error::Malformed => "malformed",
        Error::Algorithm => "algorithm",
        Error::NoKeyId => "no_kid",
        Error::Signature | Error::Key => "signature",
        Error::Expired => "expired",
        Error::Early => "early",
        Error::Audience => "audience",
        Error::Issuer => "issuer",
    }
}

/// Creates a source that fetches keys from the server at `base`, with the Kubernetes client's HTTPS stack.
///
/// # Errors
/// Fails if the URL is invalid or the client cannot be created.
pub fn server(base: &str, ttl: Duration) -> anyhow::Result<Keys> {
    Ok(Keys::Server(KeyServer::new(key_server(base)?, ttl)))
}

/// Logs a message at startup if the API accepts all clients without authentication, or if it rejects all clients. The
/// first case is logged as a warning.
pub fn announce(guard: &Guard) {
    match guard {
        Guard::Open => tracing::warn!(
            "PROTECTED_API is off: any client that reaches the REST port can change groups and submit instance reports"
        ),
        Guard::Tokens(Keys::None, _) => tracing::info!(
            "no public key is configured (--asap-pub-key-base-url or --asap-pub-key-file): \
             the REST API returns 401 to all clients"
        ),
        Guard::Tokens(..) => {}
    }
}
