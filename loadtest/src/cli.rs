//! Command line parsing, dispatch and exit codes.

mod load;

use std::{
    fmt::Display,
    fs,
    future::Future,
    io::{self, IsTerminal, Write},
    net::SocketAddr,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use futures_util::future::select_all;
use testkit::stub::{StubOptions, StubShard};

use crate::{
    conferences::{ConferencePlan, conferences},
    demo,
    jitsi::{bridge, jicofo},
    launch::Network,
    load::RequestPlan,
    measure::{abuse, idle, join, page, soak},
    random_proxy, report,
    result::CommandResult,
    runtime::{Interrupted, Usage, duration, many_threads, one_thread},
    versus,
};

/// Stub shards and load generators for testing a Roompin proxy.
#[derive(Debug, Parser)]
#[command(name = "roompin-loadtest", version)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
enum Command {
    /// Measure how misbehaving clients and a misbehaving shard affect other clients
    Abuse {
        #[command(flatten)]
        what: MeasureArgs<abuse::Options>,
        /// Write the table as Markdown to this file
        #[arg(long, value_name = "FILE")]
        markdown: Option<PathBuf>,
    },
    /// Run simulated meetings locally, and show what a killed shard or proxy costs their participants
    Demo(demo::Options),
    /// Run a stub shard that serves pages, BOSH and a WebSocket echo, and names itself in each response
    Stub(StubArgs),
    /// Join rooms with simulated participants, and check that each room stays on one shard
    Conferences(MeasureArgs<ConferencePlan>),
    /// Measure sticky requests over keep-alive connections
    Requests(MeasureArgs<RequestPlan>),
    /// Measure memory, startup time and claim latency while a replica joins a cluster with a million pins
    Join(MeasureArgs<join::Options>),
    /// Measure the CPU cost of an open status page in a cluster with many replicas and rooms
    Page(MeasureArgs<page::Options>),
    /// Run mixed load for half an hour, and check for leaks of memory, file descriptors and tasks
    Soak(MeasureArgs<soak::Options>),
    /// Measure memory use and setup time of thousands of idle tunnels, and extrapolate to a million
    Idle(MeasureArgs<idle::Options>),
    /// Measure idle CPU use, request cost and failure detection with up to thousands of shards
    Shards(MeasureArgs<versus::shard_cost::Options>),
    /// Benchmark Roompin against another proxy on this machine
    #[command(subcommand)]
    Versus(Competitor),
    /// Generate an HTML report from the results of `versus haproxy`
    Report {
        /// Files written by `versus haproxy --json`
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
        /// Output file
        #[arg(long, short, value_name = "FILE", default_value = "target/report/index.html")]
        out: PathBuf,
    },
    /// A stub of Jicofo, for the images of `make e2e`
    #[command(hide = true)]
    StubJicofo(jicofo::Options),
    /// A stub of the JVB, for the images of `make e2e`
    #[command(hide = true)]
    StubBridge(bridge::Options),
    /// Keep a core half busy (started by `versus`)
    #[command(hide = true)]
    Hold,
    /// Run a proxy that picks shards at random (started by tests)
    #[command(hide = true)]
    RandomProxy {
        #[arg(hide = true)]
        run: String,
        #[arg(long)]
        config: PathBuf,
    },
}

/// The options of a measurement, and its output format.
#[derive(Args, Debug)]
struct MeasureArgs<O: Args> {
    #[command(flatten)]
    options: O,
    /// Print the result as one JSON line
    #[arg(long)]
    json: bool,
}

/// The proxy to compare Roompin with.
#[derive(Debug, Subcommand)]
enum Competitor {
    /// Compare Roompin's media router with nginx's UDP proxy
    Nginx(MeasureArgs<versus::nginx::Options>),
    /// Compare with HAProxy in several configurations and with nginx, or with another Roompin binary or configuration
    Haproxy {
        #[command(flatten)]
        options: Box<versus::Options>,
        /// Write the result to this file, for `report`
        #[arg(long, value_name = "FILE")]
        json: Option<PathBuf>,
        /// Write the summary table as Markdown to this file
        #[arg(long, value_name = "FILE")]
        markdown: Option<PathBuf>,
    },
}

#[derive(Args, Debug)]
struct StubArgs {
    /// The shard's name: letters, digits, '.', '_' and '-'
    #[arg(long)]
    name: String,
    /// Listen address; port 0 picks a free port, which is printed
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Listen address for HAProxy's agent-check protocol
    #[arg(long, value_name = "ADDRESS")]
    agent: Option<SocketAddr>,
    /// Omit X-Jitsi-Shard, so that the proxy has to add it
    #[arg(long)]
    no_jitsi_header: bool,
    /// Serve the feed of the shard module with made-up meetings, under the key roompin-loadtest-stub-shard-feed
    #[arg(long)]
    feed: bool,
    /// Serve a generated application of 5 MB with the headers and compression of Jitsi's nginx
    #[arg(long)]
    application: bool,
    /// Delay each response, including WebSocket handshakes, to simulate a real shard's latency
    #[arg(long, value_name = "TIME", value_parser = duration)]
    delay: Option<Duration>,
}

impl Cli {
    /// Runs the command and prints any error to stderr.
    pub fn run(self) -> Exit {
        match self.command.run() {
            Ok(true) => Exit::Passed,
            Ok(false) => Exit::Failed,
            Err(error) if error.is::<Interrupted>() => Exit::Interrupted,
            Err(error) => {
                // If stderr is closed, the exit code still reports the failure.
                let _ = writeln!(io::stderr(), "roompin-loadtest: {error:#}");
                if error.is::<Usage>() { Exit::Usage } else { Exit::Unavailable }
            }
        }
    }
}

impl Command {
    /// Runs the command and returns whether it passed.
    fn run(self) -> anyhow::Result<bool> {
        match self {
            Self::Abuse { what, markdown } => {
                // The runtime's threads inherit the namespace, so it comes first.
                let network = Network::open();
                let run = run_interruptible(abuse::run(&what.options, &network))?;
                markdown.map_or(Ok(()), |file| write(&file, &run.markdown()))?;
                print_result(what.json, &run)
            }
            Self::Demo(options) => {
                let interrupted = async { demo::run(&options, interruption()?).await };
                let verdict = many_threads()?.block_on(interrupted)?;
                if options.json() {
                    print(&serde_json::to_string(&verdict)?)?;
                }
                Ok(verdict.passed())
            }
            // A single thread avoids cross-thread wakeups, which keeps the stub's CPU use low under load.
            Self::Stub(args) => one_thread()?.block_on(args.serve()),
            Self::StubJicofo(options) => one_thread()?.block_on(unless_interrupted(jicofo::run(options))),
            Self::StubBridge(options) => one_thread()?.block_on(unless_interrupted(bridge::run(options))),
            Self::Conferences(MeasureArgs { options, json }) => {
                let rooms = Some(options.rooms as u64);
                let run = load::run_with_progress(json, rooms, async |watch| conferences(&options, &watch).await)?;
                Ok(options.passed(&run))
            }
            Self::Requests(MeasureArgs { options, json }) => {
                let total = options.pace.total();
                let run =
                    load::run_with_progress(json, total, async |watch| crate::load::requests(&options, &watch).await)?;
                Ok(run.passed())
            }
            Self::Join(what) => print_result(what.json, &run_interruptible(join::run(&what.options))?),
            Self::Page(what) => print_result(what.json, &run_interruptible(page::run(&what.options))?),
            Self::Idle(what) => print_result(what.json, &run_interruptible(idle::run(&what.options))?),
            Self::Shards(what) => print_result(what.json, &run_interruptible(versus::shard_cost::run(&what.options))?),
            Self::Soak(what) => {
                // Progress lines are optional, so errors from a closed stdout are ignored.
                let print_progress = |line: &str| if what.json { Ok(()) } else { print(&line) }.unwrap_or_default();
                print_result(what.json, &run_interruptible(soak::run(&what.options, print_progress))?)
            }
            Self::Versus(Competitor::Haproxy { options, json, markdown }) => {
                // A single thread, so that supervising the child processes does not disturb the load generator.
                let run = one_thread()?.block_on(unless_interrupted(versus::run(&options)))?;
                let width =
                    io::stdout().is_terminal().then(|| crossterm::terminal::size().ok().map(|(width, _)| width));
                print(&format!("{}\n{}", run.summary(|table| table.text(width.flatten())), run.notes()))?;
                json.map_or(Ok(()), |file| write(&file, &serde_json::to_string(&run)?))?;
                markdown.map_or(Ok(()), |file| write(&file, &run.markdown()))?;
                // Any failed operation invalidates the comparison.
                Ok(run.failures() == 0)
            }
            Self::Versus(Competitor::Nginx(what)) => {
                print_result(what.json, &run_interruptible(versus::nginx::run(&what.options))?)
            }
            Self::Report { files, out } => {
                let runs = files.iter().map(|file| report::read(file).with_context(|| file.display().to_string()));
                write(&out, &report::page(&runs.collect::<Result<Vec<_>, _>>()?))?;
                Ok(true)
            }
            Self::Hold => Ok(versus::hold().map(|()| true)?),
            Self::RandomProxy { config, .. } => {
                Ok(many_threads()?.block_on(random_proxy::serve(&config)).map(|()| true)?)
            }
        }
    }
}

impl StubArgs {
    /// Serves until interrupted.
    async fn serve(self) -> anyhow::Result<bool> {
        let options = StubOptions { jitsi_header: !self.no_jitsi_header, agent: self.agent };
        let interrupted = interruption()?;
        let shard = StubShard::start_with(&self.name, self.listen, options).await?;
        shard.set_delay(self.delay.unwrap_or_default());
        shard.set_feed(self.feed);
        if self.application {
            shard.serve_application();
        }
        let agent = shard.agent_addr().map(|agent| format!(", agent {agent}")).unwrap_or_default();
        print(&format!("{} serves http://{}{agent}", shard.name, shard.addr))?;
        interrupted.await;
        shard.stop().await;
        Ok(true)
    }
}

/// Exit codes. 64 and 69 follow sysexits.h.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// The run passed.
    Passed = 0,
    /// There were splits or errors.
    Failed = 1,
    /// The command line is invalid.
    Usage = 64,
    /// A required process or service could not be started or reached.
    Unavailable = 69,
    /// The run was interrupted before it produced a result.
    Interrupted = 130,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// Runs a measurement on a multi-threaded runtime until it completes or is interrupted.
fn run_interruptible<T>(run: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    many_threads()?.block_on(unless_interrupted(run))
}

async fn unless_interrupted<T>(run: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let interrupted = interruption()?;
    tokio::select! {
        run = run => run,
        () = interrupted => Err(Interrupted.into()),
    }
}

/// Prints a result as text or as one line of JSON, and returns whether the run passed.
fn print_result(json: bool, run: &impl CommandResult) -> anyhow::Result<bool> {
    print(&if json { serde_json::to_string(run)? } else { run.summary() })?;
    Ok(run.passed())
}

fn print(text: &dyn Display) -> io::Result<()> {
    writeln!(io::stdout(), "{text}")
}

/// Writes a file, creating its parent directories. Errors include the path.
fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    let directory = path.parent().map_or(Ok(()), fs::create_dir_all);
    let written = directory.and_then(|()| fs::write(path, text));
    written.map_err(|error| anyhow::Error::from(error).context(path.display().to_string()))
}

/// Returns a future that completes on SIGINT, SIGTERM or SIGHUP.
fn interruption() -> io::Result<impl Future<Output = ()>> {
    use tokio::signal::unix::{SignalKind, signal};
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
    let mut signals = kinds.into_iter().map(signal).collect::<io::Result<Vec<_>>>()?;
    Ok(async move { drop(select_all(signals.iter_mut().map(|signal| Box::pin(signal.recv()))).await) })
}
