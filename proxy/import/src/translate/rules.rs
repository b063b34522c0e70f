//! Parses the rules that determine who responds to a request: redirects, denials, fixed responses and backends.

mod reply;

use std::collections::{BTreeMap, HashMap, HashSet};

pub(super) use self::reply::FORBIDDEN;
use super::{
    bind::Listener,
    condition::{Acls, Condition, Parsed, Test, check_path, hosts, port_difference, unchecked_hosts},
    input::Input,
    releases::Map,
};
use crate::{
    draft::{Draft, Headers, Pattern, quoted, quoted_list},
    limits::{ImportError, MAX_MAP_HOSTS},
    report::Report,
    sections::Line,
    tokens::Tokens,
    verdict::{LineVerdict, carried, not_carried},
};

/// The start of the action that redirects to HTTPS.
pub(super) const TO_HTTPS: &str = "redirect: https,";

const PASSWORD_ADVICE: &str = "Roompin checks no passwords. Use auth_basic in the server's nginx, and for the shards \
    also set jitsi.credentials_file (docs/reference/meeting-check.md#sites-with-a-password-or-a-path)";

/// The number of host names in a map that are validated together.
const HOSTS_PER_CHECK: usize = 250;

/// The groups of rules, in the order in which HAProxy evaluates them, wherever their lines are in the section.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Connection,
    Session,
    Content,
    Monitor,
    HttpRequest,
    Redirect,
    UseBackend,
    DefaultBackend,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Skips the remaining rules of the phase.
    Allow,
    /// The proxy responds itself. The string holds the route's action as YAML fields.
    Reply(String),
    Backend(usize),
    /// Selects the backend by an expression, which may stand for a release.
    Dynamic,
}

#[derive(Clone, Debug)]
pub(super) struct Rule<'a> {
    pub(super) line: &'a Line,
    pub(super) phase: Phase,
    pub(super) condition: Condition,
    pub(super) action: Action,
    /// The headers of a fixed response.
    pub(super) headers: Headers,
}

/// The rules of one section.
#[derive(Debug, Default)]
pub(super) struct Section<'a> {
    /// Sorted by phase.
    pub(super) rules: Vec<Rule<'a>>,
    /// The actions of `use_backend` rules whose conditions cannot be translated.
    pub(super) dropped: Vec<Action>,
}

/// The rules of all sections that have been read.
#[derive(Debug, Default)]
pub(super) struct Rules<'a> {
    pub(super) sections: BTreeMap<usize, Section<'a>>,
}

impl<'a> Rules<'a> {
    /// Reads the rules of a section.
    pub(super) fn read(&mut self, input: &Input<'a>, at: usize, report: &mut Report) -> Result<(), ImportError> {
        if self.sections.contains_key(&at) {
            return Ok(());
        }

        let mut reader = Reader { input, acls: Acls::of(input, at), section: Section::default(), error: None };
        for line in input.lines(at) {
            report.offer(line, |tokens| reader.rule(tokens));
            reader.error.take().map_or(Ok(()), Err)?;
        }

        if input.blocks[at].kind != "backend" {
            // An inherited line is translated for each section, and reported once.
            for line in ["monitor-uri", "default_backend"].iter().filter_map(|word| input.effective(at, word)) {
                let mut tokens = Tokens::new(line);
                let verdict = reader.setting(&mut tokens);
                let verdict = tokens.finish(verdict);
                report.translate(line, |tokens| {
                    tokens.rest();
                    verdict
                });
            }
        }

        for rule in reader.section.rules.iter().filter(|_| input.blocks[at].kind == "backend") {
            if rule.line.text.contains("capture.req.uri") {
                report.decide(rule.line, "in a backend, capture.req.uri can be empty; the route always keeps the path");
            }
        }

        reader.section.rules.sort_by_key(|rule| rule.phase);
        self.sections.insert(at, reader.section);
        Ok(())
    }

    pub(super) fn of(&self, at: usize) -> &[Rule<'a>] {
        self.sections.get(&at).map_or(&[], |section| &section.rules)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Rule<'a>> {
        self.sections.values().flat_map(|section| &section.rules)
    }

