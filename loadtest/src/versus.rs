//! `versus haproxy`: benchmarks Roompin against HAProxy and nginx, or against another Roompin, on this machine.
//!
//! Shards and proxies run as child processes. The proxy under test has a dedicated core, and the shards and the load
//! generator share the others. The proxies alternate, so that temporary slowness of the machine affects all of them.

mod alternate;
mod cpu;
mod memory;
pub(crate) mod nginx;
mod options;
pub(crate) mod result;
mod rounds;
mod rows;
mod shard_changes;
pub(crate) mod shard_cost;
mod site;
mod splits;
mod subjects;
mod summary;
mod workloads;

use std::{env, io, io::Write as _, net::SocketAddr, path::PathBuf, time::SystemTime};

use cpu::Cores;
pub(crate) use cpu::hold;
pub(crate) use options::Options;
use rcgen::{PKCS_ECDSA_P256_SHA256, PKCS_RSA_SHA256};
use result::{KeyType, RequestKind, Settings, SubjectRun, VersusRun};
use subjects::Subject;
use tempfile::NamedTempFile;
use testkit::{stub::FEED_KEY, tls::loopback_pem_file};
use workloads::{Idle, SMALL, Workload};

use self::options::SHARDS;
use crate::{
    launch::{Coturn, Fleet, Host, Proxy, Replica, Shard, kill_all, loopback_hosts, stub_processes},
    load::tls,
    machine::{Machine, cpu_features},
    progress::Progress,
};

/// The glibc setting that Roompin applies to itself on AMD processors, where it speeds up large copies. The other
/// proxies get it too.
const AMD_TUNABLES: (&str, &str) = ("GLIBC_TUNABLES", "glibc.cpu.x86_rep_movsb_threshold=1073741824");

/// The settings of a proxy that depend on the workload.
#[derive(Clone, Copy, Debug, Default)]
struct Setup {
    access_log: bool,
    /// Whether the certificate has an RSA key instead of an ECDSA key.
    rsa: bool,
    large_bodies: bool,
    /// Whether Roompin's fast path is off.
    pingora: bool,
    /// Whether Roompin follows the feeds of the shard modules.
    follows_feeds: bool,
    /// Whether Roompin reads the XMPP sessions, as it does for the silent rejoin.
    observes_sessions: bool,
    /// Whether Roompin keeps idle HTTP/2 connections open for a whole measurement, as HAProxy does by default.
    keeps_idle: bool,
    /// Whether HAProxy closes idle connections as early as Roompin does by default.
    closes_idle: bool,
    /// Address of the TURN server.
    turn: Option<SocketAddr>,
}

/// State shared by all measurements of a comparison.
struct Bench {
    settings: Settings,
    /// The proxies, with Roompin first.
    subjects: Vec<Subject>,
    /// The CPU core assignment, or `None` on a single core.
    cores: Option<Cores>,
    is_amd: bool,
    is_training: bool,
    /// The key file for the shards' feeds, unless Roompin's configuration must have no optional sections.
    feed_key: Option<NamedTempFile>,
    shards: Vec<Shard>,
    /// The TLS certificate and key for all proxies.
    certificate: NamedTempFile,
    /// The RSA certificate and key, if a workload needs them.
    rsa_certificate: Option<NamedTempFile>,
    /// Path to coturn's binary.
    coturn: PathBuf,
    progress: Progress,
    step: usize,
    steps: usize,
}

impl Bench {
    /// Reports the start of the next step.
    fn next_step(&mut self, what: &str) {
        self.progress.show(self.step as u64, what.to_owned());
        self.step += 1;
        if !self.progress.is_shown() {
            // A closed stderr must not abort the benchmark.
            let _ = writeln!(io::stderr(), "[{}/{}] {what}", self.step, self.steps);
        }
    }

