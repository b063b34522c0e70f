//! The HTTP client for one base URL of a cloud's API: authentication, timeouts, retries and rate limits.
//!
//! Requests go only to the configured address. Redirects and links in responses are never followed.

use std::{error::Error as StdError, net::IpAddr, sync::Arc, time::Duration};

use axum::body::Bytes;
use common::{backoff::Backoff, error::error_chain};
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::{sync::OnceCell, time::Instant};

use super::{input::excerpt, provider::Error};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of one attempt, from connecting to the end of the response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for all pages of a list.
const LIST_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_ATTEMPTS: u32 = 3;
const RETRY_DELAY: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(1));
/// Pause after a 429 response that does not say how long to wait. It doubles with each consecutive 429 response.
const THROTTLE_DELAY: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(60));
/// Upper limit on the pause that a response can request. No provider's rate limit has a window longer than this.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3600);
const MAX_RESPONSE_SIZE: usize = 16 << 20;
/// Number of machines requested per page, which is DigitalOcean's maximum.
pub(super) const PAGE_SIZE: usize = 200;
pub(super) const MAX_PAGES: usize = 100;

/// Credentials that authenticate requests.
pub(super) trait Credentials: Send + Sync {
    /// Adds the `Authorization` header, and any headers that it depends on. The request has a `Host` header.
    fn authorize(&self, request: &mut http::Request<Vec<u8>>, now: Timestamp) -> Result<(), String>;
}

/// A request to an API.
pub(super) struct Request {
    method: Method,
    /// Path and query, percent-encoded.
    path: String,
    body: Option<Vec<u8>>,
    idempotency_key: Option<(&'static str, String)>,
}

impl Request {
    pub(super) fn get(path: String) -> Self {
        Self { method: Method::GET, path, body: None, idempotency_key: None }
    }

    pub(super) fn delete(path: String) -> Self {
        Self { method: Method::DELETE, ..Self::get(path) }
    }

    pub(super) fn post(path: String, body: &Value) -> Self {
        Self { method: Method::POST, body: Some(body.to_string().into_bytes()), ..Self::get(path) }
    }

    /// Adds a header that makes a POST request safe to repeat.
    pub(super) fn with_idempotency_key(self, header: &'static str, key: &str) -> Self {
        Self { idempotency_key: Some((header, key.to_owned())), ..self }
    }

    fn is_repeatable(&self) -> bool {
        self.method != Method::POST || self.idempotency_key.is_some()
    }
}

/// A complete response.
pub(super) struct Response {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    body: Bytes,
    /// The request's credentials. They are redacted from error messages, because a server might quote them in its
    /// response.
    secrets: Vec<String>,
}

impl Response {
    pub(super) fn json<T: DeserializeOwned>(&self) -> Result<T, String> {
        serde_json::from_slice(&self.body)
            .map_err(|error| format!("invalid response: {}", excerpt(&error.to_string(), &self.secrets)))
    }

    /// Returns a string field of an error response.
    pub(super) fn error_field(&self, name: &str) -> Option<String> {
        Some(excerpt(self.json::<Value>().ok()?.get(name)?.as_str()?, &self.secrets))
    }

    /// Formats the status and the error message of an unsuccessful response.
    pub(super) fn describe(&self) -> String {
        let code = self.error_field("code").or_else(|| self.error_field("id"));
        let parts = [Some(format!("status {}", self.status.as_u16())), code, self.error_field("message")];
        parts.into_iter().flatten().collect::<Vec<_>>().join(": ")
    }
}

/// A provider's interpretation of an unsuccessful response other than 429.
pub(super) enum ResponseClass {
    Success,
    /// A failure that is not retried. The function builds the `Error` from a message.
    Failure(fn(String) -> Error),
    /// A temporary failure, after which the request may have taken effect.
    Transient,
}

impl ResponseClass {
    /// Interprets a response by its status alone.
    pub(super) fn of(response: &Response) -> Self {
        match response.status.as_u16() {
            501 => Self::Failure(Error::NotDone),
            408 | 500.. => Self::Transient,
            400.. => Self::Failure(Error::NotDone),
            // The outcome of a redirect is uncertain, because it can point to the result of a request that was carried
            // out.
            _ => Self::Failure(Error::Uncertain),
        }
    }
}

/// The pause that the server has requested.
#[derive(Default)]
struct Throttle {
    until: Option<Instant>,
    /// Number of consecutive 429 responses.
    count: u32,
}

/// The HTTP client for one base URL of a cloud's API.
pub(super) struct Api {
    base: Uri,
    credentials: Arc<dyn Credentials>,
    /// The HTTP client. It is created on first use, because creating it requires a Tokio runtime.
    client: OnceCell<kube::Client>,
    throttle: Mutex<Throttle>,
}

/// Parses the address of an API. The error omits the address, which may contain a password.
pub(super) fn parse_url(url: &str) -> Result<Uri, &'static str> {
    let url: Uri = url.trim().parse().map_err(|_| "not a valid URL")?;
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());

    let has_user = url.authority().is_some_and(|authority| authority.as_str().contains('@'));
    let is_secure = url.scheme_str() == Some("https") || (url.scheme_str() == Some("http") && loopback);

    if has_user || url.query().is_some() {
        Err("the URL must not contain a user name or a query")
    } else if is_secure {
        Ok(url)
    } else {
        Err("the URL must start with https://, or with http:// for a loopback address")
    }
}