    /// Empties `front.trusted_proxies` if a rule depends on the client's address or scheme. HAProxy takes both from the
    /// connection, but in Roompin a trusted client could forge them with `X-Forwarded-*` headers. If a listener accepts
    /// the PROXY protocol, the risk is reported instead.
    pub(super) fn distrust_proxies(&self, draft: &mut Draft, report: &mut Report) {
        let uses_connection = |rule: &&Rule<'_>| {
            matches!(&rule.action, Action::Reply(reply) if reply.starts_with(TO_HTTPS))
                || rule.condition.tests().any(|test| matches!(test, Test::Source { .. }))
        };

        for rule in self.all().filter(uses_connection) {
            if draft.accept_proxy.is_empty() {
                draft.set("front", "trusted_proxies", "[]");
            } else {
                let reason = "clients in private networks can evade this rule with X-Forwarded-* headers: list only \
                    your load balancers in front.trusted_proxies";
                report.weaken(rule.line, reason);
            }
        }
    }

    /// Moves the frontends' rules that deny lists of networks to `front.deny` and `front.deny_file`. Routes can only
    /// allow networks.
    pub(super) fn extract_deny_lists(
        &mut self,
        input: &Input<'_>,
        listeners: &[Listener],
        draft: &mut Draft,
        report: &mut Report,
    ) {
        let frontends: HashSet<usize> = listeners.iter().map(|listener| listener.frontend).collect();
        let is_denial = |rule: &Rule<'_>| matches!(&rule.action, Action::Reply(reply) if reply == FORBIDDEN);

        let mut lists = Vec::new();
        for (at, section) in self.sections.iter_mut().filter(|(at, _)| frontends.contains(at)) {
            report_exceptions(&section.rules, |rule| is_denial(rule) && rule.condition.is_source_list(), report);

            let mut is_first = true;
            section.rules.retain(|rule| {
                is_first &= is_denial(rule);
                let is_list = is_denial(rule) && rule.condition.is_source_list();
                lists.extend(is_list.then(|| (*at, rule.clone(), is_first)));
                !is_list
            });
        }

        let mut denied_in: HashMap<_, HashSet<usize>> = HashMap::new();
        for (at, rule, _) in &lists {
            networks(rule).for_each(|network| _ = denied_in.entry(*network).or_default().insert(*at));
        }

        let mut listed = Vec::new();
        let mut seen = HashSet::new();
        let mut deny_file = None;
        for (_, rule, is_first) in &lists {
            if !is_first || networks(rule).any(|network| denied_in[network].len() < frontends.len()) {
                report.decide(rule.line, "these clients get 403 on every listener, and before all routes");
            }

            for test in rule.condition.tests() {
                let Test::Source { networks, file } = test else { continue };
                let path = file.as_deref().and_then(input.context.locate).map(|path| quoted(&path.display()));
                let path = path.filter(|path| input.context.check(&format!("front: {{ deny_file: {path} }}")).is_ok());
                let is_in_deny_file = path.is_some_and(|path| *deny_file.get_or_insert_with(|| path.clone()) == path);
                if !is_in_deny_file {
                    listed.extend(networks.iter().filter(|network| seen.insert(**network)));
                }
            }
        }

        if let Some(file) = deny_file {
            draft.set("front", "deny_file", file);
        }
        if !listed.is_empty() {
            draft.set("front", "deny", quoted_list::<&ipnet::IpNet>(&listed));
        }
    }
}

/// Marks the rules that exempt clients from a later list of denied networks, because `front.deny` has no exceptions.
fn report_exceptions(rules: &[Rule<'_>], is_list: impl Fn(&Rule<'_>) -> bool, report: &mut Report) {
    let reason = "this exception is lost: front.deny applies first, so remove the clients that this rule accepts from \
        its networks";

    for phase in rules.chunk_by(|a, b| a.phase == b.phase) {
        let last_list = phase.iter().rposition(&is_list).unwrap_or(0);
        for rule in phase[..last_list].iter().filter(|rule| rule.action == Action::Allow) {
            report.decide(rule.line, reason);
        }
    }
}

