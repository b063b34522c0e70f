//! Checks that the result fails `check` if, and only if, it lacks a rule that may restrict access.

use super::*;
use crate::draft::CLOSED_MARK;

const BASE: &str = "defaults\nmode http\n#defaults\n\
    frontend web\nbind :80\n#frontend\nuse_backend pad if { path_beg /pad }\ndefault_backend meet\n\
    backend meet\n#shards\nstick on urlp(room)\nserver a 10.0.0.1:80\nserver b 10.0.0.2:80\n\
    backend pad\n#service\nserver pad 10.0.0.3:80\n\
    backend blocked\nhttp-request deny\n\
    backend unused\n#unused\nserver unused 10.0.0.4:80\n\
    frontend stats\nbind 127.0.0.1:8404\nstats uri /stats\n#statistics\n\
    listen sip\nmode tcp\nbind :5060\n#tcp\nserver sip 10.0.0.5:5060\n";

/// Each line holds a placeholder of `BASE`, and the lines that replace it, separated by semicolons.
const CLOSED: &str = r#"
#frontend http-request auth realm staff unless { http_auth(staff) }
#shards http-request auth unless { http_auth(staff) }
#service http-request auth unless { http_auth(staff) }
#defaults http-request deny unless { src 10.0.0.0/8 }
#frontend http-request deny unless { req.cook(session) -m found }
#frontend http-request deny if { hdr_sub(user-agent) bot }
#frontend http-request tarpit if { sc_http_req_rate(0) gt 100 }
#frontend http-request deny if { src -f /missing }
#frontend http-request deny if { path_beg -i /admin }
#frontend http-request deny if { path_beg /admin } { src 192.0.2.1 }
#frontend http-request deny if { hdr(host) "${UNSET}a.example" }
#frontend http-request deny if { urlp(room) board } !{ src 10.0.0.0/8 }
#frontend http-request deny if { urlp(room) a } || { urlp(room) -f /missing }
#frontend http-request deny if { req.body_size gt 5 } || { req.cook(a) b }
#frontend http-request return status 401 unless { hdr(authorization) -m found }
#frontend http-request redirect location /login unless { var(txn.user) -m found }
#frontend http-request lua.auth-request sso /check
#frontend http-request use-service lua.login
#frontend http-response deny if { status 200 }
#frontend tcp-request connection reject if { src_conn_rate gt 10 }
#frontend reqideny ^Host:\ internal
#frontend block if { method DELETE }
#frontend disabled
#frontend http-request set-path /forbidden.html unless { src 10.0.0.0/8 }
#frontend http-request del-header X-User unless { src 10.0.0.0/8 }
#shards use-server b unless { src 10.0.0.0/8 }
#frontend use_backend blocked if { path_reg ^/admin }
#frontend use_backend blocked if { src 192.0.2.1 }
#frontend use_backend pad unless { req.cook(session) -m found }
#frontend use_backend %[src,map_ip(/missing)]
#frontend bind :81 interface eth1
#frontend bind :443 ssl crt "${CERTIFICATES}" ca-file /ca.pem verify required
#frontend bind :81 accept-proxy; http-request deny unless { src 10.0.0.0/8 }
#frontend .if unknown(1); .if 1; http-request deny; .endif; .endif
#unused frontend office; bind 10.0.0.9:80; http-request deny unless { src 10.0.0.0/8 }; default_backend meet
#service http-request replace-path ^/pad/(.*) /\1; http-request deny if { path_beg /admin }"#;

const OPEN: &str = r#"
#frontend http-request deny unless { src 10.0.0.0/8 }
#frontend tcp-request connection reject if { src 192.0.2.1 }
#frontend http-request tarpit if { path /wp-login.php }
#frontend http-request deny if { urlp(room) spam }
#frontend http-request deny if { path_beg /upload } { req.body_size gt 5 }
#frontend http-request allow if { method OPTIONS }
#frontend http-request use-service prometheus-exporter if { path /metrics }
#frontend http-request set-header A %[src]
#frontend http-request set-header X-Proxy-Region eu if { src 10.0.0.0/8 }
#shards use-server b if { req.cook(shard) b }
#frontend http-request redirect location /new set-cookie a=b if { path /old }
#frontend redirect scheme https if { hdr(x-forwarded-proto) http }
#frontend redirect prefix https://example.org if { hdr_beg(host) www. }
#frontend use_backend pad if { path_end .pdf }
#frontend use_backend meet if { req.cook(release) 1 }
#frontend bind :443 ssl crt "${CERTIFICATES}" ca-file /ca.pem verify optional
#frontend bind :443 ssl crt /missing verify required
#frontend .if unknown(1); option httplog; .endif; .if 0; http-request deny; .endif
#unused http-request auth
#statistics http-request auth
#tcp tcp-request connection reject unless { src 10.0.0.0/8 }"#;

