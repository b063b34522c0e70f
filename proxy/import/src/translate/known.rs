//! Verdicts for the directives of proxy sections that no translator converts.

use crate::{
    tokens::Tokens,
    verdict::{LineVerdict, built_in, not_carried},
};

pub(super) const LOGS: &str = "logs go to stderr; see log.format and log.access";
pub(super) const STATISTICS: &str =
    "this page no longer exists; the admin port has a status page, and `roompin-proxy ctl top` shows the same data";
pub(super) const ONLY_STATISTICS: &str = "this line applies only to HAProxy's statistics";
const COMPRESSION: &str = "enable compression in the shard's nginx";
pub(super) const METRICS: &str =
    "scrape /metrics on the admin port instead; metrics.haproxy_names provides HAProxy's metric names";

/// Options that change only how HAProxy logs or uses its sockets.
const WITHOUT_EFFECT: [&str; 16] = [
    "dontlognull",
    "dontlog-normal",
    "logasap",
    "log-health-checks",
    "log-separate-errors",
    "httpslog",
    "tcplog",
    "abortonclose",
    "tcpka",
    "clitcpka",
    "srvtcpka",
    "nolinger",
    "splice-auto",
    "http-use-htx",
    "contstats",
    "socket-stats",
];

/// Options whose absence is also Roompin's behaviour.
const ABSENT_OPTIONS: [&str; 8] = [
    "accept-invalid-http-request",
    "allbackups",
    "forceclose",
    "http-pretend-keepalive",
    "http-server-close",
    "httpclose",
    "persist",
    "redispatch",
];

/// The settings of the statistics page, whose removal is a decision of its own.
const STATISTICS_SETTINGS: [&str; 11] = [
    "admin",
    "auth",
    "hide-version",
    "http-request",
    "realm",
    "refresh",
    "scope",
    "show-desc",
    "show-legends",
    "show-modules",
    "show-node",
];

/// Keywords, and the reason why lines that start with them are not carried over.
const REASONS: [(&[&str], &str); 7] = [
    (
        &["http-request", "http-response", "http-after-response", "tcp-request", "tcp-response", "reqrep", "rspadd"],
        "Roompin has no equivalent of this rule: move it to the server's own configuration",
    ),
    (&["errorloc", "errorloc302", "errorloc303", "http-error", "errorfiles"], "set front.error_page to an HTML file"),
    (&["compression"], COMPRESSION),
    (&["cookie", "appsession", "force-persist", "ignore-persist"], "Roompin pins rooms, not individual clients"),
    (
        &["use-server"],
        "Roompin selects the shard by the room, and finds the bridge for a path in /colibri-ws/ by itself; other rules are lost",
    ),
    (&["unique-id-header"], "Roompin sends a request ID in X-Request-Id"),
    (&["disabled"], "this section was imported as if it were enabled: remove it and repeat the import"),
];

/// Returns a verdict for a line that has no effect on traffic, in any mode.
pub(super) fn without_effect(tokens: &mut Tokens<'_>) -> Option<LineVerdict> {
    let line = tokens.line;
    let words = if line.word(0) == "no" { (line.word(1), line.word(2)) } else { (line.word(0), line.word(1)) };
    let reason = match words {
        ("log" | "log-format" | "log-tag" | "error-log-format" | "unique-id-format" | "capture" | "declare", _)
        | ("http-request" | "http-response", "capture" | "set-log-level") => LOGS,
        ("acl", _) => "an ACL has no effect by itself; see the rules that use it",
        ("id" | "description" | "enabled" | "backlog" | "fullconn" | "load-server-state-from-file", _) => {
            "this line has no effect on traffic"
        }
        ("option", name) if WITHOUT_EFFECT.contains(&name) => "this option has no effect on traffic",
        _ => return None,
    };

    Some(tokens.not_needed(reason))
}

/// Returns the verdict for a line of an HTTP section that no translator has handled.
pub(super) fn verdict(tokens: &mut Tokens<'_>) -> LineVerdict {
    let line = tokens.line;
    match (line.word(0), tokens.word()) {
        ("mode", "http") => built_in("Roompin always proxies HTTP and WebSocket"),
        ("mode", _) => built_in("the imported sections set their own mode"),
        ("http-reuse", _) => built_in("connections to shards are shared between requests"),
        ("timeout", "client-fin" | "server-fin") => tokens.not_needed("half-closed tunnels end after 30s"),
        ("timeout", _) => not_carried("no such timeout in Roompin"),
        ("option", "forwardfor") => {
            // `except` for loopback needs no translation: Roompin trusts loopback by default, and never replaces the
            // `X-Forwarded-For` value of a trusted proxy.
            if tokens.accept(&["except"]) && !tokens.accept(&["127.0.0.0/8", "127.0.0.1"]) {
                tokens.skip("except");
            }
            built_in("X-Forwarded-For is always set; incoming values are kept only from front.trusted_proxies")
        }
        ("option", "http-keep-alive" | "http-server-close" | "httpclose" | "http-pretend-keepalive" | "forceclose") => {
            built_in("connections to clients and shards are kept alive")
        }
        ("option", "tcp-check") => built_in("probes.tcp is on by default"),
        ("option", "http-buffer-request") => built_in("the first 16 KiB of a body are received before it is forwarded"),
        ("option", "redispatch") => {
            not_carried("one failed connection never moves a pinned room; it moves only when its shard is down")
        }
        ("no", "option") if tokens.peek() == "forwardfor" => not_carried("X-Forwarded-For is always set"),
        ("no", "option") if ABSENT_OPTIONS.contains(&tokens.peek()) => {
            tokens.not_needed("this line disables an option that Roompin does not have")
        }
        ("option", _) | ("no", "option") => not_carried("no such option in Roompin"),
        ("stats", "enable" | "uri") => not_carried(STATISTICS),
        ("stats", name) if STATISTICS_SETTINGS.contains(&name) => tokens.not_needed(ONLY_STATISTICS),
        ("filter", "compression") => not_carried(COMPRESSION),
        ("monitor", _) => not_carried("readiness has the conditions of /readyz, which are not configurable"),
        ("use_backend", _) => {
            not_carried("this backend selection is not supported: add routes manually, or use rooms.prefer for shards")
        }
        _ if line.has("prometheus-exporter") => not_carried(METRICS),
        _ if line.has("expect-proxy") || line.has("expect-netscaler-cip") => not_carried(
            "configure the PROXY protocol manually, with front.accept_proxy (the ports) and front.trusted_proxies (the \
             load balancers)",
        ),
        (keyword, _) => {
            let known = REASONS.iter().find(|(words, _)| words.contains(&keyword));
            not_carried(known.map_or("Roompin has no equivalent of this keyword", |(_, reason)| reason))
        }
    }
}
