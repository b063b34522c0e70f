//! Saving and restoring flows across a restart.

use std::{io, net::SocketAddr};

use serde::{Deserialize, Serialize};

use super::{Bridges, Client, Flows, allocator::QuarantinedPorts, flow::Flow};
use crate::time::Timestamp;

/// State that the next process needs to continue forwarding. It includes the bridges, so that calls do not wait for
/// discovery.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Saved {
    bridges: Bridges,
    flows: Vec<(Client, Flow)>,
    resting: QuarantinedPorts,
}

impl<S: Clone> Flows<S> {
    /// Returns a counter that changes whenever there is new state to save.
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.allocator().changes
    }

    /// Returns a snapshot of the current state.
    #[must_use]
    pub fn save(&self) -> Saved {
        let mut flows = Vec::new();
        for entry in &self.clients {
            flows.extend(
                entry.iter().filter(|(flow, _)| flow.bridge_has_sent).map(|(flow, _)| (*entry.key(), flow.clone())),
            );
        }
        Saved { bridges: Bridges::clone(&self.bridges()), flows, resting: self.allocator().quarantined.clone() }
    }

    /// Restores saved state and returns the number of restored flows. Call it before the first packet. A flow is
    /// discarded if it has expired or `connect` cannot bind its port.
    pub fn restore(
        &self,
        saved: Saved,
        now: Timestamp,
        mut connect: impl FnMut(Client, u16, SocketAddr) -> io::Result<S>,
    ) -> usize {
        self.set_bridges(saved.bridges);
        for (bridge, ports) in saved.resting {
            ports.into_iter().for_each(|(port, since)| self.allocator().quarantine(bridge, port, since.min(now)));
        }

        let mut restored = 0;
        for (client, mut flow) in saved.flows {
            flow.resume(now);
            if flow.end(now, false).is_none()
                && let Ok(socket) = connect(client, flow.port, flow.address)
            {
                self.allocator().register(client, flow.port, flow.is_pending());
                self.clients.entry(client).or_default().push((flow, socket));
                restored += 1;
            } else {
                self.allocator().quarantine(flow.address, flow.port, now);
            }
        }

        restored
    }

    /// Makes each existing flow drop the bridge's packets until the flow's client has sent a packet.
    ///
    /// Use this for restored flows when the router is behind a NAT that may have lost its mappings. If the router sent
    /// first, the NAT would treat the packet as a new outbound connection and give it another source port. The client
    /// would then switch to that port, or a firewall would block it.
    pub fn wait_for_clients(&self) {
        for mut entry in self.clients.iter_mut() {
            entry.iter_mut().for_each(|(flow, _)| flow.waits_for_client = true);
        }
    }
}
