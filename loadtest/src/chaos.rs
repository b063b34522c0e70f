//! `roompin-loadtest chaos`: runs conferences while replicas and shards are killed, restarted, slowed, partitioned,
//! added and removed. An observer that is independent of the proxy reports invariant violations.

mod cluster;
pub(crate) mod random;
mod replicas;
pub mod script;
mod stutter;
mod view;

use std::{future::Future, io, path::PathBuf, sync::Arc, thread, time::Duration};

use clap::{ArgAction, Args};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep_until, timeout},
};

use crate::{
    crowd::Crowd,
    haproxy::KUBERNETES,
    launch::{Fleet, Network, Proxy, default_binary},
    observer::{Observer, Rules},
    result::{
        Transport,
        chaos::{ChaosEvent, ChaosRun},
    },
    runtime::{Interrupted, Usage, count, many_threads},
};
use cluster::TestCluster;
use replicas::Replicas;
use script::{MAX_NODES, Node, Script};
use view::View;

/// Interval between two points of the time series.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// Time that participants get to leave after the script has ended.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of failure messages that are kept.
const MAX_FAILURES: usize = 100;
/// Pin TTL of Roompin. It is longer than any outage in a script, and short enough for pins to expire during a run.
const TTL_S: u64 = 20;
/// Maximum time until a single replica has a new pin on disk: the snapshot interval plus the time to write it.
const DURABLE_MS: u64 = 2_500;
/// Number of rooms by which replicas may exceed the pin limit. A replica does not know about rooms that another replica
/// is admitting at the same moment. The value equals the number of concurrent requests in a flood.
const MAX_OVERSHOOT: usize = 8;

/// The proxy under test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Choice {
    /// Roompin, with the path of its binary. If the path is `None`, the binary is looked up next to the running
    /// executable, then on the PATH.
    Roompin(Option<PathBuf>),
    /// HAProxy with the published configuration.
    Haproxy(PathBuf),
    /// A deliberately broken proxy that sends each connection to a random shard.
    Random,
}

/// Options of a chaos run.
#[derive(Args, Clone, Debug)]
pub struct Options {
    /// The proxy under test.
    #[arg(skip = Choice::Roompin(None))]
    pub target: Choice,
    /// Number of proxy replicas
    #[arg(long, default_value_t = 2, value_parser = count(MAX_NODES))]
    pub replicas: usize,
    /// Initial number of shards
    #[arg(long, default_value_t = 3, value_parser = count(MAX_NODES))]
    pub shards: usize,
    /// Number of conferences that last for the whole run; short conferences are started in addition
    #[arg(long, default_value_t = 12, value_parser = count(500))]
    pub rooms: usize,
    /// Participants per conference
    #[arg(long, default_value_t = 3, value_parser = count(50))]
    pub participants: usize,
    /// Maximum number of pins per replica
    #[arg(long, default_value_t = 1_000, value_parser = count(1_000_000))]
    pub max_pins: usize,
    /// Send all connections of a room to one replica instead of spreading them over all replicas
    #[arg(long = "keep", action = ArgAction::SetFalse)]
    pub spread: bool,
    /// The faults to inject.
    #[arg(skip)]
    pub script: Script,
    /// Random seed for the participants' behaviour and for a generated script
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Use loopback instead of network namespaces, and simulate partitions by pausing processes
    #[arg(long = "no-namespaces", action = ArgAction::SetFalse)]
    pub namespaces: bool,
}

impl Options {
    /// Returns the proxy's name, its replica configuration, and the rules that it is checked against.
    fn target(&self, network: &Network) -> anyhow::Result<(&'static str, Fleet, Rules)> {
        let hosts = (1..=self.replicas).map(|number| cluster::host(network, Node::Replica(number)));
        let hosts = hosts.collect::<Result<_, _>>()?;
        let (max_pins, single_replica, rules) = (self.max_pins, self.replicas == 1, Rules::default());
        let settings = format!(
            "rooms: {{ ttl: {TTL_S}s, max_pins: {max_pins} }}\n\
             probes: {{ http: off, tcp: {{ interval: 500ms, timeout: 500ms, rise: 2, fall: 3 }} }}\n\
             snapshot: {{ path: @NAME@.pins, interval: 1s }}\nshutdown: {{ drain_delay: 500ms, drain_window: 1s }}\n"
        );
        let ttl_ms = TTL_S * 1_000;
        let (name, proxy, extra_config, rules) = match &self.target {
            Choice::Roompin(binary) => {
                let proxy = Proxy::Roompin(binary.clone().unwrap_or_else(default_binary));
                // The replicas share one pin table, so a pin that one replica loses survives on the other replicas, if
                // there are any.
                let (durable_ms, overshoot) = if single_replica { (DURABLE_MS, 0) } else { (0, MAX_OVERSHOOT) };
                (
                    "roompin",
                    proxy,
                    settings.as_str(),
                    Rules { ttl_ms, max_pins: Some(max_pins), max_overshoot: overshoot, durable_ms },
                )
            }
            Choice::Haproxy(binary) => {
                // Stick table entries expire after a day, as in the published configuration. Health checks run as often
                // as Roompin's.
                let rules = Rules { ttl_ms: 24 * 3_600_000, max_pins: Some(max_pins), ..rules };
                ("haproxy", Proxy::Haproxy(binary.clone(), KUBERNETES), "inter 500ms", rules)
            }
            Choice::Random => ("random", Proxy::Random, "", Rules { ttl_ms, ..rules }),
        };
        Ok((name, Fleet { table_size: max_pins, ..Fleet::new(proxy, hosts, Vec::new(), extra_config)? }, rules))
    }
}

