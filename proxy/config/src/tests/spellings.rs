//! Tests that alternative spellings give the same configuration, and that confusable characters are named.

use std::fs;

use jiff::Timestamp;

use super::{Config, SHARD, check_output, errors, fixture_dir, with_shard};

#[test]
fn alternative_spellings_give_the_same_configuration() {
    let cases: [(&str, &[&str]); 15] = [
        ("listen: @", &["'[::]:443'", "443", ":443", "*:443", "'*:443'", "[::]:443", ":::443"]),
        ("listen: [@, 80]", &["'[::]:443'", "443", ":443", "*:443", "[::]:443"]),
        ("listen:\n  - 80\n  - @ # *:1", &["'[::]:443'", "443", ":443", "*:443", "[::]:443"]),
        ("admin: {address: @}", &["127.0.0.1:81", "localhost:81", "LocalHost:81"]),
        ("listen: 10.0.0.1:81\nfront: {accept_proxy: @}", &["10.0.0.1:81", "81", ":81", "*:81"]),
        ("admin: {room_names: @}", &["true", "TRUE", "Yes", "on", "1", "'true'"]),
        ("admin: {room_names: @}", &["false", "False", "NO", "off", "0"]),
        ("probes: {agent: @}", &["{}", "on", "TRUE"]),
        ("probes: {tcp: @}", &["off", "OFF", "false", "no", "disabled"]),
        ("front: {source_requests: @}", &["off", "Off", "none", "unlimited"]),
        ("front: {redirect_https: @}", &["443", "TRUE", "yes"]),
        ("log: {format: JSON, access: @}", &["requests", "Requests", "true"]),
        ("probes: {http: {expect: @}}", &["200-299", "2xx", "2XX"]),
        ("routes: [{host: @}]", &["'*.example.org'", "*.example.org", "[*.Example.org.]"]),
        ("rooms: {ttl: @}", &["90s", "1m30s"]),
    ];
    for (template, spellings) in cases {
        let load = |spelling: &str| with_shard(&template.replace('@', spelling)).config;
        for spelling in spellings {
            assert_eq!(load(spelling), load(spellings[0]), "{template}: {spelling}");
        }
    }
}

#[test]
fn confusable_character_is_the_only_error() {
    for (text, expected) in [
        ("rooms:\n\u{a0}\u{a0}ttl: 1m\n  max_pins: 5", "3:1: contains a no-break space (U+00A0); replace it with an"),
        ("threads:\u{a0}4\nlisten: 80", "2:9: contains a no-break space"),
        ("threads: 4\u{202f}", "2:11: contains a no-break space (U+202F)"),
        ("\u{a0}# comment\nthreads: 4", "2:1: contains a no-break space"),
        ("thre\u{200b}ads: 4", "2:5: contains a zero-width character (U+200B); remove it"),
        ("\u{feff}threads: 4", "2:1: contains a byte order mark"),
        ("listen:\n  – 80", "3:3: contains a typographic dash (U+2013); replace it with -"),
        ("listen: ”:80”", "2:9: contains a typographic quote (U+201D); replace it with \""),
        ("threads： 4", "2:8: contains a full-width character (U+FF1A); replace it with :"),
        ("thr\u{435}ads: 4", "2:1: thr\u{435}ads: unknown field ('\u{435}' is U+0435, not a Latin letter); did you"),
        ("rooms: {banned: [l’été]}\nthreads: x", "3:10: threads: must be a whole number"),
    ] {
        let got = errors(&format!("{SHARD}{text}\n"));
        assert!(got.starts_with(&format!("roompin.yaml:{expected}")) && got.lines().count() == 1, "{text:?}: {got}");
    }
}

#[test]
fn invisible_character_in_a_valid_file_is_a_warning_except_in_comments() {
    assert_eq!(with_shard("# a\u{a0}b\nrooms: {banned: [l’été]} # \u{200b}").warnings, []);
    let warnings = with_shard("snapshot:\n  path: pins\u{a0}\n").warnings;
    assert!(warnings[0].to_string().starts_with("3:13: contains a no-break space"), "{warnings:?}");
}

#[test]
fn file_in_a_legacy_encoding_is_refused_with_its_name_and_line() {
    let directory = fixture_dir();
    let file = |name: &str| directory.path().join(name);
    // "зал" in Windows-1251, which Windows-1252 would turn into "çàë".
    let legacy = b"\xe7\xe0\xeb";
    fs::write(file("legacy"), [b"\r\n", &legacy[..]].concat()).unwrap();

    for (setting, named) in [
        ([b"rooms: {banned: [", &legacy[..], b"]}"].concat(), "roompin.yaml"),
        ([b"# ", &legacy[..]].concat(), "roompin.yaml"),
        (b"rooms: {banned_file: legacy}".into(), "legacy"),
        (b"front: {deny_file: legacy}".into(), "legacy"),
        (b"front: {error_page: legacy}".into(), "legacy"),
        (b"admin: {token_file: legacy}".into(), "legacy"),
        (b"shard_module: {key_file: legacy}".into(), "legacy"),
        (b"jitsi: {domain: a.example, credentials_file: legacy}".into(), "legacy"),
    ] {
        fs::write(file("roompin.yaml"), [SHARD.as_bytes(), &setting].concat()).unwrap();
        let error = Config::load(&file("roompin.yaml")).unwrap_err().to_string();

        assert!(error.contains(named) && error.contains("line 2 is not UTF-8 text; save the file as UTF-8"), "{error}");
    }
}

/// `openssl pkcs12` writes a `friendlyName` in Latin-1.
#[test]
fn stray_byte_outside_the_blocks_of_a_pem_file_is_ignored() {
    let directory = fixture_dir();
    let file = directory.path().join("tls.crt");
    let expected = crate::certificate::read_chain(&file).unwrap();

    fs::write(&file, [b"friendlyName: B\xfcro\n", &fs::read(&file).unwrap()[..]].concat()).unwrap();
    assert_eq!(crate::certificate::read_chain(&file).unwrap(), expected);
}

#[test]
fn certificate_that_expires_within_two_weeks_causes_a_warning() {
    use base64::{Engine as _, engine::general_purpose::STANDARD};

    let directory = fixture_dir();
    let tls = "listen: 443\ntls: {listen: 443, min_version: TLSv1.3, certificates: [{chain: soon, key: tls.key}]}\n";
    let key = crate::certificate::read_key(&directory.path().join("tls.key")).unwrap();
    let key = rcgen::KeyPair::try_from(&key).unwrap();
    let warning = |text| format!("warning: 2:65: tls.certificates[0].chain: soon {text}\n");
    for (days, expected) in [(4, warning("expires in 4 days")), (-2, warning("expired 1 day ago")), (14, "ok\n".into())]
    {
        let mut params = rcgen::CertificateParams::new(vec!["meet.example".into()]).unwrap();
        let expiry = (Timestamp::now().as_second() + days * 86_400 + 3600).unsigned_abs();
        params.not_after = rcgen::date_time_ymd(1970, 1, 1) + std::time::Duration::from_secs(expiry);
        let der = STANDARD.encode(params.self_signed(&key).unwrap().der());
        let pem = format!("-----BEGIN CERTIFICATE-----\n{der}\n-----END CERTIFICATE-----\n");
        fs::write(directory.path().join("soon"), pem).unwrap();
        let output = check_output(tls, directory.path()).replace(&format!("{}/", directory.path().display()), "");
        assert!(output.starts_with(&expected), "{output}");
    }
}
