//! The Roompin configuration under construction, and its rendering as YAML.

mod routes;
mod shard;
mod shards;
mod tls;
mod yaml;

use std::{
    collections::{BTreeMap, HashSet},
    fmt::{self, Display, Write as _},
    net::SocketAddr,
};

use proxy_config::{
    defaults::{CLUSTER_LISTEN, HAPROXY_LISTEN},
    new_site::Key,
};

use self::tls::Tls;
pub(crate) use self::{
    routes::{Headers, Pattern, Route},
    shard::{Shard, ShardAddress, Srv},
    yaml::{quoted, quoted_list},
};
use crate::{units::format_duration, verdict::printable};

/// The comment that ends the line which keeps the proxy from starting. Deleting that line opens the site.
pub(crate) const CLOSED_MARK: &str = "# closed by import";
/// The start of a line that `check` would reject at first. It is a comment while the rest is validated.
const PENDING: &str = "#+";
/// The file in which the manual stores the shard module's key.
pub(crate) const MODULE_KEY_FILE: &str = "/etc/roompin/module.key";

/// The timing and the port of a server's health checks. Intervals are in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Timing {
    pub(crate) interval: Option<u64>,
    pub(crate) rise: Option<u64>,
    pub(crate) fall: Option<u64>,
    pub(crate) agent_interval: Option<u64>,
    /// The port to check. [`Self::merge`] stores 0 if the first server has no separate check port.
    pub(crate) port: Option<u64>,
}

impl Timing {
    /// Fills the unset fields of `self` from `other`. Returns `false` if a field is set in both, with different values.
    pub(crate) fn merge(&mut self, other: &Self) -> bool {
        let pairs = [
            (&mut self.interval, other.interval),
            (&mut self.rise, other.rise),
            (&mut self.fall, other.fall),
            (&mut self.agent_interval, other.agent_interval),
            (&mut self.port, other.port.or(Some(0))),
        ];
        pairs.map(|(own, other)| other.is_none_or(|other| *own.get_or_insert(other) == other)) == [true; 5]
    }
}

/// Health check settings of the shards. `path`, `host` and `expect` hold YAML values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checks {
    pub(crate) timing: Timing,
    pub(crate) timeout: Option<u64>,
    /// Whether `option httpchk` is set.
    pub(crate) http: bool,
    pub(crate) path: Option<String>,
    pub(crate) host: Option<String>,
    /// The value of `host` without YAML's quoting.
    pub(crate) plain_host: Option<String>,
    pub(crate) expect: Option<String>,
}

/// The configuration collected so far. Scalar settings are stored in `fields`, by section and name.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    pub(crate) listen: Vec<SocketAddr>,
    /// Whether clients reach HAProxy only through a TCP frontend that could not be translated.
    pub(crate) lacks_frontend: bool,
    /// Whether a TCP frontend passes the web site's TLS through, so that the input names no certificate for it.
    pub(crate) lacks_certificate: bool,
    /// The number of a further Roompin instance (`--instance`), which is added to its ports, or 0 for the first.
    pub(crate) instance: u16,
    /// Whether the result does not start, because it lacks a rule that may restrict access.
    pub(crate) is_closed: bool,
    pub(crate) has_room_key: bool,
    /// Value of `jitsi.domain`, without which the meeting check and the rejoin are off.
    pub(crate) domain: Option<String>,
    pub(crate) tls: Tls,
    /// Value of `rooms.prefer.release`.
    pub(crate) live_release: Option<String>,
    /// Entries of `rooms.prefer.tenants`.
    pub(crate) tenants: Vec<(String, String)>,
    /// Addresses for `front.accept_proxy`.
    pub(crate) accept_proxy: Vec<SocketAddr>,
    /// Patterns for `rooms.banned`.
    banned: Vec<String>,
    /// The elements of `banned`, for constant-time lookup.
    banned_set: HashSet<String>,
    /// Scalar settings such as `front.keepalive`, with their values as text.
    pub(crate) fields: BTreeMap<(&'static str, &'static str), String>,
    pub(crate) threads: Option<u32>,
    pub(crate) shards: Vec<Shard>,
    pub(crate) srv: Vec<Srv>,
    /// The fields `tls` and `send_proxy` of the first server, which apply to all shards.
    pub(crate) connection: Option<Vec<String>>,
    pub(crate) routes: Vec<Route>,
    pub(crate) nameservers: Vec<SocketAddr>,
    pub(crate) hold: Option<u64>,
    pub(crate) checks: Checks,
    pub(crate) admin: Option<SocketAddr>,
    /// Name and address of each HAProxy peer.
    pub(crate) peers: Vec<(String, String)>,
    /// Name and address of each other Roompin replica in HAProxy's `peers` section.
    pub(crate) replicas: Vec<(String, String)>,
    /// Whether this replica's address in HAProxy's `peers` section shows that it runs on the same machine as HAProxy.
    pub(crate) shares_machine: bool,
    /// Value of `haproxy.listen`, if HAProxy's `peers` section lists this replica.
    pub(crate) peer_listen: Option<SocketAddr>,
    /// Name of the stick table that stores rooms. `tenant` is set if the table's keys include the tenant.
    pub(crate) table: Option<String>,
    pub(crate) tenant: bool,
    /// Whether the stick table has `srvkey addr`.
    pub(crate) servers_by_address: bool,
}

