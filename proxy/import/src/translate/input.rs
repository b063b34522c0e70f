//! The sections of the input: their modes, and their inheritance from `defaults` (HAProxy configuration manual, 4).

use std::{collections::HashMap, iter};

use super::keys::Keys;
use crate::{
    context::ImportContext,
    sections::{Block, Line},
};

/// All sections. Other modules refer to a section by its index in `blocks`.
pub(super) struct Input<'a> {
    pub(super) blocks: &'a [Block],
    pub(super) context: &'a ImportContext<'a>,
    /// The HTTP sections that accept connections, except those that only serve statistics.
    pub(super) frontends: Vec<usize>,
    /// The HTTP sections that can have servers. A `listen` section is both a frontend and a backend.
    pub(super) backends: Vec<usize>,
    /// The sections that only serve statistics.
    pub(super) statistics: Vec<usize>,
    /// The stickiness keys of all sections, including those that have nothing to do with Jitsi.
    pub(super) keys: Keys,
    /// The `bind` lines of all frontends, each with its section.
    pub(super) binds: Vec<(usize, &'a Line)>,
    parents: Vec<Option<usize>>,
    /// The last `global` line of each keyword.
    globals: HashMap<&'a str, &'a Line>,
    http: Vec<bool>,
    backend_by_name: HashMap<&'a str, usize>,
    tcp_backend_by_name: HashMap<&'a str, usize>,
    /// For each section, the last line of each directive.
    directives: Vec<HashMap<String, &'a Line>>,
}

impl<'a> Input<'a> {
    pub(super) fn new(blocks: &'a [Block], context: &'a ImportContext<'a>) -> Self {
        let parents = parents(blocks);
        let http = http_sections(blocks, &parents);
        let is_statistics = blocks.iter().map(is_statistics).collect::<Vec<_>>();

        let of_kind = |kind: &str| -> Vec<usize> {
            let has_kind = |at: usize| [kind, "listen"].contains(&blocks[at].kind.as_str());
            (0..blocks.len()).filter(|at| http[*at] && !is_statistics[*at] && has_kind(*at)).collect()
        };
        let frontends = of_kind("frontend");
        let backends = of_kind("backend");

        let index = |block: &'a Block| block.lines.iter().map(|line| (directive(line), line)).collect();
        let globals = blocks.iter().filter(|block| block.kind == "global").flat_map(|block| &block.lines);

        let sections = |kind: &'static str| {
            blocks.iter().enumerate().filter(move |(_, block)| block.kind == kind || block.kind == "listen")
        };
        let lines = sections("frontend").flat_map(|(at, block)| block.lines.iter().map(move |line| (at, line)));
        let tcp_backends = sections("backend").filter(|(at, _)| !http[*at]);

        Self {
            binds: lines.filter(|(_, line)| line.word(0) == "bind").collect(),
            tcp_backend_by_name: tcp_backends.map(|(at, block)| (block.name.as_str(), at)).collect(),
            blocks,
            context,
            backend_by_name: backends.iter().map(|at| (blocks[*at].name.as_str(), *at)).collect(),
            frontends,
            backends,
            statistics: (0..blocks.len()).filter(|at| is_statistics[*at]).collect(),
            keys: Keys::of(&blocks.iter().collect::<Vec<_>>()),
            globals: globals.map(|line| (line.word(0), line)).collect(),
            parents,
            http,
            directives: blocks.iter().map(index).collect(),
        }
    }

    pub(super) fn is_http(&self, at: usize) -> bool {
        self.http[at]
    }

    /// All HTTP frontends, backends and `defaults` sections.
    pub(super) fn proxies(&self) -> impl Iterator<Item = usize> {
        (0..self.blocks.len()).filter(|at| self.http[*at] && self.statistics.binary_search(at).is_err())
    }

    pub(super) fn backend(&self, name: &str) -> Option<usize> {
        self.backend_by_name.get(name).copied()
    }

    pub(super) fn tcp_backend(&self, name: &str) -> Option<usize> {
        self.tcp_backend_by_name.get(name).copied()
    }

    /// The `defaults` section that a section inherits from.
    pub(super) fn parent(&self, at: usize) -> Option<usize> {
        self.parents[at]
    }

    pub(super) fn lines(&self, at: usize) -> &'a [Line] {
        &self.blocks[at].lines
    }

    /// The lines of all sections of one kind.
    pub(super) fn lines_of(&self, kind: &'a str) -> impl Iterator<Item = &'a Line> + use<'a> {
        self.blocks.iter().filter(move |block| block.kind == kind).flat_map(|block| &block.lines)
    }

    /// The `server` and `server-template` lines of a section.
    pub(super) fn servers(&self, at: usize) -> impl Iterator<Item = &'a Line> + use<'a> {
        self.lines(at).iter().filter(|line| matches!(line.word(0), "server" | "server-template"))
    }

    /// The line that determines a directive, such as `timeout server`, in a section. It may be inherited.
    pub(super) fn effective(&self, at: usize, directive: &str) -> Option<&'a Line> {
        let mut chain = iter::successors(Some(at), |at| self.parents[*at]);
        chain.find_map(|at| self.directives[at].get(directive).copied())
    }

    /// The last line of the `global` sections that starts with `keyword`.
    pub(super) fn global(&self, keyword: &str) -> Option<&'a Line> {
        self.globals.get(keyword).copied()
    }
}

