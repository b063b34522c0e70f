//! Reasons for rejecting a webhook request.

use axum::http::StatusCode;
use controller_rest::jwt;

/// Reason for rejecting a webhook request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::rest) enum Refusal {
    /// The source address exceeded its rate limit.
    #[error("too many reports")]
    RateLimited,
    /// The concurrency limit is reached, or the table of addresses or tokens is full.
    #[error("too busy, retry later")]
    Overloaded,
    /// The path is not a webhook path.
    #[error("no such path; reports go to /webhook/<pod>/v1/status")]
    Path,
    /// The namespace is not managed by this controller.
    #[error("this controller does not manage that namespace")]
    Namespace,
    /// The pod does not exist.
    #[error("there is no such pod")]
    NoPod,
    /// The pod is neither one of this controller's recorders nor an adopted one.
    #[error("this pod is not a recorder")]
    NotRecorder,
    /// The source address is not the pod's address.
    #[error("the source address does not match the pod")]
    Address,
    /// The secret in the path is wrong.
    #[error("the secret does not match the pod")]
    Secret,
    /// The request has neither a secret nor a token.
    #[error("a report requires the pod's secret in the URL path or a signed token")]
    Unauthenticated,
    /// The token failed verification.
    #[error("token rejected: {0}")]
    Token(jwt::Error),
    /// The token expires too far in the future.
    #[error("the token is valid for more than a day")]
    TokenLifetime,
    /// Another pod has already used the token.
    #[error("the token was already used by another pod")]
    Replay,
    /// The body exceeds the size limit.
    #[error("the report is too large")]
    TooLong,
    /// Reading the body timed out.
    #[error("timed out reading the report")]
    TooSlow,
    /// The body is not a Jibri status report.
    #[error("the report is malformed")]
    Malformed,
    /// A request to the API server failed.
    #[error("cannot store the report, retry later")]
    ApiError,
}

impl Refusal {
    pub(in crate::rest) fn status(&self) -> StatusCode {
        match self {
            Self::RateLimited => StatusCode::TOO_MANY_REQUESTS,
            Self::Overloaded | Self::ApiError => StatusCode::SERVICE_UNAVAILABLE,
            Self::Path | Self::NoPod => StatusCode::NOT_FOUND,
            Self::Namespace | Self::NotRecorder | Self::Address | Self::Secret => StatusCode::FORBIDDEN,
            Self::Unauthenticated | Self::Token(_) | Self::TokenLifetime | Self::Replay => StatusCode::UNAUTHORIZED,
            Self::TooLong => StatusCode::PAYLOAD_TOO_LARGE,
            Self::TooSlow => StatusCode::REQUEST_TIMEOUT,
            Self::Malformed => StatusCode::BAD_REQUEST,
        }
    }

    /// Returns the metric label.
    pub(in crate::rest) fn label(&self) -> &'static str {
        match self {
            Self::RateLimited => "rate",
            Self::Overloaded => "crowded",
            Self::Path => "path",
            Self::Namespace => "namespace",
            Self::NoPod => "no_pod",
            Self::NotRecorder => "not_recorder",
            Self::Address => "address",
            Self::Secret => "secret",
            Self::Unauthenticated => "unauthenticated",
            Self::Token(jwt::Error::Expired) => "token_expired",
            Self::Token(jwt::Error::Signature) => "token_signature",
            Self::Token(_) => "token",
            Self::TokenLifetime => "token_lasting",
            Self::Replay => "token_replayed",
            Self::TooLong => "too_long",
            Self::TooSlow => "too_slow",
            Self::Malformed => "malformed",
            Self::ApiError => "unwritten",
        }
    }
}
