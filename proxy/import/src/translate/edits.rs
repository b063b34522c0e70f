//! Translates the `http-request` rules that change or limit a request into the settings of routes.

mod rewrite;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
};

use self::rewrite::{Replacement, Rewrite};
use super::{
    condition::{Acls, Condition, Request, Test},
    headers::is_forwarding_header,
    input::Input,
    roles::{Role, Roles},
    rules::{Action, Phase, Rules, limits_body},
    settings::route_timeout,
};
use crate::{
    draft::{Draft, Headers, Pattern, quoted},
    report::Report,
    sections::Line,
    tokens::Tokens,
    verdict::{carried, not_carried},
};

const ONLY_ROUTES: &str =
    "Roompin applies this only to routes to other servers: for the shards, move it to their nginx";
const SOME_SHARD_REQUESTS: &str = "front.request_headers applies to all requests to the shards, and HAProxy does not \
    give them all the same value: set the header there manually, or in the shards' nginx";
const LATER_RULES: &str = "this rule can have NO effect: after a change of the path or the host, HAProxy's later \
    rules see the changed request, whereas routes match the original one";

/// The optional fields of a route.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) replacement: Option<Replacement>,
    pub(super) request_headers: Headers,
    pub(super) response_headers: Headers,
    pub(super) timeout: Option<String>,
    pub(super) max_body: Option<u64>,
}

impl Settings {
    /// Renders the fields of a route for `path`.
    pub(super) fn fields(&self, path: &Pattern) -> impl Iterator<Item = String> {
        let fields = [
            ("replace_prefix", self.replacement.as_ref().map(|it| quoted(&it.prefix_for(path)))),
            ("request_headers", self.request_headers.yaml()),
            ("response_headers", self.response_headers.yaml()),
            ("timeout", self.timeout.clone()),
            ("max_body", self.max_body.map(|bytes| bytes.to_string())),
        ];
        fields.into_iter().filter_map(|(name, value)| Some(format!("{name}: {}", value?)))
    }
}

enum Change<'a> {
    Path(Rewrite),
    Header(&'a str, &'a str),
    Timeout(String),
    MaxBody(u64),
}

struct Edit<'a> {
    line: &'a Line,
    condition: Condition,
    change: Change<'a>,
    /// For a path rewrite, a test for the paths that may need their own route because of the rewrite.
    paths: Option<Test>,
    /// Whether at least one route applies this edit.
    is_used: Cell<bool>,
    /// Whether there is a request to which HAProxy may apply this edit but Roompin does not.
    is_missed: Cell<bool>,
    /// Whether the edit changes a header that `front.request_headers` accepts.
    is_shard_header: bool,
    /// Whether HAProxy applies the edit to a request for the shards.
    reaches_shards: Cell<bool>,
}

impl Edit<'_> {
    fn tests(&self) -> impl Iterator<Item = &Test> {
        self.condition.tests().chain(&self.paths)
    }
}

pub(super) struct Edits<'a> {
    by_section: BTreeMap<usize, Vec<Edit<'a>>>,
    /// The headers that all requests to the shards so far have in common.
    shard_headers: RefCell<Option<Headers>>,
}

impl<'a> Edits<'a> {
    pub(super) fn read(input: &Input<'a>, rules: &Rules<'_>, roles: &Roles, report: &mut Report) -> Self {
        let mut edits: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for &at in rules.sections.keys() {
            let mut acls = Acls::of(input, at);
            let is_service = input.blocks[at].kind == "backend" && roles.of_backend(at) == Role::Service;
            for line in input.lines(at).iter().filter(|line| matches!(line.word(0), "http-request" | "reqadd")) {
                report.offer(line, |tokens| {
                    let field = field(line, &acls, is_service)?;
                    let result = parse(tokens, &mut acls, input).map(|edit| edits.entry(at).or_default().push(edit));
                    Some(result.map_or_else(not_carried, |()| carried(field)))
                });
            }
        }

        Self { by_section: edits, shard_headers: RefCell::new(None) }
    }

    pub(super) fn tests(&self) -> impl Iterator<Item = &Test> {
        self.by_section.values().flatten().flat_map(Edit::tests)
    }

    pub(super) fn count(&self) -> usize {
        self.by_section.values().map(Vec::len).sum()
    }

    fn of(&self, at: usize) -> &[Edit<'a>] {
        self.by_section.get(&at).map_or(&[], Vec::as_slice)
    }

