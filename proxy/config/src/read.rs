//! Readers for the sections of the configuration file. They have the parsers that only one section needs, and the rules
//! that concern several settings.

pub(crate) mod acme;
pub(crate) mod cluster;
pub(crate) mod front;
pub(crate) mod haproxy;
pub(crate) mod listen;
pub(crate) mod media;
pub(crate) mod prefer;
pub(crate) mod probes;
pub(crate) mod rejoin;
pub(crate) mod relays;
pub(crate) mod routes;
pub(crate) mod shards;
pub(crate) mod snapshot;
mod systemd;
pub(crate) mod tls;
mod upgrade;
mod warnings;

use std::net::SocketAddr;

use router_core::bans::Pattern;
use tracing_subscriber::EnvFilter;

use self::listen::{conflict_message, conflicts, listen};
use crate::{
    Admin, Config, Jitsi, Log, Rooms, ShardModule, Shards, Shutdown, Tunnels, Upstream, ban, defaults,
    haproxy_names::Metrics,
    manual::InExample,
    report::clip,
    section::{Field, Section, Switch},
    setting::{kinds::scalar, settings},
    units::format_duration,
};

settings! {
    /// The field with which `import` makes its result invalid.
    pub(crate) struct ImportMarker {
        /// Written by `import`, so that the file is invalid until you have [decided on its access
        /// rules](import.md#access-rules).
        pub(crate) unconverted_access_rules: bool = scalar()
            .read_with(|s, name| s.has(name))
            .values("any")
            .rare()
            .example("`import` writes unconverted_access_rules: true to make its result invalid. Delete that line.")
            .in_example(InExample::Comment),
    }
}

/// Reads the whole file. Invalid fields get their default values, and their errors are added to the report.
pub(crate) fn config(root: &mut Section<'_>) -> Config {
    let media = if let Switch::On(section) = root.switch("media") { Some(section) } else { None };
    let mut tls = if let Switch::On(section) = root.switch("tls") { Some(section) } else { None };
    let has_relays = tls.as_mut().is_some_and(relays::are_given);
    let without_shards = root.field("shards").is_none() && (media.is_some() || has_relays);
    let only_media = without_shards && tls.is_none() && root.field("listen").is_none();

    let listen = if only_media { Vec::new() } else { listen(root) };
    let addresses = root.context.listen.get_or_init(|| listen.iter().map(|(_, address)| *address).collect());
    let admin = admin(root.section("admin"), &listen, without_shards);
    let cluster = cluster::read(root, &listen, admin.address);

    let shards = if without_shards { Shards::default() } else { shards::read(root) };
    let tls = tls.map(|section| tls::read(section, cluster.is_some()));
    let routes = routes::read(root, &admin, tls.as_ref());
    let mut front = front::read(root.section("front"), &routes);
    if front.has_default_trust && shards.kubernetes.iter().any(|source| source.kubeconfig.is_none()) {
        front.trusted_proxies.push(defaults::SHARED_ADDRESS_SPACE);
    }

    let jitsi = Jitsi::read(root);
    let probes = probes::read(root.section("probes"), &shards, jitsi.as_ref());

    let is_alone = cluster.is_none();
    let mut config = Config {
        listen: addresses.clone(),
        tls,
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
        haproxy_names: Metrics::read_fields(&mut root.section("metrics")).haproxy_names,
        snapshot: snapshot::read(root, !without_shards),
        cluster,
        shutdown: shutdown(root.section("shutdown"), is_alone),
        upgrade: upgrade::read(root),
        log: Log::read_fields(&mut root.section("log")),
        ..Config::read_fields(root)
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

    if ImportMarker::read_fields(root).unconverted_access_rules {
        let message = "the proxy would admit clients that HAProxy keeps out; decide on each line that import has marked \
                       with MAY RESTRICT ACCESS, and then delete this line";
        root.error("unconverted_access_rules", message);
    }

    warnings::shards(root, &config);
    warnings::labels(root, &config);

    config
}

fn rooms(mut s: Section<'_>) -> Rooms {
    let mut rooms = Rooms::read_fields(&mut s);
    rooms.prefer = prefer::read(s.section("prefer"), &rooms.parameter).into();

    let release = rooms.prefer.release_parameter.as_ref();
    rooms.other_parameters.retain(|name| *name != rooms.parameter && Some(name) != release);
    rooms
}

/// Reads an entry of `rooms.banned`, and reports an entry that looks like a file path: it would be parsed as
/// `tenant/room`, and not ban the rooms that the file lists. Room names can look like file names, so only an absolute
/// path with several directories is an error. Other such entries cause a warning.
pub(crate) fn banned_pattern(field: &Field<'_>) -> Result<Pattern, String> {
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
    Tunnels { rejoin: rejoin::read(&mut s, has_jitsi), ..Tunnels::read_fields(&mut s) }
}

fn upstream(mut s: Section<'_>) -> Upstream {
    let defaults = Upstream::default();
    let upstream = Upstream::read_fields(&mut s);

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
    let admin = Admin::read_fields(&mut s);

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
    let shutdown = Shutdown { skips_window: is_alone && !s.has("drain_window"), ..Shutdown::read_fields(&mut s) };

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

pub(crate) fn log_filter(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    let filter = common::log_filter::parse(text)?;
    match EnvFilter::try_new(&filter) {
        Ok(_) => Ok(filter),
        Err(error) => Err(format!("must be a filter such as info or info,proxy=debug: {error}")),
    }
}