    /// Returns the indexes of the proxies that meet a condition.
    fn subjects_where(&self, condition: impl Fn(&Subject) -> bool) -> Vec<usize> {
        (0..self.subjects.len()).filter(|&subject| condition(&self.subjects[subject])).collect()
    }

    fn certificate(&self, rsa: bool) -> PathBuf {
        self.rsa_certificate.as_ref().filter(|_| rsa).unwrap_or(&self.certificate).path().to_owned()
    }

    async fn key_exchange(&self, subject: usize) -> anyhow::Result<String> {
        let (_fleet, replicas) = self.start(subject, 1, Setup::default()).await?;
        let name = tls::key_exchange(replicas[0].host.secure, &self.certificate(false)).await?;

        kill_all(replicas).await?;
        Ok(name)
    }

    /// Returns the sections of Roompin's configuration that a setup needs.
    fn sections(&self, setup: Setup, appended: &str) -> String {
        let mut sections = String::new();
        if setup.pingora {
            sections += "\nupstream: { fast_path: false }\n";
        }
        if setup.keeps_idle && !appended.contains("\nfront:") {
            sections += "\nfront: { keepalive: 95s }\n";
        }

        let Some(key) = &self.feed_key else { return sections };
        if setup.follows_feeds {
            sections += &format!("\nshard_module: {{ key_file: {:?} }}\n", key.path());
        }
        if setup.observes_sessions {
            // With `mobile_apps`, a session is observed even if its client sends no browser's user agent.
            sections += "\ntunnels: { rejoin: { muc_domains: [conference.localhost], mobile_apps: true } }\n";
        }
        sections
    }

    /// Returns the configuration of servers that run on the proxy's core, with the ECDSA certificate.
    fn fleet(&self, proxy: Proxy, hosts: Vec<Host>, shards: &[Shard], config: &str) -> anyhow::Result<Fleet> {
        let needs_tunables = self.is_amd && !matches!(proxy, Proxy::Roompin(_));
        let environment = if needs_tunables { vec![AMD_TUNABLES] } else { Vec::new() };
        let (core, certificate) = (self.cores.as_ref().map(|cores| cores.proxy), Some(self.certificate(false)));

        Ok(Fleet { core, certificate, environment, ..Fleet::new(proxy, hosts, shards.to_vec(), config)? })
    }

    /// Starts `count` replicas of a proxy and waits until they are ready and connected. Apart from the single worker
    /// thread, TLS and the setup, they use default settings.
    async fn start(&self, subject: usize, count: usize, setup: Setup) -> anyhow::Result<(Fleet, Vec<Replica>)> {
        let Subject { proxy, extra_config, host, .. } = &self.subjects[subject];
        let Setup { access_log, rsa, large_bodies, closes_idle, turn, .. } = setup;
        let is_roompin = matches!(proxy, Proxy::Roompin(_));
        let sections = if is_roompin { self.sections(setup, extra_config) } else { String::new() };

        let hosts = if count == 1 { vec![host.clone()] } else { loopback_hosts(count) };
        let fleet = self.fleet(proxy.clone(), hosts, &self.shards, &format!("{extra_config}{sections}"))?;
        let certificate = Some(self.certificate(rsa));
        let fleet = Fleet { certificate, access_log, large_bodies, closes_idle, turn, ..fleet };

        let mut replicas = fleet.start_all().await?;
        if is_roompin && setup.follows_feeds && self.feed_key.is_some() {
            replicas[0].await_feeds(self.shards.len()).await?;
        }
        if count > 1 {
            fleet.wait_for_cluster(&mut replicas).await?;
        }
        Ok((fleet, replicas))
    }
}

