//! Translates the sections that concern the whole process: `global`, `resolvers` and the statistics frontends.

use std::net::{IpAddr, SocketAddr};

use super::{address, address::loopback, bind, input::Input, known};
use crate::{
    draft::Draft,
    report::Report,
    tokens::Tokens,
    units::{format_duration, parse_duration},
    verdict::{LineVerdict, built_in, carried, not_carried},
};

const HOUR: u64 = 3_600_000;
/// The longest `shutdown.drain_window`, in milliseconds, that fits into the `TimeoutStopSec` of the systemd unit.
const MAX_DRAIN_WINDOW: u64 = 30_000;

/// Global keywords that configure the HAProxy process itself and have no effect on traffic.
const PROCESS: [&str; 27] = [
    "daemon",
    "master-worker",
    "user",
    "group",
    "uid",
    "gid",
    "chroot",
    "pidfile",
    "nbproc",
    "cpu-map",
    "ulimit-n",
    "localpeer",
    "node",
    "description",
    "quiet",
    "debug",
    "spread-checks",
    "server-state-file",
    "server-state-base",
    "log-send-hostname",
    "log-tag",
    "set-dumpable",
    "zero-warning",
    "strict-limits",
    "nokqueue",
    "nosplice",
    "expose-experimental-directives",
];

/// Global keywords that affect only HAProxy's speed, memory or logs. Other `tune.` settings can limit clients.
const TUNING: [&str; 17] = [
    "ssl-dh-param-file",
    "tune.comp.maxlevel",
    "tune.http.cookielen",
    "tune.http.logurilen",
    "tune.idle-pool.shared",
    "tune.idletimer",
    "tune.maxaccept",
    "tune.maxpollevents",
    "tune.maxrewrite",
    "tune.pipesize",
    "tune.rcvbuf.client",
    "tune.rcvbuf.server",
    "tune.sndbuf.client",
    "tune.sndbuf.server",
    "tune.ssl.cachesize",
    "tune.ssl.default-dh-param",
    "tune.ssl.maxrecord",
];

pub(super) fn read(input: &Input<'_>, draft: &mut Draft, report: &mut Report) {
    // `maxconn` is translated in `settings`, together with the frontends' limits.
    for line in input.lines_of("global").filter(|line| line.word(0) != "maxconn") {
        report.translate(line, |tokens| global(tokens, draft));
    }
    for line in input.lines_of("resolvers") {
        report.translate(line, |tokens| resolvers(tokens, draft));
    }
    for block in input.blocks {
        // `stats uri` enables the page too, so the two lines are one decision.
        if !block.lines.iter().any(|line| (line.word(0), line.word(1)) == ("stats", "uri")) {
            continue;
        }
        for line in block.lines.iter().filter(|line| (line.word(0), line.word(1)) == ("stats", "enable")) {
            report.translate(line, |tokens| tokens.not_needed("see the line with stats uri"));
        }
    }
    for line in input.statistics.iter().flat_map(|at| input.lines(*at)) {
        report.translate(line, |tokens| statistics(tokens, draft));
    }
}

fn global(tokens: &mut Tokens<'_>, draft: &mut Draft) -> LineVerdict {
    match tokens.line.word(0) {
        "nbthread" => match tokens.word().parse().ok().filter(|n| (1..=1024).contains(n)) {
            Some(threads) => {
                draft.threads = Some(threads);
                carried("threads")
            }
            None => not_carried("invalid number of threads"),
        },
        "stats" if matches!(tokens.line.word(1), "socket" | "timeout" | "maxconn" | "bind-process") => {
            tokens.not_needed("no effect on traffic; `roompin-proxy ctl` and the admin port replace the socket")
        }
        "log" => tokens.not_needed(known::LOGS),
        "hard-stop-after" | "grace" | "close-spread-time" => match parse_duration(tokens.word()) {
            Some(time) => {
                if time > MAX_DRAIN_WINDOW {
                    tokens.decide(
                        "the default is kept, because Roompin's ports are closed during this time, and systemd would \
                         kill it before it has saved its pins; after a reload, upgrade.window applies instead",
                    );
                } else {
                    draft.set("shutdown", "drain_window", format_duration(time));
                }
                carried("shutdown.drain_window")
            }
            None => not_carried("invalid duration"),
        },
        "crt-base" | "key-base" | "ca-base" | "ssl-server-verify" => {
            tokens.take();
            carried("the TLS settings of the listeners and servers")
        }
        "ssl-default-bind-options" => bind::defaults(tokens, draft),
        "tune.bufsize" | "tune.http.maxhdr" => {
            not_carried("requests may have 100 headers, and front.head_max_bytes limits their size")
        }
        word if PROCESS.contains(&word) => tokens.not_needed("systemd or Kubernetes manages the process"),
        word if TUNING.contains(&word) => tokens.not_needed("a tuning option specific to HAProxy"),
        word if word.starts_with("ssl-default-") => {
            not_carried("Roompin uses TLS 1.2 and 1.3 with the cipher suites of rustls, which very old peers lack")
        }
        word if word.starts_with("lua") => not_carried("Roompin does not support scripts"),
        _ => not_carried("a global setting specific to HAProxy"),
    }
}

fn resolvers(tokens: &mut Tokens<'_>, draft: &mut Draft) -> LineVerdict {
    match (tokens.line.word(0), tokens.word()) {
        ("nameserver", _) => {
            let text = tokens.word();
            let without_port = || text.parse::<IpAddr>().ok().map(|ip| SocketAddr::new(ip, 53));
            let server = without_port().or_else(|| address::socket(text)).filter(|it| !it.ip().is_unspecified());
            draft.nameservers.extend(server);
            server.map_or_else(|| not_carried("invalid DNS server address"), |_| carried("shards.dns[].servers"))
        }
        ("parse-resolv-conf", _) => built_in("the name servers in /etc/resolv.conf are used by default"),
        ("hold", "obsolete") => match parse_duration(tokens.word()).filter(|hold| *hold > 0) {
            Some(hold) => {
                draft.hold = Some(tokens.clamp(hold, 1, 24 * HOUR, "shards.dns[].hold_down"));
                carried("shards.dns[].hold_down")
            }
            None => {
                not_carried("with 0, one incomplete DNS response would remove shards; a missing shard is kept for 30s")
            }
        },
        ("hold" | "timeout" | "resolve_retries" | "accepted_payload_size", _) => tokens.not_needed(
            "names are resolved again when their TTL expires; see shards.dns[].min_refresh and max_refresh",
        ),
        _ => not_carried("unknown keyword"),
    }
}

/// Translates a line of a frontend that only serves statistics.
fn statistics(tokens: &mut Tokens<'_>, draft: &mut Draft) -> LineVerdict {
    let line = tokens.line;
    match (line.word(0), line.word(1)) {
        ("bind", _) => {
            let Some(address) = address::socket(tokens.word()) else {
                return not_carried("invalid address for the admin port");
            };

            let local = if address.ip().is_loopback() { address } else { loopback(address.port()) };
            if *draft.admin.get_or_insert(local) != local {
                return not_carried("Roompin has only one admin port");
            }

            if local != address {
                tokens.decide("the admin port is on loopback, because other addresses require admin.token_file");
            }
            carried("admin.address")
        }
        ("stats", _) => known::verdict(tokens),
        _ if line.has("prometheus-exporter") => not_carried(known::METRICS),
        ("mode" | "timeout" | "maxconn", _) | ("option", "httplog") => tokens.not_needed(known::ONLY_STATISTICS),
        _ => known::without_effect(tokens)
            .unwrap_or_else(|| not_carried("the admin port has no equivalent of this line")),
    }
}
