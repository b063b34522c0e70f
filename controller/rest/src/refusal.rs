//! Error responses, in jitsi-autoscaler's formats.

use axum::{
    Json,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};

/// One validation error, in the format of jitsi-autoscaler's validator.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Problem {
    /// Always `field`.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// Rejected value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// Error message.
    pub msg: String,
    /// Path of the field, such as `scalingOptions.minDesired`.
    pub path: String,
    /// Part of the request that contains the field: `body`, `params` or `query`.
    pub location: &'static str,
}

impl Problem {
    /// Creates an error about a field of the body.
    pub fn body(path: impl Into<String>, msg: impl Into<String>, value: Option<&Value>) -> Self {
        // Echo the rejected value only if it is short.
        let value = value.filter(|value| value.to_string().len() <= 256).cloned();
        Self { kind: "field", value, msg: msg.into(), path: path.into(), location: "body" }
    }

    /// Creates an error about the group name in the path.
    pub fn name(msg: impl Into<String>) -> Self {
        Self { kind: "field", value: None, msg: msg.into(), path: "name".to_owned(), location: "params" }
    }
}

/// Reason why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// The named object does not exist (404).
    #[error("{0}")]
    NotFound(String),
    /// The request has validation errors (400).
    #[error("invalid request")]
    Invalid(Vec<Problem>),
    /// The request is invalid, with a plain message instead of field errors (400).
    #[error("{0}")]
    BadRequest(String),
    /// The action is disabled for the group (403).
    #[error("{0}")]
    Disabled(String),
    /// The client is not allowed to perform the action (403).
    #[error("{0}")]
    Forbidden(String),
    /// The client is not authenticated (401).
    #[error("{0}")]
    Unauthorized(String),
    /// Another field manager owns the field (409).
    #[error("{0}")]
    Owned(String),
    /// Roompin does not support the feature (501).
    #[error("{0}")]
    NotImplemented(&'static str),
    /// The API server or another dependency is temporarily unavailable (503).
    #[error("{0}")]
    Unavailable(String),
    /// The API server rejected the operation, or the shard is invalid (500).
    #[error("{0}")]
    Failed(String),
}

impl Refusal {
    /// Creates a [`Self::Invalid`] with a single error.
    #[must_use]
    pub fn invalid(problem: Problem) -> Self {
        Self::Invalid(vec![problem])
    }

    /// Returns the HTTP status code.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        match self {
            Self::NotFound(_) => StatusCode::NOT_FOUND,
            Self::Invalid(_) | Self::BadRequest(_) => StatusCode::BAD_REQUEST,
            Self::Disabled(_) | Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::Unauthorized(_) => StatusCode::UNAUTHORIZED,
            Self::Owned(_) => StatusCode::CONFLICT,
            Self::NotImplemented(_) => StatusCode::NOT_IMPLEMENTED,
            Self::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Failed(_) => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let status = self.status();
        match self {
            // Plain text as in jitsi-autoscaler, followed by the name of the missing object.
            Self::NotFound(what) => (status, format!("Not Found: {what}")).into_response(),
            Self::Unauthorized(_) => {
                (status, [(header::WWW_AUTHENTICATE, "Bearer")], "invalid token...").into_response()
            }
            Self::Invalid(errors) => (status, Json(json!({ "errors": errors }))).into_response(),
            Self::BadRequest(why) => (status, Json(json!({ "errors": [why] }))).into_response(),
            Self::Failed(why) => {
                tracing::warn!(why, "REST request failed");
                (status, Json(json!({ "save": false, "error": why }))).into_response()
            }
            Self::Unavailable(why) => {
                let after = [(header::RETRY_AFTER, "5")];
                (status, after, Json(json!({ "save": false, "error": why }))).into_response()
            }
            Self::Disabled(why) | Self::Forbidden(why) | Self::Owned(why) => {
                (status, Json(json!({ "save": false, "error": why }))).into_response()
            }
            Self::NotImplemented(why) => (status, Json(json!({ "save": false, "error": why }))).into_response(),
        }
    }
}
