//! A second network between namespaces, with configurable packet loss and delay.
//!
//! It uses the kernel's netem if available. Otherwise a user-space relay reads each frame from the sender's device,
//! drops or delays it, and writes it to the receiver's device. As with netem, and unlike on most real networks, jitter
//! reorders packets.

mod frame;
mod relay;

use std::{
    fmt, io,
    net::{IpAddr, Ipv4Addr},
    time::Duration,
};

use super::{Netns, run};
use frame::Mac;
use relay::Relay;

/// Name of the device that connects a namespace to this network.
pub(crate) const DEVICE: &str = "air0";
/// Name of the bridge in the hub namespace, used only with the kernel's netem.
const BRIDGE: &str = "air";

/// Loss and delay applied to the outgoing packets of a namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Impairment {
    /// Fraction of packets that are dropped, from 0 to 1.
    pub loss: f64,
    /// Average delay.
    pub delay: Duration,
    /// Maximum deviation from `delay`, in either direction.
    pub jitter: Duration,
}

impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}% loss, {:?} ±{:?} delay", self.loss * 100.0, self.delay, self.jitter)
    }
}

/// Packet counters of the user-space relay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Packets received from senders.
    pub sent: u64,
    /// Packets dropped.
    pub lost: u64,
    /// Packets that exceeded the MTU, which indicates a bug in the test setup.
    pub too_long: u64,
}

/// A network that drops and delays packets. It exists until it is dropped or its namespaces are destroyed.
#[derive(Debug)]
pub struct Netem {
    nets: Vec<Netns>,
    relay: Option<Relay>,
}

impl Netem {
    /// Connects namespaces (called stations) through `hub`, and gives each an additional address. If `kernel` is true,
    /// the kernel's netem is used where available.
    pub fn open(hub: &Netns, stations: &[(Netns, Ipv4Addr)], kernel: bool) -> io::Result<Self> {
        let mut ends = Vec::new();
        for (n, (net, ip)) in stations.iter().enumerate() {
            let (end, mac) = (format!("air-{n}"), frame::station(n));
            net.plug(hub, &end, &mac, *ip)?;
            ends.push((end, mac));
        }
        let nets: Vec<_> = stations.iter().map(|(net, _)| net.clone()).collect();
        let netem = kernel && nets.iter().all(|net| net.delay_works(DEVICE));
        let relay = if netem {
            hub.enter(|| {
                run("ip", &["link", "add", BRIDGE, "type", "bridge"])?;
                run("ip", &["link", "set", BRIDGE, "up"])?;
                ends.iter().try_for_each(|(end, _)| run("ip", &["link", "set", end, "master", BRIDGE]))
            })??;
            None
        } else {
            Some(hub.enter(|| Relay::start(&ends))??)
        };
        Ok(Self { nets, relay })
    }

    /// Returns a description of the implementation in use, for test output.
    pub fn name(&self) -> &'static str {
        if self.relay.is_some() { "a user-space packet relay" } else { "netem in the kernel" }
    }

    /// Sets the impairment for the outgoing packets of the namespace with index `station`.
    pub fn set(&self, station: usize, impairment: Impairment) -> io::Result<()> {
        if let Some(relay) = &self.relay {
            relay.set(station, impairment);
            return Ok(());
        }
        let Impairment { loss, delay, jitter } = impairment;
        let micros = |time: Duration| format!("{}us", time.as_micros());
        let (loss, delay, jitter) = (format!("{}%", loss * 100.0), micros(delay), micros(jitter));
        self.nets[station].enter(|| {
            let netem = ["qdisc", "replace", "dev", DEVICE, "root", "netem", "loss", &loss, "delay", &delay, &jitter];
            run("tc", &netem)
        })?
    }

    /// Starts or stops dropping packets from a station to an address on this network.
    pub fn silence(&self, from: usize, to: Ipv4Addr, silent: bool) -> io::Result<()> {
        self.nets[from].silence(DEVICE, IpAddr::V4(to), silent)
    }

    /// Returns the relay's packet counters, or `None` if the kernel's netem is used.
    pub fn counts(&self) -> Option<Counts> {
        self.relay.as_ref().map(Relay::counts)
    }
}

impl Netns {
    /// Connects this namespace to `hub` through a new [`DEVICE`]. Segmentation offload is limited to one segment, so
    /// that the relay sees individual packets.
    fn plug(&self, hub: &Self, end: &str, mac: &Mac, ip: Ipv4Addr) -> io::Result<()> {
        let (path, mac) = (self.path(), mac.to_string());
        hub.enter(|| {
            run("ip", &["link", "add", end, "type", "veth", "peer", "name", DEVICE, "netns", &path])?;
            run("ip", &["link", "set", end, "up"])
        })??;
        self.enter(|| {
            run("ip", &["link", "set", DEVICE, "address", &mac, "gso_max_segs", "1"])?;
            run("ip", &["addr", "add", &format!("{ip}/24"), "dev", DEVICE])?;
            run("ip", &["link", "set", DEVICE, "up"])
        })?
    }
}
