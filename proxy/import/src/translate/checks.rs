//! Translates the health checks of backends. Their timing is part of the server options.

use std::{collections::HashSet, iter};

use super::{
    input::{Input, directive},
    roles::Roles,
};
use crate::{
    draft::{Checks, Draft, quoted, quoted_list},
    report::Report,
    sections::Line,
    tokens::Tokens,
    units::parse_duration,
    verdict::{LineVerdict, built_in, carried, not_carried},
};

const DIRECTIVES: [&str; 4] = ["option httpchk", "http-check send", "http-check expect", "timeout check"];
/// The health check methods that are translated without reporting a difference. Roompin always sends `GET`, and a
/// server that accepts one of these methods for a path also accepts `GET`.
const METHODS: [&str; 3] = ["GET", "HEAD", "OPTIONS"];

pub(super) fn read(input: &Input<'_>, roles: &Roles, draft: &mut Draft, report: &mut Report) {
    for name in DIRECTIVES {
        let mut first = None;
        for line in roles.shards.iter().filter_map(|at| input.effective(*at, name)) {
            let first = *first.get_or_insert(line);
            report.translate(line, |tokens| match line.words == first.words {
                true => translate(tokens, input, &mut draft.checks),
                false => not_carried(format!("all shards have the health check of line {}", first.number)),
            });
        }
    }

    for line in roles.services().filter_map(|at| input.effective(at, "option httpchk")) {
        let reason = "routes have no health checks: a server that accepts connections receives requests";
        report.translate(line, |_| not_carried(reason));
        // If the shards inherit the same line, it already has a verdict, so the reason is also added as a difference.
        report.decide(line, reason);
    }

    // A section inherits `http-check connect`, `send` and `expect` lines only if it has none of its own.
    let has_steps = |at: usize| {
        let is_step =
            |line: &Line| line.word(0) == "http-check" && matches!(line.word(1), "connect" | "send" | "expect");
        input.lines(at).iter().any(is_step)
    };
    let inherited = |at: &usize| iter::successors(Some(*at), |at| input.parent(*at).filter(|_| !has_steps(*at)));
    let for_shards: HashSet<usize> = roles.shards.iter().flat_map(inherited).collect();

    // Report the check lines that have no verdict yet. Those that apply to the shards describe a sequence of several
    // requests, or a kind of check that Roompin lacks.
    for at in input.proxies() {
        for line in input.lines(at) {
            report.offer(line, |tokens| match line.word(0) {
                "http-check" | "tcp-check" if for_shards.contains(&at) => {
                    Some(not_carried("probes.http sends one GET request and checks only the status"))
                }
                "http-check" => Some(tokens.not_needed("see the verdict for option httpchk")),
                _ if DIRECTIVES.contains(&directive(line).as_str()) => {
                    Some(tokens.not_needed("no shard uses this line"))
                }
                _ => None,
            });
        }
    }
}

fn translate(tokens: &mut Tokens<'_>, input: &Input<'_>, checks: &mut Checks) -> LineVerdict {
    let mut path = None;
    let mut host = None;
    match (tokens.line.word(0), tokens.word()) {
        ("no", _) => return tokens.not_needed("Roompin's default health checks apply"),
        ("timeout", _) => return timeout(tokens, checks),
        ("option", _) => {
            checks.http = true;
            tokens.accept(&METHODS);
            if !tokens.peek().starts_with('/') && !tokens.peek().is_empty() {
                tokens.take().into_iter().for_each(|method| tokens.skip(method));
            }
            path = tokens.take();

            // Before HAProxy 2.2, `option httpchk` took request headers as a suffix of its HTTP version argument.
            if let Some(version) = tokens.take() {
                let mut lines = version.split("\r\n").flat_map(|line| line.split("\\r\\n")).skip(1);
                lines.by_ref().for_each(|header| match header.split_once(':') {
                    Some((name, value)) if name.eq_ignore_ascii_case("host") => host = Some(value.trim()),
                    _ => tokens.skip(header),
                });
            }
        }
        _ if !checks.http => return tokens.not_needed("this line has no effect without option httpchk"),
        (_, "send") => {
            while let Some(word) = tokens.take() {
                match word {
                    "meth" if tokens.accept(&METHODS) => {}
                    "ver" => _ = tokens.take(),
                    "uri" => path = tokens.take(),
                    "hdr" if tokens.accept(&["Host", "host"]) => host = tokens.take(),
                    _ => tokens.skip(word),
                }
            }
        }
        _ if tokens.accept(&["status"]) => {
            let statuses: Vec<_> = tokens.word().split(',').collect();
            set("expect", quoted_list(&statuses), &mut checks.expect, input, tokens);
        }
        _ => return not_carried("probes.http checks only the status, and accepts 200 to 399"),
    }

    if checks.host.is_none() {
        checks.plain_host = host.map(str::to_owned);
    }
    for (name, value, field) in [("path", path, &mut checks.path), ("host", host, &mut checks.host)] {
        if let Some(value) = value {
            set(name, quoted(&value), field, input, tokens);
        }
    }
    carried("probes.http")
}

/// Stores `value` in `field` if it is valid YAML for the field `name` of `probes.http`. Otherwise, reports the error.
fn set(name: &str, value: String, field: &mut Option<String>, input: &Input<'_>, tokens: &mut Tokens<'_>) {
    match input.context.check(&format!("probes: {{ http: {{ {name}: {value} }} }}")) {
        Ok(()) => *field = Some(value),
        Err(reason) => tokens.decide(reason),
    }
}

fn timeout(tokens: &mut Tokens<'_>, checks: &mut Checks) -> LineVerdict {
    let Some(timeout) = parse_duration(tokens.word()) else { return not_carried("invalid duration") };
    if timeout == 0 {
        return built_in("a health check times out after 1s");
    }

    let interval = checks.timing.interval.unwrap_or(2_000);
    checks.timeout = Some(tokens.clamp(timeout, 10, interval, "probes.*.timeout (10ms to the interval)"));
    carried("probes.*.timeout")
}
