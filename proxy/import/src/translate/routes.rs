//! Converts the rules into routes.
//!
//! HAProxy's rules have phases, negations and alternatives, and routes have none. So the rules are evaluated for every
//! class of requests (a host pattern and a path pattern) that they can distinguish, from the most general class to the
//! most specific. If the routes built so far would give a class the wrong result, a route for that class is inserted
//! before them. A route matches only its own class and more specific ones, so it never changes the result of an earlier
//! class.

use std::{
    collections::{BTreeSet, HashSet},
    iter,
};

use ipnet::IpNet;

use super::{
    bind::{Forwarded, Listener},
    condition::{Request, Test},
    edits::{Edits, Settings},
    headers::ResponseHeaders,
    releases::Releases,
    roles::{Role, Roles},
    rules::{Action, FORBIDDEN, Phase, Rule, Rules, TO_HTTPS},
    servers::Targets,
    settings::Timeouts,
};
use crate::{
    draft::{Pattern, Route},
    limits::{ImportError, MAX_COMPARISONS, MAX_ROUTES, MAX_RULE_VALUES},
    report::Report,
};

/// HAProxy's response if a request has no backend, or its backend has no server.
const UNAVAILABLE: &str = "respond: 503";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Destination<'r> {
    Shards,
    Backend(usize),
    Reply(&'r str),
}

/// The result for a host and path on one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
struct RouteResult<'r> {
    destination: Destination<'r>,
    /// Boxed to save memory: most classes of requests have no settings, and there can be millions of classes.
    settings: Option<Box<Settings>>,
    /// The allowed client networks. If the list is not empty, all other clients get 403.
    allow: Vec<IpNet>,
}

impl<'r> RouteResult<'r> {
    fn new(destination: Destination<'r>, settings: Settings) -> Self {
        Self { destination, settings: (settings != Settings::default()).then(|| settings.into()), allow: Vec::new() }
    }
}

#[derive(Debug)]
struct Entry<'r> {
    hosts: Vec<Pattern>,
    paths: Vec<Pattern>,
    /// Indices of the listeners.
    listeners: Vec<usize>,
    outcome: RouteResult<'r>,
}

/// The routes, before the servers of their backends are known.
pub(super) struct Table<'r> {
    entries: Vec<Entry<'r>>,
    listeners: &'r [Listener],
    pub(super) forwarded: Forwarded,
    /// The hosts for which some request reaches the shards.
    shard_hosts: HashSet<&'r Pattern>,
}

