//! Tests of token verification and key parsing.
#![allow(clippy::unwrap_used, reason = "a test")]

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::{Value, json};
use testkit::jwt::sign;

use super::*;

const NOW: i64 = 1_800_000_000;

fn keys() -> Vec<PublicKey> {
    PublicKey::all_of(include_str!("../../../tests/data/jwt/signer.pub.pem")).unwrap()
}

fn encode(value: &Value) -> String {
    URL_SAFE_NO_PAD.encode(value.to_string())
}

/// Signs an arbitrary header and claims with the test key.
fn token(header: &Value, claims: &Value) -> String {
    sign(include_str!("../../../tests/data/jwt/signer.pem"), header, claims)
}

fn valid_claims() -> Value {
    json!({"iss": "sidecar", "aud": "autoscaler", "exp": NOW + 60})
}

fn rs256() -> Value {
    json!({"alg": "RS256", "typ": "JWT", "kid": "a"})
}

fn check(token: &str) -> Result<Claims, Error> {
    let rules =
        Rules { audiences: vec!["autoscaler".to_owned()], issuers: vec!["homer".to_owned(), "sidecar".to_owned()] };
    Token::parse(token)?.verify(&keys(), &rules, Timestamp::from_second(NOW).unwrap())
}

#[test]
fn valid_token_is_accepted() {
    let text = token(&rs256(), &valid_claims());
    assert_eq!(Token::parse(&text).unwrap().kid(), Ok("a"));
    assert_eq!(check(&text).unwrap().iss.as_deref(), Some("sidecar"));
    let several = json!({"iss": "homer", "aud": ["x", "autoscaler"], "exp": NOW + 60, "sub": "meet-0-jvb-1"});
    assert_eq!(check(&token(&rs256(), &several)).unwrap().sub.as_deref(), Some("meet-0-jvb-1"));
}

#[test]
fn invalid_claims_are_rejected() {
    for (claims, error) in [
        (json!({"iss": "sidecar", "aud": "autoscaler", "exp": NOW - 31}), Error::Expired),
        (json!({"iss": "sidecar", "aud": "autoscaler"}), Error::Expired),
        (json!({"iss": "sidecar", "aud": "autoscaler", "exp": NOW + 60, "nbf": NOW + 31}), Error::Early),
        (json!({"iss": "sidecar", "aud": "other", "exp": NOW + 60}), Error::Audience),
        (json!({"iss": "sidecar", "exp": NOW + 60}), Error::Audience),
        (json!({"iss": "other", "aud": "autoscaler", "exp": NOW + 60}), Error::Issuer),
        (json!({"aud": "autoscaler", "exp": NOW + 60}), Error::Issuer),
        (json!("text"), Error::Malformed),
        (json!({"iss": ["sidecar"], "aud": "autoscaler", "exp": NOW + 60}), Error::Malformed),
        (json!({"iss": "sidecar", "aud": "autoscaler", "exp": "soon"}), Error::Malformed),
    ] {
        assert_eq!(check(&token(&rs256(), &claims)), Err(error), "{claims}");
    }
    // A small clock skew is tolerated.
    assert!(check(&token(&rs256(), &json!({"iss": "sidecar", "aud": "autoscaler", "exp": NOW - 29}))).is_ok());
}

#[test]
fn only_rs256_is_accepted() {
    let none = format!("{}.{}.", encode(&json!({"alg": "none", "kid": "a"})), encode(&valid_claims()));
    assert_eq!(check(&none), Err(Error::Algorithm));
    // Algorithm confusion: the public key is used as an HMAC secret.
    let text = format!("{}.{}", encode(&json!({"alg": "HS256", "kid": "a"})), encode(&valid_claims()));
    let secret = aws_lc_rs::hmac::Key::new(
        aws_lc_rs::hmac::HMAC_SHA256,
        include_bytes!("../../../tests/data/jwt/signer.pub.pem"),
    );
    let forged = format!("{text}.{}", URL_SAFE_NO_PAD.encode(aws_lc_rs::hmac::sign(&secret, text.as_bytes())));
    assert_eq!(check(&forged), Err(Error::Algorithm));
    for alg in ["RS384", "PS256", "ES256", "rs256", ""] {
        assert_eq!(check(&token(&json!({"alg": alg, "kid": "a"}), &valid_claims())), Err(Error::Algorithm), "{alg}");
    }
    // The header specifies RS256, but the signature is an HMAC.
    let text = format!("{}.{}", encode(&rs256()), encode(&valid_claims()));
    let forged = format!("{text}.{}", URL_SAFE_NO_PAD.encode(aws_lc_rs::hmac::sign(&secret, text.as_bytes())));
    assert_eq!(check(&forged), Err(Error::Signature));
}

