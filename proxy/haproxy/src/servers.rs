//! Mapping between HAProxy's servers and shards.

use std::{collections::HashMap, net::SocketAddr, sync::Arc};

use proxy_config::{HaproxyServer, HaproxyServerKey};
use router_core::{shard::ShardName, shard_set::ShardSet};

use super::session::Server;

/// Maximum number of servers to remember from HAProxy's entries. They are remembered so that outgoing updates can
/// include both a server's ID and its name.
const MAX_OBSERVED: usize = 10_000;

/// Server mapping, built from the configuration and from received entries.
#[derive(Debug)]
pub(super) struct Servers {
    listed: HashMap<String, ShardName>,
    /// The server that `haproxy.servers` assigns to each shard. This is the reverse mapping of `listed`.
    configured: HashMap<ShardName, Server>,
    /// Whether servers that are neither configured nor observed are identified by address instead of by name.
    by_address: bool,
    /// Server that HAProxy's entries use for each shard.
    observed: HashMap<ShardName, Server>,
    /// Number of servers in `observed` that are identified by address.
    observed_addresses: usize,
}

impl Servers {
    pub(super) fn new(listed: &[HaproxyServer], key: HaproxyServerKey) -> Self {
        let text = |text: &String| address(text).map_or_else(|| text.clone(), format_address);
        let pair = |server: &HaproxyServer| (text(&server.server), server.shard.clone());
        let listed: HashMap<_, _> = listed.iter().map(pair).collect();

        let mut sorted: Vec<_> = listed.iter().collect();
        sorted.sort();
        let mut configured = HashMap::<_, Server>::new();
        for (text, shard) in sorted {
            let server = configured.entry(shard.clone()).or_default();
            match text.parse() {
                Ok(id) => server.id = Some(id),
                Err(_) => _ = server.text.get_or_insert_with(|| text.as_str().into()),
            }
        }

        let by_address = key == HaproxyServerKey::Address;
        Self { listed, configured, by_address, observed: HashMap::new(), observed_addresses: 0 }
    }

    /// Resolves a server to a shard. Tries, in order: the configured mapping for its name or address, the configured
    /// mapping for its ID, a shard of the same name, the shard at that address, and the only shard on that host.
    pub(super) fn shard(&mut self, server: &Server, shards: &ShardSet) -> Option<ShardName> {
        let text = server.text.as_deref();
        let listed = |key: &str| self.listed.get(key).cloned();
        let named = |text: &str| {
            shards.by_name(text).filter(|shard| !shard.addresses.is_empty()).map(|shard| shard.name.clone())
        };
        let shard = text
            .and_then(listed)
            .or_else(|| server.id.and_then(|id| listed(&id.to_string())))
            .or_else(|| text.and_then(named))
            .or_else(|| shard_at(address(text?)?, shards))?;

        let should_record = self.observed.get(&shard) != Some(server)
            && (self.observed.len() < MAX_OBSERVED || self.observed.contains_key(&shard));
        if should_record {
            let addresses = |server: &Server| usize::from(server.text.as_deref().and_then(address).is_some());
            self.observed_addresses += addresses(server);
            self.observed_addresses -=
                self.observed.insert(shard.clone(), server.clone()).as_ref().map_or(0, addresses);
        }

        Some(shard)
    }

    /// Returns the server that identifies `shard` to HAProxy. Prefers the server observed in HAProxy's entries, then
    /// the configured one. Falls back to the shard's name, or to its address if the table identifies servers by
    /// address.
    pub(super) fn server(&self, shard: &ShardName, shards: &ShardSet) -> Option<Server> {
        if let Some(server) = self.observed.get(shard).or_else(|| self.configured.get(shard)) {
            return Some(server.clone());
        }

        let text: Arc<str> = if self.by_address || self.observed_addresses > 0 {
            format_address(*shards.by_name(shard.as_str())?.addresses.first()?).into()
        } else {
            shard.as_str().into()
        };
        Some(Server { id: None, text: Some(text) })
    }
}

/// Formats an address and port as HAProxy does with `srvkey addr`: IPv6 has no brackets (`fd00::1:443`). HAProxy does
/// not recognise any other format.
fn format_address(address: SocketAddr) -> String {
    format!("{}:{}", address.ip(), address.port())
}

/// Parses the output of [`format_address`], and also the usual IPv6 notation with brackets.
fn address(text: &str) -> Option<SocketAddr> {
    text.parse().ok().or_else(|| {
        let (ip, port) = text.rsplit_once(':')?;
        Some(SocketAddr::new(ip.parse().ok()?, port.parse().ok()?))
    })
}

