//! Variants of a backend that becomes a route.

use super::*;

const SERVER: &str = "server pad 10.0.0.2:80";

/// Each line holds rules of the backend, a part of the result, and a part of the only decision, if there is one.
const RULES: &str = r#"
set-path %[path,regsub(^/pad/?,/)] => ["/pad"], to: ["10.0.0.2:80"], replace_prefix: "/" =>
set-path '%[path,regsub("^/pad(/|$)","/")]' => exact_path: ["/pad"], to: ["10.0.0.2:80"], replace_prefix: "/" =>
set-path %[path,regsub(^/p,/v1/p)] => replace_prefix: "/v1/pad" =>
set-path %[path,regsub(^/pad,/)] => replace_prefix: "/" => into '//'
set-path %[path,regsub(^/pad,)] => replace_prefix: "/" => into ''
set-path %[path,regsub(/pad,/,g)] => :80"] } => literal prefix
set-path /index.html => :80"] } => no route
replace-path ^/pad(/.*)$ \1 => ["/pad/"], to: ["10.0.0.2:80"], replace_prefix: "/" =>
replace-path (.*) /v1\1 => replace_prefix: "/v1/pad" =>
replace-path ^/pad/a\.b/(.*) /\1 => ["/pad/a.b/"] =>
replace-path ^/pad/a.b/(.*) /\1 => ["/pad/a.b/"] => also change
replace-path /pad/(.*) /\1 => replace_prefix: "/" => also change
replace-path ^/pad/[a-z]+/(.*) /\1 => :80"] } => literal prefix
replace-path ^/pad$ /; replace-path ^/pad/(.*) /\1 => exact_path: ["/pad"] =>
replace-path ^/pad/(.*) /\1; deny if { path_beg /admin } => replace_prefix: "/" => later rules
set-header Host a.example; deny if { hdr(host) a.example } => Host: a.example => later rules
set-header X-Forwarded-Proto https => { X-Forwarded-Proto: https } =>
set-header a 1; set-header A 'b, c: }' => { A: "b, c: }" } =>
allow if { path /pad/a }; set-header A b => ["/pad/a"], to: ["10.0.0.2:80"] } =>
add-header A b => { A: b } => replaces
set-header A %[src] => :80"] } => constant
set-header A b if { src 10.0.0.1 } => :80"] } => client's address
del-header A -m beg => :80"] } => constant
del-header Host => :80"] } => cannot remove
set-header Connection close => :80"] } => cannot be changed
set-timeout server 40d => timeout: 30d => outside the range
deny status 413 if { req.body_size ge 1000 } => max_body: 999 => without Content-Length
deny if { hdr(content-length) -m int gt 5 } => max_body: 5 => status is 413
deny unless { req.body_size gt 5 } => :80"] } => upper limit
deny if { req.body_size gt 5 } || { path /pad } => :80"] } => upper limit
return if { req.body_size gt 5 } => :80"] } => size of the body"#;

fn site(frontend: &str, backend: &str) -> String {
    format!(
        "frontend web\nbind :80\n{frontend}\nuse_backend pad if {{ path_beg /pad }}\ndefault_backend meet\n\
         backend meet\nserver meet 10.0.0.1:80\nbackend pad\n{backend}\n"
    )
}

#[test]
fn rules_become_settings_or_decisions() {
    for case in RULES.trim().lines() {
        let parts: Vec<_> = case.split("=>").map(str::trim).collect();
        let backend = format!("http-request {}\n{SERVER}", parts[0].replace(';', "\nhttp-request"));
        assert_import(&site("", &backend), Path::new("/"), parts[1], parts[2]);
    }
    for (rule, result, decision) in [
        ("http-request set-header A b", "request_headers: { A: b } }", ""),
        ("http-request set-header Host a.example", "{ Host: a.example }", "for the shards"),
        (r"http-request replace-path ^/pad/(.*) /\1", "replace_prefix", "later rules"),
    ] {
        assert_import(&site(rule, SERVER), Path::new("/"), result, decision);
    }
    assert_import(&site("", &format!("timeout server 5m\n{SERVER}")), Path::new("/"), "timeout: 5m }\nrooms:", "");
    assert_import(&site("", &format!("timeout tunnel 5s\n{SERVER}")), Path::new("/"), "routes:", "follows the shards");
}

#[test]
fn default_ports_yield_to_local_servers() {
    const MOVED: &str = "admin:\n  address: \"127.0.0.1:9091\"";
    for (text, result, decision) in [
        (site("", "server a 127.0.0.1:8080"), r#"to: ["127.0.0.1:8080"]"#, ""),
        (site("", "server a 127.0.0.1:9090"), MOVED, ""),
        (site("", "server a localhost:9090"), MOVED, ""),
        (site("bind 10.0.0.5:81", "server a 10.0.0.5:9090"), MOVED, ""),
        (site("", "server a 127.0.0.1:9090\nserver b [::1]:9091 backup"), "127.0.0.1:9092", ""),
        (site("", "server a localhost:80"), "respond: 503", "would loop"),
        (site("", "server a 127.0.0.1:9090\nlisten stats\nbind 127.0.0.1:9090\nstats refresh 5s"), MOVED, "uses this"),
        ("backend b\nserver a 127.0.0.1:9090".into(), MOVED, ""),
        ("backend b\nserver a 127.0.0.1:80 agent-check agent-port 9090".into(), MOVED, ""),
        ("backend b\nserver a 127.0.0.1:8080".into(), "listen:\n  - \"[::]:8081\"", ""),
    ] {
        assert_import(&text, Path::new("/"), result, decision);
    }
}