fn variants(cases: &str) -> impl Iterator<Item = (&str, String)> {
    cases.trim().lines().map(|case| {
        let (placeholder, lines) = case.split_once(' ').unwrap();
        (case, BASE.replace(placeholder, &lines.replace(';', "\n")))
    })
}

/// Whether `check` rejects the result because of its access rules.
fn fails_check(yaml: &str) -> bool {
    let errors = Config::parse(&draft::complete(yaml), Path::new("roompin.yaml")).err();
    errors.is_some_and(|errors| errors.findings.iter().any(|error| error.field == "unconverted_access_rules"))
}

/// Deletes the marked lines, as the report describes.
fn opened(yaml: &str) -> String {
    yaml.lines().filter(|line| !line.ends_with(CLOSED_MARK)).flat_map(|line| [line, "\n"]).collect()
}

#[test]
fn lost_restriction_closes_the_site_until_the_marked_lines_are_deleted() {
    let directory = certificates();
    for (case, text) in variants(CLOSED) {
        let Imported { yaml, notes, is_closed, .. } = imported(&text, None, directory.path());
        let yaml = yaml.unwrap();
        let marked: Vec<_> = notes.iter().filter(|note| note.is_lost_restriction).collect();

        assert!(is_closed && fails_check(&yaml), "{case}\n{yaml}");
        assert!(matches!(marked[..], [note] if note.verdict.needs_decision()), "{case}\n{marked:#?}");
        assert!(!fails_check(&opened(&yaml)), "{case}\n{yaml}");
    }
}

#[test]
fn other_differences_leave_the_site_open() {
    let directory = certificates();
    for (case, text) in variants(OPEN) {
        let yaml = imported(&text, None, directory.path()).yaml.unwrap();

        assert!(!fails_check(&yaml) && !yaml.contains(CLOSED_MARK), "{case}\n{yaml}");
    }
}

/// Without a default backend, HAProxy responds with 503 to the clients that the rule does not select.
#[test]
fn shards_for_some_clients_only_are_a_restriction() {
    for (condition, is_closed) in [("{ ssl_c_used }", true), ("{ hdr_beg(host) meet. }", false)] {
        let text = BASE.replace("default_backend meet", &format!("use_backend meet if {condition}"));

        assert_eq!(imported(&text, None, Path::new("/")).is_closed, is_closed, "{condition}");
    }
}

#[test]
fn client_certificate_in_a_list_closes_the_site() {
    let directory = certificates();
    let list = directory.path().join("list");
    fs::write(&list, format!("{}/one.pem [ca-file /ca.pem verify required]\n", directory.path().display())).unwrap();
    let text = BASE.replace("#frontend", &format!("bind :443 ssl crt-list {}", list.display()));

    assert!(imported(&text, None, directory.path()).is_closed);
}

#[test]
fn list_of_banned_rooms_that_is_too_long_closes_the_site() {
    let rooms: String = (0..1001).map(|room| format!(" room{room}")).collect();
    let text = BASE.replace("#frontend", &format!("http-request deny if {{ urlp(room){rooms} }}"));
    let Imported { yaml, refused, .. } = imported(&text, None, Path::new("/"));

    assert!(fails_check(&yaml.unwrap()));
    assert!(matches!(&refused[..], [reason] if reason.starts_with("rooms.banned")), "{refused:?}");
}

#[test]
fn quiet_report_says_that_the_site_is_closed_and_how_to_open_it() {
    let (yaml, report) = run(BASE.replace("#frontend", "http-request auth"), &[]).unwrap();

    assert!(fails_check(&yaml));
    assert!(report.contains("auth_basic") && report.contains("MAY RESTRICT ACCESS"), "{report}");
    assert!(report.contains("does NOT start") && report.contains(CLOSED_MARK), "{report}");
}
