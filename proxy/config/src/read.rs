//! Readers for the sections of the configuration file, with the valid range of each field.

mod acme;
mod cluster;
mod front;
mod haproxy;
mod listen;
mod media;
mod prefer;
mod probes;
mod rejoin;
mod relays;
mod routes;
mod shards;
pub(crate) mod snapshot;
mod systemd;
mod tls;
mod upgrade;
mod warnings;

use std::{net::SocketAddr, time::Duration};

use router_core::bans::Pattern;
use tracing_subscriber::EnvFilter;

use self::{
    listen::{conflict_message, conflicts, listen},
    prefer::parameter,
};
use crate::{
    AccessLog, Admin, Config, Jitsi, Log, LogFormat, Rooms, ShardModule, Shards, Shutdown, Tunnels, Upstream, ban,
    defaults, haproxy_names, list_file,
    report::clip,
    secret,
    section::{Field, Section, Switch},
    units::{DAY, HOUR, MILLISECOND, MINUTE, SECOND, format_duration, parse_switch},
};

/// Maximum number of patterns for banned rooms. Longer lists belong in `rooms.banned_file`.
const MAX_BANNED: usize = 1000;
const MAX_PARAMETERS: usize = 16;

/// Reads the whole file. Invalid fields get their default values, and their errors are added to the report.
pub(crate) fn config(root: &mut Section<'_>) -> Config {
    let media = if let Switch::On(section) = root.switch("media") { Some(section) } else { None };
    let mut tls = if let Switch::On(section) = root.switch("tls") { Some(section) } else { None };
    let has_relays = tls.as_mut().is_some_and(relays::are_given);
    let without_shards = root.field("shards").is_none() && (media.is_some() || has_relays);
    let only_media = without_shards && tls.is_none() && root.field("listen").is_none();

    let listen = if only_media { Vec::new() } else { listen(root) };
    let admin_section = root.section("admin");
    let admin = admin(admin_section, &listen, without_shards);
    let cluster = cluster::read(root, &listen, admin.address);

    let listen_addresses: Vec<_> = listen.iter().map(|(_, address)| *address).collect();
    let shards = if without_shards { Shards::default() } else { shards::read(root, &listen_addresses) };
    let tls = tls.map(|section| tls::read(section, &listen, cluster.is_some()));
    let routes = routes::read(root, &listen, &admin, tls.as_ref());
    let mut front = front::read(root.section("front"), &listen, &routes);
    if front.has_default_trust && shards.kubernetes.iter().any(|source| source.kubeconfig.is_none()) {
        front.trusted_proxies.push(defaults::SHARED_ADDRESS_SPACE);
    }

    let jitsi = Jitsi::read(root);
    let probes = probes::read(root.section("probes"), &shards, jitsi.as_ref());

    let is_alone = cluster.is_none();
    let mut config = Config {
        listen: listen.into_iter().map(|(_, address)| address).collect(),
        tls,
        threads: root.number("threads", defaults::THREADS, 0, 1024),
        front,
        routes,
        rooms: rooms(root.section("rooms")),
        tunnels: tunnels(root.section("tunnels"), jitsi.is_some()),
        upstream: upstream(root.section("upstream")),
        probes,
        shards,
        jitsi,
        shard_module: ShardModule::read(root),
        admin,
        haproxy_names: haproxy_names::read(root.section("metrics")),
        snapshot: snapshot::read(root, !without_shards),
        cluster,
        haproxy: None,
        media: None,
        shutdown: shutdown(root.section("shutdown"), is_alone),
        upgrade: upgrade::read(root),
        log: log(root.section("log")),
    };

    config.haproxy = haproxy::read(root, &config);
    config.media = media.map(|section| media::read(section, &config));

    let for_shards = [
        ("routes", only_media && !config.routes.is_empty()),
        // These sections indicate that `shards` is missing by mistake.
        ("rooms", !only_media && root.field("rooms").is_some()),
        ("probes", !only_media && root.field("probes").is_some()),
        ("front.request_headers", !config.front.request_headers.is_empty()),
        ("cluster", config.cluster.is_some()),
        ("haproxy", config.haproxy.is_some()),
    ];
    for (name, _) in for_shards.into_iter().filter(|(_, given)| without_shards && *given) {
        root.error(name, "has no effect without shards: add the shards section or remove this one");
    }

    if root.field("unconverted_access_rules").is_some() {
        let message = "the proxy would admit clients that HAProxy keeps out; decide on each line that import has marked \
                       with MAY RESTRICT ACCESS, and then delete this line";
        root.error("unconverted_access_rules", message);
    }

    warnings::shards(root, &config);
    warnings::labels(root, &config);

    config
}

