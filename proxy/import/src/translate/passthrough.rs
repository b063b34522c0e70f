//! Translates a TCP frontend that selects a backend by the TLS ClientHello, where one backend leads to an HTTPS
//! listener of the same HAProxy. Roompin makes this selection and serves HTTPS on a single listener, with
//! `tls.passthrough` and `tls.turn`.

pub(super) mod encrypted;
mod protocol;
mod server_names;
pub(super) mod terminating;

use proxy_config::MAX_PASSTHROUGH;

use self::protocol::{Client, TURN, WEB};
use super::{address, input::Input, known};
use crate::{
    draft::{Draft, ShardAddress, quoted},
    limits::{MAX_FRONTEND_WORDS, MAX_TCP_FRONTENDS},
    report::Report,
    sections::Line,
    tokens::Tokens,
    units::parse_duration,
    verdict::{LineVerdict, built_in, carried, not_carried},
};

/// Maximum number of a `bind` line's ports that are followed to their listeners.
const MAX_HOP_PORTS: usize = 16;
const ON_SHARED_PORT: &str = "Roompin terminates TLS on the shared port itself";
const ANY_NAME: &str = "the server must be a TURN server: it receives TURN for any name, and nothing else";
const ONLY_NAMES: &str = "tls.passthrough matches only a list of server names (req.ssl_sni), and all other connections \
    are served as HTTPS. List this server's names there, or for TURN, set tls.turn to coturn's tcp-proxy-port.";

/// A `bind` line that a server of the same HAProxy connects to.
#[derive(Clone, Copy)]
pub(super) struct LocalBind<'a> {
    pub(super) section: usize,
    pub(super) line: &'a Line,
}

impl LocalBind<'_> {
    /// Whether only the local machine can connect.
    pub(super) fn is_private(&self) -> bool {
        self.line.word(1).split(',').filter_map(address::socket).all(|address| address.ip().is_loopback())
    }
}

/// A port that HTTPS shares with other services.
pub(super) struct SharedPort<'i, 'a> {
    input: &'i Input<'a>,
    /// The TCP frontend.
    pub(super) frontend: usize,
    /// The listener that terminates TLS for HTTPS.
    pub(super) https: LocalBind<'a>,
    /// The server that leads to that listener.
    hop: &'a Line,
    /// The listener that terminates TLS for `tls.turn`, whose certificates are needed too.
    pub(super) turn: Option<LocalBind<'a>>,
}