fn shard_at(address: SocketAddr, shards: &ShardSet) -> Option<ShardName> {
    let find_unique = |same: &dyn Fn(&SocketAddr) -> bool| {
        let mut found = shards.on_host(address.ip()).filter(|shard| shard.addresses.iter().any(same));
        found.next().filter(|_| found.next().is_none()).map(|shard| shard.name.clone())
    };
    find_unique(&|known| *known == address).or_else(|| find_unique(&|known| known.ip() == address.ip()))
}

#[cfg(test)]
mod tests {
    use proxy_routing::fixtures::{self, NOW, name};
    use router_core::{
        registry::{Registry, RegistrySettings},
        shard::ShardSpec,
    };

    use super::*;

    fn shards() -> Arc<ShardSet> {
        let mut registry = Registry::new(RegistrySettings::default());
        let spec = |(name, address): (&str, &str)| ShardSpec {
            addresses: vec![address.parse().unwrap()],
            ..fixtures::shard(name)
        };
        let shards = [
            ("alpha", "10.0.0.1:80"),
            ("beta", "10.0.0.2:80"),
            ("gamma", "10.0.0.3:80"),
            ("delta", "10.0.0.3:81"),
            ("epsilon", "[fd00::5]:443"),
        ];
        registry.handle(fixtures::listed(shards.map(spec).into()), NOW);
        registry.view()
    }

    fn server(id: u32, text: &str) -> Server {
        Server { id: Some(id), text: (!text.is_empty()).then(|| text.into()) }
    }

    fn servers(pairs: &[(&str, &str)]) -> Servers {
        let listed = pairs.iter().map(|(server, shard)| HaproxyServer { server: (*server).into(), shard: name(shard) });
        Servers::new(&listed.collect::<Vec<_>>(), HaproxyServerKey::Name)
    }

    #[test]
    fn server_resolves_by_config_then_name_then_address() {
        let shards = shards();
        let mut servers = servers(&[("shard3", "alpha"), ("12", "beta")]);
        let mut found = |id, text| servers.shard(&server(id, text), &shards).map(|shard| shard.to_string());
        let yes = |name: &str| Some(name.to_owned());
        assert_eq!(found(1, "shard3"), yes("alpha"));
        assert_eq!(found(12, "whatever"), yes("beta"), "matched by server ID");
        assert_eq!(found(12, ""), yes("beta"));
        assert_eq!(found(4, "gamma"), yes("gamma"));
        assert_eq!(found(4, "10.0.0.2:80"), yes("beta"));
        assert_eq!(found(4, "10.0.0.2:443"), yes("beta"), "the only shard of that host");
        assert_eq!(found(4, "10.0.0.3:81"), yes("delta"));
        assert_eq!(found(4, "10.0.0.3:443"), None, "two shards share that host");
        assert_eq!(found(4, ""), None);
        assert_eq!(found(4, "shard4"), None);
    }

    #[test]
    fn shard_maps_to_the_server_that_haproxy_uses() {
        let shards = shards();
        let mut known = servers(&[("shard3", "alpha"), ("12", "alpha")]);
        assert_eq!(known.server(&name("alpha"), &shards), Some(server(12, "shard3")));
        assert_eq!(known.server(&name("beta"), &shards), Some(Server { id: None, text: Some("beta".into()) }));
        known.shard(&server(7, "10.0.0.2:443"), &shards);
        assert_eq!(known.server(&name("beta"), &shards), Some(server(7, "10.0.0.2:443")), "uses the observed server");
        let by_address = Server { id: None, text: Some("10.0.0.3:81".into()) };
        assert_eq!(
            known.server(&name("delta"), &shards),
            Some(by_address.clone()),
            "other servers are then identified by address too"
        );
        let configured = Servers::new(&[], HaproxyServerKey::Address);
        assert_eq!(configured.server(&name("delta"), &shards), Some(by_address), "before any entry was received");
    }

    #[test]
    fn ipv6_is_sent_without_brackets_and_parsed_in_both_forms() {
        let shards = shards();
        let mut known = Servers::new(&[], HaproxyServerKey::Address);
        let epsilon = Server { id: None, text: Some("fd00::5:443".into()) };
        assert_eq!(known.server(&name("epsilon"), &shards), Some(epsilon));
        for text in ["[fd00::5]:443", "fd00::5:80", "fd00::5:443"] {
            assert_eq!(known.shard(&server(5, text), &shards), Some(name("epsilon")), "{text}");
        }
        assert_eq!(known.shard(&server(5, "fd00::5"), &shards), None, "no port");
        // The configuration uses the usual notation with brackets.
        let mut listed = servers(&[("[fd00::9]:443", "alpha")]);
        assert_eq!(listed.shard(&server(9, "fd00::9:443"), &shards), Some(name("alpha")));
        // If a table identifies one server by address, it identifies all of them by address.
        let by_address = Server { id: None, text: Some("10.0.0.3:81".into()) };
        assert_eq!(listed.server(&name("delta"), &shards), Some(by_address));
    }
}
