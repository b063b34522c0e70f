//! Checks that a line needs a decision if it makes a request's result differ from HAProxy's, and otherwise does not.

use super::*;

const BASE: &str = "defaults\nmode http\nfrontend web\nbind :80\ndefault_backend meet\n\
    backend meet\nstick on urlp(room)\nserver a 10.0.0.1:80\nserver b 10.0.0.2:80\n";
const DEFAULTS: &str = "mode http";
const FRONTEND: &str = "bind :80";
const STICK: &str = "stick on urlp(room)";
const END: &str = "server b 10.0.0.2:80";
const DISTRUST: &str = "trusted_proxies: []";

/// Each case has a line of `BASE`, its replacement in which `@` stands for that line, and a part of the only decision
/// or else an empty string.
const CASES: &[(&str, &str, &str)] = &[
    (END, "@\nbackend ws\nstick on urlp(room)\nserver a 10.0.0.1:80 weight 1\n@", ""),
    (END, "@\nserver c 10.0.0.2:80 weight 0", "of the first server"),
    (END, "@\nbackend ws\nstick on urlp(room)\nserver a 10.0.0.1:80\n@ disabled", "of the first server"),
    (DEFAULTS, "@\noption httpchk\nhttp-check connect port 81", "one GET request"),
    (DEFAULTS, "@\nhttp-check connect port 81\ndefaults\n@", ""),
    (STICK, "http-request set-header K %[req.hdr(Host)]:%[urlp(room)]\nstick on hdr(K)", "contains the host"),
    (STICK, "http-request set-var(txn.h) hdr(host)\n@,concat(:,txn.h)", "contains the host"),
    (FRONTEND, "@\nhttp-request deny if { hdr(host) a.example:81 b.example }", "ignore the port"),
    (FRONTEND, "@\nacl a hdr(host) a.example:81\nacl a hdr(host) A.example\nhttp-request deny if a", ""),
    (FRONTEND, "@\nhttp-request deny if { path_beg // }", "normalised"),
    (FRONTEND, "@\nhttp-request deny if { path_beg /%2f }", "normalised"),
    (FRONTEND, "@\nhttp-request deny if { path /a/.. }", "normalised"),
    (FRONTEND, "@\nhttp-request deny if { path_beg /*/a }", "normalised"),
    (FRONTEND, "@\nmonitor-uri //", "normalised"),
    (FRONTEND, "@\nhttp-request deny if { path_beg /. }", ""),
    (STICK, "", "without balance or stick"),
    (STICK, "@ if { path /ws }", "condition excludes"),
    (STICK, "@ unless { urlp(room) -m found }", "condition excludes"),
    (STICK, "@ if { urlp(room) -m found } { hdr(Upgrade) -m found }", "condition excludes"),
    (STICK, "acl room urlp(room) -m found\n@ if !room", "condition excludes"),
    (STICK, "acl room urlp(room) -m found\n@ if { path /ws } or room", ""),
    (STICK, "stick match urlp(room)", "without both"),
    (STICK, "stick store-request urlp(room)", "without both"),
    (STICK, "stick match urlp(room)\nstick store-request urlp(room)", ""),
    (FRONTEND, "@\nhttp-request set-header X-Real-IP %[src]", ""),
    (FRONTEND, "@\nhttp-request set-header X-Forwarded-Proto http", ""),
    (FRONTEND, "@\nhttp-request add-header X-Forwarded-For %[src]", ""),
    (FRONTEND, "@ accept-proxy\nhttp-request set-header X-Real-IP %[src]", "only your load balancers"),
    (FRONTEND, "@\nhttp-request set-header X-Real-IP %[src] if { path /a }", "only your load balancers"),
];

#[test]
fn only_lines_that_change_a_result_need_a_decision() {
    for &(line, replacement, expected) in CASES {
        let mut text = BASE.replace(line, &replacement.replace('@', line));
        if text.contains("backend ws") {
            text = text.replace(FRONTEND, "bind :80\nuse_backend ws if { path /ws }");
        }
        let Imported { yaml, notes, routes, .. } = imported(&text, None, Path::new("/"));
        let decisions = notes.iter().filter(|note| note.verdict.needs_decision() && !note.text.starts_with("bind"));
        let decisions: Vec<_> = decisions.map(ToString::to_string).collect();
        assert_eq!(decisions.len(), usize::from(!expected.is_empty()), "{text}\n{decisions:#?}");
        assert!(decisions.concat().contains(expected), "{text}\n{decisions:#?}");
        assert!(expected != "normalised" || routes == 0, "{text}");
        let distrusts = replacement.contains("set-header X-") && expected.is_empty();
        assert_eq!(yaml.unwrap().contains(DISTRUST), distrusts, "{text}");
    }
}

#[test]
fn exception_from_a_list_of_denied_networks_is_a_decision() {
    const ACCEPT: &str = "tcp-request connection accept if { src 10.0.0.100 }";
    const REJECT: &str = "tcp-request connection reject if { src 10.0.0.0/24 }";
    const ALLOW: &str = "http-request allow if { path /open }";
    const DENY: &str = "http-request deny if { src 10.0.0.0/24 }";

    for (first, second, is_lost) in
        [(ACCEPT, REJECT, true), (ALLOW, DENY, true), (REJECT, ACCEPT, false), (ACCEPT, DENY, false)]
    {
        let text = BASE.replace(FRONTEND, &format!("{FRONTEND}\n{first}\n{second}"));
        let notes = imported(&text, None, Path::new("/")).notes;
        let exception = notes.iter().find(|note| [ACCEPT, ALLOW].contains(&note.text.as_str())).unwrap();

        assert_eq!(exception.to_string().contains("exception is lost"), is_lost, "{text}\n{exception}");
    }
}

#[test]
fn only_known_lines_are_not_needed() {
    let statistics = "frontend statistics\nbind 127.0.0.1:8404\nstats uri /";

    for (section, known, unknown) in [
        ("global", "tune.ssl.default-dh-param 2048", "tune.h2.fe.glitches-threshold 100"),
        ("global", "stats timeout 30s", "stats later"),
        ("", "no option redispatch", "no option later"),
        ("", "stats refresh 10s", "stats later"),
        (statistics, "no log", "later"),
    ] {
        let notes = imported(&format!("{BASE}{section}\n{known}\n{unknown}\n"), None, Path::new("")).notes;
        let needs_decision = |line: &str| notes.iter().find(|note| note.text == line).unwrap().verdict.needs_decision();

        assert_eq!([known, unknown].map(needs_decision), [false, true], "{notes:#?}");
    }
}
