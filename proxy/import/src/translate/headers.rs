//! Translates rules that set headers of requests or responses.

use std::collections::{BTreeMap, HashMap};

use super::{
    bind::{Forwarded, Listener},
    condition::{Acls, Condition},
    input::Input,
    roles::Roles,
    rules::{Action, Rules},
};
use crate::{
    draft::{Draft, Headers, quoted},
    report::Report,
    sections::Line,
    tokens::Tokens,
    verdict::{LineVerdict, built_in, carried, not_carried},
};

/// The headers that Roompin sends to servers, with HAProxy's expressions for the same values.
const FORWARDING_HEADERS: [(&str, &[&str]); 4] = [
    ("x-forwarded-for", &["%[src]", "%ci"]),
    ("x-real-ip", &["%[src]", "%ci"]),
    ("x-forwarded-host", &["%[req.hdr(host)]", "%[hdr(host)]"]),
    ("x-forwarded-proto", &["%[ssl_fc,iif(https,http)]"]),
];

const SHARED: &str = "front.response_headers, which also applies to the proxy's own responses";

/// A rule that sets a response header to a constant, or removes it if `value` is empty.
struct ResponseRule<'a> {
    line: &'a Line,
    name: &'a str,
    value: &'a str,
    condition: Condition,
}

/// The rules for response headers, by section.
pub(super) struct ResponseHeaders<'a> {
    rules: HashMap<usize, Vec<ResponseRule<'a>>>,
    /// The value of `front.response_headers`.
    shared: Headers,
}

impl ResponseHeaders<'_> {
    /// Adds the response headers that a route needs in addition to `front.response_headers`. `backend` is `None` if the
    /// proxy generates the response itself.
    pub(super) fn add_to(&self, headers: &mut Headers, listener: &Listener, backend: Option<usize>) {
        for rule in applied(&self.rules, listener, backend).values() {
            if headers.get(rule.name).or(self.shared.get(rule.name)) != Some(rule.value) {
                headers.set(rule.name, rule.value);
            }
        }
    }
}

pub(super) fn is_forwarding_header(name: &str) -> bool {
    FORWARDING_HEADERS.iter().any(|(header, _)| name.eq_ignore_ascii_case(header))
}

pub(super) fn read<'a>(
    input: &Input<'a>,
    request_rules: &Rules<'_>,
    roles: &Roles,
    listeners: &[Listener],
    forwarded: &Forwarded,
    draft: &mut Draft,
    report: &mut Report,
) -> ResponseHeaders<'a> {
    let mut rules: HashMap<usize, Vec<ResponseRule<'a>>> = HashMap::new();
    for at in input.proxies().filter(|at| input.blocks[*at].kind != "defaults") {
        let mut acls = Acls::of(input, at);
        let passing = forwarded.iter().map(|(index, backend)| (&listeners[*index], *backend));
        let passing: Vec<_> =
            passing.filter(|(it, backend)| at == it.frontend || at == *backend).map(|it| it.0).collect();

        // Whether a rule in this section may empty `front.trusted_proxies`. That field applies to all backends, so a
        // backend other than the shards must not change it. The PROXY protocol and a second instance both need it.
        let may_distrust = draft.accept_proxy.is_empty()
            && roles.instance.is_none()
            && (input.blocks[at].kind != "backend" || roles.shards.contains(&at));
        let is_service = input.blocks[at].kind == "backend" && !roles.shards.contains(&at);
        let reaches_shards = forwarded
            .iter()
            .any(|(index, to)| roles.shards.contains(to) && [*to, listeners[*index].frontend].contains(&at));
        let responds = request_rules.of(at).iter().any(|rule| matches!(rule.action, Action::Reply(_)));

        for line in input.lines(at) {
            report.offer(line, |tokens| match (line.word(0), line.word(1)) {
                ("http-request", "set-header" | "add-header") | ("reqadd", _) => {
                    Some(request_header(tokens, &mut acls, &passing, may_distrust, draft))
                }
                ("http-response" | "http-after-response", "set-header" | "add-header" | "del-header") => {
                    if is_service && responds && line.word(0) == "http-after-response" {
                        tokens.decide("the redirects and fixed responses of this backend do not get this header");
                    }
                    let field = if reaches_shards { SHARED } else { "routes[].response_headers" };
                    Some(response_header(tokens, &mut acls, input, field, rules.entry(at).or_default()))
                }
                _ => None,
            });
        }
    }

    // `front.response_headers` applies to all responses, so it takes the values that the shards' responses have.
    let mut results: Vec<_> = forwarded
        .iter()
        .map(|&(index, backend)| (roles.shards.contains(&backend), applied(&rules, &listeners[index], Some(backend))))
        .collect();
    results.sort_by_key(|(is_shard, _)| !is_shard);

    let mut headers: BTreeMap<&String, &ResponseRule<'_>> = BTreeMap::new();
    for (name, rule) in results.iter().filter(|(is_shard, _)| *is_shard).flat_map(|(_, result)| result) {
        headers.entry(name).or_insert(rule);
    }

    for rule in rules.values().flatten() {
        let name = rule.name.to_ascii_lowercase();
        let value = headers.get(&name).map(|rule| rule.value);

        // A route can override a header of `front.response_headers`, but cannot restore the value that the server sent.
        let mut values = results.iter().map(|(is_shard, result)| (*is_shard, result.get(&name).map(|rule| rule.value)));
        let differs = values.any(|(is_shard, own)| own != value && (is_shard || own.is_none()));
        if differs {
            let effect = match value {
                None => "leaves this header unchanged".to_owned(),
                Some("") => "always removes this header".to_owned(),
                Some(value) => format!("always sets this header to {value:?}"),
            };
            report.decide(rule.line, format!("Roompin treats all responses like those of the shards, so it {effect}"));
        }
    }

    let mut shared = Headers::default();
    for rule in headers.values() {
        shared.set(rule.name, rule.value);
    }
    if let Some(yaml) = shared.yaml() {
        draft.set("front", "response_headers", yaml);
    }

    ResponseHeaders { rules, shared }
}