impl Api {
    pub(super) fn new(base: Uri, credentials: Arc<dyn Credentials>) -> Self {
        Self { base, credentials, client: OnceCell::new(), throttle: Mutex::default() }
    }

    /// Sends a request and returns its successful response. `interpret` classifies unsuccessful responses.
    ///
    /// After a temporary failure, the request is retried only if it is idempotent or the connection could not be
    /// established.
    pub(super) async fn send(
        &self,
        request: &Request,
        interpret: fn(&Response) -> ResponseClass,
    ) -> Result<Response, Error> {
        let mut uncertain = None;
        let mut attempt = 0;
        loop {
            attempt += 1;
            let (error, transient) = match self.attempt(request).await {
                Ok(response) if response.status.is_success() => return Ok(response),
                Ok(response) => match interpret(&response) {
                    ResponseClass::Success => return Ok(response),
                    ResponseClass::Failure(error) => (error(self.context(request, &response.describe())), false),
                    ResponseClass::Transient => (Error::Uncertain(self.context(request, &response.describe())), true),
                },
                Err(error @ Error::RateLimited { .. }) => (error, false),
                Err(error) => (error, true),
            };

            if let Error::Uncertain(message) = &error {
                uncertain = Some(message.clone());
            }

            let is_safe_to_repeat = uncertain.is_none() || request.is_repeatable();
            if transient && attempt < MAX_ATTEMPTS && is_safe_to_repeat {
                tokio::time::sleep(RETRY_DELAY.after(attempt - 1)).await;
                continue;
            }

            return Err(match (error, uncertain) {
                (Error::Uncertain(message), _) if request.method == Method::GET => Error::NotDone(message),
                (error @ Error::Uncertain(_), _) | (error, None) => error,
                (error, _) if request.method == Method::GET => error,
                // An earlier attempt may have taken effect, so the outcome stays uncertain although the retry was
                // rejected.
                (error, Some(earlier)) => Error::Uncertain(format!("{earlier}; retry: {error}")),
            });
        }
    }

    /// Prefixes a message with the request's method, host and path.
    pub(super) fn context(&self, request: &Request, message: &str) -> String {
        let path = request.path.split('?').next().unwrap_or_default();
        format!("{} {}{path}: {message}", request.method, self.host())
    }

    fn host(&self) -> &str {
        self.base.authority().map_or("", |authority| authority.as_str())
    }

    async fn attempt(&self, request: &Request) -> Result<Response, Error> {
        let pause = self.throttle.lock().until.map(|until| until.saturating_duration_since(Instant::now()));
        if let Some(retry_after) = pause.filter(|pause| !pause.is_zero()) {
            return Err(Error::RateLimited { retry_after });
        }

        let not_done = |message: String| Error::NotDone(self.context(request, &message));
        let uncertain = |message: String| Error::Uncertain(self.context(request, &message));
        let client = self.client.get_or_try_init(|| async { self.create_client() }).await.map_err(not_done)?;
        let outgoing = self.build(request).map_err(not_done)?;
        let authorization = outgoing.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let secrets = Vec::from_iter(authorization.and_then(|value| Some(value.split_once(' ')?.1.to_owned())));

        let exchange = async {
            let response = client.send(outgoing.map(Into::into)).await.map_err(|error| {
                if is_connect_error(&error) { not_done(error_chain(&error)) } else { uncertain(error_chain(&error)) }
            })?;
            let (head, body) = response.into_parts();
            let body = axum::body::to_bytes(axum::body::Body::new(body), MAX_RESPONSE_SIZE).await;
            let body = body.map_err(|error| uncertain(format!("cannot read the response: {error}")))?;
            Ok(Response { status: head.status, headers: head.headers, body, secrets })
        };
        let timed_out = |_| Err(uncertain(format!("no response within {} s", REQUEST_TIMEOUT.as_secs())));
        let response = tokio::time::timeout(REQUEST_TIMEOUT, exchange).await.unwrap_or_else(timed_out)?;

        match self.update_throttle(&response) {
            Some(retry_after) if response.status == StatusCode::TOO_MANY_REQUESTS => {
                Err(Error::RateLimited { retry_after })
            }
            _ => Ok(response),
        }
    }