impl<'r> Table<'r> {
    pub(super) fn of(
        rules: &'r Rules<'r>,
        edits: &'r Edits<'r>,
        roles: &'r Roles,
        releases: &'r Releases,
        listeners: &'r [Listener],
        report: &mut Report,
    ) -> Result<Self, ImportError> {
        let mut hosts = Vec::new();
        let mut paths = Vec::new();
        let mut networks = BTreeSet::new();
        let mut cost = 1 + edits.count();

        for test in rules.all().flat_map(|rule| rule.condition.tests()).chain(edits.tests()) {
            cost += test.cost();
            match test {
                _ if cost > MAX_RULE_VALUES => return Err(ImportError::TooManyRules),
                Test::Host(patterns) => hosts.extend(patterns),
                Test::Path(patterns) => paths.extend(patterns),
                Test::Source { networks: listed, .. } => networks.extend(listed),
                _ => {}
            }
        }

        let mut hosts = distinct(hosts);
        let mut paths = distinct(paths);
        let factors = [hosts.len(), paths.len(), listeners.len(), networks.len() + 1, cost + rules.all().count()];
        if factors.into_iter().fold(1, usize::saturating_mul) > MAX_COMPARISONS {
            return Err(ImportError::TooManyRules);
        }

        sort_general_first(&mut hosts);
        sort_general_first(&mut paths);

        let networks = networks.into_iter().collect();
        let mut evaluator = Evaluator { rules, edits, roles, releases, networks, forwarded: Forwarded::new() };
        let mut classes: Vec<Class<'r>> = Vec::new();
        for (host, path) in hosts.iter().flat_map(|host| paths.iter().map(move |path| (*host, *path))) {
            let outcome =
                |(index, listener)| evaluator.outcome(index, Request { listener, host, path, source: None }, report);
            classes.push((host, path, listeners.iter().enumerate().map(outcome).collect()));
        }

        // The classes can be ordered by host or by path. Both orders are tried, and the one that needs fewer routes is
        // used because it is easier to read.
        let by_path = (0..paths.len()).flat_map(|path| classes.iter().skip(path).step_by(paths.len()));
        let candidates = [entries(classes.iter()), entries(by_path)];
        let entries = candidates.into_iter().flatten().min_by_key(Vec::len).ok_or(ImportError::TooManyRules)?;

        let served: HashSet<usize> = listeners.iter().map(|listener| listener.frontend).collect();
        for (_, section) in rules.sections.iter().filter(|(at, _)| !served.contains(at) && !roles.is_backend(**at)) {
            for rule in &section.rules {
                report.decide(rule.line, "this rule has no effect, because no listener of its frontend was imported");
            }
        }

        let reaches_shards =
            |outcomes: &[RouteResult<'_>]| outcomes.iter().any(|it| it.destination == Destination::Shards);
        let shard_hosts = classes.iter().filter(|class| reaches_shards(&class.2)).map(|class| class.0).collect();
        Ok(Self { entries, listeners, forwarded: evaluator.forwarded, shard_hosts })
    }

    /// Returns the host name of the site, if the rules send no other host to the shards. On a port other than 80 and
    /// 443, the name is not enough, because meeting links may include the port.
    pub(super) fn only_host(&self) -> Option<String> {
        if !self.listeners.iter().any(|listener| matches!(listener.address.port(), 80 | 443)) {
            return None;
        }

        match self.shard_hosts.iter().collect::<Vec<_>>()[..] {
            [Pattern::Exact(host)] => Some(host.clone()),
            _ => None,
        }
    }

    pub(super) fn into_routes(
        self,
        targets: &Targets,
        headers: &ResponseHeaders<'_>,
        timeouts: &Timeouts,
    ) -> Vec<Route> {
        let mut routes = Vec::new();
        for Entry { hosts, paths, listeners, outcome } in self.entries {
            let mut settings = *outcome.settings.unwrap_or_default();
            let (action, backend) = match outcome.destination {
                Destination::Shards => ("", None),
                Destination::Reply(reply) => (reply, None),
                Destination::Backend(at) if targets.contains_key(&at) => (targets[&at].as_str(), Some(at)),
                Destination::Backend(_) => {
                    settings = Settings::default();
                    (UNAVAILABLE, None)
                }
            };
            settings.timeout = settings.timeout.or_else(|| timeouts.get(&backend?).cloned());

            // Response headers can differ between listeners.
            let mut variants: Vec<(Settings, Vec<_>)> = Vec::new();
            for listener in listeners.into_iter().map(|index| &self.listeners[index]) {
                let mut settings = settings.clone();
                if outcome.destination != Destination::Shards {
                    headers.add_to(&mut settings.response_headers, listener, backend);
                }
                match variants.iter_mut().find(|(other, _)| *other == settings) {
                    Some((_, listen)) => listen.push(listener.address),
                    None => variants.push((settings, vec![listener.address])),
                }
            }

            // `replace_prefix` needs an explicit path, and its value depends on that path. So each path gets its own
            // route.
            let explicit = |path| vec![if path == Pattern::Any { Pattern::Prefix("/".into()) } else { path }];
            let groups =
                if settings.replacement.is_some() { paths.into_iter().map(explicit).collect() } else { vec![paths] };
            for (settings, listen) in &variants {
                routes.extend(groups.iter().map(|paths| Route {
                    hosts: hosts.clone(),
                    paths: paths.clone(),
                    listen: if listen.len() == self.listeners.len() { Vec::new() } else { listen.clone() },
                    allow: outcome.allow.clone(),
                    action: settings.fields(&paths[0]).fold(action.to_owned(), |all, field| all + ", " + &field),
                }));
            }
        }

        routes
    }
}

/// Removes duplicates, and prepends `Pattern::Any` for the values that no other pattern matches.
fn distinct(patterns: Vec<&Pattern>) -> Vec<&Pattern> {
    let mut seen = HashSet::new();
    iter::once(&Pattern::Any).chain(patterns).filter(|pattern| seen.insert(*pattern)).collect()
}

/// Sorts each pattern after the more general patterns that cover it. Equally general patterns end up in reverse input
/// order. The list of routes is reversed later, which restores their input order.
fn sort_general_first(patterns: &mut [&Pattern]) {
    let all = patterns.to_vec();
    patterns.reverse();
    patterns.sort_by_cached_key(|pattern| all.iter().filter(|other| other.covers(pattern)).count());
}

/// A host, a path, and their outcome on each listener.
type Class<'r> = (&'r Pattern, &'r Pattern, Vec<RouteResult<'r>>);

