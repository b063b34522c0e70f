//! A small JSON client over [`kube::Client`] that returns the raw status code and body. The typed client drops unknown
//! fields and cannot send malformed objects.

use http::{Method, Request};
use http_body_util::BodyExt;
use serde_json::Value;

/// The content type of a server-side apply.
const APPLY: &str = "application/apply-patch+yaml";
/// The content type of a JSON merge patch.
pub const MERGE: &str = "application/merge-patch+json";
/// The content type of a JSON patch.
pub const JSON_PATCH: &str = "application/json-patch+json";

/// A response from the API server.
#[derive(Debug)]
pub struct Reply {
    request_line: String,
    /// HTTP status code.
    pub code: u16,
    /// The body, or `Null` if it is not JSON.
    pub body: Value,
}

impl Reply {
    /// Returns the body of a successful response.
    ///
    /// # Panics
    /// If the status code is not 2xx.
    #[track_caller]
    pub fn ok(self) -> Value {
        assert!((200..300).contains(&self.code), "{}: {} {}", self.request_line, self.code, self.body);
        self.body
    }
}

/// An untyped client. A path without a leading `/` is relative to the client's namespace: `v1/pods/a` is
/// `/api/v1/namespaces/NS/pods/a`, and `apps/v1/deployments` is `/apis/apps/v1/namespaces/NS/deployments`.
#[derive(Clone)]
pub struct Json {
    client: kube::Client,
    namespace: String,
}

impl Json {
    pub(crate) fn new(client: kube::Client, namespace: &str) -> Self {
        Self { client, namespace: namespace.to_owned() }
    }

    fn path(&self, short: &str) -> String {
        let namespace = &self.namespace;
        let mut parts = short.splitn(3, '/');
        match (parts.next(), parts.next(), parts.next()) {
            (Some(""), ..) => short.to_owned(),
            (Some("v1"), Some(resource), rest) => {
                format!(
                    "/api/v1/namespaces/{namespace}/{resource}{}",
                    rest.map(|rest| format!("/{rest}")).unwrap_or_default()
                )
            }
            (Some(group), Some(version), Some(rest)) => {
                format!("/apis/{group}/{version}/namespaces/{namespace}/{rest}")
            }
            _ => panic!("invalid path: {short}"),
        }
    }

    async fn send(&self, method: Method, path: &str, content_type: &str, body: Option<&Value>) -> Reply {
        let path = self.path(path);
        let body = body.map(|body| body.to_string().into_bytes()).unwrap_or_default();
        let request = Request::builder().method(&method).uri(&path).header("content-type", content_type);
        let request = request.header("accept", "application/json").body(body.into());
        let request_line = format!("{method} {path}");
        let response = async { self.client.send(request.map_err(kube::Error::HttpError)?).await };
        let response = response.await.unwrap_or_else(|error| panic!("{request_line}: {error}"));
        let code = response.status().as_u16();
        let bytes =
            response.into_body().collect().await.unwrap_or_else(|error| panic!("{request_line}: {error}")).to_bytes();
        Reply { request_line, code, body: serde_json::from_slice(&bytes).unwrap_or(Value::Null) }
    }

    /// Sends a GET request.
    pub async fn get(&self, path: &str) -> Reply {
        self.send(Method::GET, path, "", None).await
    }

    /// Sends a POST request.
    pub async fn post(&self, path: &str, body: &Value) -> Reply {
        self.send(Method::POST, path, "application/json", Some(body)).await
    }

    /// Sends a DELETE request.
    pub async fn delete(&self, path: &str) -> Reply {
        self.send(Method::DELETE, path, "", None).await
    }

    /// Sends a PATCH request with one of this module's content types.
    pub async fn patch(&self, path: &str, content_type: &str, body: &Value) -> Reply {
        self.send(Method::PATCH, path, content_type, Some(body)).await
    }

    /// Sends a server-side apply with the field manager `manager`.
    pub async fn apply(&self, path: &str, manager: &str, body: &Value) -> Reply {
        self.patch(&format!("{path}?fieldManager={manager}"), APPLY, body).await
    }
}