/// Returns the words that identify a setting, such as `retries` or `timeout server`.
pub(super) fn directive(line: &Line) -> String {
    match line.word(0) {
        "no" => format!("{} {}", line.word(1), line.word(2)),
        word @ ("timeout" | "option" | "errorfile" | "http-check") => format!("{word} {}", line.word(1)),
        word => word.to_owned(),
    }
}

/// Returns, for each section, the index of the `defaults` it inherits from: the named one, or else the most recent one.
fn parents(blocks: &[Block]) -> Vec<Option<usize>> {
    let mut named: HashMap<&str, usize> = HashMap::new();
    let mut last = None;
    let mut parents = Vec::with_capacity(blocks.len());

    for (at, block) in blocks.iter().enumerate() {
        parents.push(match (block.from.as_deref(), block.kind.as_str()) {
            (Some(name), _) => named.get(name).copied(),
            (None, "frontend" | "backend" | "listen") => last,
            // A `defaults` section without `from` inherits nothing.
            (None, _) => None,
        });
        if block.kind == "defaults" {
            named.insert(&block.name, at);
            last = Some(at);
        }
    }

    parents
}

/// Returns, for each section, whether it is a proxy section in HTTP mode.
fn http_sections(blocks: &[Block], parents: &[Option<usize>]) -> Vec<bool> {
    let mode =
        |block: &Block| block.lines.iter().rfind(|line| line.word(0) == "mode").map(|line| line.word(1) == "http");
    let explicit: Vec<Option<bool>> = blocks.iter().map(mode).collect();
    // HAProxy's default mode is `tcp`. However, if no section sets `http`, the input is assumed to be part of a larger
    // configuration that sets it elsewhere.
    let default = !explicit.contains(&Some(true));

    let mut http: Vec<bool> = Vec::with_capacity(blocks.len());
    for ((block, explicit), parent) in blocks.iter().zip(explicit).zip(parents) {
        let is_proxy = matches!(block.kind.as_str(), "defaults" | "frontend" | "backend" | "listen");
        http.push(is_proxy && explicit.or(parent.map(|at| http[at])).unwrap_or(default));
    }

    // A `defaults` section is imported if an HTTP section inherits from it, whatever its own mode is.
    for (at, parent) in parents.iter().enumerate().rev() {
        if let Some(parent) = parent
            && http[at]
        {
            http[*parent] = true;
        }
    }

    http
}

/// Whether a frontend only serves statistics. A frontend with `monitor-uri` does not count, because a load balancer
/// depends on its address for health checks.
fn is_statistics(block: &Block) -> bool {
    let serves_statistics = |line: &Line| line.word(0) == "stats" || line.has("prometheus-exporter");
    let serves_clients = |line: &Line| {
        matches!(line.word(0), "default_backend" | "use_backend" | "server" | "server-template" | "monitor-uri")
            || line.has("redirect")
            || line.has("return")
    };

    matches!(block.kind.as_str(), "frontend" | "listen")
        && block.lines.iter().any(serves_statistics)
        && !block.lines.iter().any(serves_clients)
}
