//! Translates `bind` lines: listen addresses and their protocols (HAProxy configuration manual, 5.1).

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use proxy_config::defaults::TRUSTED_PROXIES;

use super::{address, certificates::Certificates, input::Input, passthrough::SharedPort};
use crate::{
    draft::Draft,
    limits::MAX_RANGE_PORTS,
    report::Report,
    sections::Line,
    tokens::Tokens,
    verdict::{LineVerdict, built_in, carried, not_carried},
};

/// An address on which Roompin listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Listener {
    pub(super) address: SocketAddr,
    pub(super) tls: bool,
    pub(super) frontend: usize,
}

/// Pairs of a listener's index and a backend's index. Each pair means that the listener forwards requests to the
/// backend.
pub(super) type Forwarded = BTreeSet<(usize, usize)>;

/// An address of a `bind` line, with the line's options.
#[derive(Clone, Copy)]
struct Bind<'a> {
    line: &'a Line,
    listener: Listener,
    options: Options,
}

#[derive(Clone, Copy, Default)]
struct Options {
    tls: bool,
    accept_proxy: bool,
    ipv6_only: bool,
    min_version: Option<&'static str>,
    http2: Option<bool>,
}

/// The position of a `bind` line in relation to the shared port: a TCP frontend on which HTTPS shares a port with other
/// services.
#[derive(Clone, Copy)]
enum Position {
    /// Clients connect to the line's addresses.
    Public,
    /// The line is reached only through the shared port, so it contributes its TLS options but no listen address.
    Behind,
    /// The line belongs to the shared port itself. The value holds the options of the listener behind it.
    Shared(Options),
}

/// Translates the `bind` lines of all HTTP frontends, and the TCP frontend on which HTTPS shares a port with other
/// services, if there is one.
pub(super) fn read(input: &Input<'_>, draft: &mut Draft, report: &mut Report) -> Vec<Listener> {
    let mut certificates = Certificates::new(input, report);
    let mut binds = Vec::new();
    let mut read_line = |line, frontend, position| {
        let mut options = None;
        report.translate(line, |tokens| {
            let result = bind(tokens, frontend, position, &mut certificates, &mut binds, draft);
            options = result.as_ref().ok().map(|(options, _)| *options);
            result.map_or_else(not_carried, |(_, fields)| carried(fields))
        });
        options
    };

    let shared_port = SharedPort::find(input);
    let hops: Vec<_> = shared_port.iter().flat_map(SharedPort::hops).collect();
    let mut options = HashMap::new();
    for &(frontend, line) in input.binds.iter().filter(|(at, _)| input.frontends.binary_search(at).is_ok()) {
        let is_behind = hops.iter().any(|(_, inner)| inner.line.id() == line.id() && inner.is_private());
        let position = if is_behind { Position::Behind } else { Position::Public };
        options.extend(read_line(line, frontend, position).map(|it| (line.id(), it)));
    }

    if let Some(port) = shared_port.filter(|port| options.contains_key(&port.https.line.id())) {
        for (line, inner) in hops {
            let Some(&options) = options.get(&inner.line.id()) else { continue };
            read_line(line, inner.section, Position::Shared(options));
        }
        if let Some(turn) = port.turn {
            read_line(turn.line, turn.section, Position::Behind);
        }
        port.read(draft, report);
    }

    certificates.write(draft, report);
    apply_tls_options(&binds, draft, report);
    let binds = merge_into_wildcards(input, &binds, report);

    let addresses = |wanted: fn(&Options) -> bool| {
        binds.iter().filter(|bind| wanted(&bind.options)).map(|bind| bind.listener.address).collect()
    };
    draft.listen = addresses(|_| true);
    draft.tls.listen = addresses(|options| options.tls);
    draft.accept_proxy = addresses(|options| options.accept_proxy);
    binds.iter().map(|bind| bind.listener).collect()
}

