//! Starts, queries and stops proxy replicas (Roompin, HAProxy or nginx) and the servers behind them.

mod config;
mod coturn;
mod network;
mod reconfigure;
mod stubs;

use std::{
    env,
    ffi::OsString,
    fs,
    io::Write as _,
    net::SocketAddr,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context, anyhow, bail, ensure};
pub(crate) use coturn::Coturn;
pub(crate) use network::{Host, Network, loopback_hosts};
use serde_json::Value;
pub(crate) use stubs::{stub_process, stub_processes, stub_processes_at, stubs};
use tempfile::TempDir;
use testkit::{Metrics, Process, haproxy::send_command};
use tokio::time::{Instant, sleep, timeout};

use crate::haproxy;

/// Template of nginx as a proxy in front of the shards.
pub(crate) const NGINX_PROXY: &str = include_str!("../nginx/nginx.conf.in");
/// Time for a process to become ready. A debug build on a busy machine takes seconds.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for an admin request. It allows for a busy replica with millions of pins.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between checks of whether the replicas are connected to each other.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time that HAProxy's peers must stay connected to count as stable. When both sides connect simultaneously, one backs
/// off and reconnects after a random delay of up to 2 s.
const PEERS_STABLE_DURATION: Duration = Duration::from_millis(2_500);

/// Returns the `roompin-proxy` next to the running binary, or else the bare name for a PATH lookup.
pub(crate) fn default_binary() -> PathBuf {
    let name = format!("roompin-proxy{}", env::consts::EXE_SUFFIX);
    let sibling = env::current_exe().ok().and_then(|own| Some(own.parent()?.join(&name)));
    sibling.filter(|path| path.is_file()).unwrap_or_else(|| name.into())
}

/// The configured state of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShardState {
    Ready,
    /// Keeps its rooms but gets no new ones.
    Draining,
}

/// A shard's entry in the proxy configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shard {
    pub(crate) number: usize,
    pub(crate) address: SocketAddr,
    pub(crate) state: ShardState,
}

impl Shard {
    pub(crate) fn name(&self) -> String {
        format!("shard-{}", self.number)
    }

    /// Returns a fixed HAProxy server ID, so that all replicas agree on it regardless of the order in which servers
    /// were added.
    pub(crate) fn haproxy_id(&self) -> usize {
        10 + self.number
    }

    /// Returns the state as written in Roompin's configuration and admin API.
    pub(crate) fn state_name(&self) -> &'static str {
        match self.state {
            ShardState::Ready => "ready",
            ShardState::Draining => "draining",
        }
    }
}

