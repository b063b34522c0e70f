//! HTTP transport that the pod clients share: ports, timeout and response size limit.

use std::time::Duration;

use reqwest::{Client, Method, StatusCode, Url, header::HeaderValue, redirect::Policy};
use serde::de::DeserializeOwned;

/// Timeout for a whole request, including the response body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of a response body. Typical sizes are 40 KiB for a list of 100 shards, 10 KiB for Jicofo's statistics
/// and 100 KiB for a bridge's metrics.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// HTTP ports of the components.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// Port of Jicofo's REST API.
    pub focus: u16,
    /// Port of the proxy's admin API.
    pub admin: u16,
    /// Port of a bridge's private HTTP server.
    pub bridge: u16,
    /// Port of Jigasi's HTTP server.
    pub gateway: u16,
}

impl Default for Ports {
    fn default() -> Self {
        Self { focus: 8888, admin: 9090, bridge: 8080, gateway: 8788 }
    }
}

/// HTTP client that connects to pods by IP address.
#[derive(Clone, Debug)]
pub struct HttpPodClient {
    /// `None` if every request fails.
    client: Option<Client>,
    pub(super) ports: Ports,
    authorization: Option<HeaderValue>,
}

impl HttpPodClient {
    /// Creates a client for the default ports. It uses no HTTP proxy, follows no redirects, and keeps no idle
    /// connections, because a pod's IP address can soon be reused by another pod.
    ///
    /// # Errors
    /// Fails if the HTTP client cannot be built.
    pub fn new() -> Result<Self, reqwest::Error> {
        Self::with_ports(Ports::default())
    }

    /// Creates a client like [`Self::new`], with custom ports.
    ///
    /// # Errors
    /// Fails if the HTTP client cannot be built.
    pub fn with_ports(ports: Ports) -> Result<Self, reqwest::Error> {
        let client =
            Client::builder().timeout(REQUEST_TIMEOUT).no_proxy().redirect(Policy::none()).pool_max_idle_per_host(0);
        Ok(Self { client: Some(client.build()?), ports, authorization: None })
    }

    /// Creates a client that sends nothing. Outside the cluster, a pod's address may belong to another machine.
    pub(crate) fn offline() -> Self {
        Self { client: None, ports: Ports::default(), authorization: None }
    }

    /// Returns a client that sends this bearer token.
    pub(super) fn with_token(&self, token: &str) -> Result<Self, String> {
        let mut value = HeaderValue::try_from(format!("Bearer {token}")).map_err(|_| "invalid token".to_owned())?;
        value.set_sensitive(true);
        Ok(Self { authorization: Some(value), ..self.clone() })
    }

    /// Sends a request and returns the response's status and body. An error status is not treated as a failure.
    pub(super) async fn send(
        &self,
        method: Method,
        (ip, port): (&str, u16),
        path: &str,
        query: &[(&str, &str)],
        body: Option<&'static str>,
    ) -> Result<(StatusCode, Vec<u8>), String> {
        let host = if ip.contains(':') { format!("[{ip}]") } else { ip.to_owned() };
        let mut url =
            Url::parse(&format!("http://{host}:{port}{path}")).map_err(|_| "invalid pod address".to_owned())?;
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }

        let mut request = self.client.as_ref().ok_or("pods are not polled")?.request(method, url);
        if let Some(value) = &self.authorization {
            request = request.header("authorization", value);
        }
        if let Some(body) = body {
            request = request.header("content-type", "application/json").body(body);
        }

        let mut response = request.send().await.map_err(|error| reason(&error))?;
        let status = response.status();

        let mut text = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| reason(&error))? {
            if text.len() + chunk.len() > MAX_RESPONSE_BYTES {
                return Err("response too large".to_owned());
            }
            text.extend_from_slice(&chunk);
        }

        Ok((status, text))
    }

    /// Sends a GET request and parses the JSON response. Fails unless the status is 2xx.
    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        ip: &str,
        port: u16,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<T, String> {
        let (status, body) = self.send(Method::GET, (ip, port), path, query, None).await?;
        require_success(status)?;
        serde_json::from_slice(&body).map_err(|_| "invalid response".to_owned())
    }

    /// Sends a POST request. Fails unless the status is 2xx.
    pub(super) async fn post(&self, ip: &str, port: u16, path: &str, body: Option<&'static str>) -> Result<(), String> {
        let (status, _) = self.send(Method::POST, (ip, port), path, &[], body).await?;
        require_success(status)
    }
}

pub(super) fn require_success(status: StatusCode) -> Result<(), String> {
    if status.is_success() { Ok(()) } else { Err(format!("HTTP status {status}")) }
}

/// Returns a short description of the error. The same cause always yields the same text, because the text appears in
/// resource statuses.
fn reason(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        "request timed out"
    } else if error.is_connect() {
        "no connection"
    } else {
        "incomplete response"
    }
    .to_owned()
}
