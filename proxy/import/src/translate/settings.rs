//! Translates timeouts, retries and connection limits. HAProxy sets them per section, but Roompin sets them globally.

use std::collections::HashMap;

use super::{
    input::{Input, directive},
    roles::Roles,
};
use crate::{
    draft::Draft,
    report::Report,
    sections::Line,
    tokens::Tokens,
    units::{format_duration, parse_duration},
    verdict::{LineVerdict, built_in, carried, not_carried},
};

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;

/// An HAProxy directive and the field that it becomes.
struct Setting {
    directive: &'static str,
    section: &'static str,
    field: &'static str,
    range: (u64, u64),
    /// A value below which the directive would harm Jitsi, and the reason.
    harmful_below: Option<(u64, &'static str)>,
}

const fn setting(directive: &'static str, section: &'static str, field: &'static str, min: u64, max: u64) -> Setting {
    Setting { directive, section, field, range: (min, max), harmful_below: None }
}

/// The translated directives. Those for Roompin's `front` section are read from frontends, and the rest from backends.
const SETTINGS: [Setting; 8] = [
    setting("timeout client", "front", "write_timeout", SECOND, 5 * MINUTE),
    setting("timeout http-request", "front", "head_timeout", 100, 5 * MINUTE),
    Setting {
        harmful_below: Some((65 * SECOND, "load balancers reuse connections that were idle for up to 60s")),
        ..setting("timeout http-keep-alive", "front", "keepalive", SECOND, HOUR)
    },
    setting("timeout connect", "upstream", "connect_timeout", 10, MINUTE),
    Setting {
        harmful_below: Some((MINUTE + 1, "it would abort BOSH requests, which are held for 60s")),
        ..setting("timeout server", "upstream", "response_timeout", 100, HOUR)
    },
    setting("timeout queue", "upstream", "queue_timeout", 10, 5 * MINUTE),
    setting("timeout tunnel", "tunnels", "idle", SECOND, 7 * 24 * HOUR),
    setting("retries", "upstream", "connect_attempts", 1, 20),
];

/// The value of `routes[].timeout` for each backend that needs one.
pub(super) type Timeouts = HashMap<usize, String>;

pub(super) fn read(input: &Input<'_>, roles: &Roles, draft: &mut Draft, report: &mut Report) -> Timeouts {
    // A partial input without frontends has its client settings in the backends' `defaults`.
    let frontends = if input.frontends.is_empty() { &roles.shards } else { &input.frontends };
    let backends: Vec<usize> = roles.shards.iter().copied().chain(roles.services()).collect();

    for setting in &SETTINGS {
        let sections = match (setting.section, setting.field) {
            ("front", _) => frontends,
            (_, "response_timeout" | "idle") => &roles.shards,
            _ => &backends,
        };

        let mut chosen = None;
        for line in sections.iter().filter_map(|at| input.effective(*at, setting.directive)) {
            report.translate(line, |tokens| setting.translate(tokens, &mut chosen, draft));
        }
    }

    for line in roles.services().filter_map(|at| input.effective(at, "timeout tunnel")) {
        let is_same =
            parse_duration(line.word(2)).map(format_duration).as_ref() == draft.fields.get(&("tunnels", "idle"));
        report.translate(line, |tokens| {
            tokens.rest();
            if is_same {
                carried("tunnels.idle")
            } else {
                not_carried("tunnels.idle follows the shards' backend, and also applies to routes")
            }
        });
    }

    let mut timeouts = Timeouts::new();
    for (at, line) in roles.services().filter_map(|at| Some((at, input.effective(at, "timeout server")?))) {
        let shared = draft.fields.get(&("upstream", "response_timeout"));
        let own = route_timeout(&mut Tokens::new(line)).ok().filter(|time| Some(time) != shared);
        let field = if own.is_some() { "routes[].timeout" } else { "upstream.response_timeout" };
        report.translate(line, |tokens| route_timeout(tokens).map_or_else(not_carried, |_| carried(field)));
        timeouts.extend(own.map(|time| (at, time)));
    }

    connections(input, frontends, draft, report);

    for line in input.proxies().flat_map(|at| input.lines(at)) {
        let name = directive(line);
        report.offer(line, |tokens| match name.as_str() {
            "option httplog" | "option tcplog" if line.word(0) == "option" => {
                tokens.rest();
                draft.set("log", "access", "requests");
                Some(carried("log.access: requests, in Roompin's own format"))
            }
            name if ["maxconn", "default_backend", "monitor-uri"].contains(&name)
                || SETTINGS.iter().any(|setting| setting.directive == name) =>
            {
                Some(tokens.not_needed("no imported section uses this value"))
            }
            _ => None,
        });
    }

    timeouts
}

/// Consumes the word `server` and a duration, and returns the value of `routes[].timeout`.
pub(super) fn route_timeout(tokens: &mut Tokens<'_>) -> Result<String, &'static str> {
    tokens.take();
    let time = parse_duration(tokens.word()).ok_or("routes[].timeout accepts no such value")?;
    // In HAProxy, 0 means no timeout.
    let time = if time == 0 { u64::MAX } else { time };
    Ok(format_duration(tokens.clamp(time, 100, 30 * 24 * HOUR, "routes[].timeout")))
}

impl Setting {
    /// Translates a line. `chosen` holds the field's value if an earlier line has set it.
    fn translate(&self, tokens: &mut Tokens<'_>, chosen: &mut Option<String>, draft: &mut Draft) -> LineVerdict {
        let name = format!("{}.{}", self.section, self.field);
        let is_timeout = tokens.line.word(0) == "timeout";
        let value = if is_timeout {
            tokens.take();
            parse_duration(tokens.word()).filter(|value| *value > 0)
        } else {
            // `upstream.connect_attempts` includes the first attempt, but HAProxy's `retries` does not.
            tokens.word().parse::<u64>().ok().map(|retries| retries.saturating_add(1))
        };
        let Some(value) = value else { return not_carried(format!("{name} accepts no such value")) };

        if let Some((_, reason)) = self.harmful_below.filter(|(limit, _)| value < *limit) {
            return built_in(&format!("{name} keeps its default, because this value is too short: {reason}"));
        }

        let value = tokens.clamp(value, self.range.0, self.range.1, &name);
        let value = if is_timeout { format_duration(value) } else { value.to_string() };
        let first = chosen.get_or_insert_with(|| value.clone());
        if *first != value {
            return not_carried(format!("{name} applies to all requests, and is {first}"));
        }

        draft.set(self.section, self.field, value);
        carried(name)
    }
}

/// Translates `maxconn`. HAProxy accepts the sum of the frontends' limits, up to the global one.
fn connections(input: &Input<'_>, frontends: &[usize], draft: &mut Draft, report: &mut Report) {
    const MAX: u64 = 10_000_000;
    let parse = |text: &str| text.parse::<u64>().ok().filter(|count| *count > 0);
    let limit = |line: Option<&Line>| parse(line?.word(1)).map(|count| count.min(MAX));

    let lines: Vec<_> = frontends.iter().map(|at| input.effective(*at, "maxconn")).collect();
    let sum = lines.iter().copied().map(limit).sum::<Option<u64>>().filter(|sum| *sum > 0);
    let total = sum.into_iter().chain(limit(input.global("maxconn"))).min();
    if let Some(total) = total {
        draft.set("front", "max_connections", total.min(MAX));
    }

    for line in lines.into_iter().flatten().chain(input.lines_of("global").filter(|line| line.word(0) == "maxconn")) {
        report.translate(line, |tokens| match (parse(tokens.word()), total) {
            (Some(count), Some(total)) => {
                tokens.clamp(count, 1, MAX, "front.max_connections");
                carried(format!("front.max_connections: {total} for all listeners; further connections are closed"))
            }
            (Some(_), None) => not_carried("front.max_connections applies to all listeners, and others have no limit"),
            (None, _) => not_carried("invalid number of connections"),
        });
    }
}
