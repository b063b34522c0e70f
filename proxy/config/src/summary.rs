//! The short summary of a configuration that `check` prints.

use std::fmt::{self, Display};

use router_core::preference::Rules;

use crate::{
    Config, DnsRecord, DnsSource, ProbeTiming, Route, RouteAction, TlsVersion,
    units::{format_duration, format_size},
};

/// Maximum number of shards or bridges that are listed individually. The rest are only counted.
const MAX_LISTED: usize = 20;

impl Config {
    /// Returns a summary of the configuration for operators, with one topic per line.
    #[must_use]
    pub fn summary(&self) -> impl Display + '_ {
        Summary(self)
    }
}

struct Summary<'a>(&'a Config);

impl Display for Summary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let config = self.0;
        if !config.listen.is_empty() {
            requests(config, f)?;
        }
        media(config, f)?;

        let admin = &config.admin;
        let writes = match &admin.token_file {
            Some(path) => format!("and other machines need the token in {}", path.display()),
            None => "are open to all local users".into(),
        };
        writeln!(f, "  admin    {}; writes {writes}", admin.address)?;

        cluster(config, f)?;
        haproxy(config, f)?;

        let shutdown = &config.shutdown;
        if config.serves_http() {
            let window = format!("over {}", format_duration(shutdown.drain_window));
            let closing = if shutdown.skips_window { "at once" } else { &window };
            let delay = format_duration(shutdown.drain_delay);
            writeln!(f, "  shutdown on SIGTERM: not ready for {delay}, then tunnels close {closing}")?;
        }

        match &config.upgrade {
            Some(upgrade) => writeln!(
                f,
                "  upgrade  on SIGUSR2, through {}; the old process keeps its tunnels for {}",
                upgrade.socket.display(),
                format_duration(upgrade.window)
            ),
            None => writeln!(f, "  upgrade  off, so a new binary needs a restart"),
        }
    }
}

fn requests(config: &Config, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let threads = match config.threads {
        0 => "one worker per core".into(),
        1 => "1 worker".into(),
        n => format!("{n} workers"),
    };
    let front = &config.front;
    writeln!(
        f,
        "  serves   {}; {threads}, up to {} connections, request heads up to {} within {}",
        list(&config.listen),
        front.max_connections,
        format_size(front.head_max_bytes),
        format_duration(front.head_timeout)
    )?;

    tls(config, f)?;
    edge(config, f)?;
    if config.shards.is_empty() {
        return writeln!(f, "  shards   none, so requests that match no route receive 404");
    }

    let rooms = &config.rooms;
    let kept = match &config.snapshot {
        Some(snapshot) => {
            format!("saved to {} every {}", snapshot.path.display(), format_duration(snapshot.interval))
        }
        None => "in memory only".into(),
    };
    writeln!(
        f,
        "  rooms    by ?{}={}; up to {} pins, kept {} after the last request, {kept}",
        rooms.parameter,
        if rooms.tenant_in_key { "" } else { " without the tenant" },
        rooms.max_pins,
        format_duration(rooms.ttl)
    )?;

    prefer(&rooms.prefer, f)?;
    writeln!(f, "  tunnels  closed after {} without traffic", format_duration(config.tunnels.idle))?;
    shards(config, f)?;
    probes(config, f)
}

fn media(config: &Config, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let Some(media) = &config.media else { return Ok(()) };
    let kept = match &media.state {
        Some(path) => format!("saved to {}", path.display()),
        None => "in memory only".into(),
    };
    writeln!(f, "  media    UDP {}; up to {} flows, {kept}", media.listen, media.bounds.flows)?;

    for (name, address) in media.bridges.fixed.iter().take(MAX_LISTED) {
        writeln!(f, "  bridge   {address}, whose ufrag-prefix must be \"{}\"", name.ufrag_prefix())?;
    }
    if let more @ 1.. = media.bridges.fixed.len().saturating_sub(MAX_LISTED) {
        writeln!(f, "  bridges  and {more} more")?;
    }

    for source in &media.bridges.kubernetes {
        writeln!(f, "  bridges  pods with {}, named by their label {}", source.selector, source.name_label)?;
    }
    for source in &media.bridges.dns {
        if let DnsRecord::Srv { service } = &source.record {
            let held = format_duration(source.hold_down);
            writeln!(f, "  bridges  one per SRV target of {service}; kept at least {held} when missing")?;
        }
    }
    for source in &media.bridges.machines {
        let groups = if source.groups.is_empty() { "all groups".to_owned() } else { format!("{:?}", source.groups) };
        let address = &source.address;
        let port = source.port;
        let held = format_duration(source.hold_down);
        writeln!(f, "  bridges  machines of {groups} from {address}, port {port}; kept at least {held} when missing")?;
    }

    if let Some(peers) = &media.peers {
        writeln!(f, "  peers    pods with {} get their moved flows on UDP port {}", peers.selector, peers.port)?;
    }

    writeln!(
        f,
        "  drains   on SIGTERM: ready until the last flow has ended, for up to {}",
        format_duration(media.drain)
    )
}

