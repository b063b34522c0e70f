//! Certificate rotation while clients are connected.

use super::{certificates::Certificates, client::Tls, secure::TlsProxy};
use crate::support::{Tunnel, stub, until, wire::get};

const OK: &str = r#"roompin_tls_reloads_total{result="ok"}"#;
const ERROR: &str = r#"roompin_tls_reloads_total{result="error"}"#;

#[tokio::test]
async fn new_certificate_is_served_without_interrupting_tunnels() {
    let certificates = Certificates::new();
    let old = certificates.issue("meet", "meet.example");
    let other = certificates.issue("other", "other.example");
    let stub = stub("s1").await;
    let secure = TlsProxy::with(certificates, &["meet", "other"], &[("s1", stub.addr)], "", "").await;
    let (addr, tls) = (secure.proxy.front(), Tls::new());
    let mut tunnel = Tunnel::over(tls.connect(addr).await, "/xmpp-websocket?room=a").await.unwrap();
    let mut kept_alive = tls.wire(addr).await;
    assert_eq!(kept_alive.request(get("/")).await.status, 200);
    assert_eq!(tls.server_certificate(addr).await, old);

    let new = secure.certificates.issue_until("meet", "meet.example", 2090);
    until("the new certificate is served", async || tls.server_certificate(addr).await == new).await;
    assert_eq!(tls.clone().host("other.example").server_certificate(addr).await, other);
    assert_eq!(secure.proxy.metric(OK).await, 1.0);
    let series = "roompin_tls_certificate_expiry_timestamp_seconds{certificate=\"";
    let series = format!("{series}{}/meet", secure.certificates.path().display());
    // The metric is updated after the certificate is in use.
    until("the expiry is 2090-01-01", async || secure.proxy.metric(&series).await == 3_786_912_000.0).await;

    // If the new files of one certificate are invalid, its previous version stays in use. Other certificates can still
    // be replaced.
    secure.certificates.swap("meet", "no certificate", "no key");
    secure.proxy.metric_reaches(ERROR, 1.0).await;
    let refused = ["the old certificate stays in force", "has no certificate"];
    secure.proxy.until_logged(&refused).await;
    let other = secure.certificates.issue("other", "other.example");
    let at_other = tls.clone().host("other.example");
    until("the other certificate is served", async || at_other.server_certificate(addr).await == other).await;
    assert_eq!(tls.server_certificate(addr).await, new);
    assert_eq!(secure.proxy.metric(ERROR).await, 1.0, "the error is counted once, not on every poll");

    // A reload by SIGHUP rejects the same files, and also changes nothing.
    assert!(!secure.reload("").await);
    assert_eq!(tls.server_certificate(addr).await, new);

    assert_eq!(kept_alive.request(get("/")).await.status, 200);
    assert!(tunnel.is_open().await);
}

#[tokio::test]
async fn reload_changes_tls_settings_for_new_connections() {
    let (secure, _stub) = TlsProxy::with_stub("", "").await;
    let (addr, h2) = (secure.proxy.front(), Tls::new().alpn(&["h2", "http/1.1"]));
    assert_eq!(h2.connect(addr).await.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
    assert!(secure.reload(", http2: false, min_version: 1.3").await);
    assert_eq!(h2.connect(addr).await.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    assert!(Tls::of(&[&rustls::version::TLS12]).try_connect(addr).await.is_err());
    // A reload cannot enable or disable TLS on a listener.
    let plain = secure.plain;
    assert!(!secure.reload(&format!(", listen: [\"{plain}\"]")).await, "the reload must be rejected");
}
