//! Variants of a TCP frontend that shares port 443 with TURN.

use super::*;

const BASE: &str = include_str!("turn.cfg");
const RULE: &str = "use_backend turn if { req.ssl_sni -i turn.example.org }";
const DEFAULT: &str = "default_backend to_https";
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
    (DEFAULT, "use_backend to_https if { req.ssl_sni meet.example.org }", TURN, "match no rule"),
    (DEFAULT, "use_backend to_https if { req.ssl_alpn h2 http/1.1 }\ndefault_backend turn", LISTEN, "set tls.turn"),
    (
        DEFAULT,
        "use_backend hop if { req.ssl_alpn stun.turn }\ndefault_backend to_https\nbackend hop\nmode tcp\n\
         server hop abns@turn\nlisten tls\nmode tcp\nbind abns@turn ssl crt \"${CERTIFICATES}\"\n\
         server turn 10.0.0.9:5555 send-proxy-v2",
        RELAYED,
        "must be a TURN server",
    ),
    ("frontend shared", "listen shared", TURN, ""),
];

const RULES: &str = "use_backend meet if HTTP\n    use_backend relay if { payload(0,1),hex -m beg 0 }";
const RELAYED: &str = r#"turn: "10.0.0.9:5555""#;
const NO_ROUTES: &str = "5555\"\nrooms:";
const NO_TURN: &str = "\" }\nrooms:";

/// Variants of a frontend that terminates TLS, in the format of `CASES`.
const TERMINATING: &[(&str, &str, &str, &str)] = &[
    (RULES, "use_backend relay if { req.payload(4,4) -m bin 2112a442 }\ndefault_backend meet", NO_ROUTES, ""),
    (RULES, "acl t ssl_fc_alpn -i STUN.turn\nuse_backend meet unless t\nuse_backend relay if t", NO_ROUTES, ""),
    (RULES, "use_backend relay if !HTTP\ndefault_backend meet", NO_TURN, "no protocol other than TURN"),
    (RULES, "use_backend meet if { req.proto_http }\ndefault_backend coturn", NO_ROUTES, ""),
    (RULES, "use_backend coturn if { ssl_fc_sni t.example }\ndefault_backend meet", NO_ROUTES, "any name"),
    (RULES, "use_backend meet if { ssl_fc_sni m.example }\ndefault_backend coturn", "[m.example]", "Host header"),
    (
        RULES,
        "tcp-request content capture req.payload(0,1) len 1\nuse_backend meet if { ssl_fc_alpn h2 }\n\
         use_backend \"%[capture.req.hdr(0),map_str(${FILES}/first-bytes.map,coturn)]\"",
        NO_ROUTES,
        "",
    ),
    (RULES, "tcp-request content reject\n@", NO_ROUTES, "403"),
    (RULES, "tcp-request connection reject if { src 192.0.2.1 }\n@", "deny:", "restricts TURN"),
    (RULES, "http-request deny\n@", NO_ROUTES, "needs HTTP mode"),
    (" send-proxy-v2", "", NO_ROUTES, "tcp-proxy-port"),
    ("mode http", "mode tcp", NO_ROUTES, "must accept HTTP/1.1"),
    ("mode http", "mode tcp\nserver hop abns@web send-proxy\nlisten web\nbind abns@web accept-proxy\n@", NO_ROUTES, ""),
];

