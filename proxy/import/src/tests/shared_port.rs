//! Variants of a TCP frontend that shares port 443 by server name.

use super::*;

const BASE: &str = include_str!("turn.cfg");
const RULE: &str = "use_backend turn if { req.ssl_sni -i turn.example.org }";
const SERVER: &str = "server turn 10.0.0.9:5349 check";
const TURN: &str = r#"server_name: turn.example.org, address: "10.0.0.9:5349" }"#;
const LISTEN: &str = r#"listen: ["0.0.0.0:443"]"#;

/// Variants of `BASE`. Each tuple holds the text to replace, its replacement (`@` inserts the original text), text that
/// the output must contain, and text of the expected decision, which is empty if no decision is expected.
const CASES: &[(&str, &str, &str, &str)] = &[
    (RULE, "@\nuse_backend relay if { req.ssl_sni TURN.example.org }", TURN, ""),
    (RULE, "@ { req.ssl_hello_type 1 } || { req.ssl_sni,lower -m str b.example }", "server_name: b.example", ""),
    (RULE, "use_backend to_https if { req.ssl_sni meet.example.org }\n@", TURN, ""),
    (RULE, "@\nuse_backend turn if { req.ssl_sni -m end .turn.example }", r#""*.turn.example""#, "one label"),
    (RULE, "@\nuse_backend turn if { req.ssl_sni a.example } { src 10.0.0.1 }", TURN, "only a list of server names"),
    (RULE, "@\nuse_backend turn if !is_relay", TURN, "only a list of server names"),
    (RULE, "@\nuse_backend turn if { req.ssl_sni -m beg turn. }", TURN, "only a list of server names"),
    (RULE, "@\ntcp-request connection reject if { src 192.0.2.1 }", TURN, "no equivalent"),
    (SERVER, "@\nserver other 10.0.0.8:5349", TURN, "only the first server"),
    (SERVER, "@ maxconn 5", TURN, "maxconn 5"),
    (SERVER, "default-server send-proxy-v2\nserver turn coturn:5349", r#""coturn:5349", send_proxy: v2"#, ""),
    (
        SERVER,
        "server hop abns@turn send-proxy\nlisten tls\nmode tcp\nbind abns@turn ssl crt \"${CERTIFICATES}\" accept-proxy\n\
         server turn 10.0.0.9:3479 send-proxy-v2",
        r#"turn: "10.0.0.9:3479""#,
        "must be a TURN server",
    ),
    ("127.0.0.1:8443", "unix@/run/https.sock", LISTEN, ""),
    ("bind *:443", "bind 10.0.0.3:443 accept-proxy", r#"accept_proxy: ["10.0.0.3:443"]"#, "your load balancers"),
    ("8443 send-proxy-v2", "8443", LISTEN, "see the client's connection"),
];

#[test]
fn variants_are_translated_or_reported() {
    let directory = certificates();
    for &(part, replacement, result, expected) in CASES {
        // `@` also occurs in socket addresses, where a letter precedes it.
        let replacement = match replacement.strip_suffix('@') {
            Some(before) => format!("{before}{part}"),
            None => replacement.strip_prefix('@').map_or_else(|| replacement.into(), |after| format!("{part}{after}")),
        };
        let text = BASE.replace(part, &replacement);
        let Imported { yaml, notes, .. } = imported(&text, None, directory.path());
        let decisions = notes.iter().filter(|note| note.verdict.needs_decision());
        let decisions: Vec<_> = decisions.map(ToString::to_string).collect();
        assert_eq!(decisions.len(), usize::from(!expected.is_empty()), "{text}\n{decisions:#?}");
        assert!(decisions.concat().contains(expected), "{text}\n{decisions:#?}");
        assert!(yaml.as_ref().is_some_and(|yaml| yaml.contains(result)), "{text}\n{yaml:?}");
    }
}

#[test]
fn frontend_without_a_local_https_listener_is_reported() {
    let directory = certificates();
    for (part, replacement) in [("https 127.0.0.1:8443", "https 10.0.0.7:8443"), ("${CERTIFICATES}", "/missing.pem")] {
        let Imported { yaml, notes, .. } = imported(&BASE.replace(part, replacement), None, directory.path());
        let yaml = yaml.unwrap();
        assert!(!yaml.contains("passthrough") && !yaml.contains(":443"), "{yaml}");
        assert!(notes.iter().any(|note| note.text == "bind *:443" && note.verdict.needs_decision()), "{notes:#?}");
    }
}