impl Draft {
    pub(crate) fn set(&mut self, section: &'static str, field: &'static str, value: impl Display) {
        self.fields.insert((section, field), value.to_string());
    }

    /// Adds rooms to `rooms.banned`, skipping duplicates.
    pub(crate) fn ban(&mut self, rooms: Vec<String>) {
        for room in rooms {
            if self.banned_set.insert(room.clone()) {
                self.banned.push(room);
            }
        }
    }

    /// Removes TLS, routes and the other settings for direct client connections, which a second instance does not need.
    pub(crate) fn remove_edge(&mut self) {
        self.tls = Tls::default();
        self.accept_proxy = Vec::new();
        self.routes = Vec::new();
        self.lacks_frontend = false;

        for field in ["freebind", "deny", "deny_file", "trusted_proxies"] {
            self.fields.remove(&("front", field));
        }
    }

    /// Renders the configuration file.
    pub(crate) fn yaml(&self, file: &str, join: Option<&str>) -> String {
        let mut out = String::new();
        let _ = self.write(&mut out, file, join);
        out
    }

    fn write(&self, out: &mut String, file: &str, join: Option<&str>) -> fmt::Result {
        let file = printable(file).replace(['\u{2028}', '\u{2029}'], "?");
        writeln!(
            out,
            "# Generated from {file} by `roompin-proxy import`. docs/reference/configuration.md explains each field."
        )?;

        if self.is_closed {
            writeln!(out, "{PENDING}unconverted_access_rules: true {CLOSED_MARK}")?;
        }

        if !self.listen.is_empty() {
            writeln!(out, "listen:")?;
            for address in &self.listen {
                writeln!(out, "  - {}", quoted(address))?;
            }
        }

        self.tls.write(out)?;
        if let Some(threads) = self.threads {
            writeln!(out, "threads: {threads}")?;
        }

        self.section(out, "front")?;
        self.routes(out)?;

        for section in ["rooms", "tunnels", "upstream"] {
            self.section(out, section)?;
        }
        self.shards(out)?;
        self.probes(out)?;
        self.jitsi(out)?;

        if let Some(admin) = self.admin {
            writeln!(out, "admin:\n  address: {}", quoted(&admin))?;
        }
        self.section(out, "shutdown")?;
        self.section(out, "log")?;

        self.cluster(out)?;
        self.haproxy(out, join)
    }

    fn routes(&self, out: &mut String) -> fmt::Result {
        if !self.routes.is_empty() {
            writeln!(out, "routes:")?;
        }
        self.routes.iter().flat_map(Route::entries).try_for_each(|entry| writeln!(out, "  - {{ {entry} }}"))
    }

