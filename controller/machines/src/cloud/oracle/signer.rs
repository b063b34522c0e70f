//! Oracle's request signatures: draft-cavage-http-signatures with RSA PKCS#1 v1.5 and SHA-256.

use aws_lc_rs::{
    digest::{SHA256, digest},
    rand::SystemRandom,
    signature::{RSA_PKCS1_SHA256, RsaKeyPair},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use http::{
    HeaderValue, Method, Request,
    header::{AUTHORIZATION, DATE},
};
use jiff::{Timestamp, fmt::rfc2822::DateTimePrinter};

use crate::cloud::api::{Credentials, sensitive};

const REQUEST_TARGET: &str = "(request-target)";
const BODY_DIGEST: &str = "x-content-sha256";
/// The signed headers of all requests, in the order that Oracle's SDK uses.
const HEADERS: &[&str] = &["date", REQUEST_TARGET, "host"];
/// The headers that are signed in addition to `HEADERS` if the request has a body.
const BODY_HEADERS: &[&str] = &["content-length", "content-type", BODY_DIGEST];

/// An API signing key.
pub(super) struct Signer {
    /// The key's identifier, in the form `TENANCY/USER/FINGERPRINT`.
    pub(super) key_id: String,
    pub(super) key: RsaKeyPair,
}

impl Credentials for Signer {
    fn authorize(&self, request: &mut Request<Vec<u8>>, now: Timestamp) -> Result<(), String> {
        self.sign(request, now).ok_or_else(|| "cannot sign the request".to_owned())
    }
}

impl Signer {
    fn sign(&self, request: &mut Request<Vec<u8>>, now: Timestamp) -> Option<()> {
        let date = DateTimePrinter::new().timestamp_to_rfc9110_string(&now).ok()?;
        request.headers_mut().insert(DATE, HeaderValue::try_from(date).ok()?);

        let mut names = HEADERS.to_vec();
        if request.method() == Method::POST {
            let body_digest = STANDARD.encode(digest(&SHA256, request.body()));
            request.headers_mut().insert(BODY_DIGEST, HeaderValue::try_from(body_digest).ok()?);
            names.extend(BODY_HEADERS);
        }

        let target = format!("{} {}", request.method().as_str().to_lowercase(), request.uri().path_and_query()?);
        let line = |name: &&str| {
            let value = if *name == REQUEST_TARGET { &target } else { request.headers().get(*name)?.to_str().ok()? };
            Some(format!("{name}: {value}"))
        };
        let text = names.iter().map(line).collect::<Option<Vec<_>>>()?.join("\n");

        let mut signature = vec![0; self.key.public_modulus_len()];
        self.key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), text.as_bytes(), &mut signature).ok()?;

        let authorization = format!(
            r#"Signature algorithm="rsa-sha256",headers="{}",keyId="{}",signature="{}",version="1""#,
            names.join(" "),
            self.key_id,
            STANDARD.encode(signature)
        );
        request.headers_mut().insert(AUTHORIZATION, sensitive(&authorization)?);
        Some(())
    }
}