/// Builds the routes for classes that are ordered from general to specific. Returns `None` if there are too many.
fn entries<'r: 'c, 'c>(classes: impl Iterator<Item = &'c Class<'r>>) -> Option<Vec<Entry<'r>>> {
    let unrouted = RouteResult::new(Destination::Shards, Settings::default());
    let mut entries: Vec<Entry<'r>> = Vec::new();
    for (host, path, outcomes) in classes {
        for (listener, outcome) in outcomes.iter().enumerate() {
            let current = entries.iter().rev().find(|entry| {
                entry.listeners.contains(&listener)
                    && entry.hosts.iter().any(|pattern| pattern.covers(host))
                    && entry.paths.iter().any(|pattern| pattern.covers(path))
            });
            if current.map_or(&unrouted, |entry| &entry.outcome) == outcome {
                continue;
            }

            let listeners = (0..outcomes.len()).filter(|other| outcomes[*other] == *outcome).collect();
            let hosts = vec![(*host).clone()];
            let paths = vec![(*path).clone()];
            push_merged(&mut entries, Entry { hosts, paths, listeners, outcome: outcome.clone() });
        }

        if entries.len() > MAX_ROUTES {
            return None;
        }
    }

    entries.reverse();
    Some(entries)
}

/// Appends an entry, and combines it with the last one if they differ only in their hosts or only in their paths.
fn push_merged<'r>(entries: &mut Vec<Entry<'r>>, mut new: Entry<'r>) {
    while let Some(last) = entries.pop_if(|last| {
        last.outcome == new.outcome
            && last.listeners == new.listeners
            && (last.hosts == new.hosts || last.paths == new.paths)
    }) {
        if last.hosts == new.hosts { new.paths.extend(last.paths) } else { new.hosts.extend(last.hosts) }
    }
    entries.push(new);
}

/// Evaluates the rules as HAProxy does.
struct Evaluator<'r> {
    rules: &'r Rules<'r>,
    edits: &'r Edits<'r>,
    roles: &'r Roles,
    releases: &'r Releases,
    /// All networks that the rules name.
    networks: Vec<IpNet>,
    forwarded: Forwarded,
}