    /// Returns the route settings for a request that passes through `sections`. `role` is the role of the backend that
    /// receives the request, or `None` if the request is not forwarded.
    pub(super) fn apply(
        &self,
        rules: &Rules<'_>,
        sections: &[usize],
        request: Request<'_>,
        role: Option<Role>,
        report: &mut Report,
    ) -> Settings {
        let mut settings = Settings::default();
        let mut has_host = false;

        for (index, &at) in sections.iter().enumerate().filter(|(_, at)| self.by_section.contains_key(at)) {
            let last = rules.of(at).iter().find(|it| it.phase == Phase::HttpRequest && it.condition.matches(request));
            let reached = self.of(at).iter().take_while(|edit| last.is_none_or(|last| edit.line.id() < last.line.id()));

            for edit in reached.filter(|edit| edit.condition.matches(request)) {
                let mut check_later = |differs: &dyn Fn(&Test) -> bool| {
                    for line in self.affected_lines(edit, rules, &sections[index..], request, differs) {
                        report.weaken(line, LATER_RULES);
                    }
                };

                match &edit.change {
                    Change::Path(rewrite) => {
                        let Some(new) = rewrite.replacement(request.path).filter(|_| settings.replacement.is_none())
                        else {
                            if rewrite.matches_more {
                                edit.is_missed.set(true);
                                report.decide(edit.line, "this rule can also change paths that the routes do not");
                            }
                            continue;
                        };

                        let result = new.result(request.path);
                        let overlaps =
                            |it: &Pattern| it.covers(request.path) || it.covers(&result) || result.covers(it);
                        check_later(&|test| matches!(test, Test::Path(paths) if paths.iter().any(overlaps)));

                        if let Some(difference) = role.and(new.difference(request.path)) {
                            report.decide(edit.line, difference);
                        }

                        settings.replacement = Some(new);
                    }
                    Change::Header(name, value) => {
                        if name.eq_ignore_ascii_case("host") && !std::mem::replace(&mut has_host, true) {
                            check_later(&|test| matches!(test, Test::Host(_)));
                        }
                        settings.request_headers.set(name, value);
                    }
                    Change::Timeout(time) => settings.timeout = Some(time.clone()),
                    Change::MaxBody(bytes) => settings.max_body = settings.max_body.into_iter().chain([*bytes]).min(),
                }

                match role {
                    Some(Role::Shards) if edit.is_shard_header => edit.reaches_shards.set(true),
                    Some(Role::Shards) => {
                        edit.is_missed.set(true);
                        report.decide(edit.line, ONLY_ROUTES);
                    }
                    Some(_) => edit.is_used.set(true),
                    None => {}
                }
            }
        }

        if role == Some(Role::Shards) {
            let mut common = self.shard_headers.borrow_mut();
            common.get_or_insert_with(|| settings.request_headers.clone()).intersect(&settings.request_headers);
        }

        if role.is_some_and(|role| role != Role::Shards) { settings } else { Settings::default() }
    }

    /// Sets `front.request_headers` to the headers that HAProxy gives every request to the shards. It must be called
    /// after [`Self::apply`] has seen all requests.
    pub(super) fn write_shard_headers(&self, draft: &mut Draft, report: &mut Report) {
        let common = self.shard_headers.take().unwrap_or_default();
        let mut headers = Headers::default();

        for edit in self.by_section.values().flatten().filter(|edit| edit.reaches_shards.get()) {
            let Change::Header(name, value) = edit.change else { continue };
            match common.get(name) {
                Some(last) if last == value => headers.set(name, value),
                // A later rule overrides this one.
                Some(_) => {}
                None if edit.is_used.get() => report.decide(edit.line, SOME_SHARD_REQUESTS),
                None => {
                    report.omit(edit.line);
                    report.translate(edit.line, |_| not_carried(SOME_SHARD_REQUESTS));
                }
            }
        }

        if let Some(yaml) = headers.yaml() {
            draft.set("front", "request_headers", yaml);
        }
    }

    /// Returns the lines after `edit` whose result may depend on its change: the redirects that match `request`, and
    /// the rules with a test for which `differs` returns `true`. `edit` must be in the first of `sections`.
    fn affected_lines<'r>(
        &'r self,
        edit: &Edit<'_>,
        rules: &'r Rules<'_>,
        sections: &[usize],
        request: Request<'_>,
        differs: &dyn Fn(&Test) -> bool,
    ) -> Vec<&'r Line> {
        let mut lines = Vec::new();
        for (index, &at) in sections.iter().enumerate() {
            let is_later = |phase, line: &Line| (index, phase, line.id()) > (0, Phase::HttpRequest, edit.line.id());
            let edits = self.of(at).iter().filter(|other| is_later(Phase::HttpRequest, other.line));
            lines.extend(edits.filter(|other| other.tests().any(differs)).map(|other| other.line));

            for rule in rules.of(at).iter().filter(|rule| is_later(rule.phase, rule.line)) {
                let is_redirect = matches!(&rule.action, Action::Reply(reply) if reply.starts_with("redirect"));
                if rule.condition.tests().any(differs) || is_redirect && rule.condition.matches(request) {
                    lines.push(rule.line);
                }
            }
        }

        lines
    }

    /// Changes the verdict to "not carried over" for each edit that has an effect in HAProxy but that no route applies.
    pub(super) fn report_unused(&self, report: &mut Report) {
        for edit in self.by_section.values().flatten().filter(|edit| edit.is_missed.get() && !edit.is_used.get()) {
            report.omit(edit.line);
            report.translate(edit.line, |_| {
                not_carried("no route to another server can take this rule: move it to the server's own configuration")
            });
        }
    }
}

