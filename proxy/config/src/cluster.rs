//! The `cluster` section.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use crate::{
    defaults,
    files::secret_file,
    hosts::{Advertise, Peer},
    read::cluster::{MAX_PEERS, mesh_key, peers},
    setting::{
        kinds::{bind_address, duration, optional, scalars},
        settings,
    },
    shards::dns_servers,
    units::{MILLISECOND, SECOND},
};

settings! {
    /// The `cluster` section: sharing of pins with other replicas.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Cluster {
        /// Address for connections from other replicas.
        pub listen: SocketAddr = bind_address(defaults::CLUSTER_LISTEN).haproxy("local `peer`"),
        /// Address at which other replicas reach this one.
        // If `None`, it comes from the command line or is detected.
        pub advertise: Option<Advertise> = optional(|field| field.parsed())
            .values("IP address, optional port")
            .default_text("detected")
            .haproxy("local `peer`")
            .example("10.0.0.21"),
        /// The replicas, which may include this one. Each address of a DNS name is one replica.
        pub peers: Vec<Peer> = scalars()
            .read_with(peers)
            .values(&format!("up to {MAX_PEERS} hosts with ports"))
            .haproxy("`peer`")
            .example("\n- roompin-mesh.jitsi.svc.cluster.local:7946\n- 10.0.0.22:7946"),
        /// DNS servers for the names in `peers`.
        pub servers: Vec<SocketAddr> = dns_servers().haproxy("`nameserver`"),
        /// The mesh key, which authenticates replicas and encrypts their traffic. Create it with `openssl rand -base64
        /// 32`. It can also be 32 raw bytes or 64 hexadecimal digits.
        pub key_file: PathBuf = secret_file(mesh_key).unwrap_or_default().default_text("required").example("mesh.key"),
        /// Second mesh key that this replica accepts, for [key rotation](../operations.md#rotating-keys).
        pub previous_key_file: Option<PathBuf> = secret_file(mesh_key).example("mesh-old.key"),
        /// [Maximum wait](configuration/cluster.md#timeouts) for other replicas to place a new room. It should be at
        /// least ten times their round-trip time.
        // The claim timeout allows for ten intercontinental round trips. A request is delayed only if it opens a new
        // room and the replica responsible for that room has just stopped responding. Each queried replica has a third
        // of the timeout to respond. Delaying a conference is better than splitting it across shards.
        pub claim_timeout: Duration = duration(SECOND, 10 * MILLISECOND..=10 * SECOND),
    }
}
