//! Configuration and observations that the ACME tests share.

use std::{fs, net::SocketAddr, path::Path, time::Duration};

use rcgen::{CertificateParams, CertifiedIssuer, KeyIdMethod, KeyPair};
use rustls::pki_types::CertificateDer;
use serde_json::json;

use crate::{
    support::{TestProxy, cluster::TestCluster},
    tls::client::Tls,
};

pub(super) const ISSUED: &str = r#"roompin_acme_orders_total{result="ok"}"#;
pub(super) const FAILED: &str = r#"roompin_acme_orders_total{result="error"}"#;
pub(super) const FAILING: &str = "roompin_acme_failing";
pub(super) const NEXT_ORDER: &str = "roompin_acme_next_order_timestamp_seconds";
pub(super) const EXPIRY: &str = "roompin_tls_certificate_expiry_timestamp_seconds";

pub(super) const NINETY_DAYS: Duration = Duration::from_secs(90 * 86_400);
/// Fields of `tls.acme` for one domain.
pub(super) const MEET: &str = "domains: [meet.example], state: acme";

/// Returns the sections for a proxy with TLS on its front address, and plain HTTP on `plain`. The directory is a
/// parameter, so that no test can reach the default authority.
pub(super) fn sections(plain: SocketAddr, directory: &str, ca: &Path, fields: &str) -> String {
    format!(
        "listen: [\"@LISTEN@\", \"{plain}\"]\n\
         tls: {{listen: \"@LISTEN@\", acme: {{directory: \"{directory}\", ca: \"{}\", {fields}}}}}\n",
        ca.display()
    )
}

/// Returns the chain that the proxy serves. Only the self-signed certificate has no issuer.
pub(super) async fn chain(proxy: &TestProxy) -> Vec<CertificateDer<'static>> {
    chain_for(proxy, "meet.example").await
}

pub(super) async fn chain_for(proxy: &TestProxy, host: &'static str) -> Vec<CertificateDer<'static>> {
    Tls::new().host(host).connect(proxy.front()).await.get_ref().1.peer_certificates().unwrap().to_vec()
}

/// The identifier of the certificate of [`store_shared_certificate`], from RFC 9773 §4.1.
pub(super) const STORED_IDENTIFIER: &str = "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE";

/// Stores one certificate for all domains as release 99428d7 did. It lasts 90 days, and has the given age in days.
pub(super) fn store_shared_certificate(
    state: &Path,
    directory: &str,
    domains: &[&str],
    age: i64,
) -> CertificateDer<'static> {
    let mut issuer = CertificateParams::default();
    let key_id = b"\x69\x88\x5b\x6b\x87\x46\x40\x41\xe1\xb3\x7b\x84\x7b\xa0\xae\x2c\xde\x01\xc8\xd4";
    issuer.key_identifier_method = KeyIdMethod::PreSpecified(key_id.into());
    let issuer =
        CertifiedIssuer::self_signed(issuer, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap()).unwrap();
    let (key, received) = (
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        jiff::Timestamp::now().as_second() - age * 86_400,
    );
    let mut params = CertificateParams::new(Vec::from_iter(domains.iter().map(ToString::to_string))).unwrap();
    params.not_before = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(received.unsigned_abs());
    params.not_after = params.not_before + NINETY_DAYS;
    params.serial_number = Some(0x8765_4321_u64.into());
    params.use_authority_key_identifier_extension = true;
    let leaf = params.signed_by(&key, &issuer).unwrap();
    let origin = json!({"ordered": {"directory": directory, "domains": domains}, "received": received});
    for name in ["certificate.pem", "certificate.backup.pem"] {
        fs::write(state.join(name), format!("{origin}\n{}{}{}", key.serialize_pem(), leaf.pem(), issuer.pem()))
            .unwrap();
    }
    leaf.der().clone()
}

/// Creates an account key, and returns the fields of `tls.acme` for a replica with one domain.
pub(super) fn replica_fields(cluster: &TestCluster) -> String {
    let key = cluster.key("account");
    fs::write(&key, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem()).unwrap();
    format!("{MEET}, account_key: \"{}\"", key.display())
}

/// Returns the DNS names of a chain that the authority has issued, in alphabetical order.
pub(super) fn issued_names(chain: &[CertificateDer<'_>]) -> Vec<String> {
    assert!(chain.len() > 1, "the certificate is self-signed");
    let leaf = webpki::EndEntityCert::try_from(&chain[0]).unwrap();
    let mut names: Vec<_> = leaf.valid_dns_names().map(str::to_owned).collect();
    names.sort();
    names
}

/// Waits until the proxy has scheduled its next order at least this many seconds from now.
pub(super) async fn until_next_order_is_after(proxy: &TestProxy, seconds: i64) {
    proxy.metric_reaches(NEXT_ORDER, (jiff::Timestamp::now().as_second() + seconds) as f64).await;
}

/// Returns the status page without JavaScript, followed by the events.
pub(super) async fn page_and_events(proxy: &TestProxy) -> [String; 2] {
    [proxy.admin_request("GET", "/").await.body, proxy.admin_request("GET", "/v1/events").await.body]
}