    /// Writes the settings with which a meeting survives the loss of its shard. `shard_module` is only a comment,
    /// because its key file must exist first.
    fn jitsi(&self, out: &mut String) -> fmt::Result {
        if let Some(domain) = &self.domain {
            writeln!(out, "jitsi:\n  domain: {}", quoted(domain))?;
        } else {
            writeln!(out, "# The meeting check and the silent rejoin are off: set jitsi.domain.")?;
        }

        writeln!(out, "# Keeps a meeting's password, lobby and moderators if it moves. Set up the shards first.")?;
        writeln!(out, "#shard_module: {{ key_file: {MODULE_KEY_FILE} }}")
    }

    fn section(&self, out: &mut String, name: &str) -> fmt::Result {
        let fields = self.fields.iter().filter(|((section, _), _)| *section == name);
        let mut fields: Vec<_> = fields.map(|((_, field), value)| (*field, value.clone())).collect();

        if name == "rooms"
            && let Some(prefer) = self.prefer()
        {
            fields.push(("prefer", prefer));
        }
        if name == "front" && !self.accept_proxy.is_empty() {
            fields.push(("accept_proxy", quoted_list(&self.accept_proxy)));
        }
        if name == "rooms" && !self.banned.is_empty() {
            fields.push(("banned", quoted_list(&self.banned)));
        }

        let has_key = name == "rooms" && self.has_room_key;
        if has_key || !fields.is_empty() {
            writeln!(out, "{name}:")?;
        }
        if has_key {
            writeln!(out, "{PENDING}  key_file: {}", Key::Room.file_name())?;
        }
        fields.into_iter().try_for_each(|(field, value)| writeln!(out, "  {field}: {value}"))
    }

    /// Renders the value of `rooms.prefer`.
    fn prefer(&self) -> Option<String> {
        let release = self.live_release.iter().map(|release| format!("release: {}", quoted(release)));
        let tenants = self.tenants.iter().map(|(tenant, release)| format!("{}: {}", quoted(tenant), quoted(release)));
        let tenants = tenants.collect::<Vec<_>>().join(", ");
        let tenants = (!tenants.is_empty()).then(|| format!("tenants: {{ {tenants} }}"));
        let parts: Vec<_> = release.chain(tenants).collect();
        (!parts.is_empty()).then(|| format!("{{ {} }}", parts.join(", ")))
    }

    fn probes(&self, out: &mut String) -> fmt::Result {
        let Checks {
            timing: Timing { interval, rise, fall, agent_interval, port },
            timeout,
            http,
            path,
            host,
            expect,
            ..
        } = &self.checks;
        let agents = self.shards.iter().any(|shard| shard.agent_port.is_some())
            || self.srv.iter().any(|source| source.agent_port.is_some());

        let mut timing = String::new();
        let mut add = |name: &str, value: Option<String>| {
            if let Some(value) = value {
                let _ = writeln!(timing, "    {name}: {value}");
            }
        };
        add("interval", interval.map(format_duration));
        add("timeout", timeout.map(format_duration));
        add("rise", rise.map(|rise| rise.to_string()));
        add("fall", fall.map(|fall| fall.to_string()));

        let agent = if agents { *agent_interval } else { None };
        let port = port.filter(|port| *port != 0).map(|port| format!("    port: {port}\n")).unwrap_or_default();

        // A request for / would miss a failed Prosody, so it becomes the default check.
        let path = path.as_ref().filter(|path| path.trim_matches('"') != "/");
        let fields = [("path", path), ("host", host.as_ref()), ("expect", expect.as_ref())];
        let fields = fields.into_iter().filter(|_| *http);
        let fields = fields.filter_map(|(name, value)| Some(format!("    {name}: {}\n", value?)));

        let check: String = fields.chain([port, timing]).collect();
        if check.is_empty() && agent.is_none() {
            return Ok(());
        }

        writeln!(out, "probes:")?;
        if !check.is_empty() {
            write!(out, "  {}:\n{check}", if *http { "http" } else { "tcp" })?;
        }

        if let Some(interval) = agent {
            // Match HAProxy, in which the agent interval is also the check's timeout, and a single response changes the
            // server's state.
            writeln!(out, "  agent:\n    interval: {}\n    rise: 1\n    fall: 1", format_duration(interval))?;
        }
        Ok(())
    }

