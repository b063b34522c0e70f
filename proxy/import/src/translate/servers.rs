//! Translates servers into shards, or into the targets of routes.

use std::{
    collections::{BTreeSet, HashMap},
    net::SocketAddr,
};

use proxy_config::loops_back_to;
use router_core::shard::ShardName;

use super::{
    address,
    bind::{Forwarded, Listener},
    input::Input,
    names::{is_protocol_name, to_shard_name},
    releases::Releases,
    roles::{Role, Roles, instance_address},
    server_options::Options,
};
use crate::{
    draft::{Draft, Shard, ShardAddress, Srv, quoted, quoted_list},
    limits::MAX_LOOKUPS,
    report::Report,
    tokens::Tokens,
    verdict::{LineVerdict, carried, not_carried},
};

/// The route actions, as YAML fields, that forward requests to each backend. A backend without servers has none.
pub(super) type Targets = HashMap<usize, String>;

/// Translates the servers of all backends.
pub(super) fn read(
    input: &Input<'_>,
    roles: &Roles,
    releases: &Releases,
    listeners: &[Listener],
    forwarded: &Forwarded,
    draft: &mut Draft,
    report: &mut Report,
) -> Targets {
    let mut targets = Targets::new();
    let mut shards = Shards::default();
    // The `default-server` options of each `defaults` section.
    let mut inherited: HashMap<usize, Options<'_>> = HashMap::new();

    for at in input.proxies() {
        let block = &input.blocks[at];
        let mut defaults = input.parent(at).and_then(|parent| inherited.get(&parent).cloned()).unwrap_or_default();
        let reaching = listeners.iter().enumerate().filter(|(index, _)| forwarded.contains(&(*index, at)));
        let backend = Backend {
            input,
            listeners,
            reaching: reaching.map(|(_, listener)| listener).collect(),
            release: releases.of_block(block),
        };

        let role = roles.of_backend(at);
        let mut service = Service::default();
        for line in &block.lines {
            report.offer(line, |tokens| match (line.word(0), role) {
                ("default-server", _) => {
                    defaults.read(tokens);
                    Some(carried("the options of the servers that follow"))
                }
                ("server" | "server-template", Role::Shards | Role::Service) => {
                    let server = backend.server(tokens, defaults.clone());
                    Some(match server {
                        Ok(server) if role == Role::Shards => shards.add(server, &backend, tokens, draft),
                        Ok(server) => service.add(&server, input, tokens),
                        Err(reason) => not_carried(reason),
                    })
                }
                ("option", Role::Service) if tokens.accept(&["redispatch"]) => {
                    Some(tokens.not_needed("a route tries its next server if a connection fails"))
                }
                _ => None,
            });
        }

        match role {
            Role::Instance(offset) => _ = targets.insert(at, format!("to: {}", quoted(&instance_address(offset)))),
            _ => targets.extend(service.action().map(|action| (at, action))),
        }
        if block.kind == "defaults" {
            inherited.insert(at, defaults);
        }
    }

    // If any server has a weight, all need an explicit one: HAProxy's default is 1, but Roompin's is 100.
    if draft.shards.iter().any(|shard| shard.weight.is_some()) {
        draft.shards.iter_mut().for_each(|shard| _ = shard.weight.get_or_insert(1));
    }

    targets
}

/// A `server` or `server-template` line.
struct Server<'a> {
    /// The name, or the prefix of a template's names.
    name: &'a str,
    address: ShardAddress,
    /// The number of servers, for a template.
    slots: Option<usize>,
    options: Options<'a>,
}

struct Backend<'a, 'i> {
    input: &'i Input<'a>,
    listeners: &'i [Listener],
    /// The listeners whose requests can reach the backend.
    reaching: Vec<&'i Listener>,
    release: Option<String>,
}

impl Backend<'_, '_> {
    fn server<'a>(&self, tokens: &mut Tokens<'a>, mut options: Options<'a>) -> Result<Server<'a>, String> {
        let name = tokens.word();
        let slots = (tokens.line.word(0) == "server-template").then(|| slots(tokens.word()));
        let slots = slots.map(|slots| slots.ok_or("invalid number of servers")).transpose()?;
        let text = tokens.word();
        options.read(tokens);

        let address = address::server(text).or_else(|| {
            let port = self.default_port(options.uses_tls(), text.starts_with('_'), tokens);
            address::server(&format!("{}:{port}", text.trim_end_matches(':')))
        });
        match address.ok_or("its address is neither an IP address nor a DNS name")? {
            ShardAddress::Fixed(address) if self.is_own(address) => {
                Err(format!("{address} is HAProxy itself, so requests would loop"))
            }
            ShardAddress::Host { host, port } if host == "localhost" && self.is_own(address::loopback(port)) => {
                Err(format!("localhost:{port} is HAProxy itself, so requests would loop"))
            }
            address => Ok(Server { name, address, slots, options }),
        }
    }