/// Runs a chaos script. All child processes have exited when this returns.
///
/// The script runs on a separate thread with its own runtime, so that entering a network namespace does not affect the
/// caller's threads. `interrupted` is called on that runtime and returns a future that aborts the run.
///
/// # Errors
/// Fails if the script is invalid for these options, if a process does not start, or if the run is interrupted.
pub fn run<F: Future<Output = ()>>(
    options: &Options,
    interrupted: impl FnOnce() -> io::Result<F> + Send,
) -> anyhow::Result<ChaosRun> {
    options.script.check(options.replicas, options.shards).map_err(Usage)?;
    let work = || {
        let network = Network::open(options.namespaces);
        many_threads()?.block_on(async {
            let interrupted = interrupted()?;
            tokio::select! {
                () = interrupted => Err(Interrupted.into()),
                done = execute(options, network) => done,
            }
        })
    };
    thread::scope(|scope| scope.spawn(work).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

async fn execute(options: &Options, network: Network) -> anyhow::Result<ChaosRun> {
    let (target, fleet, rules) = options.target(&network)?;
    let mut run = ChaosRun {
        target: target.to_owned(),
        isolation: if network.can_cut() { "namespaces" } else { "signals" }.to_owned(),
        replicas: options.replicas,
        shards: options.shards,
        rooms: options.rooms,
        participants_per_room: options.participants,
        spread: options.spread,
        seed: options.seed,
        script: options.script.to_string(),
        seconds: options.script.until.as_secs_f64(),
        ..ChaosRun::default()
    };
    let mut view = View::begin(&run, network.notice.as_deref());
    let crowd = Arc::new(Crowd {
        replicas: fleet.hosts.iter().map(|host| host.serve).collect(),
        spread: options.spread,
        rooms: (1..=options.rooms).map(|number| format!("Café {number}")).collect(),
        participants: options.participants..=options.participants,
        transports: &[Transport::Websocket, Transport::Websocket, Transport::Websocket, Transport::Bosh],
        seed: options.seed,
    });
    // Use a temporary observer during startup, so that the real observer's clock starts when everything is ready.
    let starting = Observer::new(rules);
    let mut cluster_under_test =
        TestCluster::start(network, Replicas::new(fleet), options.shards, starting, Arc::clone(&crowd)).await?;
    let observer = Observer::new(rules);
    cluster_under_test.observer = observer.clone();

    let (stop, stopped) = watch::channel(false);
    // Dropping the set, for example on an interruption, aborts the participants.
    let mut participants = JoinSet::new();
    participants.spawn(crowd.run(observer.clone(), stopped));
    run_script(&options.script, &mut cluster_under_test, &observer, &mut run, &mut view).await;

    run.totals = observer.totals();
    run.late = cluster_under_test.replicas.late().await;
    (run.violations, run.violations_total) = observer.violations(0);
    stop.send_replace(true);
    // Participants that do not leave in time are aborted. The results have already been collected.
    let _ = timeout(LEAVE_TIMEOUT, participants.join_next()).await;
    participants.shutdown().await;
    cluster_under_test.shut_down().await;
    view.end(&run);
    Ok(run)
}

/// Executes the steps in order and samples the observer meanwhile. A step starts at its scheduled time, or as soon as
/// the preceding step has finished if that is later.
async fn run_script(
    script: &Script,
    cluster_under_test: &mut TestCluster,
    observer: &Observer,
    run: &mut ChaosRun,
    view: &mut View,
) {
    let (sender, mut receiver) = mpsc::unbounded_channel();
    let steps = async {
        for step in &script.steps {
            sleep_until(observer.at(step.at)).await;
            let _ = sender.send((observer.now(), None, cluster_under_test.replicas.unexpected_exit().await));
            let (t_ms, what) = (observer.now(), step.action.to_string());
            let done = cluster_under_test.execute(&step.action).await;
            let problem = done.err().map(|problem| format!("{what}: {problem:#}"));
            let _ = sender.send((t_ms, Some(ChaosEvent { t_ms, done_ms: observer.now(), what }), problem));
        }
        sleep_until(observer.at(script.until)).await;
        let _ = sender.send((observer.now(), None, cluster_under_test.replicas.unexpected_exit().await));
    };
    tokio::pin!(steps);
    let mut tick = interval(SAMPLE_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut shown = 0;
    loop {
        let finished = tokio::select! {
            () = &mut steps => true,
            _ = tick.tick() => false,
        };
        while let Ok((t_ms, event, problem)) = receiver.try_recv() {
            if let Some(event) = event {
                view.event(&event);
                run.events.push(event);
            }
            if let Some(problem) = problem
                && run.failures.len() < MAX_FAILURES
            {
                view.failure(t_ms, &problem);
                run.failures.push(problem);
            }
        }
        let (violations, total) = observer.violations(shown);
        shown += violations.len();
        view.violations(&violations);
        let point = observer.sample();
        view.point(&point, total);
        run.series.push(point);
        if finished {
            return;
        }
    }
}
