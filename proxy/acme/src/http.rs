//! The HTTPS client for the certificate authority, with timeouts and a size limit.

use std::{
    error::Error as _,
    path::Path,
    pin::Pin,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use bytes::Bytes;
use http::{HeaderValue, Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Limited};
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient, Problem};
use parking_lot::Mutex;
use proxy_base::clock::Clock;
use proxy_config::certificate;
use rustls::{ClientConfig, RootCertStore};
use serde::{Deserialize, de::DeserializeOwned};

/// Timeout for connecting, which is divided among a host's addresses.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for a request, including its connection and the whole response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(45);
/// Maximum size of a response. A certificate chain takes less than 64 KiB.
const MAX_RESPONSE_BYTES: usize = 200 * 1024;
const USER_AGENT: &str = concat!("roompin/", env!("CARGO_PKG_VERSION"), " instant-acme");

/// The URLs in an authority's directory that Roompin requests itself, rather than through `instant-acme`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Directory {
    pub(super) new_nonce: String,
    pub(super) new_account: String,
    pub(super) renewal_info: Option<String>,
}

/// Parses a response, or returns its problem document as the error.
pub(super) async fn json<T: DeserializeOwned>(response: &mut BytesResponse) -> Result<T, Error> {
    let body = response.body.into_bytes().await.map_err(Error::Other)?;
    match response.parts.status.is_success() {
        true => Ok(serde_json::from_slice(&body)?),
        false => Err(Error::Api(serde_json::from_slice(&body)?)),
    }
}

/// The client for one order. Clones share their connections.
#[derive(Clone)]
pub(super) struct Https {
    client: Client<HttpsConnector<HttpConnector>, BodyWrapper<Bytes>>,
    /// The time in the last response's `Retry-After` header, and that response's status. They are recorded here because
    /// `instant-acme` does not report the header for errors.
    retry_after: Arc<Mutex<Option<(i64, StatusCode)>>>,
}

impl Https {
    /// Creates a client that trusts `ca`, or else the system's trust store. This function blocks.
    pub(super) fn new(ca: Option<&Path>) -> Result<Self, String> {
        let tls = ClientConfig::builder_with_provider(Arc::new(certificate::provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots(ca)?)
            .with_no_client_auth();

        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let mut connector = HttpsConnector::from((tcp, tls));
        connector.enforce_https();

        Ok(Self { client: Client::builder(TokioExecutor::new()).build(connector), retry_after: Arc::default() })
    }

    /// Returns the time in Unix seconds before which the authority's last response forbids another request.
    pub(super) fn retry_after(&self) -> Option<i64> {
        self.retry_after.lock().filter(|(_, status)| !status.is_success()).map(|(time, _)| time)
    }

    /// Returns the time at which the last response suggests to request the same object again (RFC 8555 §7.5.1).
    pub(super) fn poll_after(&self) -> Option<i64> {
        self.retry_after.lock().map(|(time, _)| time)
    }

    /// Fetches a JSON document that needs no account.
    pub(super) async fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T, Error> {
        json(&mut self.request(Request::get(url).body(BodyWrapper::default())?).await?).await
    }

    async fn send(&self, mut request: Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, String> {
        request.headers_mut().insert(header::USER_AGENT, HeaderValue::from_static(USER_AGENT));
        let is_post = request.method() == Method::POST;
        let (parts, body) = self.client.request(request).await.map_err(|error| root_cause(&error))?.into_parts();

        let retry_after = parts.headers.get(header::RETRY_AFTER).and_then(|value| value.to_str().ok());
        let retry_after = retry_after.and_then(|value| parse_retry_after(value, Clock::unix_seconds()));
        *self.retry_after.lock() = retry_after.map(|time| (time, parts.status));

        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
        let body = body.map_err(|error| format!("cannot read the response: {error}"))?.to_bytes();

        if !parts.status.is_success() {
            // `instant-acme` understands an error response only if it is a problem document and the request was a POST.
            // It would report any other as invalid JSON, so those are converted to errors here.
            match serde_json::from_slice::<Problem>(&body).ok().filter(|problem| problem.r#type.is_some()) {
                Some(_) if is_post => {}
                Some(Problem { detail: Some(detail), .. }) => return Err(format!("status {}: {detail}", parts.status)),
                _ => return Err(format!("status {}", parts.status)),
            }
        }

        Ok(BytesResponse { parts, body: Box::new(body) })
    }
}

impl HttpClient for Https {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let this = self.clone();
        let url = request.uri().clone();
        Box::pin(async move {
            let result = tokio::time::timeout(REQUEST_TIMEOUT, this.send(request)).await;
            let result = result.unwrap_or_else(|_| Err(format!("no response within {REQUEST_TIMEOUT:?}")));
            result.map_err(|error| Error::Other(format!("request to {url} failed: {error}").into()))
        })
    }
}

fn roots(ca: Option<&Path>) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match ca {
        Some(path) => certificate::read_chain(path).map_err(|error| format!("{} {error}", path.display()))?,
        None => rustls_native_certs::load_native_certs().certs,
    });

    match roots.is_empty() {
        true => {
            Err("there is no usable CA certificate; install the package ca-certificates, or set tls.acme.ca".into())
        }
        false => Ok(roots),
    }
}

/// Returns the innermost error, because the text of the outer ones is only "client error".
fn root_cause(error: &hyper_util::client::legacy::Error) -> String {
    let innermost = std::iter::successors(error.source(), |cause| (*cause).source()).last();
    innermost.map_or_else(|| error.to_string(), ToString::to_string)
}

/// Converts a delay in seconds or an HTTP date to Unix seconds (RFC 9110 §10.2.3).
fn parse_retry_after(value: &str, now: i64) -> Option<i64> {
    if let Ok(seconds) = value.trim().parse::<u64>() {
        // `now` is rounded down, so one more second keeps the delay from being too short.
        return Some(now.saturating_add_unsigned(seconds).saturating_add(1));
    }
    httpdate::parse_http_date(value).ok()?.duration_since(UNIX_EPOCH).ok()?.as_secs().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_a_delay_or_a_date() {
        for (value, expected) in [
            ("120", Some(1_121)),
            ("Fri, 15 Jan 2027 08:00:00 GMT", Some(1_800_000_000)),
            ("18446744073709551615", Some(i64::MAX)),
            ("-5", None),
            ("soon", None),
        ] {
            assert_eq!(parse_retry_after(value, 1_000), expected, "{value}");
        }
    }
}