fn rooms(mut s: Section<'_>) -> Rooms {
    let banned = s.list("banned", MAX_BANNED, banned_pattern);
    let defaults = Rooms::default();

    let room = s.read("parameter", defaults.parameter, parameter);
    let others = s.list("other_parameters", MAX_PARAMETERS, parameter);
    let others = others.map(|names| names.into_iter().map(|(_, name)| name).collect());
    let prefer = prefer::read(s.section("prefer"), &room);
    let mut other_parameters: Vec<_> = others.unwrap_or(defaults.other_parameters);
    other_parameters.retain(|name| *name != room && prefer.release_parameter.as_ref() != Some(name));

    Rooms {
        fail_over_to_drained: s.read("fail_over_to_drained", defaults.fail_over_to_drained, Field::boolean),
        banned: banned.into_iter().flatten().map(|(_, pattern)| pattern).collect(),
        banned_file: s.optional("banned_file", |field| list_file::read(&field.file()?)),
        tenant_in_key: s.read("tenant_in_key", defaults.tenant_in_key, Field::boolean),
        prefer: prefer.into(),
        parameter: room,
        other_parameters,
        ttl: s.duration("ttl", defaults.ttl, SECOND, 7 * DAY),
        max_pins: s.number("max_pins", defaults.max_pins, 1, 100_000_000),
        key_file: s.secret("key_file", |path| secret::read(path).map(|key| key.len())),
    }
}

/// Reads an entry of `rooms.banned`, and reports an entry that looks like a file path: it would be parsed as
/// `tenant/room`, and not ban the rooms that the file lists. Room names can look like file names, so only an absolute
/// path with several directories is an error. Other such entries cause a warning.
fn banned_pattern(field: &Field<'_>) -> Result<Pattern, String> {
    let text = field.text()?;
    let has_extension = [".txt", ".lst"].iter().any(|extension| text.ends_with(extension));
    let is_in_directory =
        ["./", "../", "~/", "/etc/", "/opt/", "/srv/", "/usr/", "/var/"].iter().any(|prefix| text.starts_with(prefix));
    let is_file = text.contains(['.', '/']) && field.file()?.is_file();

    let looks_like_file = !text.contains('*') && (has_extension || is_in_directory || is_file);
    if looks_like_file {
        let message = format!(
            "\"{}\" looks like a file path; use rooms.banned_file for a file, or write a room as name or tenant/name",
            clip(text)
        );
        if text.starts_with('/') && text.matches('/').count() > 2 {
            return Err(message);
        }
        field.warn(message);
    }

    let is_host = |name: &str| name.rsplit_once('.').is_some_and(|(start, end)| !start.is_empty() && end.len() > 1);
    if text.ends_with(".*") {
        field.warn(
            "is not a regular expression, so it bans only names with this dot; remove the dot, or write it as %2E",
        );
    } else if text.split_once('/').is_some_and(|(first, _)| is_host(first) && !first.contains('@')) {
        field.warn("is read as tenant/room; start a link with https://");
    }

    ban::parse(text)
}

fn tunnels(mut s: Section<'_>, has_jitsi: bool) -> Tunnels {
    let defaults = Tunnels::default();

    Tunnels {
        idle: s.duration("idle", defaults.idle, SECOND, 7 * DAY),
        buffer_max_bytes: s.read("buffer_max_bytes", defaults.buffer_max_bytes, |f| f.size(4 * 1024, 64 * 1024)),
        handshake_timeout: s.duration("handshake_timeout", defaults.handshake_timeout, 100 * MILLISECOND, 5 * MINUTE),
        rejoin: rejoin::read(&mut s, has_jitsi),
    }
}

