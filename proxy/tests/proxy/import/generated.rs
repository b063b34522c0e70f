//! Compares both proxies on configurations with random rules.

use std::{collections::BTreeSet, ops::Range};

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{comparison::assert_agreement, site::Site};

const TESTS: [&str; 12] = [
    "hdr(host) -i pad.example.org",
    "hdr(host) -i www.example.org wiki.example.org",
    "hdr_end(host) -i .wiki.example.org",
    "req.hdr(host),lower -m end .example.org",
    "path_beg /.well-known/acme-challenge/",
    "path_beg /a",
    "path_beg /a/b /c/",
    "path /a/b /health",
    "path -m beg /c/d",
    "ssl_fc",
    "dst_port 80 ",
    "always_true",
];
/// Rules that routes cannot express, or only in part.
const INEXACT: [&str; 6] = [
    "redirect scheme https if { path_beg /a }",
    "http-request deny if { method POST }",
    "use_backend pad if { path_end x }",
    "use_backend wiki if { src 127.0.0.2 }",
    "http-request deny if { src 127.0.0.130 }",
    "http-response set-header X-Client %[src]",
];
const ACTIONS: [&str; 8] = [
    "redirect prefix https://meet.example.org code 308",
    "redirect location /elsewhere code 303",
    "http-request redirect location https://example.org%[capture.req.uri]",
    "http-request redirect location https://example.org/x%[pathq] code 307",
    "http-request deny",
    "http-request deny deny_status 429",
    "http-request allow",
    "http-request return status 200 content-type text/plain string \"a: b\"",
];
const HEADERS: [&str; 3] = ["set-header X-Test-Client 2", "del-header X-Test-Client", "set-header X-Test-Site a"];
const REWRITES: [&str; 7] = [
    "set-path %[path,regsub(^/a/?,/)]",
    "set-path %[path,regsub(^/c/,/new)]",
    "set-path /base%[path]",
    r"replace-path ^/a(/|$)(.*) /v1/\2",
    r"replace-path ^/a(/.*)?$ /v1\1",
    r"replace-path ^/(.*) /v2/\1",
    "replace-path ^/health$ /status",
];
const SERVER_OPTIONS: [&str; 5] = [
    "",
    "check",
    "send-proxy",
    "ssl verify none",
    "ssl verify none sni str(meet.example.org) alpn http/1.1 send-proxy-v2",
];

struct Generator(StdRng);

impl Generator {
    fn pick(&mut self, items: &[&'static str]) -> &'static str {
        items[self.0.random_range(0..items.len())]
    }

    fn sometimes(&mut self, probability: f64, text: &str) -> String {
        if self.0.random_bool(probability) { format!("{text}\n") } else { String::new() }
    }

    fn repeat(&mut self, count: Range<usize>, separator: &str, item: impl Fn(&mut Self) -> String) -> String {
        (0..self.0.random_range(count)).map(|_| item(self)).collect::<Vec<_>>().join(separator)
    }

    fn condition(&mut self) -> String {
        let term = |this: &mut Self| match (this.pick(&["", "", "", "!"]), this.pick(&["", "", "named"])) {
            (negation, "") => format!("{negation}{{ {} }}", this.pick(&TESTS)),
            (negation, name) => format!("{negation}{name}"),
        };
        let alternatives = self.repeat(1..3, " or ", |this| this.repeat(1..3, " ", term));
        format!("{} {alternatives}", self.pick(&["if", "if", "if", "if", "if", "if", "unless"]))
    }

    /// An ACL and some rules. The kinds of rule are in random order, which HAProxy ignores.
    fn rules(&mut self, count: Range<usize>, is_frontend: bool) -> String {
        let acl = self.repeat(1..3, "\n", |this| format!("acl named {}", this.pick(&TESTS[..9])));
        let rules = self.repeat(count, "\n", |this| match this.0.random_range(0..10) {
            0..5 if is_frontend => {
                format!("use_backend {} {}", this.pick(&["pad", "wiki", "shards"]), this.condition())
            }
            5 => {
                let clients = this.pick(&["127.0.0.2", "127.0.0.0/25"]);
                format!("http-request deny if {{ {} }} !{{ src {clients} }}", this.pick(&TESTS))
            }
            6 => {
                let action = this.pick(&["redirect scheme https", "http-request redirect scheme https code 301"]);
                format!("{action} if !{{ ssl_fc }} {}", this.pick(&["", "named", "!named"]))
            }
            _ => format!("{} {}", this.pick(&ACTIONS), this.condition()),
        });
        format!("{acl}\n{rules}\n")
    }

    fn frontend(&mut self, name: &str, binds: &str) -> String {
        let inexact = self.pick(&INEXACT);
        let optional = [(0.15, inexact), (0.3, "monitor-uri /health"), (0.85, "default_backend shards")];
        let optional = optional.map(|(probability, line)| self.sometimes(probability, line)).concat();
        format!("frontend {name}\n{binds}\n{}{optional}", self.rules(2..6, true))
    }

    fn route_settings(&mut self) -> String {
        let header = format!("http-request {} {}", self.pick(&HEADERS), self.condition());
        let rewrite = format!("http-request {}", self.pick(&REWRITES));
        [&header, &rewrite, "http-response del-header Server"].map(|line| self.sometimes(0.5, line)).concat()
    }

    fn configuration(&mut self) -> String {
        let header = self.sometimes(0.5, "http-response set-header X-Frame-Options SAMEORIGIN");
        let (plain, secure) = (format!("bind *:80\n{header}"), "bind *:443 ssl crt ${CERTIFICATES}");
        let mut text = "defaults\nmode http\ntimeout connect 30s\ntimeout client 2m\ntimeout server 2m\n".to_owned();
        text += &if self.0.random_bool(0.5) {
            self.frontend("web", &format!("{plain}{secure}"))
        } else {
            self.frontend("plain", &plain) + &self.frontend("secure", &format!("{header}{secure}"))
        };
        // At least one rule must refer to the shards.
        text += "use_backend shards if { path_beg /http-bind }\n";
        for (n, name) in ["pad", "wiki", "shards"].into_iter().enumerate() {
            let balance = if name == "shards" { "balance url_param room" } else { "" };
            let (rules, options) = (self.rules(0..2, false), self.pick(&SERVER_OPTIONS));
            text += &format!("backend {name}\n{balance}\n{rules}server {name} 10.0.0.{n}:80 {options}\n");
            if name != "shards" {
                text += &self.route_settings();
            }
        }
        text
    }
}

/// `ROOMPIN_IMPORT_SEEDS` raises the number of configurations.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy: make test-all"]
async fn generated_configurations_behave_like_haproxy_except_for_their_decisions() {
    let seeds = 0..std::env::var("ROOMPIN_IMPORT_SEEDS").map_or(16, |count| count.parse().unwrap());
    let (mut site, mut without_decision, mut outcomes) = (Site::new(), 0, BTreeSet::new());
    for seed in seeds.clone() {
        println!("seed {seed}");
        let agreement = assert_agreement(&mut site, &Generator(StdRng::seed_from_u64(seed)).configuration()).await;
        without_decision += usize::from(agreement.decisions == 0);
        outcomes.extend(agreement.outcomes);
    }
    println!("{without_decision} of {seeds:?} without a decision; results: {outcomes:?}");
    assert!(without_decision * 2 > seeds.count(), "most configurations must need no decision");
    for outcome in ["shards", "pad", "wiki", "200", "302", "403"] {
        assert!(outcomes.contains(outcome), "{outcome} is missing from {outcomes:?}");
    }
}
