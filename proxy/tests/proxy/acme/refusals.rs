//! An authority that refuses or misbehaves, and a state directory that cannot be used.

use std::{
    fs,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use rustls::DEFAULT_VERSIONS;
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;

use super::fixture::*;
use crate::{
    support::{Port, TestProxy, proxy::config_for_shards},
    tls::{
        certificates::directory_with_certificate,
        server::{TlsServer, server_config},
    },
};

/// An HTTPS server that sends the same response to every request.
struct MockAuthority {
    directory: String,
    requests: Arc<AtomicUsize>,
    files: TempDir,
    /// The proxy's plain listener, and a shard that no request reaches.
    ports: [Port; 2],
    _server: TlsServer,
}

impl MockAuthority {
    async fn start(head: &str, body: &str) -> Self {
        let files = directory_with_certificate("127.0.0.1");
        let config = server_config(&files.path().join("tls.crt"), &files.path().join("tls.key"), DEFAULT_VERSIONS);

        let response = format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len());
        let requests = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&requests);
        let server = TlsServer::start(config, move |mut wire| {
            let (counter, response) = (Arc::clone(&counter), response.clone());
            async move {
                wire.head().await;
                counter.fetch_add(1, SeqCst);
                // The proxy closes the connection if the response is too large.
                let _ = wire.tcp.write_all(response.as_bytes()).await;
                let _ = wire.tcp.shutdown().await;
            }
        })
        .await;

        let directory = format!("https://{}/dir", server.address);
        Self { directory, requests, files, ports: [Port::reserve(), Port::reserve()], _server: server }
    }

    fn ca(&self) -> PathBuf {
        self.files.path().join("tls.crt")
    }

    fn config(&self, fields: &str) -> String {
        let [plain, shard] = [0, 1].map(|port| self.ports[port].address());
        config_for_shards(&[("s1", shard)], &sections(plain, &self.directory, &self.ca(), fields))
    }
}

#[tokio::test]
async fn retry_after_outlasts_reloads_and_restarts() {
    let problem = r#"{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too <b>many</b>\nrequests"}"#;
    let authority = MockAuthority::start("429 Too Many Requests\r\nretry-after: 7200", problem).await;
    let mut proxy = TestProxy::start(&authority.config(MEET)).await;
    proxy.metric_reaches(FAILED, 1.0).await;
    proxy.until_logged(&["rate limits delay the next attempt until", "status 429", "too <b>many</b> requests"]).await;
    assert!(page_and_events(&proxy).await[0].contains("too &lt;b&gt;many"));
    proxy.restart().await;
    assert!(proxy.send_sighup().await);
    proxy.metric_reaches(FAILING, 1.0).await;
    until_next_order_is_after(&proxy, 3_600).await;
    assert_eq!(authority.requests.load(SeqCst), 1);
}

#[tokio::test]
async fn unusable_responses_are_reported() {
    for (body, expected) in
        [("x".repeat(300_000), "length limit exceeded"), ("<html>".into(), "not from an ACME server")]
    {
        let authority = MockAuthority::start("200 OK", &body).await;
        let proxy = TestProxy::start(&authority.config(MEET)).await;
        proxy.until_logged(&["ACME", expected]).await;

        // Another authority's certificate is not trusted.
        fs::copy(MockAuthority::start("200 OK", "").await.ca(), authority.ca()).unwrap();
        assert!(proxy.send_sighup().await);
        proxy.until_logged(&["ACME", "invalid peer certificate"]).await;
    }
}

#[tokio::test]
async fn nothing_is_ordered_without_a_usable_state_directory() {
    let authority = MockAuthority::start("503 Service Unavailable", "").await;
    let mut stateless = TestProxy::launch(&authority.config("domains: [meet.example]"));
    assert!(!stateless.process.wait(Duration::from_secs(60)).await.success());
    assert!(stateless.process.log().contains("tls.acme.state: is required"));

    // A directory in the place of the temporary file makes every write of the history fail, even for root.
    let state = tempfile::tempdir().unwrap();
    let fields = format!("domains: [meet.example], state: \"{}\"", state.path().display());
    fs::create_dir(state.path().join("history.json.tmp")).unwrap();
    let proxy = TestProxy::start(&authority.config(&fields)).await;
    proxy.until_logged(&["The state cannot be stored", "history.json"]).await;
    // The error is logged before the metric is set.
    proxy.metric_reaches(FAILING, 1.0).await;
    assert_eq!(chain(&proxy).await.len(), 1);
    assert_eq!(authority.requests.load(SeqCst), 0);
}
