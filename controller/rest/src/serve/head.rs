//! Limits on request headers.
//!
//! hyper's own 431 response has no body. hyper's limits are therefore set twice as high as these, so that a moderately
//! oversized request gets a response that names the limit.

use axum::response::{IntoResponse, Response};
use http::{Request, StatusCode, header::CONNECTION};

/// Maximum size of all header names and values together.
pub(super) const MAX_BYTES: usize = 64 * 1024;
pub(super) const MAX_HEADERS: usize = 100;

/// Returns a 431 response if the request exceeds a limit.
pub(super) fn check<B>(request: &Request<B>) -> Option<Response> {
    let headers = request.headers();
    let bytes: usize = headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    let exceeds_limit = bytes > MAX_BYTES || headers.len() > MAX_HEADERS;

    exceeds_limit.then(|| {
        let message = format!("the limit is {MAX_HEADERS} headers with {MAX_BYTES} bytes in total");
        (StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, [(CONNECTION, "close")], message).into_response()
    })
}

#[cfg(test)]
mod tests {
    use axum::{Router, routing::get};
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpStream},
    };

    use super::*;
    use crate::serve::serve;

    #[tokio::test]
    async fn headers_over_the_limit_get_431_that_names_the_limit() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve(listener, Router::new().route("/", get(async || "served")), std::future::pending()));
        let long = |bytes: usize| format!("x: {}\r\n", "a".repeat(bytes - "connectionclosex".len()));
        let many = |fields: usize| "x: a\r\n".repeat(fields - 1);
        let limit = "the limit is 100 headers with 65536 bytes in total";
        for (headers, status, body) in [
            (long(MAX_BYTES), 200, "served"),
            (long(MAX_BYTES + 1), 431, limit),
            (many(MAX_HEADERS), 200, "served"),
            (many(MAX_HEADERS + 1), 431, limit),
            (many(2 * MAX_HEADERS + 1), 431, "\r\n\r\n"),
        ] {
            let mut stream = TcpStream::connect(address).await.unwrap();
            let request = format!("GET / HTTP/1.1\r\nconnection: close\r\n{headers}\r\n");
            stream.write_all(request.as_bytes()).await.unwrap();
            let mut response = String::new();
            stream.read_to_string(&mut response).await.unwrap();
            assert!(response.starts_with(&format!("HTTP/1.1 {status}")) && response.ends_with(body), "{response}");
        }
    }
}
