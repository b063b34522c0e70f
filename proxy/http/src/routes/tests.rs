//! Tests of the decision for whole requests.

use std::path::Path;

use super::*;
use crate::http1::head;

const OUTSIDE: &str = "192.0.2.1";
const INGRESS: &str = "10.0.0.1";

/// Prepared routes, with a listener on port 80 and a trusted ingress in `10.0.0.0/24`.
struct Fixture {
    routes: Routes,
    readiness: Readiness,
    thumbprint: ArcSwapOption<String>,
}

impl Fixture {
    fn new(front: &str, more: &str) -> Self {
        let text = format!(
            "listen: [80, 443]\nshards: {{static: [{{name: a, address: '10.0.0.9:80'}}]}}\n\
             front: {{trusted_proxies: 10.0.0.0/24, {front}}}\n{more}"
        );
        Self::parse(&text)
    }

    fn parse(text: &str) -> Self {
        let config = Config::parse(text, Path::new("roompin.yaml")).unwrap().config;
        let routes = Routes::new(&config).unwrap();
        Self { routes, readiness: Readiness::default(), thumbprint: ArcSwapOption::empty() }
    }

    /// Describes the decision for a request such as `GET /path host`, whose remaining lines are headers.
    fn decide(&self, peer: &str, request: &str) -> String {
        let (first, headers) = request.split_once('\n').unwrap_or((request, ""));
        let (line, host) = first.rsplit_once(' ').unwrap();
        let headers: String = headers.lines().map(|header| format!("{header}\r\n")).collect();
        let bytes = format!("{line} HTTP/1.1\r\nHost: {host}\r\n{headers}\r\n").into_bytes();
        let Ok(request) = head::parse(&bytes) else { return "400".into() };
        let peer = SocketAddr::new(peer.parse().unwrap(), 1);
        let origin = Origin::new(peer, &self.routes.trusted);
        let arrival = Arrival { listener: "[::]:80".parse().unwrap(), peer, origin: &origin };
        let state = ProcessState { readiness: &self.readiness, acme_thumbprint: &self.thumbprint };
        match self.routes.decide(&request, arrival, state) {
            Ok(Decision::Shard) => "shard".into(),
            Ok(Decision::Service(_, Some(target))) => String::from_utf8(target.into()).unwrap(),
            Ok(Decision::Service(service, None)) => format!("service {}", service.route),
            Ok(Decision::Respond(reply)) => match &reply.response.headers[0] {
                ("Location", url) => format!("{} {}", reply.response.status, url.to_str().unwrap()),
                _ if reply.response.status == 200 => String::from_utf8_lossy(&reply.response.body).trim().into(),
                _ => reply.response.status.to_string(),
            },
            Err(refusal) => refusal.status().to_string(),
        }
    }

    fn check(&self, peer: &str, cases: &[(&str, &str)]) {
        for (request, expected) in cases {
            assert_eq!(self.decide(peer, request), *expected, "{request} from {peer}");
        }
    }
}

#[test]
fn first_route_whose_conditions_all_hold_is_used() {
    let routes = "routes:
      - {listen: 443, respond: 500}
      - {host: pad.example, path: /p/, respond: 404}
      - {host: [pad.example, '*.example.net', '[::1]'], to: '10.0.0.5:1'}
      - {exact_path: [/, /é], respond: 410}
      - {path: /open/}
      - {path: [/open, /.], respond: 451}";
    Fixture::new("", routes).check(
        OUTSIDE,
        &[
            ("GET /p/a pad.example", "404"),
            ("GET /p PAD.Example.:8080", "service 2"),
            ("GET /p/a a.b.example.net", "service 2"),
            ("GET /x [0::1]:80", "service 2"),
            ("GET /x example.net", "shard"),
            ("GET /x badexample.net", "shard"),
            ("GET /x ", "shard"),
            ("GET /?a=b meet", "410"),
            ("GET http://meet meet", "410"),
            ("GET /%C3%A9 meet", "410"),
            ("GET /open/a meet", "shard"),
            ("GET /opened meet", "451"),
            ("GET /.git meet", "451"),
            ("OPTIONS * meet", "shard"),
        ],
    );
}

