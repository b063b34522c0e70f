//! Explains how to import a TCP frontend that passes the web site's TLS through, for example to nginx.
//!
//! Roompin must terminate TLS to see the rooms, and the input names no certificate. The report prints sections that
//! turn the frontend into a [`SharedPort`], so that its other servers still receive unchanged connections.

use super::{SharedPort, binds, is_named_turn, local_bind, rejects, selections, server_names, tcp_frontends};
use crate::{
    draft::Draft,
    report::Report,
    sections::Line,
    translate::{condition::Acls, input::Input, ports::is_port_443, steps::word},
    verdict::not_carried,
};

/// Finds the first frontend that passes the web site's TLS through, and reports on its `bind` lines the steps that the
/// operator must take to import it.
pub(in crate::translate) fn explain(input: &Input<'_>, draft: &mut Draft, report: &mut Report) {
    // There can be only one shared port.
    if SharedPort::find(input).is_some() {
        return;
    }

    let mut frontends = tcp_frontends(input).filter(|at| passes_tls_through(input, *at));
    let Some((frontend, backend)) = frontends.find_map(|at| Some((at, web_backend(input, at)?))) else { return };

    draft.lacks_certificate = true;
    for line in binds(input, frontend) {
        report.translate(line, |_| not_carried(steps(input, frontend, backend)));
    }
}

fn passes_tls_through(input: &Input<'_>, frontend: usize) -> bool {
    let terminates_tls = binds(input, frontend).any(|line| line.has("ssl"));
    let has_https_port = binds(input, frontend).any(is_port_443);
    let tests_name = |rule| server_names::of_rule(input.lines(frontend), rule).is_some();

    !terminates_tls && (has_https_port || selections(input, frontend).any(tests_name))
}

/// Returns the backend of the web site: the one whose rule contains `jitsi` or `meet`, or else the backend of the last
/// rule. Backends for TURN do not qualify.
fn web_backend(input: &Input<'_>, frontend: usize) -> Option<usize> {
    let is_remote = |at: usize| input.servers(at).next().is_some_and(|server| local_bind(input, server).is_none());
    let mentions_jitsi = |rule: &Line| rule.words.iter().any(|word| word.contains("jitsi") || word.contains("meet"));

    // If no section has `mode http`, a backend without a mode counts as an HTTP backend.
    let backend = |rule: &Line| input.tcp_backend(rule.word(1)).or_else(|| input.backend(rule.word(1)));
    let rules = selections(input, frontend).filter_map(|rule| Some((rule, backend(rule)?)));
    let candidates = rules.filter(|(_, at)| is_remote(*at) && !is_named_turn(input, *at));

    candidates.max_by_key(|(rule, _)| mentions_jitsi(rule)).map(|(_, at)| at)
}

/// Returns a section's rules that accept or reject clients by their address, preceded by its ACLs.
///
/// The rules of one phase stay together, because they depend on each other, as in `accept if { src … }` and `reject`.
fn access_rules<'a>(input: &Input<'a>, at: usize) -> Vec<&'a Line> {
    let acls = Acls::of(input, at);
    let is_rule = |line: &&Line| rejects(line) || (line.word(0), line.word(2)) == ("tcp-request", "accept");

    let mut rules = Vec::new();
    for phase in ["connection", "session", "content"] {
        let of_phase: Vec<_> = input.lines(at).iter().filter(is_rule).filter(|line| line.word(1) == phase).collect();
        if of_phase.iter().any(|line| acls.mention(&line.words, "src")) {
            rules.extend(of_phase);
        }
    }

    let definitions = input.lines(at).iter().filter(|line| line.word(0) == "acl" && !rules.is_empty());
    definitions.chain(rules.iter().copied()).collect()
}

/// Rewrites a backend's `tcp-request` rule as an `http-request` rule, so that a `tcp-request … accept` in the frontend
/// cannot skip it.
fn as_http_rule(line: &Line) -> String {
    let action = if rejects(line) { "deny" } else { "allow" };

    match line.text.split_once(line.word(2)) {
        Some((_, condition)) if line.word(0) == "tcp-request" => format!("http-request {action}{condition}"),
        _ => line.text.clone(),
    }
}

fn steps(input: &Input<'_>, frontend: usize, backend: usize) -> String {
    let block = &input.blocks[backend];
    let name = word(&block.name);
    let site = word(&format!("{}_https", block.name));

    let mut lines = vec![
        format!("backend {name}"),
        "  mode tcp".to_owned(),
        "  server https abns@roompin send-proxy-v2".to_owned(),
        format!("listen {site}"),
        "  mode http".to_owned(),
        "  bind abns@roompin accept-proxy ssl crt FILE".to_owned(),
    ];
    lines.extend(access_rules(input, frontend).into_iter().map(|line| format!("  {}", line.text)));
    lines.extend(access_rules(input, backend).into_iter().map(|line| format!("  {}", as_http_rule(line))));

    for line in &block.lines {
        let text = line.words.iter().map(|text| word(text)).collect::<Vec<_>>().join(" ");
        match line.word(0) {
            "default-server" => lines.push(format!("  {text}")),
            "server" | "server-template" => lines.push(format!("  {text} ssl verify none")),
            _ => {}
        }
    }

    format!(
        "HAProxy passes the web site's TLS through to '{name}'. Roompin must terminate TLS to see the rooms, so it \
         needs the site's certificate:\n\
         1. Put the certificate chain and its key into one FILE, as in: cat fullchain.pem privkey.pem > FILE\n\
         2. In a copy of the input, replace the section '{} {name}' with these lines. Use `verify none` only if \
         the network to the servers is private.\n       {}\n\
         3. Import the copy with: --backend {site}\n\
         4. So that renewals take effect, set tls.certificates to the original chain and key, or use tls.acme.",
        block.kind,
        lines.join("\n       ")
    )
}