/// The destination of a TCP backend's connections.
enum Destination<'a> {
    Https,
    /// A server that terminates TLS itself.
    Remote(&'a Line),
    /// A TCP listener of this HAProxy that terminates TLS, with the section that has its server.
    Decrypting(LocalBind<'a>, usize),
}

impl<'i, 'a> SharedPort<'i, 'a> {
    /// Finds the first TCP frontend that passes TLS through to an HTTPS listener of the same HAProxy. Only one can be
    /// translated, because `tls.passthrough` applies to all TLS listeners.
    pub(super) fn find(input: &'i Input<'a>) -> Option<Self> {
        let mut encrypted = tcp_frontends(input).filter(|at| binds(input, *at).all(|line| !line.has("ssl")));
        let mut port = encrypted.find_map(|frontend| {
            let rules = selections(input, frontend).rev().filter(|rule| selects(input.lines(frontend), rule, &WEB));
            let hops = rules.filter_map(|rule| input.servers(input.tcp_backend(rule.word(1))?).next());
            let (hop, https) = hops
                .filter_map(|server| Some((server, local_bind(input, server)?)))
                .find(|(_, bind)| input.frontends.contains(&bind.section) && bind.line.has("ssl"))?;
            Some(Self { input, frontend, https, hop, turn: None })
        })?;

        port.turn = selections(input, port.frontend)
            .filter(|rule| selects(input.lines(port.frontend), rule, &TURN))
            .find_map(|rule| match port.destination(input.tcp_backend(rule.word(1))?) {
                Ok(Destination::Decrypting(bind, _)) => Some(bind),
                _ => None,
            });

        Some(port)
    }

    /// Returns the frontend's `bind` lines, each with the HTTP listener that its connections reach.
    pub(super) fn hops(&self) -> impl Iterator<Item = (&'a Line, LocalBind<'a>)> {
        binds(self.input, self.frontend).filter_map(|line| {
            let ports = line.word(1).split(',').filter_map(address::port_range).flat_map(|(_, ports)| ports);
            let mut reached = ports.take(MAX_HOP_PORTS).map(|port| bind_for_port(self.input, self.hop, port));

            let inner = reached.next().unwrap_or(Some(self.https))?;
            let is_only_one = reached.all(|other| other.is_some_and(|other| other.line.id() == inner.line.id()));
            (is_only_one && self.input.frontends.contains(&inner.section)).then_some((line, inner))
        })
    }

    fn destination(&self, backend: usize) -> Result<Destination<'a>, &'static str> {
        let input = self.input;
        let server = input.servers(backend).next().filter(|line| line.word(0) == "server");
        let server = server.ok_or("the backend has no server line")?;
        if has_option(input, backend, server, "ssl") {
            return Err("tls.passthrough cannot encrypt a connection again");
        }

        let Some(bind) = local_bind(input, server) else { return Ok(Destination::Remote(server)) };
        if bind.line.id() == self.https.line.id() {
            return Ok(Destination::Https);
        }
        if input.is_http(bind.section) || !bind.line.has("ssl") || !bind.is_private() {
            return Err("the backend leads to another listener of this HAProxy, which Roompin cannot select by name");
        }

        let last = default_backend(input, bind.section).unwrap_or(bind.section);
        let has = |server, option| has_option(input, last, server, option);
        match input.servers(last).next() {
            Some(server) if (has(server, "send-proxy-v2") || is_named_turn(input, last)) && !has(server, "ssl") => {
                Ok(Destination::Decrypting(bind, last))
            }
            _ => {
                Err("Roompin terminates TLS only for HTTP and TURN; for TURN, set tls.turn to coturn's tcp-proxy-port")
            }
        }
    }

    /// Translates the frontend's rules and the backends that they select. The `bind` lines must be translated already.
    pub(super) fn read(&self, draft: &mut Draft, report: &mut Report) {
        let input = self.input;
        let mut sections = vec![self.frontend];

        if input.effective(self.frontend, "default_backend").is_none() {
            for line in binds(input, self.frontend) {
                report.decide(line, "connections that match no rule are served as HTTPS instead of being closed");
            }
        }

        // The server names that earlier rules match, each with a flag for whether it is served as HTTPS.
        let mut earlier: Vec<(String, bool)> = Vec::new();
        let mut by_protocol = None;
        for rule in selections(input, self.frontend) {
            let result = self.read_rule(rule, &mut earlier, &mut sections, draft, report);
            match (result, by_protocol) {
                (Ok("tls.passthrough"), Some(first)) => {
                    report.decide(first, "tls.passthrough takes precedence over ALPN");
                }
                (Ok(_), None) if server_names::of_rule(input.lines(self.frontend), rule).is_none() => {
                    by_protocol = Some(rule);
                }
                _ => {}
            }

            report.translate(rule, |tokens| {
                tokens.rest();
                result.map_or_else(not_carried, carried)
            });
        }

        for line in sections.into_iter().flat_map(|at| input.lines(at)) {
            report.translate(line, other_line);
        }
    }

    /// Returns the field that the rule becomes, and adds the sections that it uses to `sections`.
    fn read_rule(
        &self,
        rule: &'a Line,
        earlier: &mut Vec<(String, bool)>,
        sections: &mut Vec<usize>,
        draft: &mut Draft,
        report: &mut Report,
    ) -> Result<&'static str, &'static str> {
        let input = self.input;
        let names = server_names::of_rule(input.lines(self.frontend), rule);
        let backend = input.tcp_backend(rule.word(1)).ok_or("this is not the name of a TCP backend")?;
        let destination = self.destination(backend)?;

        let mut names = match (names, &destination) {
            (Some(names), _) => names,
            (None, Destination::Https) if selects(input.lines(self.frontend), rule, &WEB) => Vec::new(),
            (None, Destination::Decrypting(..)) if selects(input.lines(self.frontend), rule, &TURN) => Vec::new(),
            (None, _) => return Err(ONLY_NAMES),
        };
        if earlier.len() + names.len() > MAX_PASSTHROUGH {
            return Err("the rules have more names than tls.passthrough accepts");
        }

        // HAProxy applies the first rule that matches.
        names.retain(|name| !earlier.iter().any(|(pattern, _)| server_names::matches(pattern, name)));

        let is_https = matches!(destination, Destination::Https);
        let field = match destination {
            Destination::Https => {
                read_hop(input, backend, report);
                "tls: these connections are served as HTTPS"
            }
            Destination::Remote(server) => {
                let address = server_address(server)?;
                read_server(server, "tls.passthrough[].address", report);

                let has = |option| has_option(input, backend, server, option);
                let versions = [("send-proxy-v2", ", send_proxy: v2"), ("send-proxy", ", send_proxy: v1")];
                let header = versions.into_iter().find(|(option, _)| has(option)).map_or("", |(_, field)| field);

                for name in &names {
                    draft.tls.passthrough.push(format!("server_name: {}, address: {address}{header}", quoted(name)));
                    if name.starts_with('*') {
                        report.decide(rule, format!("{name} matches exactly one label"));
                    }
                    let covered = earlier.iter().filter(|(it, is_https)| *is_https && server_names::matches(name, it));
                    for (served, _) in covered {
                        report.decide(rule, format!("{name} also passes {served} through: list the names instead"));
                    }
                }
                "tls.passthrough"
            }
            Destination::Decrypting(bind, last) => {
                if self.turn.is_none_or(|first| first.line.id() != bind.line.id()) {
                    return Err("tls.turn has only one address");
                }

                read_turn_server(input, last, draft, report)?;
                for hop in input.servers(backend).take(1) {
                    report.translate(hop, |tokens| tokens.not_needed(ON_SHARED_PORT));
                }

                report.decide(rule, ANY_NAME);
                sections.extend([bind.section, last]);
                "tls.turn"
            }
        };

        earlier.extend(names.into_iter().map(|name| (name, is_https)));
        sections.push(backend);
        Ok(field)
    }
}

/// Translates the server of a backend that leads to another listener of this HAProxy.
fn read_hop(input: &Input<'_>, backend: usize, report: &mut Report) {
    let Some(server) = input.servers(backend).next() else { return };
    report.translate(server, |tokens| {
        server_options(tokens);
        built_in(ON_SHARED_PORT)
    });

    let sends_proxy = ["send-proxy", "send-proxy-v2"].iter().any(|it| has_option(input, backend, server, it));
    let mut http_lines = input.proxies().flat_map(|at| input.lines(at));
    if !sends_proxy && http_lines.any(|line| line.has("src") || line.has("dst_port")) {
        report.decide(server, "rules with src or dst_port see the client's connection instead of this local one");
    }
}

/// Whether the name or the port of a backend or its server indicates TURN.
fn is_named_turn(input: &Input<'_>, backend: usize) -> bool {
    input.servers(backend).next().is_some_and(|server| {
        let names = format!("{} {}", input.blocks[backend].name, server.word(1)).to_ascii_lowercase();
        let is_turn = |word: &str| ["turn", "turns", "turnserver", "coturn", "eturnal", "stun"].contains(&word);
        names.split(|c: char| !c.is_ascii_alphabetic()).any(is_turn)
            || [":3478", ":3479", ":5349", ":5350"].iter().any(|port| server.word(2).ends_with(port))
    })
}

/// Sets `tls.turn` to the server of a backend that receives decrypted connections.
fn read_turn_server(
    input: &Input<'_>,
    backend: usize,
    draft: &mut Draft,
    report: &mut Report,
) -> Result<(), &'static str> {
    let server = input.servers(backend).next().ok_or("the backend has no server line")?;
    if has_option(input, backend, server, "ssl") || local_bind(input, server).is_some() {
        return Err("tls.turn connects directly and without TLS: set it to coturn's tcp-proxy-port");
    }

    let address = server_address(server)?;
    if *draft.tls.turn.get_or_insert_with(|| address.clone()) != address {
        return Err("tls.turn has only one address");
    }

    read_server(server, "tls.turn", report);
    if !has_option(input, backend, server, "send-proxy-v2") {
        report.decide(server, "Roompin sends a PROXY header (version 2): set tls.turn to coturn's tcp-proxy-port");
    }
    Ok(())
}

