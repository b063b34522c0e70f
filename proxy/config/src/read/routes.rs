//! Reader for the `routes` list.

mod effect;

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use http::HeaderValue;

use super::{
    front::{MAX_NETWORKS, headers},
    listen::listen_references,
    shards,
};
use crate::{
    Admin, Backend, FixedResponse, Peer, Redirect, Route, RouteAction, Tls, loops_back_to,
    node::Value,
    report::clip,
    routes::Forwarding,
    section::{Field, Section},
    units::MILLISECOND,
};

const MAX_ROUTES: usize = 1000;
/// Maximum number of values in one condition.
const MAX_VALUES: usize = 1000;
const MAX_SERVERS: usize = 64;
/// Maximum length of a path or URL.
const MAX_URL: usize = 2048;
const MAX_TIMEOUT: Duration = Duration::from_secs(30 * 86_400);
const MAX_BODY: usize = 64 * 1024;

const CONDITIONS: [&str; 4] = ["host", "path", "exact_path", "listen"];
const ACTIONS: [&str; 4] = ["to", "redirect", "respond", "readiness"];
/// Fields that only one action uses, each with that action.
const OPTIONS: [(&str, &str); 10] = [
    ("tls", "to"),
    ("send_proxy", "to"),
    ("replace_prefix", "to"),
    ("request_headers", "to"),
    ("timeout", "to"),
    ("max_body", "to"),
    ("keep_path", "redirect"),
    ("status", "redirect"),
    ("body", "respond"),
    ("content_type", "respond"),
];

type Listen<'a, 'b> = &'a [(Option<Field<'b>>, SocketAddr)];

/// Reads the list. `listen` contains the configured listen addresses.
pub(super) fn read(root: &mut Section<'_>, listen: Listen<'_, '_>, admin: &Admin, tls: Option<&Tls>) -> Vec<Route> {
    let mut routes = Vec::new();
    let mut valid = Vec::new();
    for mut s in root.sections("routes", MAX_ROUTES) {
        let route = route(&mut s, listen);

        // Leave a route with an invalid condition out of the reachability check, where it would seem to match every
        // request.
        let has_valid_conditions = s.all_valid(&CONDITIONS)
            && !CONDITIONS.iter().any(|name| s.field(name).is_some_and(|it| it.is_empty_list()));
        if has_valid_conditions {
            effect::check_reachable(&s, &route, valid.iter().map(|&index| (index, &routes[index])), tls);
            valid.push(routes.len());
        }

        effect::check_admin_port(&s, &route, admin);
        routes.push(route);
    }
    routes
}

fn route(s: &mut Section<'_>, listen: Listen<'_, '_>) -> Route {
    let route = Route {
        hosts: s.values("host", MAX_VALUES, Field::host_pattern),
        paths: s.values("path", MAX_VALUES, path),
        exact_paths: s.values("exact_path", MAX_VALUES, path),
        ignore_case: s.read("ignore_case", false, Field::boolean),
        ignore_trailing_slash: s.read("ignore_trailing_slash", false, Field::boolean),
        listen: listen_references(s, "listen", listen),
        allow: s.field("allow").map(|_| s.values("allow", MAX_NETWORKS, Field::network)),
        action: action(s, listen),
        before_redirect: s.read("before_redirect", false, Field::boolean),
        response_headers: headers(s, "response_headers"),
        forwarding: forwarding(s),
    };

    if route.action == RouteAction::Shard && !route.response_headers.is_empty() {
        s.error(
            "response_headers",
            "needs to, redirect, respond or readiness; for the shards, use front.response_headers",
        );
    }

    for name in ["host", "path", "exact_path", "listen", "to"] {
        if s.field(name).is_some_and(|field| matches!(&field.node.value, Value::List(items) if items.is_empty())) {
            s.error(name, "must have at least one value");
        }
    }

    for name in ["ignore_case", "ignore_trailing_slash", "replace_prefix"] {
        let lacks_path = s.field(name).is_some() && s.field("path").is_none() && s.field("exact_path").is_none();
        if lacks_path {
            s.error(name, "is only valid with path or exact_path");
        }
    }

    if !route.paths.is_empty() && !route.exact_paths.is_empty() {
        s.error("exact_path", "cannot be combined with path; use two routes");
    }

    route
}

fn path(field: &Field<'_>) -> Result<String, String> {
    let text = field.text_up_to(MAX_URL)?;
    if !text.starts_with('/') {
        Err(format!("must start with '/', not \"{}\"", clip(text)))
    } else if text.contains(['?', '#']) || text.contains(char::is_control) {
        Err("must be a path without a query, '#' or control characters".into())
    } else if text.strip_prefix("/*/").unwrap_or(text).contains('*') {
        Err("may have '*' only in a leading /*/; path matches every request whose path starts with the value".into())
    } else {
        Ok(text.to_owned())
    }
}

