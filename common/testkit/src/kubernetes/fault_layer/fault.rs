//! Faults that can be injected between a client and the API server.

use http::{Response, StatusCode};
use serde_json::json;

use super::{TEST_USER, request::RequestInfo};

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    /// Responds with this status code without forwarding the request.
    Status(u16),
    /// Drops the request and lets the client time out.
    Hang,
    /// Fails with a connection error without forwarding the request.
    Break,
    /// Rejects a watch from a resource version below `before` as expired, with an HTTP status or with an error event in
    /// the stream.
    Expired { before: u64, by_status: bool },
}

/// A fault, with filters that select the affected requests and an optional limit on their number. Without
/// [`Fault::by`], the fault affects all clients except the test's own.
#[derive(Clone, Debug)]
pub struct Fault {
    pub(super) kind: Kind,
    user: Option<String>,
    resource: Option<String>,
    name: Option<String>,
    verbs: &'static [&'static str],
    pub(super) times: Option<u32>,
}

impl Fault {
    fn of(kind: Kind) -> Self {
        Self { kind, user: None, resource: None, name: None, verbs: &[], times: None }
    }

    /// Responds with this status code instead of forwarding the request.
    #[must_use]
    pub fn status(code: u16) -> Self {
        Self::of(Kind::Status(code))
    }

    /// Never responds.
    #[must_use]
    pub fn hang() -> Self {
        Self::of(Kind::Hang)
    }

    /// Fails with a connection error.
    #[must_use]
    pub fn broken() -> Self {
        Self::of(Kind::Break)
    }

    /// Treats resource versions below `before` as expired. API servers report this either with status 410 or in a watch
    /// event.
    #[must_use]
    pub fn expired(before: u64, by_status: bool) -> Self {
        Self { verbs: &["watch"], ..Self::of(Kind::Expired { before, by_status }) }
    }

    /// Restricts the fault to this user's requests.
    #[must_use]
    pub fn by(mut self, user: &str) -> Self {
        self.user = Some(user.to_owned());
        self
    }

    /// Restricts the fault to this resource, such as `pods` or `pods/status`.
    #[must_use]
    pub fn on(mut self, resource: &str) -> Self {
        self.resource = Some(resource.to_owned());
        self
    }

    /// Restricts the fault to the object with this name.
    #[must_use]
    pub fn named(mut self, name: &str) -> Self {
        self.name = Some(name.to_owned());
        self
    }

    /// Restricts the fault to these verbs.
    #[must_use]
    pub fn verbs(mut self, verbs: &'static [&'static str]) -> Self {
        self.verbs = verbs;
        self
    }

    /// Limits the number of requests that the fault affects.
    #[must_use]
    pub fn times(mut self, times: u32) -> Self {
        self.times = Some(times);
        self
    }

    pub(super) fn matches(&self, info: &RequestInfo) -> bool {
        let version_matches = match self.kind {
            Kind::Expired { before, .. } => info.version.is_some_and(|version| version < before),
            _ => true,
        };
        version_matches
            && self.times != Some(0)
            && self.user.as_ref().map_or(info.user != TEST_USER, |user| *user == info.user)
            && self.resource.as_ref().is_none_or(|resource| *resource == info.resource)
            && (self.name.is_none() || self.name == info.name)
            && (self.verbs.is_empty() || self.verbs.contains(&info.verb))
    }
}

/// Builds an error response in the API server's format, or a watch event that contains the error.
pub(super) fn error_response(code: u16, in_event: bool) -> Response<Vec<u8>> {
    let reason = match code {
        403 => "Forbidden",
        404 => "NotFound",
        409 => "Conflict",
        410 => "Expired",
        422 => "Invalid",
        429 => "TooManyRequests",
        503 => "ServiceUnavailable",
        _ => "InternalError",
    };
    let mut body = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "code": code,
        "reason": reason, "message": format!("injected fault: {reason}")});
    if in_event {
        body = json!({"type": "ERROR", "object": body});
    }
    let mut response = Response::new(format!("{body}\n").into_bytes());
    if !in_event {
        *response.status_mut() = StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    }
    response
}