    /// Returns the port of a server that specifies none. HAProxy uses the port that the client connected to.
    fn default_port(&self, tls: bool, is_srv: bool, tokens: &mut Tokens<'_>) -> u16 {
        let ports: BTreeSet<u16> = self.reaching.iter().map(|listener| listener.address.port()).collect();
        let imported = self.reaching.iter().filter(|_| !self.input.frontends.is_empty());
        let same_protocol = imported.clone().find(|listener| listener.tls == tls);
        let port = same_protocol.or(imported.clone().next()).map(|listener| listener.address.port());
        let port = port.unwrap_or(if tls { 443 } else { 80 });

        if !is_srv && ports != BTreeSet::from([port]) {
            tokens.decide(format!("HAProxy connects to the port that the client used, and Roompin always to {port}"));
        }
        port
    }

    fn is_own(&self, address: SocketAddr) -> bool {
        !self.input.frontends.is_empty() && self.listeners.iter().any(|own| loops_back_to(address, own.address))
    }
}

/// Parses the number or range of a `server-template`.
fn slots(text: &str) -> Option<usize> {
    let (first, last) = text.split_once('-').unwrap_or(("1", text));
    last.parse::<usize>().ok()?.checked_add(1)?.checked_sub(first.parse().ok()?)
}

/// The servers of a backend that is the target of a route.
#[derive(Default)]
struct Service {
    addresses: Vec<String>,
    backups: Vec<String>,
    connection: Option<Vec<String>>,
}

impl Service {
    fn add(&mut self, server: &Server<'_>, input: &Input<'_>, tokens: &mut Tokens<'_>) -> LineVerdict {
        if server.options.disabled || (server.options.weight == Some(0)) {
            return LineVerdict::NotNeeded("this server receives no requests".into());
        }

        let address = match &server.address {
            ShardAddress::Host { host, .. } if host.starts_with('_') => {
                return not_carried("routes do not support SRV records: list the servers in the route's field to");
            }
            ShardAddress::Host { host, port } => format!("{host}:{port}"),
            ShardAddress::Fixed(address) => address.to_string(),
        };
        let all: Vec<_> = self.addresses.iter().chain(&self.backups).chain([&address]).collect();
        if let Err(reason) = input.context.check_route(&format!("path: /a, to: {}", quoted_list(&all))) {
            return not_carried(reason);
        }

        let connection = server.options.connection(input, tokens);
        if *self.connection.get_or_insert_with(|| connection.clone()) != connection {
            tokens.decide("a route uses the TLS and PROXY settings of its first server for all");
        }
        if server.options.max_connections.is_some() || server.options.agent_port().is_some() {
            tokens.decide("maxconn and agent-check apply only to shards");
        }
        let is_balanced = !server.options.backup && (!self.addresses.is_empty() || server.slots.is_some());
        if is_balanced {
            tokens.decide("a route does not balance: it sends all requests to its first reachable server");
        }

        if server.options.backup { &mut self.backups } else { &mut self.addresses }.push(address);
        carried("routes[].to")
    }

    fn action(mut self) -> Option<String> {
        self.addresses.append(&mut self.backups);
        let to = format!("to: {}", quoted_list(&self.addresses));
        Some([to].into_iter().chain(self.connection?).collect::<Vec<_>>().join(", "))
    }
}

/// The servers that have become shards so far.
#[derive(Default)]
struct Shards {
    /// Indices into the draft's shards.
    by_name: HashMap<String, usize>,
    by_address: HashMap<ShardAddress, usize>,
    /// The `maxconn` of the first server.
    max_connections: Option<Option<u64>>,
    lookups: usize,
}

