//! A proxy on the machine of an existing Jitsi.
//!
//! `init` only writes the configuration. `roompin-shard setup` reads the ports from it, starts the proxy, and puts
//! nginx in front of it. It finds its lines by their form: see `roompin_shard/proxy_config.py`.

use std::net::{Ipv4Addr, TcpListener};

use super::{Init, InitError, args::ShardArgument, host::Host};
use crate::cli::ADMIN_PORT_BESIDE_JITSI;
use crate::cli::DEFAULT_CONFIG;

/// The number of ports that are tried for each purpose.
const MAX_ATTEMPTS: u16 = 20;

/// The ports of the proxy, and the one at which nginx will serve it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ports {
    /// nginx also gets the two ports below this one.
    pub(super) listen: u16,
    pub(super) shard: u16,
    pub(super) admin: u16,
}

impl Ports {
    /// The admin port avoids 9090 even if that is free now, because a bridge can have it.
    pub(super) fn choose() -> Self {
        Self {
            listen: first_free(8480, 3) + 2,
            shard: first_free(8443, 1),
            admin: first_free(ADMIN_PORT_BESIDE_JITSI, 1),
        }
    }
}

/// Returns the first of `count` consecutive free ports.
fn first_free(usual: u16, count: u16) -> u16 {
    let is_free = |port| TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok();
    (usual..usual + MAX_ATTEMPTS).find(|&first| (first..first + count).all(is_free)).unwrap_or(usual)
}

/// Returns this machine's Jitsi, at its public port.
pub(super) fn shard() -> ShardArgument {
    ShardArgument { name: None, host: Ipv4Addr::LOCALHOST.to_string(), port: Some(443) }
}

/// Refuses the options that need a proxy on a machine of its own.
pub(super) fn check(options: &Init, host: Host) -> Result<(), InitError> {
    let has_network_option = options.address.is_some() || options.shard_ca.is_some() || options.trusted_network;

    let cure = if options.acme.is_some() || options.certificate.is_some() {
        "nginx then keeps its certificate, which is renewed as before. Omit --acme and --certificate"
    } else if !options.replicas.is_empty() || has_network_option {
        "Add a second machine later with 'roompin-shard invite'. Omit --replica, --address, --shard-ca and \
         --trusted-network"
    } else if options.site.port != 443 || !options.site.path.is_empty() {
        "That needs a site on port 443 and without a path. Give only the domain"
    } else if host != Host::Systemd || options.config_file().as_os_str() != DEFAULT_CONFIG {
        "That needs systemd and the default configuration file. Use those"
    } else {
        return Ok(());
    };

    Err(InitError::Usage(format!(
        "no SHARD is given, so the proxy would share this machine with its Jitsi.\n{cure}, or name your shards."
    )))
}
