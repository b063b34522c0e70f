//! Types for the `media` section.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use router_core::media::{Bounds, Bridges};

use crate::DnsSource;

/// The `media` section: the media router.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Media {
    /// UDP address shared by all bridges. Default `[::]:10000`.
    pub listen: SocketAddr,
    /// Statically configured bridges.
    pub fixed: Bridges,
    /// Kubernetes discovery sources for bridges.
    pub kubernetes: Vec<BridgeSource>,
    /// SRV names whose targets are bridges. The fields of `DnsSource` that apply only to shards are unused here.
    pub dns: Vec<DnsSource>,
    /// The `roompin-controller machines` processes to poll for bridges.
    pub machines: Vec<MachinesSource>,
    /// File in which flows are saved across restarts; `None` keeps them in memory only.
    pub state: Option<PathBuf>,
    /// The flow limits `max_flows` and `source_asking`.
    pub bounds: Bounds,
    /// Maximum time to wait after SIGTERM for flows to end. Default 4 h.
    pub drain: Duration,
}

/// Bridge pods to watch in Kubernetes (`media.bridges.kubernetes[]`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BridgeSource {
    /// Namespace of the pods; `None` uses the namespace of this process or of the kubeconfig.
    pub namespace: Option<String>,
    /// Label selector for the pods. Default: all pods that have `name_label`.
    pub selector: String,
    /// Label with the bridge's name. Default `apps.jit.si/media`.
    pub name_label: String,
    /// Kubeconfig for the API server; `None` uses the pod's service account.
    pub kubeconfig: Option<PathBuf>,
}

/// A `roompin-controller machines` process to poll for bridges (`media.bridges.machines[]`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachinesSource {
    /// Host and port of the process's status page.
    pub address: String,
    /// Groups whose bridges are used; if empty, all groups.
    pub groups: Vec<String>,
    /// UDP port on which the bridges receive media. Default 10000.
    pub port: u16,
    /// Interval between requests. Default 2 s.
    pub interval: Duration,
    /// Minimum time for which a bridge is kept after the process stops listing it. Default 5 min.
    pub hold_down: Duration,
}
