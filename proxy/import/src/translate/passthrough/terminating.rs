//! Translates a TCP frontend that terminates TLS, and then separates HTTP from TURN.
//!
//! The TURN part becomes `tls.turn`. The rest is rewritten as an HTTP frontend, which the other translators read.

use std::cell::OnceCell;

use super::{
    ANY_NAME, LocalBind, ON_SHARED_PORT, binds, is_named_turn, local_bind, other_line,
    protocol::{Client, OTHER, TURN, WEB, condition_start},
    read_hop, read_turn_server, selections, tcp_frontends,
};
use crate::{
    draft::Draft,
    report::Report,
    sections::{Block, Line},
    tokens::Tokens,
    translate::{condition::Acls, input::Input, releases::Map},
    verdict::{LineVerdict, built_in, carried, not_carried},
};

const DETECTED: &str = "Roompin tells HTTP from TURN by ALPN and the first byte, and serves no other protocol";
const WEB_BACKEND: &str = "the destination of HTTP requests";

/// Rewrites each TCP frontend that terminates TLS as an HTTP frontend. Returns all sections after the rewrite, and the
/// `server` lines that have become `tls.turn`.
pub(in crate::translate) fn rewrite<'a>(
    input: &Input<'a>,
    draft: &mut Draft,
    report: &mut Report,
) -> (Vec<Block>, Vec<&'a Line>) {
    let mut blocks = input.blocks.to_vec();
    let mut servers = Vec::new();

    for at in tcp_frontends(input).filter(|at| binds(input, *at).any(|line| line.has("ssl"))) {
        let frontend = Frontend { input, at, first_bytes: OnceCell::new() };
        if let Some(split) = frontend.split() {
            servers.extend(split.turn.and_then(|turn| input.servers(turn).next()));
            frontend.rewrite(&split, &mut blocks, draft, report);
        }
    }

    (blocks, servers)
}

struct Frontend<'i, 'a> {
    input: &'i Input<'a>,
    at: usize,
    first_bytes: OnceCell<Option<ByteMap<'a>>>,
}

/// A rule that looks up a connection's first byte in a map of backends.
struct ByteMap<'a> {
    rule: &'a Line,
    entries: Vec<(String, String)>,
    default: &'a str,
}

/// The backends to which a frontend sends HTTP (`web`) and TURN.
struct Split<'a> {
    web: usize,
    /// The rule that selects `web`.
    web_rule: &'a Line,
    /// The HTTP listener of this HAProxy that `web` leads to.
    inner: Option<LocalBind<'a>>,
    turn: Option<usize>,
}