impl<'r> Evaluator<'r> {
    /// Combines the outcomes for all client networks into one. A route can only deny the clients outside a list of
    /// networks, so any other dependence on the client's address is reported as a difference from HAProxy.
    fn outcome(&mut self, listener: usize, request: Request<'_>, report: &mut Report) -> RouteResult<'r> {
        const DENIED: Destination<'_> = Destination::Reply(FORBIDDEN);
        let mut matched = Vec::new();
        let mut resolve = |source| self.resolve(Request { source, ..request }, &mut matched, report);
        let (others, backend) = resolve(None);
        let listed: Vec<_> = self.networks.iter().map(|network| (*network, resolve(Some(network)))).collect();

        let loops = |rule: &&&Rule<'_>| matches!(&rule.action, Action::Reply(reply) if reply.starts_with(TO_HTTPS));
        for rule in matched.iter().filter(loops).filter(|_| request.listener.tls) {
            report.decide(rule.line, "HAProxy also redirects HTTPS requests, in a loop; Roompin tries the next route");
        }

        let backends = listed.iter().filter_map(|(_, (_, backend))| *backend).chain(backend);
        self.forwarded.extend(backends.map(|backend| (listener, backend)));

        let (same, different): (Vec<_>, Vec<_>) = listed
            .into_iter()
            .map(|(network, (destination, _))| (network, destination))
            .partition(|(_, to)| *to == others);
        let Some((_, first)) = different.first() else { return others };

        let has_no_exception = |network: &IpNet| !same.iter().any(|(denied, _)| network.contains(denied));
        let is_allow_list = others.destination == DENIED
            && different.iter().all(|(network, to)| to == first && has_no_exception(network));
        if is_allow_list {
            return RouteResult { allow: different.iter().map(|(network, _)| *network).collect(), ..first.clone() };
        }

        let uses_source = |rule: &&Rule<'_>| rule.condition.tests().any(|test| matches!(test, Test::Source { .. }));
        for rule in matched.into_iter().filter(uses_source) {
            let reason = "a route can only deny the clients outside a list of networks, so where this rule applies, \
                all clients are treated like those outside the listed networks";
            report.weaken(rule.line, reason);
        }

        others
    }

    /// Returns the outcome of a request, and its backend if it is forwarded. Adds the matching rules to `matched`.
    fn resolve(
        &self,
        request: Request<'_>,
        matched: &mut Vec<&'r Rule<'r>>,
        report: &mut Report,
    ) -> (RouteResult<'r>, Option<usize>) {
        let frontend = request.listener.frontend;
        let earlier = matched.len();
        let (destination, selected) = self.destination(request, matched);
        let sections: Vec<_> = iter::once(frontend).chain(selected.filter(|at| *at != frontend)).collect();
        let backend = if matches!(destination, Destination::Reply(_)) { None } else { selected };
        let role = backend.map(|at| self.roles.of_backend(at));

        let mut settings = self.edits.apply(self.rules, &sections, request, role, report);
        settings.response_headers = matched[earlier..].last().map(|rule| rule.headers.clone()).unwrap_or_default();
        (RouteResult::new(destination, settings), backend)
    }

    /// Returns the destination of a request, and the backend that the frontend has selected.
    fn destination(&self, request: Request<'_>, matched: &mut Vec<&'r Rule<'r>>) -> (Destination<'r>, Option<usize>) {
        let frontend = request.listener.frontend;
        let backend = match self.first_action(frontend, request, matched) {
            Some(Action::Reply(reply)) => return (Destination::Reply(reply), None),
            Some(Action::Backend(backend)) => Some(*backend),
            Some(_) => self.roles.shards.first().copied(),
            None => self.fallback(frontend),
        };
        let Some(backend) = backend else { return (Destination::Reply(UNAVAILABLE), None) };

        if backend != frontend
            && let Some(Action::Reply(reply)) = self.first_action(backend, request, matched)
        {
            return (Destination::Reply(reply), Some(backend));
        }

        match self.roles.of_backend(backend) {
            Role::Shards => (Destination::Shards, Some(backend)),
            _ => (Destination::Backend(backend), Some(backend)),
        }
    }

    /// Returns the backend for a request that matches no rule. A `listen` section is its own backend. For a frontend,
    /// it is a backend of the shards if a rule that could not be translated may have selected one.
    fn fallback(&self, frontend: usize) -> Option<usize> {
        let shards = &self.roles.shards;
        let dropped = self.rules.sections.get(&frontend).into_iter().flat_map(|section| &section.dropped);
        let mut dropped = dropped.filter_map(|action| match action {
            Action::Backend(backend) => shards.contains(backend).then_some(*backend),
            _ => shards.first().copied(),
        });
        self.roles.is_backend(frontend).then_some(frontend).or_else(|| dropped.next())
    }

    fn first_action(&self, at: usize, request: Request<'_>, matched: &mut Vec<&'r Rule<'r>>) -> Option<&'r Action> {
        let mut allowed: Option<Phase> = None;
        for rule in &self.rules.sections.get(&at)?.rules {
            let is_preference = rule.action == Action::Dynamic && !self.releases.selects_live_release(rule.line);
            let is_skipped = is_preference || allowed == Some(rule.phase);
            if is_skipped || !rule.condition.matches(request) {
                continue;
            }

            matched.push(rule);
            if rule.action != Action::Allow {
                return Some(&rule.action);
            }
            allowed = Some(rule.phase);
        }

        None
    }
}
