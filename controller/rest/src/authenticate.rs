//! The middleware that authenticates a request.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    http::header,
    middleware::Next,
    response::{IntoResponse, Response},
};

use super::{
    auth::{self, Guard, KeyError, Keys, Scope, SidecarAccess},
    backend::Backend,
    jwt::{self, Claims, Rules, Token},
    refusal::Refusal,
};

/// Reason for rejecting a request: a metric label, and the response.
type Rejection = (&'static str, Refusal);

/// Middleware that rejects unauthenticated requests and attaches the token's claims to the others.
pub(super) async fn require(
    State((backend, scope)): State<(Arc<dyn Backend>, Scope)>,
    mut request: Request,
    next: Next,
) -> Response {
    let Guard::Tokens(keys, rules, access) = backend.guard() else { return next.run(request).await };

    let authorization =
        request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()).map(str::to_owned);
    match claims(&*backend, scope, keys, rules, access, authorization.as_deref()).await {
        Ok(claims) => {
            request.extensions_mut().insert(claims);
            next.run(request).await
        }
        Err((reason, refusal)) => {
            backend.metrics().refused(reason);
            tracing::debug!(reason, %refusal, "authentication failed");
            if scope == Scope::Sidecars {
                backend.sidecar_refused(&refusal, auth::address(request.extensions().get()));
            }
            refusal.into_response()
        }
    }
}

async fn claims(
    backend: &dyn Backend,
    scope: Scope,
    keys: &Keys,
    rules: &Rules,
    access: &SidecarAccess,
    authorization: Option<&str>,
) -> Result<Claims, Rejection> {
    let unauthorized = |reason: &'static str, why: String| (reason, Refusal::Unauthorized(why));
    let (scheme, token) = authorization.and_then(|text| text.split_once(' ')).unwrap_or_default();
    if !scheme.eq_ignore_ascii_case("bearer") {
        return Err(unauthorized("missing", "missing Bearer token".to_owned()));
    }

    let refuse = |error: jwt::Error| unauthorized(metric_label(&error), error.to_string());
    let token = Token::parse(token).map_err(refuse)?;
    let kid = token.kid().map_err(refuse)?;
    let now = backend.now();

    let key_error = |error| match error {
        KeyError::Unknown => unauthorized("unknown_key", "unknown key ID".to_owned()),
        // The token could not be checked but may be valid, so the client should retry.
        KeyError::Unreachable(why) => ("keys_unreachable", Refusal::Unavailable(format!("public keys: {why}"))),
    };
    let rules = access.extend(rules);
    let sidecar_keys = access.keys(now).map_err(key_error)?;

    let (claims, is_sidecar) = match token.verify(&sidecar_keys, &rules, now) {
        Ok(claims) => (claims, true),
        Err(jwt::Error::Signature) => {
            let found = match keys {
                Keys::None => return Err(unauthorized("no_keys", "no public key is configured".to_owned())),
                Keys::File(file) => file.get(now),
                Keys::Server(server) => server.get(kid, now, backend.metrics()).await,
            };
            let claims = token.verify(&found.map_err(key_error)?, &rules, now).map_err(refuse)?;
            let is_sidecar = access.is_issuer_of(&claims);
            (claims, is_sidecar)
        }
        Err(error) => return Err(refuse(error)),
    };

    if is_sidecar && scope != Scope::Sidecars {
        return Err(("scope", Refusal::Forbidden("a sidecar's token is valid only for /sidecar/*".to_owned())));
    }
    let admits_only_sidecars = scope == Scope::Sidecars && !access.exclusive_issuers.is_empty();
    if !is_sidecar && admits_only_sidecars {
        return Err(("scope", Refusal::Forbidden("the issuer is not in ASAP_JWT_SIDECAR_ISS".to_owned())));
    }

    Ok(claims)
}

fn metric_label(error: &jwt::Error) -> &'static str {
    use jwt::Error;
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
