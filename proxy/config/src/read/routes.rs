//! Reader for the `routes` list.

mod effect;

use std::sync::LazyLock;

use bytes::Bytes;

use crate::{
    Admin, Backend, FixedResponse, Redirect, Route, RouteAction, Tls,
    node::Value,
    report::clip,
    routes::{Forwarding, MAX_ROUTES, Readiness, actions},
    section::{Field, Section},
};

/// Maximum length of a path or URL.
const MAX_URL: usize = 2048;
const MAX_BODY: usize = 64 * 1024;

const CONDITIONS: [&str; 4] = ["host", "path", "exact_path", "listen"];
/// The name of each action, with the names of the options that only this action uses.
static ACTIONS: LazyLock<Vec<(&str, Vec<&str>)>> = LazyLock::new(|| {
    let names = actions().map(|settings| settings.0.into_iter().map(|entry| entry.name));
    names.into_iter().filter_map(|mut names| Some((names.next()?, names.collect()))).collect()
});

pub(super) fn read(root: &mut Section<'_>, admin: &Admin, tls: Option<&Tls>) -> Vec<Route> {
    let mut routes = Vec::new();
    let mut valid = Vec::new();
    for mut s in root.sections("routes", MAX_ROUTES) {
        let route = route(&mut s);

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

fn route(s: &mut Section<'_>) -> Route {
    let route = Route { action: action(s), forwarding: forwarding(s), ..Route::read_fields(s) };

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

pub(crate) fn path(field: &Field<'_>) -> Result<String, String> {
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

fn action(s: &mut Section<'_>) -> RouteAction {
    let readiness = Readiness::read_fields(s).readiness;
    let given: Vec<_> = ACTIONS
        .iter()
        .map(|(action, _)| *action)
        .filter(|name| if *name == "readiness" { readiness } else { s.field(name).is_some() })
        .collect();
    if let [first, second, ..] = given[..] {
        s.error(second, format!("cannot be combined with {first}; a route has at most one action"));
    }

    for (action, options) in ACTIONS.iter() {
        for option in options {
            if s.has(option) && !given.contains(action) {
                s.error(option, format!("is only valid with {action}"));
            }
        }
    }

    match given.first().copied() {
        Some("to") => RouteAction::Forward(Backend::read_fields(s)),
        Some("redirect") => RouteAction::Redirect(redirect(s)),
        Some("respond") => RouteAction::Respond(fixed_response(s)),
        Some(_) => RouteAction::Readiness,
        None => RouteAction::Shard,
    }
}

fn forwarding(s: &mut Section<'_>) -> Forwarding {
    let forwarding = Forwarding::read_fields(s);
    if forwarding.request_headers.iter().any(|(name, value)| name == "host" && value.is_empty()) {
        s.error("request_headers", "cannot remove Host, which every request needs");
    }
    forwarding
}

pub(crate) fn replacement(field: &Field<'_>) -> Result<String, String> {
    let text = if field.is_blank() { "/" } else { field.text_up_to(MAX_URL)? };
    let is_path = text.parse::<http::uri::PathAndQuery>().is_ok_and(|parsed| parsed.path() == text);
    if is_path && text.is_ascii() && text.starts_with('/') {
        Ok(text.to_owned())
    } else {
        Err(format!("must be a percent-encoded path such as / or /api/, not \"{}\"", clip(text)))
    }
}

fn redirect(s: &mut Section<'_>) -> Redirect {
    let redirect = Redirect::read_fields(s);
    if redirect.keep_path && redirect.location.as_ref().is_some_and(|url| url.contains(['?', '#'])) {
        s.error("redirect", "has a query or fragment, so the request's path cannot be appended; set keep_path: false");
    }
    if redirect.keep_path && redirect.location.as_ref().is_some_and(|url| url.trim_matches('/').is_empty()) {
        s.error("redirect", "would redirect each request to itself; set keep_path: false");
    }
    redirect
}

/// Reads a URL, an absolute path, or the word `https`, for which it returns `None`.
pub(crate) fn location(field: &Field<'_>) -> Result<Option<String>, String> {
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
    let response = FixedResponse::read_fields(s);
    if matches!(response.status, 204 | 205 | 304) && !response.body.is_empty() {
        s.error("body", format!("is not allowed with status {}", response.status));
    }
    response
}

pub(crate) fn body(field: &Field<'_>) -> Result<Bytes, String> {
    let text = if field.is_blank() { "" } else { field.text_up_to(MAX_BODY)? };
    Ok(Bytes::copy_from_slice(text.as_bytes()))
}