    /// Returns the names and addresses of the replicas. If the `peers` section lists no other Roompin replicas, one
    /// replica is assumed to replace each HAProxy.
    fn members(&self) -> &[(String, String)] {
        match (&self.replicas[..], &self.peers[..]) {
            ([], [_]) => &[],
            ([], peers) => peers,
            (replicas, _) => replicas,
        }
    }

    /// Returns the keys that the result names.
    pub(crate) fn keys(&self) -> Vec<Key> {
        let keys = [(Key::Room, self.has_room_key), (Key::Mesh, !self.members().is_empty())];
        keys.into_iter().filter_map(|(key, is_named)| is_named.then_some(key)).collect()
    }

    fn cluster(&self, out: &mut String) -> fmt::Result {
        if self.members().is_empty() {
            return Ok(());
        }

        let port = CLUSTER_LISTEN.port().saturating_add(self.instance);
        writeln!(out, "# Replicas that share pins, replacing HAProxy's peers. All need the same keys.")?;
        writeln!(out, "{PENDING}cluster:\n{PENDING}  listen: \":{port}\"")?;
        writeln!(out, "{PENDING}  key_file: {}\n{PENDING}  peers:", Key::Mesh.file_name())?;

        let mut listed = HashSet::new();
        for (name, address) in self.members() {
            // HAProxy's own entry can lack an address, and its name is then the host's.
            let host = address.rsplit_once(':').map(|(host, _)| host).filter(|host| !["", "*"].contains(host));
            let peer = format!("{}:{port}", host.unwrap_or(name));
            if listed.insert(peer.clone()) {
                writeln!(out, "{PENDING}    - {} # host of {}", quoted(&peer), quoted(name))?;
            }
        }
        Ok(())
    }

    fn haproxy(&self, out: &mut String, join: Option<&str>) -> fmt::Result {
        if self.peers.is_empty() {
            return Ok(());
        }

        let Some(table) = self.table.as_ref() else { return Ok(()) };
        let comment_prefix = if join.is_some() { "" } else { "#" };
        writeln!(out, "# Joins the running HAProxy, so that no room moves: docs/migrate-haproxy.md.")?;

        let mut line = |text: String| writeln!(out, "{comment_prefix}{text}");
        line("haproxy:".into())?;
        line(format!("  listen: {}", quoted(&self.peer_listen.unwrap_or(HAPROXY_LISTEN))))?;
        line(format!("  name: {}", quoted(&join.unwrap_or(DEFAULT_PEER_NAME))))?;
        line(format!("  table: {}", quoted(table)))?;
        line(format!("  key: {}", if self.tenant { "tenant/room" } else { "room" }))?;
        if self.servers_by_address {
            line("  server_key: addr".into())?;
        }

        line("  peers:".into())?;
        for (name, address) in &self.peers {
            let address = if address.is_empty() { String::new() } else { format!(", address: {}", quoted(address)) };
            line(format!("    - {{ name: {}{address} }}", quoted(name)))?;
        }

        let listed: Vec<_> = self.shards.iter().filter(|shard| !shard.aliases.is_empty()).collect();
        if !listed.is_empty() {
            line("  servers:".into())?;
        }
        for shard in listed {
            for server in &shard.aliases {
                line(format!("    - {{ server: {}, shard: {} }}", quoted(server), quoted(&shard.name)))?;
            }
        }
        Ok(())
    }
}

/// Turns a validated text into the result, by putting its pending lines in force.
pub(crate) fn complete(yaml: &str) -> String {
    yaml.replace(&format!("\n{PENDING}"), "\n")
}

/// Name of this replica among HAProxy's peers if `--join` is not given.
pub(crate) const DEFAULT_PEER_NAME: &str = "roompin-1";