#[test]
fn no_spelling_bypasses_a_restriction() {
    let fixture =
        Fixture::new("", "routes: [{path: /debug/, respond: 403}, {host: intern.example, allow: 10.1.0.0/16}]");
    for target in ["//debug/", "/./debug/", "/a/../debug/", "/%64ebug%2f", "/a/%2e%2e/debug/", "http://meet/debug/"] {
        fixture.check(OUTSIDE, &[(&format!("GET {target} meet"), "403")]);
    }
    for target in ["/debug/..%2fa", "/debug//../a", "/a#/../debug/", "http://intern.example/", "debug/a://meet/"] {
        fixture.check(OUTSIDE, &[(&format!("GET {target} meet"), "400")]);
    }
    for host in ["intern.example:x", "intern.example:1:2", "intern%2eexample", "a@intern.example", "intern.example/"] {
        fixture.check(OUTSIDE, &[(&format!("GET / {host}"), "400")]);
    }
    fixture.check(INGRESS, &[("GET / intern.example\nX-Forwarded-Host: meet", "403")]);
    // Without routes, the shard decides about such requests.
    Fixture::new("", "").check(OUTSIDE, &[("GET /a/../b a:b", "shard"), ("GET /a#b b", "shard")]);
}

#[test]
fn leading_wildcard_matches_below_any_number_of_directories() {
    let fixture = Fixture::new("", "routes: [{path: /*/room-size, respond: 403}, {exact_path: /*/a/b, respond: 410}]");
    for (targets, expected) in [
        (&["/room-size", "/acme/room-size?room=a", "/a/b/c/room-size/x", "/acme%2F%2Froom%2dsize"][..], "403"),
        (&["/a/b", "/acme/a/b", "/a/a/a/b"], "410"),
        (&["/", "/my-room-size", "/acme/room", "/x?/room-size", "/a/b/", "/xa/b"], "shard"),
    ] {
        for target in targets {
            fixture.check(OUTSIDE, &[(&format!("GET {target} meet"), expected)]);
        }
    }
}

#[test]
fn path_parameters_are_refused_only_if_they_change_the_route() {
    let routes = "routes: [{path: /auth/admin/, respond: 403}, {path: /auth/, to: '10.0.0.5:1'}]";
    Fixture::new("", routes).check(
        OUTSIDE,
        &[
            ("GET /auth/admin;x/users meet", "400"),
            ("GET /auth/;x/admin/ meet", "400"),
            ("GET /auth/admin%3B/ meet", "400"),
            ("GET /auth/admin/users;x meet", "403"),
            ("GET /auth/login;jsessionid=1 meet", "service 1"),
            ("GET /a;b?c;d meet", "shard"),
        ],
    );
}

#[test]
fn only_trusted_proxies_can_name_the_client() {
    let fixture = Fixture::new("deny: [198.51.100.0/24, 10.0.0.66]", "routes: [{path: /size, allow: 10.0.0.0/8}]");
    for (peer, path, forwarded_for, expected) in [
        (OUTSIDE, "/size", "10.1.1.1", "403"),
        (INGRESS, "/size", "", "shard"),
        (INGRESS, "/size", "10.1.1.1, 10.0.0.2", "shard"),
        (INGRESS, "/size", "10.1.1.1, 192.0.2.1", "403"),
        (INGRESS, "/size", "10.1.1.1\nX-Forwarded-For: 192.0.2.1", "403"),
        (INGRESS, "/size", "10.1.1.1, unknown", "403"),
        ("::ffff:198.51.100.1", "/", "192.0.2.1", "403"),
        (OUTSIDE, "/", "198.51.100.1", "shard"),
        (INGRESS, "/", "192.0.2.1, 198.51.100.1", "403"),
        ("10.0.0.66", "/", "192.0.2.1", "403"),
    ] {
        fixture.check(peer, &[(&format!("GET {path} meet\nX-Forwarded-For: {forwarded_for}"), expected)]);
    }
}