/// Whether a line is a `tcp-request` rule that rejects clients.
pub(super) fn rejects(line: &Line) -> bool {
    line.word(0) == "tcp-request" && matches!(line.word(2), "reject" | "silent-drop")
}

/// The TCP sections that accept connections and have no servers of their own.
fn tcp_frontends(input: &Input<'_>) -> impl Iterator<Item = usize> {
    let is_candidate = |at: &usize| {
        matches!(input.blocks[*at].kind.as_str(), "frontend" | "listen")
            && !input.is_http(*at)
            && binds(input, *at).next().is_some()
            && input.servers(*at).next().is_none()
            && input.lines(*at).iter().map(|line| line.words.len()).sum::<usize>() <= MAX_FRONTEND_WORDS
    };
    (0..input.blocks.len()).filter(is_candidate).take(MAX_TCP_FRONTENDS)
}

/// The lines that select a frontend's backend, in the order of their evaluation.
fn selections<'a>(input: &Input<'a>, at: usize) -> impl DoubleEndedIterator<Item = &'a Line> + use<'a> {
    input.lines(at).iter().filter(|line| line.word(0) == "use_backend").chain(input.effective(at, "default_backend"))
}

/// Whether a rule matches by TLS server name, or certainly matches the protocol of one of `clients`.
fn selects(section: &[Line], rule: &Line, clients: &[Client]) -> bool {
    server_names::of_rule(section, rule).is_some() || clients.iter().any(|it| it.matches(section, rule) == Some(true))
}