/// Runs the comparison. All child processes are stopped when the future completes or is dropped.
pub(crate) async fn run(options: &Options) -> anyhow::Result<VersusRun> {
    options.check_rows()?;
    let options = &options.clone().omit_unavailable().await;
    let (subjects, workloads, idle) = (subjects::select(options).await?, options.workloads(), options.idle());
    let needs_coturn = workloads.contains(&Workload::Turn) || idle.iter().any(|(kind, _)| *kind == Idle::Turn);
    if needs_coturn {
        Coturn::ensure_installed(&options.coturn).await?;
    }
    let needs_rsa =
        |workload: &Workload| matches!(workload, Workload::Requests(RequestKind { handshake: Some(KeyType::Rsa), .. }));
    let rsa_certificate =
        if workloads.iter().any(needs_rsa) { Some(loopback_pem_file(&PKCS_RSA_SHA256)?) } else { None };
    let (machine, cores) = (Machine::current(), Cores::choose(&cpu::allowed()?));
    match &cores {
        Some(cores) => cores.vacate_proxy_core().await?,
        None => tracing::warn!("only one core is available, so the results are unreliable"),
    }
    let (undelayed_stubs, shards) = stub_processes(SHARDS, &["--application"]).await?;
    let settings = options.settings(cores.as_ref())?;
    let mut runs: Vec<_> = (subjects.iter())
        .map(|Subject { id, name, version, .. }| SubjectRun {
            id: (*id).to_owned(),
            name: name.clone(),
            version: version.clone(),
            ..SubjectRun::default()
        })
        .collect();
    let steps_of = |subject: &Subject| {
        usize::from(subject.memory) * idle.len() + usize::from(subject.splits) * splits::REPLICAS.len()
    };
    // The rates at half load are derived from these two workloads.
    let with_latency = !options.summary_only
        && [Workload::RoundTrips, Workload::Requests(SMALL)].iter().all(|needed| workloads.contains(needed));
    let load_levels = usize::from(!workloads.is_empty()) + usize::from(with_latency);
    let passes = load_levels + usize::from(options.measures_sites());
    let steps = passes * settings.rounds + subjects.iter().map(steps_of).sum::<usize>();
    let mut bench = Bench {
        settings,
        subjects,
        cores,
        is_training: options.train,
        feed_key: (!options.is_custom()).then(feed_key).transpose()?,
        is_amd: machine.cpu.contains("AMD"),
        shards,
        certificate: loopback_pem_file(&PKCS_ECDSA_P256_SHA256)?,
        rsa_certificate,
        coturn: options.coturn.clone(),
        progress: Progress::new(Some(steps as u64)),
        step: 0,
        steps,
    };
    for (subject, run) in runs.iter_mut().enumerate() {
        run.key_exchange = Some(bench.key_exchange(subject).await?);
    }

    if !workloads.is_empty() {
        bench.peak_load(&workloads, !options.quick && !options.train, &mut runs).await?;
    }
    let half = if with_latency { Some(bench.half_load(&mut runs).await?) } else { None };
    let sites = if options.measures_sites() { bench.sites(options).await? } else { Vec::new() };
    bench.memory(&idle, &mut runs).await?;
    drop(undelayed_stubs);
    let delay = format!("{}ms", options.split_delay.as_millis());
    let (_delayed, mut shards) = stub_processes(SHARDS + 1, &["--delay", &delay]).await?;
    let spare = shards.remove(SHARDS);
    bench.shards = shards;
    for (run, (splits, shard_changes)) in runs.iter_mut().zip(bench.splits(spare).await?) {
        (run.splits, run.shard_changes) = (splits, shard_changes);
    }
    Ok(VersusRun {
        at: now(),
        command: env::args().collect::<Vec<_>>().join(" "),
        machine,
        cpu_features: cpu_features(),
        settings: bench.settings,
        half,
        subjects: runs,
        sites,
    })
}

fn feed_key() -> io::Result<NamedTempFile> {
    let mut file = NamedTempFile::new()?;
    file.write_all(FEED_KEY.as_bytes())?;
    Ok(file)
}

#[expect(clippy::disallowed_methods, reason = "the time only labels the report and affects no decision")]
fn now() -> String {
    httpdate::fmt_http_date(SystemTime::now())
}
