//! Finds routes that cannot have their intended effect.

use std::collections::HashSet;

use crate::{Admin, Peer, Redirect, Route, RouteAction, Tls, address::loops_back_to, section::Section};

/// The paths of the admin port that a route may expose without `admin.token_file`, because their responses
/// are the same for every client.
const PUBLIC_ADMIN_PATHS: [&str; 3] = ["/healthz", "/readyz", "/metrics"];
/// Maximum number of an earlier route's hosts or paths with which a later route is compared. It bounds the time that
/// checking a large file takes.
const MAX_COMPARED: usize = 32;

/// Warns if an earlier route matches all requests of `route`, or if `tls.passthrough` lets HTTPS requests bypass its
/// `allow` list. `earlier` yields the preceding routes with their indices.
pub(super) fn check_reachable<'a>(
    s: &Section<'_>,
    route: &Route,
    mut earlier: impl Iterator<Item = (usize, &'a Route)>,
    tls: Option<&Tls>,
) {
    if let Some((index, _)) = earlier.find(|(_, first)| covers(first, route)) {
        s.warn_section(format!("is never used, because routes[{index}] comes first and matches all of its requests"));
    }

    let passed: HashSet<_> = tls.iter().flat_map(|tls| &tls.relays.passthrough).map(|to| &to.server_name).collect();
    if route.allow.is_some()
        && let Some(host) = route.hosts.iter().find(|host| passed.contains(host))
    {
        s.warn("allow", format!("does not apply to HTTPS requests for {host}, which is in tls.passthrough"));
    }
}

/// Returns whether `first` matches every request that `second` matches.
fn covers(first: &Route, second: &Route) -> bool {
    let has_host = |host: &String| {
        let matches = |own: &String| own == host || own.strip_prefix('*').is_some_and(|end| host.ends_with(end));
        first.hosts.iter().take(MAX_COMPARED).any(matches)
    };

    let has_prefix = |path: &String| {
        let matches = |own: &String| own.strip_prefix("/*").map_or(path.starts_with(own), |part| path.contains(part));
        first.paths.iter().take(MAX_COMPARED).any(matches)
    };
    let has_path =
        |path: &String| has_prefix(path) || first.exact_paths.iter().take(MAX_COMPARED).any(|own| own == path);

    let is_any_path =
        |route: &Route| route.exact_paths.is_empty() && route.paths.first().is_none_or(|path| path == "/");
    let has_paths = || {
        !is_any_path(second)
            && first.ignore_case >= second.ignore_case
            && first.ignore_trailing_slash >= second.ignore_trailing_slash
            && second.paths.iter().all(has_prefix)
            && second.exact_paths.iter().all(has_path)
    };

    // A redirect to HTTPS matches only plain HTTP requests, so it never covers another route.
    !matches!(first.action, RouteAction::Redirect(Redirect { location: None, .. }))
        && (first.listen.is_empty() || is_limited_to(&second.listen, |address| first.listen.contains(address)))
        && (first.hosts.is_empty() || is_limited_to(&second.hosts, has_host))
        && (is_any_path(first) || has_paths())
}

/// Returns whether a condition is set, and `is_included` holds for all of its values.
fn is_limited_to<T>(values: &[T], is_included: impl Fn(&T) -> bool) -> bool {
    !values.is_empty() && values.iter().all(is_included)
}

/// Reports a route that opens the admin port to clients.
pub(super) fn check_admin_port(s: &Section<'_>, route: &Route, admin: &Admin) {
    let RouteAction::Forward(backend) = &route.action else { return };
    let is_admin = |server: &Peer| matches!(server, Peer::Address(to) if loops_back_to(*to, admin.address));
    let is_public = |paths: &[String]| is_limited_to(paths, |path| PUBLIC_ADMIN_PATHS.contains(&path.as_str()));
    let opens_admin_port =
        backend.servers.iter().any(is_admin) && !is_public(&route.paths) && !is_public(&route.exact_paths);
    if !opens_admin_port {
        return;
    }

    if admin.token_file.is_none() {
        let paths = PUBLIC_ADMIN_PATHS.join(", ");
        s.error("to", format!("is the admin port; set admin.token_file, or limit the route to {paths}"));
    }
}
