//! Reader for the `media` section.

use std::time::Duration;

use router_core::media::{Bounds, BridgeName, Bridges};

use super::{
    shards::{
        MAX_DNS, MAX_KUBERNETES, MAX_STATIC, dns_lookup,
        kubernetes::{label_key, namespace, selector},
    },
    systemd::{systemd_default, systemd_dir},
};
use crate::{
    BridgeSource, Config, DnsRecord, DnsSource, MachinesSource, Media, Peer, defaults, loops_back_to,
    report::clip,
    section::{Field, Section},
    units::{DAY, HOUR, MILLISECOND},
};

/// Maximum number of machines processes.
const MAX_MACHINES: usize = 64;
/// Maximum number of groups that one source selects.
const MAX_GROUPS: usize = 1024;

pub(super) fn read(mut s: Section<'_>, config: &Config) -> Media {
    let listen = s.read("listen", defaults::MEDIA_LISTEN, Field::bind_address);
    if listen.port() == 0 {
        s.error("listen", "requires a port other than 0, because bridges advertise it to their clients");
    }

    let mut bridges = s.section("bridges");
    let listed = bridges.sections("static", MAX_STATIC);
    let watched = bridges.sections("kubernetes", MAX_KUBERNETES);
    let dns = bridges.sections("dns", MAX_DNS);
    let machines = bridges.sections("machines", MAX_MACHINES);
    let has_no_source = [&listed, &watched, &dns, &machines].iter().all(|sources| sources.is_empty());
    if has_no_source && bridges.all_valid(&["static", "kubernetes", "dns", "machines"]) {
        s.error("bridges", "no source of bridges: set static, kubernetes, dns or machines");
    }

    let mut fixed = Bridges::new();
    for mut item in listed {
        let name = item.require("name", |field| {
            let text = field.text()?;
            let name = BridgeName::try_from(text.to_owned()).map_err(|why| format!("{why}, not \"{}\"", clip(text)))?;
            match fixed.get_key_value(&name).map(|(other, _)| other.as_str()) {
                None => Ok(name),
                Some(other) if other == text => Err(format!("\"{text}\" is listed more than once")),
                Some(other) => Err(format!("has the same ufrag prefix as \"{other}\", {}", name.ufrag_prefix())),
            }
        });
        let address = item.require("address", |field| match field.peer_address()? {
            address if loops_back_to(address, listen) => {
                Err(format!("{address} is this router itself, which listens on {listen}"))
            }
            address => Ok(address),
        });
        fixed.extend(name.zip(address));
    }

    let systemd = systemd_dir("STATE_DIRECTORY");
    // Under systemd, the default is not to drain. systemd starts the next process only after this one has exited, so
    // draining would not help any client.
    let default_drain = if systemd.is_some() { Duration::ZERO } else { defaults::MEDIA_DRAIN };
    let drain = s.duration("drain", default_drain, Duration::ZERO, 30 * DAY);

    let state = if s.field("state").is_some() {
        s.output("state")
    } else {
        // An in-place upgrade passes flows to the new process through the state file. Outside systemd, that file
        // therefore defaults to a path beside the upgrade socket.
        let beside_socket = config.upgrade.as_ref().map(|upgrade| upgrade.socket.with_added_extension("flows"));
        match beside_socket {
            Some(path) if systemd.is_none() => Some(path),
            _ => systemd_default(&s, "media.state", "STATE_DIRECTORY").map(|directory| directory.join("flows")),
        }
    };
    if config.snapshot.as_ref().is_some_and(|snapshot| Some(&snapshot.path) == state.as_ref()) {
        s.error("state", "must not be the same file as snapshot.path");
    }

    let bounds = Bounds {
        flows: s.number("max_flows", defaults::MAX_FLOWS, 1, Bounds::MOST_FLOWS),
        asking_per_source: s.number("source_asking", defaults::SOURCE_ASKING, 1, Bounds::MOST_FLOWS),
    };
    let kubernetes = watched.into_iter().map(source).collect();
    let dns = dns.into_iter().filter_map(dns_source).collect();
    let machines = machines.into_iter().filter_map(machines_source).collect();
    Media { listen, fixed, kubernetes, dns, machines, state, bounds, drain }
}

fn dns_source(mut s: Section<'_>) -> Option<DnsSource> {
    let service = s.require("srv", |field| {
        let text = field.text()?;
        field
            .dns_name()
            .map_err(|_| format!("must be a DNS name such as _jvb._udp.example.org, not \"{}\"", clip(text)))
    });
    dns_lookup(&mut s, service.map(|service| DnsRecord::Srv { service }), defaults::BRIDGE_HOLD_DOWN)
}

fn machines_source(mut s: Section<'_>) -> Option<MachinesSource> {
    let address = s.require("address", |field| {
        let text = field.text()?;
        match field.host_address() {
            Ok(Peer::Address(address)) => Ok(address.to_string()),
            Ok(Peer::Name { host, port }) => Ok(format!("{host}:{port}")),
            Err(_) => Err(format!("must be a host and a port, such as 10.0.0.5:9091, not \"{}\"", clip(text))),
        }
    });

    let groups = s.values("groups", MAX_GROUPS, |field| field.text().map(str::to_owned));
    let port = s.number("port", defaults::MEDIA_PORT, 1, u16::MAX);
    let interval = s.duration("interval", defaults::MACHINES_POLL_INTERVAL, 100 * MILLISECOND, HOUR);
    let hold_down = s.duration("hold_down", defaults::BRIDGE_HOLD_DOWN, Duration::ZERO, DAY);
    Some(MachinesSource { address: address?, groups, port, interval, hold_down })
}

fn source(mut s: Section<'_>) -> BridgeSource {
    let name_label = s.read("name_label", defaults::MEDIA_LABEL.to_owned(), label_key);
    BridgeSource {
        namespace: s.optional("namespace", namespace),
        selector: s.read("selector", name_label.clone(), selector),
        kubeconfig: s.optional("kubeconfig", Field::file),
        name_label,
    }
}