#[test]
fn claimed_address_gains_no_access_under_the_default_trust() {
    let site = "listen: [80, 81]\nshards: {static: [{name: a, address: '10.0.0.9:80'}]}\n\
                routes: [{path: /size, allow: 10.0.0.0/8}]\n";
    let fixture = Fixture::parse(&format!("{site}front: {{deny: 192.168.66.0/24, accept_proxy: 81}}"));

    for (peer, path, forwarded_for, expected) in [
        ("10.1.1.1", "/size", "", "shard"),
        ("192.168.50.7", "/size", "10.1.1.1", "403"),
        (INGRESS, "/size", "10.1.1.1", "shard"),
        (INGRESS, "/size", OUTSIDE, "403"),
        (INGRESS, "/size", "10.1.1.1, 192.168.50.7", "403"),
        (INGRESS, "/", "192.168.50.7", "shard"),
        (INGRESS, "/", "192.0.2.1, 192.168.66.7", "403"),
    ] {
        fixture.check(peer, &[(&format!("GET {path} meet\nX-Forwarded-For: {forwarded_for}"), expected)]);
    }

    let behind_balancer = Fixture::parse(&format!("{site}front: {{accept_proxy: 80}}"));
    behind_balancer.check("10.1.1.1", &[("GET /size meet", "403"), ("GET / meet", "shard")]);
}

#[test]
fn redirects_keep_request_text_inside_the_path_and_query() {
    let routes = "routes:
      - {host: www, redirect: 'https://meet.example/'}
      - {host: old, redirect: '/start?a=b', keep_path: false, status: 302}
      - {path: /login, redirect: https, status: 307}";
    let fixture = Fixture::new("", routes);
    fixture.check(
        OUTSIDE,
        &[
            ("GET /Caf%C3%A9?jwt=x www", "301 https://meet.example/Caf%C3%A9?jwt=x"),
            (
                "POST //evil.example/%0d%0a\\é?\"<a> www",
                "308 https://meet.example//evil.example/%0d%0a%5C%C3%A9?%22%3Ca%3E",
            ),
            ("OPTIONS * www", "308 https://meet.example/"),
            ("POST /a?b old", "302 /start?a=b"),
            ("GET /login?a meet:80", "307 https://meet/login?a"),
        ],
    );
    fixture.check(INGRESS, &[("GET /login meet\nX-Forwarded-Proto: https", "shard")]);
    fixture.check(INGRESS, &[("GET /login meet\nX-Forwarded-Proto: wss", "shard")]);
}

#[test]
fn redirect_to_https_changes_only_scheme_and_port() {
    Fixture::new("redirect_https: 8443", "")
        .check(OUTSIDE, &[("POST /b?room=a [::1]:80", "308 https://[::1]:8443/b?room=a")]);
    let fixture = Fixture::new("redirect_https: true", "");
    let forwarded = |proto: &str| format!("GET /a web\nX-Forwarded-Proto: {proto}\nX-Forwarded-Host: meet.example");
    fixture.check(
        OUTSIDE,
        &[
            ("GET /Ten/Caf%C3%A9?jwt=x meet.example:8080", "301 https://meet.example/Ten/Caf%C3%A9?jwt=x"),
            ("GET http://meet.example?a meet.example", "301 https://meet.example/?a"),
            ("GET /about/health 10.0.0.5", "shard"),
            (&forwarded("https"), "301 https://web/a"),
        ],
    );
    fixture.check(INGRESS, &[(&forwarded("https"), "shard"), (&forwarded("http"), "301 https://meet.example/a")]);
    for host in ["", "a/b", "a\"b", "a:b", "[::1", "user@evil.example"] {
        fixture.check(OUTSIDE, &[(&format!("GET / {host}"), "400")]);
    }
}

