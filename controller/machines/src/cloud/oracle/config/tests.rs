use base64::{Engine, engine::general_purpose::STANDARD};

use super::*;
use crate::cloud::testing::{ORACLE_CONFIG, PRIVATE_KEY, write};

const KEY_ID: &str = "ocid1.tenancy.oc1..t/ocid1.user.oc1..u/12:34";

/// Returns the key ID and the public key.
fn load_files(config: &[u8], key: &[u8], profile: Option<&str>) -> Result<(String, Vec<u8>), String> {
    let directory = tempfile::tempdir().unwrap();
    write(&directory, "test-key.pem", key);
    load(&write(&directory, "config", config), profile)
        .map(|signer| (signer.key_id, aws_lc_rs::signature::KeyPair::public_key(&signer.key).as_ref().into()))
        .map_err(|error| error.to_string())
}

fn pem(label: &str, body: &str) -> String {
    format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
}

#[test]
fn encodings_and_key_formats_give_the_same_key() {
    let expected = load_files(ORACLE_CONFIG.as_bytes(), PRIVATE_KEY.as_bytes(), None).unwrap();
    assert_eq!(expected.0, KEY_ID);
    let pkcs8 = STANDARD.decode(PRIVATE_KEY.lines().filter(|line| !line.starts_with('-')).collect::<String>()).unwrap();
    // For this key size, PKCS#8 is a header of 26 bytes followed by PKCS#1.
    let pkcs1 = pem("RSA PRIVATE KEY", &STANDARD.encode(&pkcs8[26..]));
    let encodings: [fn(&str) -> Vec<u8>; 3] = [
        |text| text.trim_end().into(),
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).into(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ];
    for encode in encodings {
        for key in [&pkcs1, &format!("{PRIVATE_KEY}OCI_API_KEY")] {
            assert_eq!(load_files(&encode(ORACLE_CONFIG), &encode(key), None).as_ref(), Ok(&expected));
        }
    }
}

#[test]
fn stray_byte_is_refused_in_the_configuration_and_ignored_before_the_key() {
    let with_stray_byte = |text: &str| [b"# caf\xe9\n", text.as_bytes()].concat();

    let error = load_files(&with_stray_byte(ORACLE_CONFIG), PRIVATE_KEY.as_bytes(), None).unwrap_err();
    assert!(error.ends_with("config: line 1 is not UTF-8 text; save the file as UTF-8"), "{error}");
    assert_eq!(load_files(ORACLE_CONFIG.as_bytes(), &with_stray_byte(PRIVATE_KEY), None).unwrap().0, KEY_ID);
}

#[test]
fn profiles_inherit_from_the_default_profile() {
    let config = format!(
        "; comment\n[prod]\n  User = ocid1.user.oc1..p # comment\nfingerprint: ab:cd\npass_phrase=unused\n\n\
         {ORACLE_CONFIG}[session]\nsecurity_token_file=token\n"
    );
    let key_id = |profile| load_files(config.as_bytes(), PRIVATE_KEY.as_bytes(), profile).map(|(id, _)| id);
    assert_eq!(key_id(None).unwrap(), KEY_ID);
    assert_eq!(key_id(Some("prod")).unwrap(), "ocid1.tenancy.oc1..t/ocid1.user.oc1..p/ab:cd");
    assert!(key_id(Some("session")).unwrap_err().contains("line 13: security_token_file is not supported"));
    assert!(key_id(Some("PROD")).unwrap_err().contains(r#"["DEFAULT", "prod", "session"]"#));
}

#[test]
fn errors_name_the_line_but_no_value() {
    let (config, key) = (ORACLE_CONFIG.to_owned(), PRIVATE_KEY.to_owned());
    for (config, key, expected) in [
        ("user=secret".to_owned(), key.clone(), "config: line 1: expected [DEFAULT]"),
        (format!("{config}secret"), key.clone(), "line 6: expected [PROFILE] or NAME=VALUE"),
        (format!("{config}user=secret"), key.clone(), "line 6: the profile already has this entry in line 2"),
        (config.replace("12:34", ""), key.clone(), "has no fingerprint"),
        (config.replace("12:34", "\"secret\""), key.clone(), "line 3: fingerprint must not contain quotes"),
        (config.replace("test-key.pem", "secret"), key.clone(), "line 5: key_file: No such file"),
        (config.clone(), pem("ENCRYPTED PRIVATE KEY", "secret00"), "has no pass_phrase"),
        (config.clone(), pem("OPENSSH PRIVATE KEY", "secret"), "PKCS#1 or PKCS#8"),
        (config.clone(), pem("PRIVATE KEY", "secret00"), "2048 to 8192 bits"),
        (config.clone(), pem("PRIVATE KEY", "secret!"), "not valid base64"),
        (config.clone(), pem("PUBLIC KEY", "secret"), "no private key"),
        (config.clone(), key[..500].to_owned(), "truncated"),
    ] {
        let error = load_files(config.as_bytes(), key.as_bytes(), None).unwrap_err();
        assert!(error.contains(expected) && !error.contains("secret"), "{error}");
    }
}

// Uses real processes.
#[test]
fn encrypted_keys_open_with_their_pass_phrase() {
    let expected = load_files(ORACLE_CONFIG.as_bytes(), PRIVATE_KEY.as_bytes(), None);
    let directory = tempfile::tempdir().unwrap();
    let plain = write(&directory, "key.pem", PRIVATE_KEY.as_bytes());
    for format in ["-aes128", "-aes128 -traditional", "-aes256 -traditional"] {
        let mut openssl = std::process::Command::new("openssl");
        openssl.args(["rsa", "-passout", "pass:two words", "-in"]).arg(&plain).args(format.split(' '));
        let key = openssl.output().unwrap().stdout;
        let load = |phrase| load_files(format!("{ORACLE_CONFIG}pass_phrase={phrase}").as_bytes(), &key, None);
        assert_eq!(load("two words"), expected, "{format}");
        assert!(load("wrong").is_err(), "{format}");
    }
}