/// The kind of proxy to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Proxy {
    Roompin(PathBuf),
    /// HAProxy, with one of the templates in [`haproxy`].
    Haproxy(PathBuf, &'static str),
    /// nginx, with a template such as [`NGINX_PROXY`].
    Nginx(PathBuf, &'static str),
}

/// The shared configuration of a set of replicas.
#[derive(Debug)]
pub(crate) struct Fleet {
    pub(crate) proxy: Proxy,
    /// Temporary directory for configuration files, sockets and snapshots. It is deleted on drop.
    pub(crate) dir: TempDir,
    /// Hosts of the replicas, starting with `replica-1`.
    pub(crate) hosts: Vec<Host>,
    pub(crate) shards: Vec<Shard>,
    /// Whether Roompin uses TLS to the shards.
    pub(crate) shard_tls: bool,
    /// Whether the replicas form a cluster.
    pub(crate) peers: bool,
    /// Additional configuration. For Roompin, this is YAML in which `@NAME@` is replaced by the replica's name. For
    /// HAProxy, it is a list of `server` options.
    pub(crate) extra_config: String,
    /// Size of HAProxy's stick table, in entries.
    pub(crate) table_size: usize,
    /// The CPU core that the replicas are pinned to.
    pub(crate) core: Option<usize>,
    /// PEM file with a certificate and its key. If set, the replicas also serve TLS.
    pub(crate) certificate: Option<PathBuf>,
    /// Whether the replicas write an access log, in the proxy's default format.
    pub(crate) access_log: bool,
    /// Whether nginx uses buffers that suit large responses.
    pub(crate) large_bodies: bool,
    /// Whether HAProxy closes idle connections after the default of `front.http2_keepalive`.
    pub(crate) closes_idle: bool,
    /// Whether Roompin's status page shows the names of rooms.
    pub(crate) lists_room_names: bool,
    /// Address of a TURN server that expects a PROXY header. The TLS listener forwards TURN connections to it.
    pub(crate) turn: Option<SocketAddr>,
    /// A command and its arguments that limits each replica and then executes it.
    pub(crate) wrapper: Vec<OsString>,
    /// Additional environment variables of the replicas.
    pub(crate) environment: Vec<(&'static str, &'static str)>,
}

impl Fleet {
    /// Creates the configuration. If there are several replicas, they form a cluster.
    pub(crate) fn new(proxy: Proxy, hosts: Vec<Host>, shards: Vec<Shard>, extra_config: &str) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("roompin-").tempdir()?;
        for secret in ["key", "token"] {
            let [high, low]: [u128; 2] = rand::random();
            let mut options = fs::File::options();
            let mut file = options.write(true).create(true).mode(0o600).open(dir.path().join(secret))?;
            writeln!(file, "{high:032x}{low:032x}")?;
        }
        // The table is large enough that HAProxy never evicts a room.
        let (peers, table_size, extra_config) = (hosts.len() > 1, 200_000, extra_config.to_owned());
        let (core, certificate, access_log, environment) = (None, None, false, Vec::new());
        Ok(Self {
            proxy,
            dir,
            hosts,
            shards,
            shard_tls: false,
            peers,
            extra_config,
            table_size,
            core,
            certificate,
            access_log,
            large_bodies: false,
            closes_idle: false,
            lists_room_names: false,
            turn: None,
            wrapper: Vec::new(),
            environment,
        })
    }

    pub(crate) fn name(number: usize) -> String {
        format!("replica-{number}")
    }

    /// Returns the path of a replica's file with the given extension.
    fn file(&self, number: usize, extension: &str) -> PathBuf {
        self.dir.path().join(format!("{}.{extension}", Self::name(number)))
    }

    /// Starts a replica (numbered from 1) without waiting for it to become ready.
    pub(crate) fn start(&self, number: usize) -> anyhow::Result<Replica> {
        let (host, name) = (self.hosts[number - 1].clone(), Self::name(number));
        let config = self.configure(number)?;
        let (Proxy::Roompin(binary) | Proxy::Haproxy(binary, _) | Proxy::Nginx(binary, _)) = &self.proxy;
        let mut command = self.command(binary);
        match &self.proxy {
            Proxy::Roompin(_) => command.args(["run", "--config"]),
            Proxy::Haproxy(..) => command.args(["-db", "-L", &name, "-f"]),
            Proxy::Nginx(..) => command.args(["-e", "stderr", "-p"]).arg(self.dir.path()).arg("-c"),
        };
        command.arg(&config).envs(self.environment.iter().copied());
        let process = host.enter(|| Process::spawn(&name, command))?;
        let process = process.map_err(|error| anyhow!("{error} (use --proxy or --haproxy to set the path)"))?;
        let ready = match &self.proxy {
            Proxy::Haproxy(..) | Proxy::Nginx(..) => {
                format!("http://{}{}", host.serve, haproxy::READY_PATH)
            }
            Proxy::Roompin(_) => format!("http://{}/readyz", host.admin),
        };
        let token = fs::read_to_string(self.dir.path().join("token"))?;
        let headers = [(reqwest::header::AUTHORIZATION, format!("Bearer {}", token.trim()).parse()?)];
        let http = reqwest::Client::builder().no_proxy().timeout(ADMIN_TIMEOUT);
        let http = http.default_headers(headers.into_iter().collect()).build()?;
        Ok(Replica { name, host, process, ready, http })
    }

    /// Starts all replicas and waits until they are ready.
    pub(crate) async fn start_all(&self) -> anyhow::Result<Vec<Replica>> {
        let mut replicas: Vec<_> = (1..=self.hosts.len()).map(|number| self.start(number)).collect::<Result<_, _>>()?;
        for replica in &mut replicas {
            replica.ready(READY_TIMEOUT).await?;
        }
        Ok(replicas)
    }

    /// Builds the command, with `taskset` if a core is set. With any wrapper, a missing binary causes an early exit
    /// instead of a spawn error. Wrappers execute the binary, so the process ID stays the same.
    fn command(&self, binary: &Path) -> Command {
        let mut words = self.wrapper.clone();
        if let Some(core) = self.core {
            words.extend(["taskset", "--cpu-list", &core.to_string()].map(OsString::from));
        }
        words.push(binary.into());
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        command
    }

    /// Sends a runtime API command to an HAProxy replica and returns the response.
    pub(crate) async fn haproxy_command(&self, number: usize, command: &str) -> anyhow::Result<String> {
        send_command(&self.file(number, "sock"), command).await.context("HAProxy runtime API command failed")
    }

    /// Waits until the access log of the only replica contains `needle`, and returns the number of log lines that the
    /// replica dropped.
    pub(crate) async fn log_dropped(&self, replica: &mut Replica, needle: &str) -> anyhow::Result<u64> {
        let in_ring = matches!(self.proxy, Proxy::Haproxy(_, template) if haproxy::has_log_ring(template));
        let contains_needle = async |output: &str| {
            let ring = if in_ring { Some(self.haproxy_command(1, "show events access").await.ok()?) } else { None };
            ring.as_deref().unwrap_or(output).contains(needle).then_some(())
        };
        let logged = replica.process.poll(READY_TIMEOUT, contains_needle).await;
        logged.context("no access log")?;
        if let Proxy::Haproxy(..) = self.proxy {
            let info = self.haproxy_command(1, "show info").await?;
            let dropped = info.lines().find_map(|line| line.strip_prefix("DroppedLogs: ")?.trim().parse().ok());
            return dropped.context("HAProxy did not report DroppedLogs");
        }
        if let Proxy::Nginx(..) = self.proxy {
            // nginx blocks instead of dropping lines.
            return Ok(0);
        }
        Ok(replica.metrics().await?.count("roompin_log_dropped_total"))
    }

    /// Waits until all replicas are connected to each other.
    pub(crate) async fn wait_for_cluster(&self, replicas: &mut [Replica]) -> anyhow::Result<()> {
        if matches!(self.proxy, Proxy::Haproxy(_, template) if !haproxy::has_stick_table(template)) {
            return Ok(());
        }
        let (all, began, mut since) = (replicas.len(), Instant::now(), None);
        while began.elapsed() < READY_TIMEOUT {
            let mut connected = true;
            for (number, replica) in (1..).zip(&mut *replicas) {
                replica.process.ensure_running().await?;
                connected &= if let Proxy::Haproxy(..) = self.proxy {
                    self.haproxy_command(number, "show peers")
                        .await
                        .is_ok_and(|peers| haproxy::peers_connected(&peers, all - 1))
                } else {
                    replica.members().await.is_ok_and(|members| members == all)
                };
            }
            let steady = if let Proxy::Haproxy(..) = self.proxy { PEERS_STABLE_DURATION } else { Duration::ZERO };
            since = if connected { since.or(Some(Instant::now())) } else { None };
            if since.is_some_and(|since| since.elapsed() >= steady) {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        bail!("replicas did not connect to each other within {} s", READY_TIMEOUT.as_secs())
    }
}

/// A running replica. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Replica {
    pub(crate) name: String,
    pub(crate) host: Host,
    pub(crate) process: Process,
    /// URL of the readiness check.
    ready: String,
    pub(crate) http: reqwest::Client,
}

impl Replica {
    /// Waits until the replica is ready.
    pub(crate) async fn ready(&mut self, limit: Duration) -> anyhow::Result<()> {
        let (http, url) = (&self.http, &self.ready);
        let serves = async |_: &str| {
            let response = timeout(Duration::from_secs(1), http.get(url).send()).await.ok()?;
            response.is_ok_and(|response| response.status().is_success()).then_some(())
        };
        Ok(self.process.poll(limit, serves).await?)
    }

    /// Sends a GET request to the admin port and returns the response body.
    pub(crate) async fn admin_get(&self, path: &str) -> anyhow::Result<String> {
        let response = self.http.get(format!("http://{}{path}", self.host.admin)).send();
        let text = async { response.await?.error_for_status()?.text().await }.await;
        text.with_context(|| format!("admin port of {}", self.name))
    }

    pub(crate) async fn metrics(&self) -> anyhow::Result<Metrics> {
        Ok(Metrics(self.admin_get("/metrics").await?))
    }

    /// Waits until the replica follows the feeds of this many shards.
    pub(crate) async fn await_feeds(&self, shards: usize) -> anyhow::Result<()> {
        let began = Instant::now();

        while self.metrics().await?.count("roompin_module_connected") < shards as u64 {
            ensure!(began.elapsed() < READY_TIMEOUT, "{} does not follow the feeds of its shards", self.name);
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the number of ready, connected cluster members, including this replica.
    pub(crate) async fn members(&self) -> anyhow::Result<usize> {
        Ok(count_connected_members(&self.admin_get("/v1/members").await?))
    }
}

/// Kills all replicas. Fails if one of them had already exited; the error includes its last output.
pub(crate) async fn kill_all(replicas: Vec<Replica>) -> anyhow::Result<()> {
    for mut replica in replicas {
        replica.process.ensure_running().await?;
    }
    Ok(())
}

/// Counts the members in a `/v1/members` response that are ready and connected. The responding replica counts as
/// connected.
fn count_connected_members(members: &str) -> usize {
    let response: Value = serde_json::from_str(members).unwrap_or_default();
    let members = response["members"].as_array().map(Vec::as_slice).unwrap_or_default();
    let counts = |member: &&Value| member["state"] == "ready" && (member["own"] == true || !member["link"].is_null());
    members.iter().filter(counts).count()
}