impl<'a> Frontend<'_, 'a> {
    fn matches(&self, client: Client, rule: &Line) -> Option<bool> {
        client.matches(self.input.lines(self.at), rule)
    }

    fn byte_map(&self) -> Option<ByteMap<'a>> {
        let rule = selections(self.input, self.at).find(|rule| rule.word(1).contains(",map"))?;
        let (sample, call) = rule.word(1).strip_prefix("%[")?.strip_suffix(")]")?.split_once(",map")?;

        let captured = self.input.lines(self.at).iter().find_map(|line| line.after("capture"));
        let sample = if sample == "capture.req.hdr(0)" { captured? } else { sample };
        let arguments =
            call.trim_start_matches("_str").strip_prefix('(').filter(|_| sample.ends_with("payload(0,1)"))?;

        let (file, default) = arguments.split_once(',').unwrap_or((arguments, ""));
        Some(ByteMap { rule, entries: Map::parse(&(self.input.context.read)(file).ok()?).entries, default })
    }

    /// The backend that a rule names for a client, whether or not its condition holds.
    fn backend(&self, client: Client, rule: &Line) -> Option<usize> {
        let map = self.first_bytes.get_or_init(|| self.byte_map()).as_ref().filter(|map| map.rule.id() == rule.id());
        let name = map.map_or(rule.word(1), |map| {
            let entry = map.entries.iter().find(|(key, _)| key.as_bytes() == &client.data[..1]);
            entry.map_or(map.default, |(_, name)| name)
        });
        self.input.backend(name).or(self.input.tcp_backend(name))
    }

    /// The first rule that certainly matches a client, with its backend.
    fn select(&self, client: Client) -> Option<(&'a Line, usize)> {
        let mut rules = selections(self.input, self.at).filter(|rule| self.matches(client, rule) == Some(true));
        rules.find_map(|rule| Some((rule, self.backend(client, rule)?)))
    }

    fn split(&self) -> Option<Split<'a>> {
        let input = self.input;
        let named = |client| selections(input, self.at).filter_map(move |it| Some((it, self.backend(client, it)?)));
        let is_turn = |at: usize| !input.is_http(at) && is_named_turn(input, at);

        let mut web = WEB.into_iter().filter_map(|client| self.select(client)).chain(named(WEB[0]));
        let (web_rule, web) = web.find(|(_, at)| !is_turn(*at))?;

        // A backend that also receives unknown protocols may be for SSH or a VPN, so it counts as the TURN backend only
        // if its name or port indicates TURN.
        let other = self.select(OTHER).map(|(_, at)| at);
        let selected = TURN.into_iter().filter_map(|client| self.select(client)).filter(|(_, at)| Some(*at) != other);
        let mut candidates = selected.chain(named(TURN[0]).filter(|(_, at)| is_turn(*at))).map(|(_, at)| at);
        let turn = candidates.find(|at| *at != web && !input.is_http(*at));

        let inner = input.servers(web).next().filter(|_| !input.is_http(web)).and_then(|it| local_bind(input, it));
        let inner = inner.filter(|bind| input.frontends.contains(&bind.section));

        let is_translatable = input.is_http(web) || inner.is_some() || turn.is_some();
        is_translatable.then_some(Split { web, web_rule, inner, turn })
    }

    fn rewrite(&self, split: &Split<'a>, blocks: &mut [Block], draft: &mut Draft, report: &mut Report) {
        let input = self.input;
        let lines = self.input.lines(self.at);
        // A generated line copies the file and line number of `web_rule`, so the report has one verdict for both.
        let new_line = |words: [&str; 2]| Line { words: words.map(str::to_owned).into(), ..split.web_rule.clone() };

        let turn = split.turn.map(|backend| read_turn_server(input, backend, draft, report));
        let mut kept = self.read_selections(split, turn.and_then(Result::err), report);
        let others = lines.iter().filter(|line| !matches!(line.word(0), "use_backend" | "default_backend"));
        kept.extend(others.filter_map(|line| self.as_http(line, report)));

        let mut finished: Vec<usize> = split.turn.filter(|_| turn == Some(Ok(()))).into_iter().collect();
        if let Some(inner) = split.inner {
            read_hop(input, split.web, report);
            if inner.is_private() {
                give(inner.line, built_in(ON_SHARED_PORT), report);
                blocks[inner.section].lines.retain(|line| line.id() != inner.line.id());
            }

            if input.proxies().flat_map(|at| input.lines(at)).any(|line| line.text.contains("ssl_fc")) {
                report.decide(inner.line, "rules with ssl_fc see the client's connection instead of this local one");
            }

            blocks[inner.section].lines.extend(binds(input, self.at).cloned());
            blocks[self.at].lines.clear();
            finished.extend([self.at, split.web]);
        } else {
            kept.push(new_line(["mode", "http"]));
            if !kept.iter().any(|line| line == split.web_rule) {
                kept.push(new_line(["default_backend", &input.blocks[split.web].name]));
            }
            blocks[self.at].lines = kept;

            if !input.is_http(split.web) {
                blocks[split.web].lines.push(new_line(["mode", "http"]));
                report.decide(split.web_rule, "the servers of this TCP backend must accept HTTP/1.1");
            }
        }

        for line in finished.into_iter().flat_map(|at| input.lines(at)).filter(|line| line.word(0) != "bind") {
            report.translate(line, other_line);
        }
    }

    /// Reports the rules that select a backend by protocol, and returns the others.
    fn read_selections(&self, split: &Split<'a>, turn_error: Option<&str>, report: &mut Report) -> Vec<Line> {
        let mut kept = Vec::new();
        let mut is_reached = true;

        for rule in selections(self.input, self.at) {
            let backend = self.backend(WEB[0], rule);
            let is_web_rule = rule.id() == split.web_rule.id();
            let is_by_protocol = WEB.iter().chain(&TURN).all(|client| self.matches(*client, rule).is_some());

            let verdict = if backend.is_some() && backend == split.turn {
                if !is_by_protocol {
                    report.decide(rule, ANY_NAME);
                }
                turn_error.map_or_else(|| carried("tls.turn"), not_carried)
            } else if backend == Some(split.web) && is_by_protocol {
                is_reached &= !is_web_rule;
                carried(WEB_BACKEND)
            } else if is_web_rule && split.inner.is_some() {
                report.weaken(rule, "all HTTP requests go to this backend, whatever the condition is");
                carried(WEB_BACKEND)
            } else if is_reached && (!is_by_protocol || backend.is_none()) {
                kept.push(rule.clone());
                continue;
            } else {
                let name = &self.input.blocks[split.web].name;
                not_carried(format!("all versions of HTTP go to '{name}', and no protocol other than TURN is relayed"))
            };

            give(rule, verdict, report);
        }
        kept
    }

    /// Returns the equivalent of a line in an HTTP frontend. If there is none, records the line's verdict instead.
    fn as_http(&self, line: &Line, report: &mut Report) -> Option<Line> {
        let has = |word| self.input.lines(self.at).iter().any(|line| line.has(word));
        let verdict = match (line.word(0), line.word(1), line.word(2)) {
            ("tcp-request", "content", "accept" | "reject") if has("reject") => match self.matches(WEB[0], line) {
                Some(true) => return Some(Line { words: line.words[..condition_start(line)].into(), ..line.clone() }),
                Some(false) => built_in(DETECTED),
                None => return Some(self.rejection(line, report)),
            },
            ("tcp-request", _, "reject") => return Some(self.rejection(line, report)),
            ("mode", ..)
            | ("tcp-request", "inspect-delay", _)
            | ("tcp-request", "content", "accept" | "capture" | "switch-mode") => built_in(DETECTED),
            ("http-request" | "http-response" | "http-after-response" | "redirect" | "monitor-uri", ..)
                if !has("switch-mode") =>
            {
                not_carried("this line needs HTTP mode: move it to the backend, and repeat the import")
            }
            _ => return Some(line.clone()),
        };

        give(line, verdict, report);
        None
    }

    /// Keeps a rule that accepts or rejects connections. Unless it becomes `front.deny`, it no longer applies to TURN.
    fn rejection(&self, line: &Line, report: &mut Report) -> Line {
        const REASON: &str = "only front.deny restricts TURN connections";

        let condition = Acls::of(self.input, self.at).condition(&mut Tokens::new(line));
        if condition.is_ok_and(|condition| condition.is_source_list()) {
            report.decide(line, REASON);
        } else {
            report.weaken(line, REASON);
        }
        line.clone()
    }
}

/// Records `verdict` for a line and consumes all of its words, so that none is reported as untranslated.
fn give(line: &Line, verdict: LineVerdict, report: &mut Report) {
    report.translate(line, |tokens| {
        tokens.rest();
        verdict
    });
}