/// Returns the last rule that HAProxy applies to each header of a response, by the header's name in lower case.
fn applied<'r, 'a>(
    rules: &'r HashMap<usize, Vec<ResponseRule<'a>>>,
    listener: &Listener,
    backend: Option<usize>,
) -> BTreeMap<String, &'r ResponseRule<'a>> {
    let all = || backend.into_iter().chain([listener.frontend]).filter_map(|at| rules.get(&at)).flatten();
    let of_keyword = |keyword: &'static str| all().filter(move |rule| rule.line.word(0) == keyword);
    let ordered = of_keyword("http-response").filter(|_| backend.is_some()).chain(of_keyword("http-after-response"));
    let matching = ordered.filter(|rule| rule.condition.holds_on(listener) == Some(true));
    matching.map(|rule| (rule.name.to_ascii_lowercase(), rule)).collect()
}

fn response_header<'a>(
    tokens: &mut Tokens<'a>,
    acls: &mut Acls<'a>,
    input: &Input<'_>,
    field: &str,
    rules: &mut Vec<ResponseRule<'a>>,
) -> LineVerdict {
    let action = tokens.word();
    let name = tokens.word();
    let value = if action == "del-header" { "" } else { tokens.word() };

    if name.eq_ignore_ascii_case("x-jitsi-shard") && matches!(value, "%[srv_name]" | "%s") {
        return built_in("Roompin sets X-Jitsi-Shard to the name of the shard");
    }
    if value.contains('%') || (value.is_empty() && action != "del-header") {
        return not_carried("response_headers supports only constant values");
    }

    let condition = acls.condition(tokens).ok().filter(Condition::depends_only_on_listener);
    let Some(condition) = condition else {
        return not_carried("response_headers supports no conditions");
    };

    let header = format!("front: {{ response_headers: {{ {}: {} }} }}", quoted(&name), quoted(&value));
    if let Err(reason) = input.context.check(&header) {
        return not_carried(reason);
    }

    if action == "add-header" {
        tokens.decide("Roompin replaces a header of this name instead of adding another one");
    }
    rules.push(ResponseRule { line: tokens.line, name, value, condition });
    carried(field)
}

/// Translates a rule that sets a request header. The rule is accepted only if Roompin itself sends the header with the
/// same value for requests from all of `listeners`. `set-header` also discards the client's value, which Roompin does
/// only for clients that it does not trust.
fn request_header<'a>(
    tokens: &mut Tokens<'a>,
    acls: &mut Acls<'a>,
    listeners: &[&Listener],
    may_distrust: bool,
    draft: &mut Draft,
) -> LineVerdict {
    let (name, value) = match tokens.word() {
        header if tokens.line.word(0) == "reqadd" => header.split_once(':').unwrap_or_default(),
        _ => (tokens.word(), tokens.word()),
    };
    let name = name.to_ascii_lowercase();
    let value = value.trim().to_ascii_lowercase();

    let Some((_, expressions)) = FORWARDING_HEADERS.iter().find(|(header, _)| *header == name) else {
        return not_carried("set this header in front.request_headers for the shards, or in routes[].request_headers");
    };

    let condition = acls.condition(tokens).ok();
    let applies = |listener: &Listener| condition.as_ref().and_then(|condition| condition.holds_on(listener));
    let agrees = |listener: &&Listener| {
        let scheme = if listener.tls { "https" } else { "http" };
        applies(listener) == Some(false) || (name == "x-forwarded-proto" && value == scheme)
    };

    if expressions.contains(&value.as_str()) || listeners.iter().all(agrees) {
        tokens.rest();
        let discards_client_value =
            tokens.line.word(1) == "set-header" && listeners.iter().any(|listener| applies(listener) != Some(false));
        if discards_client_value {
            if may_distrust && condition.as_ref().is_some_and(Condition::depends_only_on_listener) {
                draft.set("front", "trusted_proxies", "[]");
                return carried("front.trusted_proxies: Roompin sets this header itself, and trusts no client's value");
            }
            tokens.decide(
                "Roompin keeps the value from front.trusted_proxies, which are all private networks by default: list \
                 only your load balancers there",
            );
        }
        return built_in("Roompin sets this header itself");
    }

    not_carried("Roompin derives this header from the connection, or keeps the value from one of front.trusted_proxies")
}