impl Shards {
    fn add(
        &mut self,
        server: Server<'_>,
        backend: &Backend<'_, '_>,
        tokens: &mut Tokens<'_>,
        draft: &mut Draft,
    ) -> LineVerdict {
        let Server { name, address, slots, options } = server;
        let is_dns = matches!(address, ShardAddress::Host { .. }) && slots.is_none();
        let state = state(&options, is_dns, tokens);
        let weight = options.weight;
        let agent_port = options.agent_port();
        let release = backend.release.clone();
        let shard = |name, address, aliases| Shard {
            name,
            address,
            weight,
            state,
            agent_port,
            release: release.clone(),
            aliases,
        };

        let field = match (address, slots) {
            (ShardAddress::Host { host, .. }, _) if host.starts_with('_') => {
                if state.is_some() || weight.is_some() {
                    tokens.decide("weight, backup and disabled are not translated for the shards of an SRV name");
                }
                let is_kubernetes = host.split('.').any(|label| label == "svc");
                draft.srv.push(Srv { service: host, release: release.clone(), agent_port });
                if is_kubernetes {
                    "shards.dns[].srv, if the pods belong to StatefulSets; the SRV target of a Deployment's pod is only \
                     its address, so use shards.kubernetes with pod_label for those"
                } else {
                    "shards.dns[].srv; each shard is named after its SRV target, and there may be any number"
                }
            }
            (ShardAddress::Host { host, port }, Some(slots)) => {
                self.lookups += 1;
                if self.lookups > MAX_LOOKUPS {
                    return not_carried(format!("the import resolves at most {MAX_LOOKUPS} names"));
                }

                let found = (backend.input.context.resolve)(&host);
                if found.is_empty() {
                    return not_carried(format!("{host} cannot be resolved here: list its addresses in shards.static"));
                }

                // HAProxy assigns addresses to slots in no fixed order, so a shard must not be named after a slot.
                for ip in found.into_iter().take(slots) {
                    let name = to_shard_name(&format!("{name}-{ip}"));
                    self.insert(shard(name, ShardAddress::Fixed((ip, port).into()), Vec::new()), tokens, draft);
                }

                tokens.decide(format!(
                    "each address that {host} has now became a shard, and later DNS changes are not followed; to \
                     follow them, publish SRV records and use shards.dns[].srv"
                ));
                "shards.static"
            }
            (address, _) => {
                let is_valid = ShardName::new(name).is_ok() && name.parse::<std::net::IpAddr>().is_err();
                // Aliases are the server's numeric ID, and its HAProxy name if the shard had to be renamed.
                let aliases = (!is_valid).then_some(name).into_iter().chain(options.id);
                let aliases = aliases.filter(|alias| is_protocol_name(alias)).map(str::to_owned).collect();

                let is_fixed = matches!(address, ShardAddress::Fixed(_));
                let name = if is_valid { name.to_owned() } else { to_shard_name(name) };
                if !self.insert(shard(name, address, aliases), tokens, draft) {
                    return not_carried(
                        "a server with another address has the same name: add this one to shards manually, under a \
                         unique name",
                    );
                }
                if is_fixed { "shards.static" } else { "shards.dns, all addresses of the name as one shard" }
            }
        };

        self.apply_shared_options(&options, backend.input, tokens, draft);
        carried(field)
    }

    /// Sets the options that Roompin has once for all shards, and reports this server if its values differ from those
    /// of an earlier server.
    fn apply_shared_options(
        &mut self,
        options: &Options<'_>,
        input: &Input<'_>,
        tokens: &mut Tokens<'_>,
        draft: &mut Draft,
    ) {
        let connection = options.connection(input, tokens);
        if *draft.connection.get_or_insert_with(|| connection.clone()) != connection {
            tokens.decide("shards.tls and shards.send_proxy apply to all shards, and have the first server's values");
        }

        if !draft.checks.timing.merge(&options.timing) {
            tokens.decide("the timing of health checks applies to all shards, and has an earlier server's values");
        }

        if *self.max_connections.get_or_insert(options.max_connections) != options.max_connections {
            tokens
                .decide("maxconn: upstream.shard_connections applies to all shards, and has the first server's value");
        } else if let Some(limit) = options.max_connections {
            draft.set("upstream", "shard_connections", limit);
        }
    }

    /// Adds a shard unless it exists already: release backends list the same servers, possibly under other names.
    /// Returns `false` if another server has the same name. Generating a new name would not work, because the peers
    /// protocol refers to the server by its HAProxy name.
    fn insert(&mut self, shard: Shard, tokens: &mut Tokens<'_>, draft: &mut Draft) -> bool {
        let settings = |shard: &Shard| (shard.state, shard.weight.unwrap_or(1), shard.agent_port);
        if self.by_address.get(&shard.address).is_some_and(|at| settings(&draft.shards[*at]) != settings(&shard)) {
            tokens.decide("the shard has the state, weight and agent port of the first server with this address");
        }

        if let Some(&known) = self.by_name.get(&shard.name) {
            return draft.shards[known].address == shard.address;
        }

        match self.by_address.get(&shard.address) {
            Some(&known) => draft.shards[known].aliases.extend(std::iter::once(shard.name).chain(shard.aliases)),
            None => {
                self.by_name.insert(shard.name.clone(), draft.shards.len());
                self.by_address.insert(shard.address.clone(), draft.shards.len());
                draft.shards.push(shard);
            }
        }
        true
    }
}

/// Returns the shard's initial state, or `None` if it starts as ready. Entries of `shards.dns` have no state.
fn state(options: &Options<'_>, is_dns: bool, tokens: &mut Tokens<'_>) -> Option<&'static str> {
    if options.disabled {
        if is_dns {
            tokens.decide(
                "disabled: shards.dns has no states, so the weight is 0: it gets no new rooms, but is not down",
            );
        }
        return Some("down");
    }

    options.backup.then(|| {
        let (state, remedy) =
            if is_dns { ("has weight 0", "raise its weight") } else { ("is draining", "set it to ready") };
        tokens.decide(format!(
            "backup: Roompin has no backup shards, so this one {state} and only keeps its rooms; {remedy} manually if \
             the other shards fail"
        ));
        "draining"
    })
}
