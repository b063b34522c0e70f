//! A proxy with default settings and the memory limit of the Helm chart, in front of two stub shards.

use std::{any::Any, net::Ipv4Addr, sync::Arc};

use testkit::{
    memory_kib,
    netns::{self, hub},
    tls::loopback_pem_file,
};

use super::{cgroup::Cgroup, greedy::Target};
use crate::{
    launch::{self, Fleet, Host, Proxy, Replica},
    load::tls::client_config,
    process,
};

pub(super) const MEMORY_MIB: u64 = 512;
/// The addresses of the clients. They are not private, so a proxy does not trust them by default.
const CLIENT_NETWORK: &str = "198.18.8.0/24";
pub(super) const PARTICIPANT: Ipv4Addr = Ipv4Addr::new(198, 18, 8, 250);

/// Prepares this process and its network namespace for many clients.
pub(super) fn prepare_clients() -> std::io::Result<()> {
    process::raise_file_limit();
    netns::run("ip", &["route", "add", "local", CLIENT_NETWORK, "dev", "lo"])
}

pub(super) struct Site {
    pub(super) target: Arc<Target>,
    replica: Replica,
    cgroup: Option<Cgroup>,
    /// The shards and the temporary files.
    _guards: Box<dyn Any + Send + Sync>,
}

impl Site {
    /// Starts the site. `wrapper` is a command that runs the proxy.
    pub(super) async fn start(proxy: &Proxy, host: Host, wrapper: &[&str]) -> anyhow::Result<Self> {
        let (stubs, shards) = launch::stub_processes_at(hub::ADDRESS, 2, &[]).await?;
        let certificate = loopback_pem_file(&rcgen::PKCS_ECDSA_P256_SHA256)?;

        let mut fleet = Fleet::new(proxy.clone(), vec![host.clone()], shards, "")?;
        fleet.table_size = 1_000_000;
        fleet.certificate = Some(certificate.path().into());
        let cgroup = limit_memory(&mut fleet, proxy);
        fleet.wrapper.extend(wrapper.iter().map(Into::into));
        let replica = fleet.start_all().await?.remove(0);

        let mut tls = client_config(certificate.path())?;
        tls.alpn_protocols = vec![b"h2".into()];
        let target = Arc::new(Target { host, tls: Arc::new(tls).into(), rooms: 0.into() });
        Ok(Self { target, replica, cgroup, _guards: Box::new((stubs, certificate, fleet)) })
    }

    /// Returns whether the proxy was still running, and its peak memory in MiB.
    pub(super) async fn stop(self) -> (bool, u64) {
        let mut process = self.replica.process;
        let survived = process.ensure_running().await.is_ok();
        let resident = memory_kib(process.id(), "VmHWM").unwrap_or(0) << 10;

        process.kill();
        (survived, self.cgroup.map_or(resident, |cgroup| cgroup.peak()) >> 20)
    }
}

fn limit_memory(fleet: &mut Fleet, proxy: &Proxy) -> Option<Cgroup> {
    let cgroup = Cgroup::create(MEMORY_MIB << 20);

    match &cgroup {
        Ok(cgroup) => {
            fleet.wrapper.extend(["sh", "-c", r#"echo $$ > "$0" && exec "$@""#].map(Into::into));
            fleet.wrapper.push(cgroup.processes().into());
        }
        Err(error) => {
            tracing::warn!(%error, "cannot create a cgroup, so memory is not limited; Roompin gets front.memory instead");
            if let Proxy::Roompin(_) = proxy {
                fleet.extra_config = format!("front: {{ memory: {MEMORY_MIB}MiB }}\n");
            }
        }
    }
    cgroup.ok()
}