/// Translates one `bind` line. Returns its options and the names of the Roompin fields that it sets, or the reason why
/// the line is omitted.
fn bind<'a>(
    tokens: &mut Tokens<'a>,
    frontend: usize,
    position: Position,
    certificates: &mut Certificates<'a>,
    binds: &mut Vec<Bind<'a>>,
    draft: &mut Draft,
) -> Result<(Options, String), String> {
    let mut options = Options::default();
    let mut sources = Vec::new();
    let mut fields = Vec::new();
    let mut addresses = Vec::new();

    if matches!(position, Position::Behind) {
        tokens.take();
    } else {
        addresses = self::addresses(tokens);
        if addresses.is_empty() {
            return Err("Roompin listens only on TCP ports of IP addresses".into());
        }
        fields.push("listen");
    }

    while let Some(word) = tokens.take() {
        match word {
            "ssl" => options.tls = true,
            "crt" | "crt-list" => sources.push((word, tokens.word())),
            "accept-proxy" => options.accept_proxy = true,
            "v6only" => options.ipv6_only = true,
            "transparent" => {
                draft.set("front", "freebind", true);
                fields.push("front.freebind");
            }
            "alpn" => options.http2 = Some(tokens.word().split(',').any(|protocol| protocol == "h2")),
            "no-alpn" => options.http2 = Some(false),
            "interface" | "namespace" => {
                tokens.take();
                tokens
                    .weaken(format!("{word}: Roompin accepts connections from every network that reaches the address"));
            }
            "v4v6" | "tfo" | "defer-accept" => {}
            "name" | "id" | "process" | "thread" | "backlog" | "nice" | "shards" => _ = tokens.take(),
            _ => tls_option(word, tokens, &mut options.min_version),
        }
    }

    if options.tls {
        if let Err(reason) = certificates.add(&sources, tokens) {
            return Err(format!(
                "{reason}\nThis listener is missing from the result. Run the import on HAProxy's host as a user who \
                 can read the certificates."
            ));
        }
        fields.push("tls");
    }

    if let Position::Shared(Options { tls: true, min_version, http2, .. }) = position {
        options = Options { tls: true, min_version, http2, ..options };
        fields.push("tls");
    }

    if options.accept_proxy && !addresses.is_empty() {
        fields.push("front.accept_proxy");
        if !addresses.iter().all(|address| is_private(address.ip())) {
            tokens.decide(
                "only front.trusted_proxies (default: private networks) may connect; add a public load balancer there",
            );
        }
    }

    let listeners = addresses.into_iter().map(|address| Listener { address, tls: options.tls, frontend });
    binds.extend(listeners.map(|listener| Bind { line: tokens.line, listener, options }));
    Ok((options, fields.join(", ")))
}

fn is_private(ip: IpAddr) -> bool {
    TRUSTED_PROXIES.iter().any(|network| network.contains(&ip))
}

/// Consumes a comma-separated list of addresses with port ranges.
fn addresses(tokens: &mut Tokens<'_>) -> Vec<SocketAddr> {
    let mut addresses = Vec::new();
    for part in tokens.word().split(',') {
        let Some((ip, ports)) = address::port_range(part) else {
            tokens.skip(part);
            continue;
        };

        if ports.len() > MAX_RANGE_PORTS {
            tokens.decide(format!("ports beyond the limit of {MAX_RANGE_PORTS} for a range are omitted"));
        }
        addresses.extend(ports.take(MAX_RANGE_PORTS).map(|port| SocketAddr::new(ip, port)));
    }
    addresses
}