fn networks<'r>(rule: &'r Rule<'_>) -> impl Iterator<Item = &'r ipnet::IpNet> {
    rule.condition.tests().flat_map(|test| match test {
        Test::Source { networks, .. } => networks.as_slice(),
        _ => &[],
    })
}

struct Reader<'a, 'i> {
    input: &'i Input<'a>,
    acls: Acls<'a>,
    section: Section<'a>,
    /// The error that aborts the import, if the rule just read has exceeded a size limit.
    error: Option<ImportError>,
}

impl<'a> Reader<'a, '_> {
    fn push(&mut self, line: &'a Line, phase: Phase, condition: Condition, action: Action) {
        self.section.rules.push(Rule { line, phase, condition, action, headers: Headers::default() });
    }

    /// Translates `monitor-uri` or `default_backend`.
    fn setting(&mut self, tokens: &mut Tokens<'a>) -> LineVerdict {
        let line = tokens.line;
        let value = tokens.word();
        if line.word(0) == "default_backend" {
            let Some(backend) = self.input.backend(value) else { return not_carried(unknown_backend(value)) };
            self.push(line, Phase::DefaultBackend, Condition::always(), Action::Backend(backend));
            return carried("the destination of the requests that match no rule");
        }

        let route = format!("exact_path: {}, readiness: true", quoted(&value));
        if let Err(reason) = check_path(value, false).and_then(|()| self.input.context.check_route(&route)) {
            return not_carried(reason);
        }

        let condition = Condition::always().and(Test::Path(vec![Pattern::Exact(value.to_owned())]));
        self.push(line, Phase::Monitor, condition, Action::Reply("readiness: true".into()));
        carried("routes[].readiness: 200 while the proxy is ready, and otherwise 503; a query is ignored")
    }

    /// Translates a rule. Returns `None` for other lines, and for actions that do not end the evaluation.
    fn rule(&mut self, tokens: &mut Tokens<'a>) -> Option<LineVerdict> {
        let line = tokens.line;
        let (phase, action) = match line.word(0) {
            "use_backend" => return self.use_backend(tokens),
            "redirect" => (Phase::Redirect, "redirect"),
            "block" => (Phase::HttpRequest, "deny"),
            "http-request" if line.word(1) == "auth" => return Some(not_carried(PASSWORD_ADVICE)),
            "http-request" if limits_body(line, &self.acls) => return None,
            "http-request" => (Phase::HttpRequest, tokens.word()),
            "tcp-request" => match tokens.word() {
                "connection" => (Phase::Connection, tokens.word()),
                "session" => (Phase::Session, tokens.word()),
                "content" => (Phase::Content, tokens.word()),
                _ => return None,
            },
            _ => return None,
        };

        let mut headers = Headers::default();
        let action = match action {
            "allow" | "accept" => Ok(Action::Allow),
            _ => reply::read(action, tokens, &mut headers, self.input.context)?.map(Action::Reply),
        };

        let rule = action.and_then(|action| Ok((action, self.acls.condition(tokens)?)));
        Some(match rule {
            Ok((action, condition)) => {
                let is_list = action == Action::Reply(FORBIDDEN.into()) && condition.is_source_list();
                self.section.rules.push(Rule { line, phase, condition, action, headers });
                carried(if is_list { "front.deny or front.deny_file" } else { "routes" })
            }
            Err(_) if line.after("scheme") == Some("https") && self.acls.mention(&line.words, "x-forwarded-proto") => {
                not_carried(
                    "behind a load balancer that terminates TLS, set front.redirect_https: true; it redirects with 301 \
                     unless one of front.trusted_proxies sends X-Forwarded-Proto: https",
                )
            }
            Err(reason) => not_carried(format!("{reason}\nThe result handles requests as if this rule did not exist.")),
        })
    }

    fn use_backend(&mut self, tokens: &mut Tokens<'a>) -> Option<LineVerdict> {
        let line = tokens.line;
        let name = tokens.word();

        if let Some(verdict) = self.host_map(name, tokens) {
            return Some(verdict.unwrap_or_else(not_carried));
        }

        if name.contains('%') {
            self.push(line, Phase::UseBackend, Condition::always(), Action::Dynamic);
            self.section.dropped.push(Action::Dynamic);
            return None;
        }

        let Some(backend) = self.input.backend(name) else { return Some(not_carried(unknown_backend(name))) };
        Some(match self.acls.condition(tokens) {
            Ok(condition) => {
                self.push(line, Phase::UseBackend, condition, Action::Backend(backend));
                carried("routes")
            }
            Err(reason) => {
                self.section.dropped.push(Action::Backend(backend));
                not_carried(format!("{reason}\nAdd a route for '{name}' manually, or use rooms.prefer for its shards."))
            }
        })
    }

    /// Translates `use_backend %[req.hdr(host),lower,map(FILE,DEFAULT)]` into one rule for each entry of the map.
    fn host_map(&mut self, name: &str, tokens: &mut Tokens<'a>) -> Option<Result<LineVerdict, String>> {
        let (sample, call) = name.strip_prefix("%[")?.strip_suffix(")]")?.split_once(",map")?;
        let (method, arguments) = call.split_once('(')?;
        let sample = sample.to_ascii_lowercase().replace(",lower", "").replace(",field(1,:)", "");
        if !matches!(sample.as_str(), "req.hdr(host)" | "hdr(host)") {
            return None;
        }

        let (file, fallback) = arguments.split_once(',').map_or((arguments, None), |(file, name)| (file, Some(name)));
        let text = match (self.input.context.read)(file) {
            Ok(text) => text,
            Err(error) => return Some(Err(format!("{file} {error}"))),
        };

        let entries = Map::parse(&text).entries;
        let method = method.strip_prefix('_').unwrap_or("str");
        if entries.len() > MAX_MAP_HOSTS {
            let what = "entries in a map of host names";
            self.error = Some(ImportError::TooMany { what, count: entries.len(), limit: MAX_MAP_HOSTS });
            return Some(Err(String::new()));
        }

        let mut rules = Vec::new();
        let mut by_backend = BTreeMap::<usize, Vec<String>>::new();
        for chunk in entries.chunks(HOSTS_PER_CHECK) {
            let all: Vec<_> = chunk.iter().map(|(host, _)| host.clone()).collect();
            let all_valid = hosts(&all, method, self.input.context).is_some();
            for (host, backend) in chunk {
                let name = std::slice::from_ref(host);
                let parsed =
                    if all_valid { unchecked_hosts(name, method) } else { hosts(name, method, self.input.context) };
                match (parsed, self.input.backend(backend)) {
                    (Some(Parsed { test, difference, names }), Some(backend)) => {
                        difference.into_iter().for_each(|difference| tokens.decide(difference));
                        by_backend.entry(backend).or_default().extend(names);
                        rules.push((Condition::always().and(test), backend));
                    }
                    _ => tokens.decide(format!("{file}: not translated: {host} {backend}")),
                }
            }
        }

        by_backend.values().filter_map(|names| port_difference(names)).for_each(|reason| tokens.decide(reason));
        rules.extend(fallback.and_then(|name| self.input.backend(name)).map(|backend| (Condition::always(), backend)));
        for (condition, backend) in rules {
            self.push(tokens.line, Phase::UseBackend, condition, Action::Backend(backend));
        }

        Some(Ok(carried(format!("routes, as {file} currently specifies"))))
    }
}

fn unknown_backend(name: &str) -> String {
    format!("the input has no HTTP backend '{name}'")
}

/// Whether a rule denies requests by the size of their body.
pub(super) fn limits_body(line: &Line, acls: &Acls<'_>) -> bool {
    line.word(1) == "deny" && ["(content-length)", "req.body_size"].iter().any(|it| acls.mention(&line.words, it))
}