#[test]
fn variants_are_translated_or_reported() {
    let directory = certificates();
    let terminating = TERMINATING.iter().map(|case| (include_str!("multiplexed.cfg"), case));
    for (base, &(part, replacement, result, expected)) in CASES.iter().map(|case| (BASE, case)).chain(terminating) {
        // `@` also occurs in socket addresses, where a letter precedes it.
        let replacement = match replacement.strip_suffix('@') {
            Some(before) => format!("{before}{part}"),
            None => replacement.strip_prefix('@').map_or_else(|| replacement.into(), |after| format!("{part}{after}")),
        };
        let mut text = base.replace(part, &replacement);
        if part == RULES && replacement.contains("coturn") {
            text = text.replace("backend relay", "backend coturn");
        } else if result == NO_TURN {
            // The server of a backend that is not imported would be a second decision.
            text = text.replace("server relay", "# server relay");
        }
        assert_import(&text, directory.path(), result, expected);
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

#[test]
fn nothing_is_written_if_the_only_frontend_is_not_translated() {
    let text = "frontend f\nbind :443\nuse_backend b if { src 10.0.0.5 }\nbackend b\nmode http\nserver s 10.0.0.1:80\n";
    let Imported { yaml, refused, .. } = imported(text, None, Path::new("/"));
    assert!(yaml.is_none() && refused[0].contains("port 443"), "{refused:?}");
}

#[test]
fn steps_for_passthrough_name_the_backend_of_the_web_site() {
    for rules in [
        "use_backend turn if { req.ssl_sni turn.meet.example }\ndefault_backend web",
        "use_backend web if { req.ssl_sni talk.example }\ndefault_backend turn",
        "use_backend web if { req.ssl_sni meet.example }\ndefault_backend mail",
    ] {
        let text = format!(
            "frontend f\nmode tcp\nbind :443\n{rules}\nbackend web\nserver web 10.0.0.1:443 send-proxy # nginx\n\
             backend mail\nserver mail 10.0.0.2:443\nbackend turn\n{SERVER}\n"
        );
        let Imported { yaml, notes, lacks_certificate, .. } = imported(&text, None, Path::new("/"));

        assert!(yaml.is_none() && lacks_certificate, "{rules}");
        assert!(notes[1].to_string().contains("server web 10.0.0.1:443 send-proxy ssl verify none"), "{}", notes[1]);
    }
}

#[test]
fn steps_for_passthrough_keep_the_rules_that_reject_clients() {
    let front = "frontend f\nmode tcp\nbind :443\ntcp-request connection reject if { src 192.0.2.1 }\n\
        tcp-request content accept if { req.ssl_hello_type 1 }\ndefault_backend web\n";
    let back = "backend web\nmode tcp\nacl banned src 192.0.2.2\ntcp-request content reject if banned\n\
        server web 10.0.0.1:443\n";
    let directory = certificates();

    let notes = imported(&format!("{front}{back}"), None, directory.path()).notes;
    for note in notes.iter().filter(|note| note.text.contains("reject")) {
        assert!(note.to_string().contains("NOT carried over"), "{note}");
    }

    let steps = notes[1].to_string();
    let printed: Vec<_> = steps.lines().filter(|line| line.starts_with("          ")).collect();
    let replacement = printed.join("\n").replace("FILE", "\"${CERTIFICATES}\"");
    let yaml = imported(&format!("{front}{replacement}\n"), None, directory.path()).yaml.unwrap();

    assert!(yaml.contains(r#"deny: ["192.0.2.1/32", "192.0.2.2/32"]"#), "{steps}\n{yaml}");
}

/// OPNsense generates this layout.
#[test]
fn server_without_a_port_merges_each_outer_port_with_its_inner_frontend() {
    let text = "frontend outer\nmode tcp\nbind 0.0.0.0:443\nbind 0.0.0.0:80\ndefault_backend inner\n\
        backend inner\nmode tcp\nserver self 127.4.4.3 send-proxy-v2\n\
        frontend plain\nmode http\nbind 127.4.4.3:80 accept-proxy\nhttp-request redirect scheme https code 301\n\
        frontend secure\nmode http\nbind 127.4.4.3:443 accept-proxy ssl crt \"${CERTIFICATES}\"\ndefault_backend jitsi\n\
        backend jitsi\nmode http\nserver one 10.0.0.11:80\n";
    let Imported { yaml, notes, .. } = imported(text, None, certificates().path());
    let yaml = yaml.unwrap();

    assert!(yaml.contains("listen:\n  - \"0.0.0.0:443\"\n  - \"0.0.0.0:80\"") && yaml.contains(LISTEN), "{yaml}");
    assert!(!yaml.contains("127.4.4.3") && !yaml.contains("accept_proxy"), "{yaml}");
    assert!(notes.iter().all(|note| !note.verdict.needs_decision()), "{notes:#?}");
}