#[test]
fn only_some_routes_precede_the_redirect_to_https() {
    let routes = "routes:
      - {path: /.well-known/acme-challenge/, to: '127.0.0.1:8888'}
      - {exact_path: /health, readiness: true}
      - {path: /admin, allow: 10.0.0.0/8}
      - {host: plain, to: '10.0.0.5:1', before_redirect: true}
      - {host: pad, to: '10.0.0.5:1'}";
    let fixture = Fixture::new("redirect_https: true", routes);
    fixture.check(
        OUTSIDE,
        &[
            ("GET /.well-known/acme-challenge/a meet", "service 0"),
            ("GET /health meet", "ready"),
            ("GET /admin plain", "301 https://plain/admin"),
            ("GET /a plain", "service 3"),
            ("GET /a pad", "301 https://pad/a"),
        ],
    );
    fixture.readiness.set_draining();
    fixture.check(OUTSIDE, &[("GET /health meet", "503")]);
}

#[test]
fn own_acme_challenges_precede_everything() {
    let fixture = Fixture::new("deny: 0.0.0.0/0", "tls: {listen: 443, acme: {domains: meet.example}}");
    let challenge = |token: &str, host: &str| format!("GET /.well-known/acme-challenge/{token} {host}");
    fixture.check(OUTSIDE, &[(&challenge("a", "meet.example"), "403")]);
    fixture.thumbprint.store(Some(Arc::new("print".into())));
    fixture.check(
        OUTSIDE,
        &[
            (&challenge("a-Z_9", "Meet.Example.:80"), "a-Z_9.print"),
            (&challenge("a", "other.example"), "403"),
            (&challenge("<b>", "meet.example"), "403"),
            (&challenge("", "meet.example"), "403"),
        ],
    );
}

#[test]
fn path_with_a_control_character_is_refused() {
    let fixture = Fixture::new("", "routes: [{exact_path: /*/room-size, allow: 10.1.0.0/16}]");
    for target in ["/a/room-size%0A", "/room-size%00", "/a%0d/b", "/%7f"] {
        fixture.check(OUTSIDE, &[(&format!("GET {target} meet"), "400")]);
    }
}

#[test]
fn restriction_can_ignore_case_and_a_trailing_slash() {
    let routes = "routes:
      - {path: /Admin/, ignore_case: true, ignore_trailing_slash: true, respond: 403}
      - {exact_path: [/stats, /é], ignore_case: true, ignore_trailing_slash: true, respond: 403}
      - {exact_path: /strict, respond: 403}";
    for (targets, expected) in [
        (&["/aDMIN/x", "/admin", "/stats/", "/STATS//", "/%C3%89", "/%C5%BFtats"][..], "403"),
        (&["/administration", "/stats/x", "/Strict", "/strict/"], "shard"),
    ] {
        for target in targets {
            Fixture::new("", routes).check(OUTSIDE, &[(&format!("GET {target} meet"), expected)]);
        }
    }
}

#[test]
fn prefix_is_replaced_in_every_spelling_and_opens_no_other_path() {
    let routes = "routes:
      - {path: /pad/admin, respond: 403}
      - {path: /pad, to: '10.0.0.5:1', replace_prefix: /public/}
      - {path: /É/, ignore_case: true, ignore_trailing_slash: true, to: '10.0.0.5:1', replace_prefix: /}
      - {path: [/*/old, /*/older], to: '10.0.0.5:1', replace_prefix: /new}";
    Fixture::new("", routes).check(
        OUTSIDE,
        &[
            ("GET /pad meet", "/public/"),
            ("GET /pad/a%20b//c?d=/pad meet", "/public/a%20b//c?d=/pad"),
            ("GET //p%61%64//%61 meet", "/public/%61"),
            ("GET http://meet/pad/a meet", "/public/a"),
            ("GET /%C3%A9/A meet", "/A"),
            ("GET /%C3%89?a meet", "/?a"),
            ("GET /a/b/older/old meet", "/new/old"),
            ("GET /padadmin meet", "400"),
            ("GET /pad../secret meet", "400"),
            ("GET /pad/a/../b meet", "400"),
        ],
    );
}
