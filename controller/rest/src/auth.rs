//! Authentication of API clients with RS256 Bearer tokens, compatible with jitsi-autoscaler.

mod keys;
mod sidecars;

use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use axum::{
    extract::{ConnectInfo, FromRequestParts},
    http::request::Parts,
};

pub(crate) use self::{keys::KeyError, sidecars::SidecarAccess};
pub use self::{
    keys::{Fetch, KeyServer, http as key_server},
    sidecars::SidecarArgs,
};
use crate::jwt::{Claims, Rules};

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
    /// Requires a token that is signed by one of the keys and satisfies the rules. The tokens of sidecars are valid
    /// only for their reports.
    Tokens(Keys, Rules, Box<SidecarAccess>),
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

/// The set of routes that a request is for: `/groups` or `/sidecar`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Groups,
    Sidecars,
}

/// Creates a source that fetches keys from the server at `base`, with the Kubernetes client's HTTPS stack.
///
/// # Errors
/// Fails if the URL is invalid or the client cannot be created.
pub fn server(base: &str, ttl: Duration) -> anyhow::Result<Keys> {
    Ok(Keys::Server(KeyServer::new(key_server(base)?, ttl)))
}

/// Logs a message at startup if the API accepts all clients without authentication, or if it rejects all clients.
pub fn announce(guard: &Guard) {
    match guard {
        Guard::Open => tracing::warn!(
            "PROTECTED_API is off: any client that reaches the REST port can change groups and submit instance reports"
        ),
        Guard::Tokens(Keys::None, ..) => tracing::info!(
            "no public key is configured (--asap-pub-key-base-url or --asap-pub-key-file): \
             the REST API returns 401 to all clients"
        ),
        Guard::Tokens(Keys::File(file), _, sidecars) => {
            if let Err(KeyError::Unreachable(why)) = file.get(jiff::Timestamp::UNIX_EPOCH) {
                tracing::warn!("--asap-pub-key-file: {why}; the REST API returns 503 until the file is corrected");
            }
            if sidecars.locks_out_operators(file, jiff::Timestamp::UNIX_EPOCH) {
                tracing::warn!(
                    "--asap-pub-key-file has only keys of --sidecar-key-file, so operators get 403; use two keys"
                );
            }
        }
        Guard::Tokens(..) => {}
    }
}
