//! HTTP client for the admin port.

use std::{io, ops::Deref, path::PathBuf, time::Duration};

use common::text::printable;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use proxy_api::{
    ErrorBody,
    shards::{ShardList, ShardView},
};
use reqwest::{Method, StatusCode};
use serde::{
    Deserialize, Deserializer,
    de::{self, DeserializeOwned},
};
use serde_json::Value;

/// Timeout for a response. It exceeds the proxy's own request timeout of 10 s, so that the proxy's error arrives first.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a response. It is several times the size of a list of 4,096 shards with 64 addresses each.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
/// The characters that are percent-encoded: all except the unreserved ones (RFC 3986 §2.3).
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const ENCODED_IN_PATH: &AsciiSet = &ENCODED.remove(b'/');

/// Error of a `ctl` command.
#[derive(Debug, thiserror::Error)]
pub(super) enum CtlError {
    #[error("{address}: no response: {error}; is the proxy running there? (--address, --config or ROOMPIN_ADMIN)")]
    Unreachable { address: String, error: String },
    #[error("{message}")]
    Refused { status: u16, message: String },
    #[error("invalid token: {0}")]
    Token(String),
    #[error("{0}")]
    Usage(String),
    #[error("{address}: invalid response; is this an admin port?")]
    InvalidResponse { address: String },
    #[error("{address}: the response is larger than the limit of {}MiB", MAX_RESPONSE_BYTES >> 20)]
    TooLarge { address: String },
    /// `status` has printed problems, and exits with this code.
    #[error("problems were found")]
    Findings(u8),
    #[error("nothing was changed")]
    NotConfirmed,
    #[error("{0}")]
    Output(#[from] io::Error),
}

/// An object of a response together with its JSON, so that `--json` also prints the fields of other releases.
#[derive(Default)]
pub(super) struct WithJson<T> {
    pub(super) value: T,
    pub(super) json: Value,
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for WithJson<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        Ok(Self { value: T::deserialize(&json).map_err(de::Error::custom)?, json })
    }
}

impl<T> Deref for WithJson<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

/// Client for one admin port, with an optional bearer token.
pub(super) struct Client {
    http: reqwest::Client,
    address: String,
    token: Option<String>,
}

impl Client {
    pub(super) fn new(Target { address, token, .. }: Target) -> Result<Self, CtlError> {
        let http =
            reqwest::Client::builder().no_proxy().connect_timeout(CONNECT_TIMEOUT).timeout(RESPONSE_TIMEOUT).build();
        let http = http.map_err(|error| CtlError::Usage(error.to_string()))?;
        Ok(Self { http, address, token })
    }

    pub(super) fn address(&self) -> &str {
        &self.address
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, CtlError> {
        self.send(Method::GET, path, None).await
    }

    /// Sends one request and returns the JSON response.
    ///
    /// # Errors
    /// See [`CtlError`]. A rejected request carries the proxy's error message, if there is one.
    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<T, CtlError> {
        let mut request = self.http.request(method, format!("http://{}{path}", self.address));
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        if let Some(body) = body {
            request = request.json(&body);
        }

        let mut response = request.send().await.map_err(|error| self.unreachable(&error))?;
        let status = response.status();
        let mut bytes = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| self.unreachable(&error))? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() > MAX_RESPONSE_BYTES {
                return Err(CtlError::TooLarge { address: self.address.clone() });
            }
        }

        let mut body: Value = serde_json::from_slice(&bytes).map_err(|_| self.invalid_response())?;
        make_printable(&mut body);
        if status.is_success() {
            return serde_json::from_value(body).map_err(|_| self.invalid_response());
        }

        let message = ErrorBody::deserialize(body).unwrap_or_default().error.unwrap_or_else(|| status.to_string());
        let hint = match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                "\n(--token-file, --config, ROOMPIN_TOKEN_FILE or ROOMPIN_TOKEN)"
            }
            _ => "",
        };
        Err(CtlError::Refused { status: status.as_u16(), message: format!("{message}{hint}") })
    }

    /// Fetches the shard with this name, if the proxy knows it.
    pub(super) async fn shard(&self, name: &str) -> Result<Option<WithJson<ShardView>>, CtlError> {
        let list: ShardList<WithJson<ShardView>> = self.get("/v1/shards").await?;
        Ok(list.shards.into_iter().flatten().find(|shard| shard.name == name))
    }

    pub(super) fn invalid_response(&self) -> CtlError {
        CtlError::InvalidResponse { address: self.address.clone() }
    }

    fn unreachable(&self, error: &reqwest::Error) -> CtlError {
        let mut cause: &dyn std::error::Error = error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        CtlError::Unreachable { address: self.address.clone(), error: cause.to_string() }
    }
}

/// Makes every string of a response safe for the terminal, because any of them may quote a client or a shard. Line
/// feeds are kept, which some messages need.
fn make_printable(value: &mut Value) {
    match value {
        Value::String(text) => *text = text.split('\n').map(printable).collect::<Vec<_>>().join("\n"),
        Value::Array(items) => items.iter_mut().for_each(make_printable),
        Value::Object(fields) => fields.values_mut().for_each(make_printable),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Percent-encodes text for use as a path segment or query value.
pub(super) fn percent_encode(text: &str, keep_slashes: bool) -> String {
    utf8_percent_encode(text, if keep_slashes { ENCODED_IN_PATH } else { ENCODED }).to_string()
}

/// The admin port to connect to.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) address: String,
    pub(super) token: Option<String>,
    /// Reason why the configuration file or its token could not be used. It is shown only if a request fails, because
    /// many commands work without either.
    pub(super) problem: Option<String>,
    /// The configuration file of the proxy, unless the address was given.
    pub(super) file: Option<PathBuf>,
}