fn binds<'a>(input: &Input<'a>, at: usize) -> impl Iterator<Item = &'a Line> + use<'a> {
    input.lines(at).iter().filter(|line| line.word(0) == "bind")
}

fn default_backend(input: &Input<'_>, frontend: usize) -> Option<usize> {
    input.tcp_backend(input.effective(frontend, "default_backend")?.word(1))
}

/// Whether the server's line or its section's `default-server` has an option.
fn has_option(input: &Input<'_>, backend: usize, server: &Line, option: &str) -> bool {
    let is_inherited = input.effective(backend, "default-server").is_some_and(|line| line.has(option));
    server.words.iter().skip(3).any(|word| word == option) || is_inherited && !server.has(&format!("no-{option}"))
}

/// Finds the `bind` line that a server connects to for a client of port 443, over TCP or a Unix socket.
fn local_bind<'a>(input: &Input<'a>, server: &Line) -> Option<LocalBind<'a>> {
    bind_for_port(input, server, 443)
}

/// A server without a port gets each connection on the port that its client has used.
fn bind_for_port<'a>(input: &Input<'a>, server: &Line, client_port: u16) -> Option<LocalBind<'a>> {
    let path = |text: &str| text.strip_prefix("unix@").unwrap_or(text).to_owned();
    let target = path(server.word(2));
    let socket =
        address::socket(server.word(2)).or_else(|| address::socket(&format!("{}:{client_port}", server.word(2))));
    let is_exact = |bound: &str| address::socket(bound).map_or_else(|| path(bound) == target, |it| Some(it) == socket);
    let is_wildcard = |bound: &str| {
        let pair = address::socket(bound).zip(socket);
        pair.is_some_and(|(bound, socket)| socket.ip().is_loopback() && address::covers(bound, socket))
    };

    // Like the kernel, prefer the exact address to a wildcard.
    let find =
        |accepts: &dyn Fn(&str) -> bool| input.binds.iter().find(|(_, line)| line.word(1).split(',').any(accepts));
    find(&is_exact).or_else(|| find(&is_wildcard)).map(|&(section, line)| LocalBind { section, line })
}