fn tls(config: &Config, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let Some(tls) = &config.tls else { return Ok(()) };
    let version = match tls.min_version {
        TlsVersion::Tls12 => "1.2",
        TlsVersion::Tls13 => "1.3",
    };
    let http2 = if tls.http2 { "with" } else { "without" };

    let (directories, files): (Vec<_>, Vec<_>) = tls.certificates.iter().partition(|entry| entry.directory);
    let mut sources = match files.len() {
        0 => Vec::new(),
        1 => vec!["one certificate".into()],
        count => vec![format!("{count} certificates")],
    };
    sources.extend(directories.iter().map(|entry| format!("the certificates in {}", entry.chain.display())));
    sources.extend(
        tls.acme.iter().map(|acme| format!("a certificate for {} from {}", list(&acme.domains), acme.directory)),
    );

    let count = list(&sources);
    writeln!(f, "  TLS      {version} or newer on {}; {count}, {http2} HTTP/2", list(&tls.listen))?;

    if let Some(address) = &tls.relays.turn {
        writeln!(f, "  TURN     to {address}, decrypted and with a PROXY header")?;
    }
    for entry in tls.relays.passthrough.iter().take(MAX_LISTED) {
        let header = if entry.send_proxy.is_some() { ", with a PROXY header" } else { "" };
        writeln!(f, "  passes   TLS for {} to {}{header}", entry.server_name, entry.address)?;
    }
    if let more @ 1.. = tls.relays.passthrough.len().saturating_sub(MAX_LISTED) {
        writeln!(f, "  passes   … and {more} more")?;
    }
    Ok(())
}

/// Writes the deny and ban lists and the routes.
fn edge(config: &Config, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let front = &config.front;
    if let count @ 1.. = front.deny.len() + front.deny_file.as_ref().map_or(0, |file| file.entries.len()) {
        writeln!(f, "  denies   {count} {}", if count == 1 { "network" } else { "networks" })?;
    }
    if let Some(file) = &config.rooms.banned_file {
        writeln!(f, "  bans     {} from {}", file.entries.len(), file.path.display())?;
    }

    for route in config.routes.iter().take(MAX_LISTED) {
        writeln!(f, "  route    {}", describe_route(route))?;
    }
    if let more @ 1.. = config.routes.len().saturating_sub(MAX_LISTED) {
        writeln!(f, "  route    … and {more} more")?;
    }
    Ok(())
}

fn describe_route(route: &Route) -> String {
    let conditions = [
        ("host", list(&route.hosts)),
        ("path prefix", list(&route.paths)),
        ("path", list(&route.exact_paths)),
        ("on", list(&route.listen)),
    ];
    let given = conditions.iter().filter(|(_, values)| !values.is_empty());
    let conditions: Vec<_> = given.map(|(name, values)| format!("{name} {values}")).collect();
    let conditions = if conditions.is_empty() { "all requests".into() } else { conditions.join("; ") };

    let action = match &route.action {
        RouteAction::Shard => "to a shard".into(),
        RouteAction::Forward(backend) => format!("to {}", list(&backend.servers)),
        RouteAction::Redirect(redirect) => format!("redirect to {}", redirect.location.as_deref().unwrap_or("HTTPS")),
        RouteAction::Respond(response) => format!("respond with {}", response.status),
        RouteAction::Readiness => "report readiness".into(),
    };
    let clients = match route.allow.as_deref() {
        None => String::new(),
        Some([]) => ", for no client".into(),
        Some(networks) => format!(", only for {}", list(networks)),
    };

    format!("{conditions}: {action}{clients}")
}