/// Returns the field that a rule corresponds to.
fn field(line: &Line, acls: &Acls<'_>, is_service: bool) -> Option<&'static str> {
    let headers = if is_service {
        "routes[].request_headers"
    } else {
        "front.request_headers for the shards, and routes[].request_headers for other servers"
    };

    if line.word(0) == "reqadd" {
        let (name, _) = line.word(1).split_once(':')?;
        return (!is_forwarding_header(name)).then_some(headers);
    }

    match line.word(1) {
        "set-path" | "replace-path" => Some("routes[].replace_prefix"),
        action @ ("set-header" | "add-header" | "del-header") => {
            // A route can override a forwarding header with a constant, except `X-Forwarded-For`: HAProxy's
            // `option forwardfor` adds to that header after all rules have run.
            let overrides = is_service
                && action == "set-header"
                && !line.word(3).contains('%')
                && !line.word(2).eq_ignore_ascii_case("x-forwarded-for");
            (overrides || !is_forwarding_header(line.word(2))).then_some(headers)
        }
        "set-timeout" if line.word(2) == "server" => Some("routes[].timeout"),
        _ => limits_body(line, acls).then_some("routes[].max_body"),
    }
}

fn parse<'a>(tokens: &mut Tokens<'a>, acls: &mut Acls<'a>, input: &Input<'_>) -> Result<Edit<'a>, String> {
    let check = |field: String| input.context.check_route(&format!("path: /a, to: \"192.0.2.1:80\", {field}"));

    let action = if tokens.line.word(0) == "reqadd" { "reqadd" } else { tokens.word() };
    let (change, condition) = match action {
        "set-path" | "replace-path" => {
            let rewrite =
                Rewrite::parse(action, tokens).ok_or("a route can only replace a literal prefix of the path")?;
            (Change::Path(rewrite), acls.condition(tokens)?)
        }
        "set-timeout" => (Change::Timeout(route_timeout(tokens)?), acls.condition(tokens)?),
        "deny" => {
            if !tokens.accept(&["deny_status", "status"]) || tokens.word() != "413" {
                tokens.decide("the status is 413");
            }

            tokens.decide("max_body applies only to forwarded requests, and also to bodies without Content-Length");
            let (bytes, condition) = acls.body_limit(tokens)?;
            check(format!("max_body: {bytes}"))?;
            (Change::MaxBody(bytes), condition)
        }
        _ => {
            let (name, value) = match action {
                "reqadd" => tokens.word().split_once(':').map(|(name, value)| (name, value.trim())).unwrap_or_default(),
                "del-header" => (tokens.word(), ""),
                _ => (tokens.word(), tokens.word()),
            };
            let is_empty = value.trim().is_empty() && action != "del-header";
            if value.contains('%') || is_empty || tokens.peek() == "-m" {
                let advice = "request_headers supports only constant names and values. The header that a client sends \
                              now reaches the server, unless you remove it there with an empty value";
                return Err(advice.into());
            }

            if matches!(action, "add-header" | "reqadd") {
                tokens.decide("Roompin replaces a header of this name instead of adding another one");
            }
            check(format!("request_headers: {{ {}: {} }}", quoted(&name), quoted(&value)))?;
            (Change::Header(name, value), acls.condition(tokens)?)
        }
    };

    if condition.tests().any(|test| matches!(test, Test::Source { .. })) {
        return Err("headers and the settings of a route cannot depend on the client's address".into());
    }

    let paths = if let Change::Path(rewrite) = &change { Some(Test::Path(rewrite.paths.clone())) } else { None };
    let is_shard_header = match change {
        Change::Header(name, value) => {
            let field = format!("front: {{ request_headers: {{ {}: {} }} }}", quoted(&name), quoted(&value));
            input.context.check(&field).is_ok()
        }
        _ => false,
    };

    Ok(Edit {
        line: tokens.line,
        condition,
        change,
        paths,
        is_used: Cell::new(false),
        is_missed: Cell::new(false),
        is_shard_header,
        reaches_shards: Cell::new(false),
    })
}