    /// Creates the HTTP client. It is a `kube::Client`, which works with any HTTPS server, so that the program needs no
    /// second TLS stack.
    fn create_client(&self) -> Result<kube::Client, String> {
        let origin = format!("{}://{}", self.base.scheme_str().unwrap_or("https"), self.host());
        let mut config = kube::Config::new(origin.parse::<Uri>().map_err(|error| error.to_string())?);
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        // Disable kube's retries. It would repeat any request after a 503 or 504 response, and could so launch a
        // machine twice.
        config.default_retry = false;

        kube::Client::try_from(config).map_err(|error| error_chain(&error))
    }

    fn build(&self, request: &Request) -> Result<http::Request<Vec<u8>>, String> {
        let mut builder = http::Request::builder()
            .method(&request.method)
            .uri(format!("{}{}", self.base.path().trim_end_matches('/'), request.path))
            .header(header::HOST, self.host())
            .header(header::ACCEPT, "application/json")
            .header(header::USER_AGENT, concat!("roompin-controller/", env!("CARGO_PKG_VERSION")));

        if let Some(body) = &request.body {
            builder =
                builder.header(header::CONTENT_TYPE, "application/json").header(header::CONTENT_LENGTH, body.len());
        }
        if let Some((name, key)) = &request.idempotency_key {
            builder = builder.header(*name, key);
        }

        let mut outgoing = builder.body(request.body.clone().unwrap_or_default()).map_err(|error| error.to_string())?;
        self.credentials.authorize(&mut outgoing, Timestamp::now())?;
        Ok(outgoing)
    }

    /// Pauses further requests after a 429 response, or after a 5xx response with `Retry-After`. Returns the length of
    /// the pause, if there is one.
    fn update_throttle(&self, response: &Response) -> Option<Duration> {
        let mut throttle = self.throttle.lock();
        let requested = || requested_delay(response.status, &response.headers, Timestamp::now());
        let delay = if response.status == StatusCode::TOO_MANY_REQUESTS {
            let backoff = THROTTLE_DELAY.after(throttle.count);
            throttle.count = throttle.count.saturating_add(1);
            requested().unwrap_or(backoff)
        } else {
            throttle.count = 0;
            response.status.is_server_error().then(requested)??
        };

        throttle.until = throttle.until.max(Some(Instant::now() + delay));
        Some(delay)
    }
}

/// Returns whether the error occurred before any part of the request was sent.
fn is_connect_error(error: &(dyn StdError + 'static)) -> bool {
    std::iter::successors(Some(error), |&error| error.source())
        .filter_map(|error| error.downcast_ref::<hyper_util::client::legacy::Error>())
        .any(hyper_util::client::legacy::Error::is_connect)
}

/// Returns the delay in `Retry-After` or, for a 429 response, in DigitalOcean's `ratelimit-reset`. Times are compared
/// with the response's `Date`, so that an offset between the clocks does not matter.
fn requested_delay(status: StatusCode, headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).map(str::trim);
    let date = |name| DateTimeParser::new().parse_timestamp(text(name)?).ok().map(Timestamp::as_second);
    let number = |name| text(name)?.parse::<i64>().ok();

    let now = date("date").unwrap_or(now.as_second());
    let reset = if status == StatusCode::TOO_MANY_REQUESTS { number("ratelimit-reset") } else { None };
    let seconds = number("retry-after").or_else(|| Some(date("retry-after").or(reset)?.saturating_sub(now)))?;
    Some(Duration::from_secs(seconds.max(1).unsigned_abs()).min(MAX_RETRY_AFTER))
}

/// Returns a header value that `Debug` output omits.
pub(super) fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// Runs `list`, which fetches all pages of a list, and fails if it takes longer than `LIST_TIMEOUT`.
pub(super) async fn with_list_timeout<T>(list: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let timed_out = |_| Err(Error::NotDone(format!("the list took longer than {} s", LIST_TIMEOUT.as_secs())));
    tokio::time::timeout(LIST_TIMEOUT, list).await.unwrap_or_else(timed_out)
}

#[cfg(test)]
mod tests;