fn action(s: &mut Section<'_>, listen: Listen<'_, '_>) -> RouteAction {
    let readiness = s.read("readiness", false, Field::boolean);
    let given: Vec<_> = ACTIONS
        .into_iter()
        .filter(|name| if *name == "readiness" { readiness } else { s.field(name).is_some() })
        .collect();
    if let [first, second, ..] = given[..] {
        s.error(second, format!("cannot be combined with {first}; a route has at most one action"));
    }

    for (option, action) in OPTIONS {
        if s.field(option).is_some() && !given.contains(&action) {
            s.error(option, format!("is only valid with {action}"));
        }
    }

    match given.first().copied() {
        Some("to") => RouteAction::Forward(backend(s, listen)),
        Some("redirect") => RouteAction::Redirect(redirect(s)),
        Some("respond") => RouteAction::Respond(fixed_response(s)),
        Some(_) => RouteAction::Readiness,
        None => RouteAction::Shard,
    }
}

fn backend(s: &mut Section<'_>, listen: Listen<'_, '_>) -> Backend {
    let servers = s.values("to", MAX_SERVERS, |field| {
        let server = field.host_address()?;
        let is_own = |own: &SocketAddr| matches!(server, Peer::Address(to) if loops_back_to(to, *own));
        match listen.iter().map(|(_, own)| *own).find(is_own) {
            Some(own) => Err(format!("{server} is this proxy itself, which listens on {own}")),
            None => Ok(server),
        }
    });
    Backend { servers, tls: shards::tls(s), send_proxy: shards::send_proxy(s) }
}

fn forwarding(s: &mut Section<'_>) -> Forwarding {
    let forwarding = Forwarding {
        replace_prefix: s.optional("replace_prefix", replacement),
        request_headers: headers(s, "request_headers"),
        timeout: s.optional("timeout", |field| field.duration(100 * MILLISECOND, MAX_TIMEOUT)),
        max_body: s.optional("max_body", |field| field.size(0, (1_usize << 30).saturating_mul(1024))),
    };

    if forwarding.request_headers.iter().any(|(name, value)| name == "host" && value.is_empty()) {
        s.error("request_headers", "cannot remove Host, which every request needs");
    }
    forwarding
}

fn replacement(field: &Field<'_>) -> Result<String, String> {
    let text = if field.is_blank() { "/" } else { field.text_up_to(MAX_URL)? };
    let is_path = text.parse::<http::uri::PathAndQuery>().is_ok_and(|parsed| parsed.path() == text);
    if is_path && text.is_ascii() && text.starts_with('/') {
        Ok(text.to_owned())
    } else {
        Err(format!("must be a percent-encoded path such as / or /api/, not \"{}\"", clip(text)))
    }
}

fn redirect(s: &mut Section<'_>) -> Redirect {
    let statuses = [("301", 301), ("302", 302), ("303", 303), ("307", 307), ("308", 308)];
    let redirect = Redirect {
        location: s.read("redirect", None, location),
        keep_path: s.read("keep_path", true, Field::boolean),
        status: s.optional("status", |field| field.choice(&statuses)),
    };

    if redirect.keep_path && redirect.location.as_ref().is_some_and(|url| url.contains(['?', '#'])) {
        s.error("redirect", "has a query or fragment, so the request's path cannot be appended; set keep_path: false");
    }
    if redirect.keep_path && redirect.location.as_ref().is_some_and(|url| url.trim_matches('/').is_empty()) {
        s.error("redirect", "would redirect each request to itself; set keep_path: false");
    }
    redirect
}

/// Reads a URL, an absolute path, or the word `https`, for which it returns `None`.
fn location(field: &Field<'_>) -> Result<Option<String>, String> {
    let text = field.text_up_to(MAX_URL)?;
    if text.eq_ignore_ascii_case("https") {
        return Ok(None);
    }
    let is_url = text.parse::<http::Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
    if (is_url || text.starts_with('/')) && text.chars().all(|c| c.is_ascii_graphic()) {
        Ok(Some(text.to_owned()))
    } else {
        Err(format!("must be an ASCII URL such as https://meet.example.org, a path, or https, not \"{}\"", clip(text)))
    }
}

fn fixed_response(s: &mut Section<'_>) -> FixedResponse {
    let response = FixedResponse {
        status: s.number("respond", 200, 200, 599),
        body: s.read("body", Bytes::new(), |field| match field.is_blank() {
            true => Ok(Bytes::new()),
            false => Ok(Bytes::copy_from_slice(field.text_up_to(MAX_BODY)?.as_bytes())),
        }),
        content_type: s.read(
            "content_type",
            HeaderValue::from_static("text/plain; charset=utf-8"),
            Field::header_value,
        ),
    };

    if matches!(response.status, 204 | 205 | 304) && !response.body.is_empty() {
        s.error("body", format!("is not allowed with status {}", response.status));
    }
    response
}