/// Returns the address of a `server` line as a YAML value.
fn server_address(server: &Line) -> Result<String, &'static str> {
    Ok(match address::server(server.word(2)).ok_or("the server needs an IP address or host name, and a port")? {
        ShardAddress::Fixed(address) => quoted(&address),
        ShardAddress::Host { host, port } => quoted(&format!("{host}:{port}")),
    })
}

fn read_server(server: &Line, field: &str, report: &mut Report) {
    report.translate(server, |tokens| {
        server_options(tokens);
        carried(field)
    });
}

/// Consumes a `server` or `default-server` line. Health check options are ignored, because they change nothing when a
/// backend has only one server.
fn server_options(tokens: &mut Tokens<'_>) {
    if tokens.line.word(0) == "server" {
        tokens.take();
        tokens.take();
    }

    while let Some(word) = tokens.take() {
        match word {
            "send-proxy" | "send-proxy-v2" | "no-send-proxy" | "no-send-proxy-v2" | "check" | "check-send-proxy"
            | "check-ssl" => {}
            "inter" | "fastinter" | "downinter" | "rise" | "fall" | "weight" | "id" | "verify" => _ = tokens.take(),
            _ => tokens.skip(word),
        }
    }
}

/// Returns the verdict for a line of the translated TCP sections that has no verdict yet.
fn other_line(tokens: &mut Tokens<'_>) -> LineVerdict {
    if let Some(verdict) = known::without_effect(tokens) {
        return verdict;
    }

    let line = tokens.line;
    match (line.word(0), line.word(1), line.word(2)) {
        ("mode" | "default_backend", ..) => tokens.not_needed(ON_SHARED_PORT),
        ("tcp-request", "inspect-delay", _) => {
            tokens.not_needed("the ClientHello must arrive within front.head_timeout")
        }
        ("tcp-request", "content", "accept") => tokens.not_needed("Roompin always waits for the ClientHello"),
        ("tcp-request", "content", "capture") => tokens.not_needed(known::LOGS),
        ("timeout", "tunnel", time) if parse_duration(time).is_some_and(|ms| ms > 65 * 60_000) => {
            tokens.rest();
            not_carried("set tls.relay_idle, which is 65m by default and applies to all relayed connections")
        }
        (
            "timeout",
            "connect" | "client" | "server" | "tunnel" | "client-fin" | "server-fin" | "check" | "queue"
            | "http-request" | "http-keep-alive",
            _,
        ) => tokens.not_needed("upstream.connect_timeout and tls.relay_idle apply to relayed connections"),
        ("balance" | "retries", ..) | ("option", "ssl-hello-chk" | "tcp-check", _) => {
            tokens.not_needed("each name has one server, without health checks")
        }
        ("default-server", ..) => {
            server_options(tokens);
            built_in("the PROXY protocol options apply to the server")
        }
        ("server" | "server-template", ..) => not_carried("only the first server of this backend is used"),
        _ => not_carried("Roompin has no equivalent of this line for a shared port"),
    }
}