/// Translates an option that may also appear in `ssl-default-bind-options`.
fn tls_option<'a>(word: &'a str, tokens: &mut Tokens<'a>, min_version: &mut Option<&'static str>) {
    match word {
        "ssl-min-ver" => match tokens.word() {
            "TLSv1.3" => *min_version = Some("1.3"),
            "TLSv1.2" => *min_version = Some("1.2"),
            _ => tokens.decide("clients need at least TLS 1.2"),
        },
        "no-tlsv12" | "force-tlsv13" => *min_version = Some("1.3"),
        "no-sslv3" | "no-tlsv10" | "no-tlsv11" | "no-tls-tickets" | "prefer-client-ciphers" | "allow-0rtt" => {}
        "strict-sni" => tokens.decide("strict-sni: clients without a known server name get the first certificate"),
        "verify" if tokens.accept(&["none"]) => {}
        "verify" if tokens.accept(&["optional"]) => tokens.decide("verify: Roompin requests no client certificates"),
        "verify" => {
            tokens.take();
            tokens.weaken("verify: Roompin requests no client certificates, so every client can connect");
        }
        "ciphers" | "ciphersuites" | "curves" | "ecdhe" => {
            tokens.take();
            tokens.decide(format!("{word}: Roompin uses the defaults of rustls"));
        }
        "accept-netscaler-cip" => {
            tokens.take();
            tokens.decide("make the NetScaler send the PROXY protocol, and add the address to front.accept_proxy");
        }
        _ => tokens.skip(word),
    }
}

/// Translates `ssl-default-bind-options`.
pub(super) fn defaults(tokens: &mut Tokens<'_>, draft: &mut Draft) -> LineVerdict {
    let mut version = None;
    while let Some(word) = tokens.take() {
        tls_option(word, tokens, &mut version);
    }
    draft.tls.min_version = version.or(draft.tls.min_version);
    version.map_or_else(|| built_in("the minimum version is TLS 1.2"), |_| carried("tls.min_version"))
}

/// Sets the options that apply to all TLS listeners, and reports the lines that have other values.
fn apply_tls_options(binds: &[Bind<'_>], draft: &mut Draft, report: &mut Report) {
    let binds = || binds.iter().filter(|bind| bind.options.tls);
    let default = draft.tls.min_version;
    draft.tls.min_version = binds().find_map(|bind| bind.options.min_version).or(default);
    draft.tls.http2 = binds().find_map(|bind| bind.options.http2);

    for Bind { line, options, .. } in binds() {
        let version = draft.tls.min_version.unwrap_or("1.2");
        if options.min_version.or(default).unwrap_or("1.2") != version {
            report.decide(line, format!("tls.min_version is {version} for all listeners"));
        }
        if options.http2.is_some() && options.http2 != draft.tls.http2 {
            report.decide(line, "alpn: tls.http2 applies to all listeners");
        }
    }
}

/// Omits each address that a wildcard or an earlier duplicate already covers. HAProxy can bind an address and a
/// wildcard on the same port, but Roompin cannot.
fn merge_into_wildcards<'a>(input: &Input<'_>, binds: &[Bind<'a>], report: &mut Report) -> Vec<Bind<'a>> {
    let first: HashMap<SocketAddr, &Bind<'a>> = binds.iter().rev().map(|bind| (bind.listener.address, bind)).collect();

    let mut kept = Vec::new();
    let mut seen = HashSet::new();
    for bind in binds {
        let own = bind.listener.address;
        let wildcards: [SocketAddr; 2] =
            [(Ipv6Addr::UNSPECIFIED, own.port()).into(), (Ipv4Addr::UNSPECIFIED, own.port()).into()];
        let mut candidates = wildcards.iter().chain([&own]).filter(|bound| address::covers(**bound, own));
        let serving = candidates.find_map(|bound| first.get(bound).copied()).unwrap_or(bind);

        let behaviour = |bind: &Bind<'_>| (bind.listener.frontend, bind.options.tls, bind.options.accept_proxy);
        if behaviour(serving) != behaviour(bind) {
            let reason = format!(
                "{own} is served by the listener {} of line {}, whose frontend or protocol differs; give it another port",
                serving.listener.address, serving.line.number
            );
            let frontend = bind.listener.frontend;
            if frontend != serving.listener.frontend && input.lines(frontend).iter().any(Line::refuses_clients) {
                report.weaken(bind.line, reason);
            } else {
                report.decide(bind.line, reason);
            }
        }
        let gains_ipv4 = bind.options.ipv6_only && own == wildcards[0] && !first.contains_key(&wildcards[1]);
        if gains_ipv4 {
            report.decide(bind.line, "v6only: Roompin also accepts IPv4 on this port");
        }

        if seen.insert(serving.listener.address) {
            kept.push(*serving);
        }
    }
    kept
}