#[test]
fn tampered_token_is_rejected() {
    let whole = token(&rs256(), &valid_claims());
    let parts: Vec<_> = whole.split('.').collect();
    let other = encode(&json!({"iss": "sidecar", "aud": "autoscaler", "exp": NOW + 6000}));
    assert_eq!(check(&format!("{}.{other}.{}", parts[0], parts[2])), Err(Error::Signature));
    let foreign = PublicKey::all_of(include_str!("../../../tests/data/jwt/other.pub.pem")).unwrap();
    let parsed = Token::parse(&whole).unwrap();
    let now = Timestamp::from_second(NOW).unwrap();
    assert_eq!(parsed.verify(&foreign, &Rules::default(), now), Err(Error::Signature));
    assert_eq!(parsed.verify(&[], &Rules::default(), now), Err(Error::Signature));
    let both = [foreign, keys()].concat();
    assert!(parsed.verify(&both, &Rules::default(), now).is_ok(), "both keys are valid during a rotation");
    for malformed in ["", ".", "..", "a.b.c", "a.b", &"a".repeat(MAX_TOKEN_BYTES + 1), &format!("{whole}.x")] {
        assert!(check(malformed).is_err(), "{malformed}");
    }
    let without_kid = token(&json!({"alg": "RS256"}), &valid_claims());
    assert_eq!(Token::parse(&without_kid).unwrap().kid(), Err(Error::NoKeyId));
}

#[test]
fn spki_and_pkcs1_keys_are_parsed() {
    let pkcs1 = PublicKey::all_of(include_str!("../../../tests/data/jwt/signer.pkcs1.pem")).unwrap();
    assert_eq!(pkcs1, keys());
    let both = format!(
        "{}{}",
        include_str!("../../../tests/data/jwt/signer.pub.pem"),
        include_str!("../../../tests/data/jwt/other.pub.pem")
    );
    assert_eq!(PublicKey::all_of(&both).unwrap().len(), 2);
    assert_eq!(PublicKey::all_of(&both.replace('\n', "\r\n\r\n")), PublicKey::all_of(&both), "blank lines");
    for bad in [
        "",
        "hello",
        "-----BEGIN PUBLIC KEY-----",
        &both[..both.rfind("-----END").unwrap()],
        &include_str!("../../../tests/data/jwt/signer.pub.pem").repeat(MAX_KEYS + 1),
        "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----",
        "-----BEGIN RSA PUBLIC KEY-----\nAAAA\n-----END RSA PUBLIC KEY-----",
        include_str!("../../../tests/data/jwt/elliptic.pub.pem"),
        &include_str!("../../../tests/data/jwt/elliptic.pub.pem").replace("PUBLIC", "RSA PUBLIC"),
        include_str!("../../../tests/data/jwt/signer.pem"),
        &include_str!("../../../tests/data/jwt/signer.pem").replace("PRIVATE", "PUBLIC"),
    ] {
        assert_eq!(PublicKey::all_of(bad), Err(Error::Key), "{bad}");
    }
}

#[test]
fn key_is_recognised_despite_the_other_label() {
    let spki = include_str!("../../../tests/data/jwt/signer.pub.pem");
    let pkcs1 = include_str!("../../../tests/data/jwt/signer.pkcs1.pem");

    for file in [spki.replace(" PUBLIC KEY", " RSA PUBLIC KEY"), pkcs1.replace(" RSA PUBLIC KEY", " PUBLIC KEY")] {
        assert_eq!(PublicKey::all_of(&file), Ok(keys()), "{file}");
    }
}

/// A key that loaded in another form would not be recognised as that of the sidecars.
#[test]
fn trailing_bytes_give_the_same_key_or_an_error() {
    for (file, expected) in [
        (include_str!("../../../tests/data/jwt/signer.pub.pem"), Ok(keys())),
        (include_str!("../../../tests/data/jwt/signer.pkcs1.pem"), Err(Error::Key)),
    ] {
        let block = pem::parse(file).unwrap();
        let longer = pem::Pem::new(block.tag(), [block.contents(), &[0; 3]].concat());

        assert_eq!(PublicKey::all_of(&pem::encode(&longer)), expected, "{file}");
    }
}

#[test]
fn key_file_name_is_the_hash_of_the_key_id() {
    assert_eq!(file_of("abc"), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad.pem");
}
