//! Keeps the ports that Roompin chooses itself apart from those that the input uses on the same machine.

use std::{
    collections::HashSet,
    net::{IpAddr, SocketAddr},
};

use proxy_config::defaults;

use super::{address, input::Input};
use crate::{draft::Draft, limits::MAX_RANGE_PORTS, report::Report, sections::Line};

fn bound(line: &Line) -> impl Iterator<Item = (IpAddr, std::ops::RangeInclusive<u16>)> {
    line.word(1).split(',').filter_map(address::port_range)
}

pub(super) fn is_port_443(line: &Line) -> bool {
    line.word(0) == "bind" && line.word(1).split(',').any(|address| address.ends_with(":443"))
}

/// The ports of all listeners except those for statistics, and of the local servers, agents and peers.
pub(super) fn in_use(input: &Input<'_>) -> HashSet<u16> {
    let own: HashSet<IpAddr> = input.binds.iter().flat_map(|(_, line)| bound(line)).map(|(ip, _)| ip).collect();
    let is_local = |ip: IpAddr| ip.is_loopback() || ip.is_unspecified() || own.contains(&ip);

    let mut ports = HashSet::new();
    for at in (0..input.blocks.len()).filter(|at| input.statistics.binary_search(at).is_err()) {
        for line in input.lines(at) {
            let server = match line.word(0) {
                "bind" => {
                    ports.extend(bound(line).flat_map(|(_, range)| range.take(MAX_RANGE_PORTS)));
                    continue;
                }
                "server" | "peer" => address::socket(line.word(2)),
                "server-template" => address::socket(line.word(3)),
                _ => None,
            };

            if let Some(server) = server.filter(|server| is_local(server.ip().to_canonical())) {
                let options = [line].into_iter().chain(input.effective(at, "default-server"));
                let checks = options.flat_map(|line| [line.after("port"), line.after("agent-port")]);
                ports.extend(checks.filter_map(|port| port?.parse::<u16>().ok()).chain([server.port()]));
            }
        }
    }

    ports
}

pub(super) fn first_free(default: SocketAddr, taken: &HashSet<u16>) -> SocketAddr {
    let port = (default.port()..=u16::MAX).find(|port| !taken.contains(port));
    port.map_or(default, |port| SocketAddr::new(default.ip(), port))
}

/// Chooses a free listen address for the generated configuration when the input provides no listener.
pub(super) fn choose_listen_address(input: &Input<'_>, draft: &mut Draft) -> SocketAddr {
    let mut taken = in_use(input);
    taken.extend(draft.admin.map(|admin| admin.port()));

    let address = first_free(defaults::LISTEN, &taken);
    draft.listen.extend((address != defaults::LISTEN).then_some(address));
    address
}

/// The ports of HAProxy's statistics frontends and of its runtime API.
fn statistics_ports(input: &Input<'_>) -> Vec<u16> {
    let binds = input.binds.iter().filter(|(at, _)| input.statistics.binary_search(at).is_ok());
    let frontends = binds.flat_map(|(_, line)| bound(line)).flat_map(|(_, range)| range.take(MAX_RANGE_PORTS));

    let sockets = input.lines_of("global").filter(|line| line.word(0) == "stats" && line.word(1) == "socket");
    let sockets = sockets.filter_map(|line| address::socket(line.word(2)));

    frontends.chain(sockets.map(|address| address.port())).collect()
}

/// Moves the admin port to a free port if anything else uses it. HAProxy's statistics ports count as used if Roompin
/// and HAProxy run on the same machine during the migration.
pub(super) fn choose_admin_address(input: &Input<'_>, draft: &mut Draft, report: &mut Report) {
    let mut taken = in_use(input);
    taken.extend(draft.listen.iter().map(SocketAddr::port));
    if draft.shares_machine {
        taken.extend(statistics_ports(input));
    }

    if taken.contains(&draft.admin.unwrap_or(defaults::ADMIN_ADDRESS).port()) {
        let free = *draft.admin.insert(first_free(defaults::ADMIN_ADDRESS, &taken));
        for (_, line) in input.binds.iter().filter(|(at, _)| input.statistics.binary_search(at).is_ok()) {
            report.decide(line, format!("something else uses this port, so admin.address is {free}"));
        }
    }
}