fn upstream(mut s: Section<'_>) -> Upstream {
    let defaults = Upstream::default();
    let upstream = Upstream {
        connect_timeout: s.duration("connect_timeout", defaults.connect_timeout, 10 * MILLISECOND, MINUTE),
        connect_attempts: s.number("connect_attempts", defaults.connect_attempts, 1, 20),
        response_timeout: s.duration("response_timeout", defaults.response_timeout, 100 * MILLISECOND, HOUR),
        pool_size: s.number("pool_size", defaults.pool_size, 0, 65_536),
        pool_idle: s.duration("pool_idle", defaults.pool_idle, SECOND, HOUR),
        fast_path: s.read("fast_path", defaults.fast_path, Field::boolean),
        shard_connections: s.read("shard_connections", defaults.shard_connections, |f| f.limit(1, 10_000_000)),
        queue: s.number("queue", defaults.queue, 0, 1_000_000),
        queue_timeout: s.duration("queue_timeout", defaults.queue_timeout, 10 * MILLISECOND, 5 * MINUTE),
    };

    let queue = [
        ("queue", upstream.queue != defaults.queue),
        ("queue_timeout", upstream.queue_timeout != defaults.queue_timeout),
    ];
    for (name, is_changed) in queue {
        if is_changed && upstream.shard_connections.is_none() && s.all_valid(&["shard_connections"]) {
            s.warn(name, "has no effect without upstream.shard_connections");
        }
    }

    if upstream.pool_size == 0 && upstream.pool_idle != defaults.pool_idle {
        s.warn("pool_idle", "has no effect, because upstream.pool_size is 0");
    }
    if upstream.response_timeout <= warnings::MAX_BOSH_WAIT {
        let hold = format_duration(warnings::MAX_BOSH_WAIT);
        s.warn("response_timeout", format!("aborts BOSH requests, which Prosody holds open for up to {hold}"));
    }

    upstream
}

fn admin(mut s: Section<'_>, listen: &[(Option<Field<'_>>, SocketAddr)], without_shards: bool) -> Admin {
    let admin = Admin {
        address: s.read("address", defaults::ADMIN_ADDRESS, Field::bind_address),
        token_file: s.secret("token_file", |path| secret::read_token(path).map(|token| token.len())),
        room_names: s.read("room_names", false, Field::boolean),
    };

    // A process without shards needs no token: it accepts no overrides, and without a token it serves only health
    // endpoints and metrics to other hosts.
    let needs_token = !without_shards && !admin.address.ip().is_loopback();
    if needs_token && admin.token_file.is_none() && s.all_valid(&["token_file"]) {
        let message = format!("{} can be reached from other machines, so token_file is needed", admin.address);
        s.error("address", message);
    }

    if let Some((field, other)) = listen.iter().find(|(_, address)| conflicts(admin.address, *address)) {
        let name = field.as_ref().map_or("listen", |field| &field.path);
        s.error("address", conflict_message(admin.address, name, *other));
    }
    admin
}

fn shutdown(mut s: Section<'_>, is_alone: bool) -> Shutdown {
    let shutdown = Shutdown {
        drain_delay: s.duration("drain_delay", defaults::DRAIN_DELAY, Duration::ZERO, HOUR),
        drain_window: s.duration("drain_window", defaults::DRAIN_WINDOW, Duration::ZERO, HOUR),
        skips_window: is_alone && s.field("drain_window").is_none(),
    };

    let total = shutdown.drain_delay + shutdown.drain_window;
    if total >= warnings::KUBERNETES_GRACE_PERIOD {
        let total = format_duration(total);
        let grace = format_duration(warnings::KUBERNETES_GRACE_PERIOD);
        let message = format!(
            "together with drain_delay, shutdown takes {total}; Kubernetes kills the pod after {grace} unless \
             terminationGracePeriodSeconds is larger"
        );
        s.warn("drain_window", message);
    }

    shutdown
}

fn log(mut s: Section<'_>) -> Log {
    let formats = [("text", LogFormat::Text), ("json", LogFormat::Json)];
    let access = [("off", AccessLog::Off), ("requests", AccessLog::Requests), ("all", AccessLog::All)];
    let defaults = Log::default();
    Log {
        format: s.read("format", defaults.format, |f| f.choice(&formats)),
        level: s.read("level", defaults.level, filter),
        access: s.read("access", defaults.access, |f| match parse_switch(f.text()?) {
            Some(true) => Ok(AccessLog::Requests),
            Some(false) => Ok(AccessLog::Off),
            None => f.choice(&access),
        }),
    }
}

fn filter(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    let filter = common::log_filter::parse(text)?;
    match EnvFilter::try_new(&filter) {
        Ok(_) => Ok(filter),
        Err(error) => Err(format!("must be a filter such as info or info,proxy=debug: {error}")),
    }
}