fn prefer(rules: &Rules, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut parts = Vec::new();
    parts.extend(rules.release.iter().map(|release| format!("release {release}")));
    parts.extend(rules.region.iter().map(|region| format!("region {region}")));
    match rules.tenants.len() {
        0 => {}
        1 => parts.push("a specific release for one tenant".into()),
        n => parts.push(format!("specific releases for {n} tenants")),
    }

    parts.extend(rules.release_parameter.iter().map(|name| format!("the release in ?{name}=")));
    parts.extend(
        rules.shard_suffix.iter().map(|mark| format!("the shard in the room name's suffix, as in room{mark}shard")),
    );

    if parts.is_empty() { Ok(()) } else { writeln!(f, "  prefer   {}", parts.join("; ")) }
}

fn shards(config: &Config, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let fixed = &config.shards.fixed;
    let (hosts, discovered) = config.shards.split_dns();

    for shard in fixed.iter().take(MAX_LISTED) {
        let names = hosts.get(&shard.name).into_iter().flatten().filter_map(|source| source.host());
        let names = names.map(|(host, port)| format!("{host}:{port}"));
        let addresses: Vec<_> = shard.addresses.iter().map(ToString::to_string).chain(names).collect();
        let state = shard.state.as_str();
        writeln!(f, "  shard    {} at {}; weight {}, {state}", shard.name, list(&addresses), shard.weight)?;
    }
    if let more @ 1.. = fixed.len().saturating_sub(MAX_LISTED) {
        writeln!(f, "  shard    … and {more} more")?;
    }

    for source in discovered {
        let DnsSource { hold_down, min_refresh, max_refresh, .. } = source;
        let what = match &source.record {
            DnsRecord::Srv { service } => format!("one per SRV target of {service}"),
            DnsRecord::Host { shard, host, port } => {
                format!("{shard} at the addresses of {host}, port {port}")
            }
        };
        let min = format_duration(*min_refresh);
        let max = format_duration(*max_refresh);
        let held = format_duration(*hold_down);
        writeln!(f, "  shards   {what}; resolved every {min} to {max}, kept {held} when missing")?;
    }

    for source in &config.shards.kubernetes {
        let namespace = source.namespace.as_ref().map_or("this namespace".into(), |name| format!("namespace {name}"));
        let held = format_duration(source.hold_down);
        writeln!(
            f,
            "  shards   one per Service with {} in {namespace}; watched, kept {held} after removal",
            source.selector
        )?;
    }
    Ok(())
}

fn probes(config: &Config, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let probes = &config.probes;
    let mut line = |name: &str, timing: &ProbeTiming| {
        let ProbeTiming { interval, timeout, rise, fall, .. } = timing;
        let interval = format_duration(*interval);
        let timeout = format_duration(*timeout);
        writeln!(f, "  probe    {name} every {interval}, timeout {timeout}; down after {fall}, up after {rise}")
    };

    if let Some(tcp) = &probes.tcp {
        line("TCP", &tcp.timing)?;
    }
    if let Some(http) = &probes.http {
        let qualifier = if http.may_lack { " (if the shard serves it)" } else { "" };
        line(&format!("GET {}{qualifier}", http.path), &http.timing)?;
    }
    if let Some(timing) = &probes.agent {
        line("agent", timing)?;
    }
    Ok(())
}

fn cluster(config: &Config, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let Some(cluster) = &config.cluster else {
        return writeln!(f, "  cluster  off: this replica does not share its pins");
    };
    let keys = if cluster.previous_key_file.is_some() { "two keys" } else { "one key" };
    let claim = format_duration(cluster.claim_timeout);
    let peers = if cluster.peers.is_empty() { "no peers".into() } else { list(&cluster.peers) };
    writeln!(f, "  cluster  {}, with {keys}; connects to {peers}; a new room waits up to {claim}", cluster.listen)
}

fn haproxy(config: &Config, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let Some(haproxy) = &config.haproxy else { return Ok(()) };
    let peers: Vec<_> = haproxy.peers.iter().map(|peer| peer.name.as_str()).collect();
    let listen = haproxy.listen;
    let name = &haproxy.name;
    let table = &haproxy.table;
    let placements_note = if haproxy.teach { "" } else { ", without sending placements" };
    writeln!(f, "  haproxy  joins {} as {name} on {listen}, for table {table}{placements_note}", list(&peers))
}

fn list(items: &[impl Display]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
