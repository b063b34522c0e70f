//! The demo's processes: three stub shards and two proxies.

use std::{
    array,
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
};

use anyhow::{Context, bail};
use serde_json::Value;
use testkit::{Port, Process, stub::FEED_KEY};
use tokio::process::Command;

use crate::launch::{Fleet, Host, Proxy, READY_TIMEOUT, Shard, ShardState, stub_process};

pub(super) const PROXIES: [&str; 2] = ["proxy-1", "proxy-2"];
const SHARDS: usize = 3;
/// Ports of the first proxy, which are used if they are free. The second proxy uses the next ones.
const HTTP_PORT: u16 = 8080;
const ADMIN_PORT: u16 = 9090;

/// The features of a normal installation, except for the meeting check, which needs a real Jitsi.
const SETTINGS: &str = "\
snapshot: { path: @NAME@.pins }
tunnels: { rejoin: { muc_domains: [conference.localhost] } }
shard_module: { key_file: module.key }
";

pub(super) struct Site {
    /// The running processes, by name.
    processes: BTreeMap<String, Process>,
    fleet: Fleet,
    binary: PathBuf,
    /// The shards' ports stay reserved, so that a killed shard can start on its port again.
    _ports: [Port; SHARDS],
}

impl Site {
    pub(super) async fn start(binary: &Path) -> anyhow::Result<Self> {
        let mut processes = BTreeMap::new();
        let mut shards = Vec::new();
        let ports = array::from_fn(|_| Port::reserve());
        for (number, port) in (1..).zip(&ports) {
            let shard = Shard { number, address: port.address(), state: ShardState::Ready };
            processes.insert(shard.name(), start_shard(&shard).await?);
            shards.push(shard);
        }

        let hosts =
            [0, 1].map(|index| Host::with_ports(Port::prefer(HTTP_PORT + index), Port::prefer(ADMIN_PORT + index)));
        let mut fleet = Fleet::new(Proxy::Roompin(binary.into()), hosts.into(), shards, SETTINGS)?;
        fs::write(fleet.dir.path().join("module.key"), FEED_KEY)?;
        fleet.lists_room_names = true;
        for (name, replica) in PROXIES.into_iter().zip(fleet.start_all().await?) {
            processes.insert(name.into(), replica.process);
        }

        Ok(Self { processes, fleet, binary: binary.into(), _ports: ports })
    }

    pub(super) fn proxy_addresses(&self) -> [SocketAddr; 2] {
        [0, 1].map(|index| self.fleet.hosts[index].serve)
    }

    /// Lists the processes with their addresses.
    pub(super) fn describe(&self) -> String {
        let proxies = PROXIES.into_iter().zip(&self.fleet.hosts);
        let proxies =
            proxies.map(|(name, it)| (name.into(), format!("{}   status page http://{}/", it.serve, it.admin)));
        let shards = self.fleet.shards.iter().map(|shard| (shard.name(), shard.address.to_string()));

        let line = |(name, address): (String, String)| {
            Some(format!("  {name}  process {:<7}  {address}\n", self.processes.get(&name)?.id()))
        };
        proxies.chain(shards).filter_map(line).collect()
    }

    /// Returns the command with which a visitor reaches the first proxy.
    pub(super) fn ctl_command(&self) -> String {
        let directory = std::env::current_dir().unwrap_or_default();
        let relative = self.binary.strip_prefix(directory).map(|path| Path::new(".").join(path));
        let binary = relative.as_deref().unwrap_or(&self.binary).display();

        match self.fleet.hosts[0].admin.port() {
            ADMIN_PORT => format!("{binary} ctl"),
            port => format!("{binary} ctl --address {port}"),
        }
    }

    pub(super) fn has_proxy(&self) -> bool {
        self.admin_address().is_some()
    }

    /// Returns the names of the proxies and shards that are not running.
    pub(super) fn stopped(&self) -> Vec<String> {
        let names = PROXIES.into_iter().map(String::from).chain(self.fleet.shards.iter().map(Shard::name));
        names.filter(|name| !self.processes.contains_key(name)).collect()
    }

    /// Kills a process, and returns its ID.
    pub(super) fn kill(&mut self, name: &str) -> anyhow::Result<u32> {
        let Some(process) = self.processes.remove(name) else {
            let running: Vec<_> = self.processes.keys().map(String::as_str).collect();
            bail!("{name:?} is not among the running processes ({})", running.join(", "));
        };

        Ok(process.id())
    }

    /// Starts a shard or a proxy unless it is running. A shard also returns to service.
    pub(super) async fn restart(&mut self, name: &str) -> anyhow::Result<()> {
        let is_running = self.processes.contains_key(name);

        if let Some(index) = PROXIES.iter().position(|proxy| *proxy == name) {
            if !is_running {
                let mut replica = self.fleet.start(index + 1)?;
                replica.ready(READY_TIMEOUT).await?;
                self.processes.insert(name.into(), replica.process);
            }
            return Ok(());
        }

        let shard = self.fleet.shards.iter().find(|shard| shard.name() == name);
        let shard = shard.with_context(|| format!("there is no shard or proxy named {name:?}"))?;
        if !is_running {
            self.processes.insert(name.into(), start_shard(shard).await?);
        }
        if self.has_proxy() {
            self.ctl(&["ready", name]).await?;
        }
        Ok(())
    }

    /// Removes and returns a process that has exited, unless [`Self::kill`] has ended it.
    pub(super) fn take_exited(&mut self) -> Option<(String, ExitStatus, Process)> {
        let exited = self.processes.iter_mut().find_map(|(name, it)| Some((name.clone(), it.exited()?)));
        let (name, status) = exited?;

        self.processes.remove(&name).map(|process| (name, status, process))
    }

    /// Runs `roompin-proxy ctl`, and returns its output. Fails if it prints only an error.
    pub(super) async fn ctl(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let address = self.admin_address().context("no proxy is running")?.to_string();

        let mut command = Command::new(&self.binary);
        command.args(["ctl", "--address", &address]).args(arguments).stdin(Stdio::null()).kill_on_drop(true);
        let output = command.output().await?;

        if output.stdout.is_empty() {
            bail!("{}", String::from_utf8_lossy(&output.stderr).trim_end());
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Returns whether a running proxy has a running shard that takes new rooms.
    pub(super) async fn can_serve(&self) -> bool {
        let response = self.ctl(&["--json", "shards"]).await.unwrap_or_default();
        let response: Value = serde_json::from_str(&response).unwrap_or_default();

        response["shards"].as_array().into_iter().flatten().any(|shard| {
            let is_running = shard["name"].as_str().is_some_and(|name| self.processes.contains_key(name));
            is_running && shard["state"] == "ready" && shard["weight"] != 0
        })
    }

    pub(super) fn stop(&mut self) {
        self.processes.clear();
    }

    fn admin_address(&self) -> Option<SocketAddr> {
        let index = PROXIES.iter().position(|name| self.processes.contains_key(*name))?;
        Some(self.fleet.hosts[index].admin)
    }
}

async fn start_shard(shard: &Shard) -> anyhow::Result<Process> {
    Ok(stub_process(&shard.name(), shard.address, &[]).await?.0)
}
