//! Performs the demo's actions, and prints their consequences.

use std::{
    collections::BTreeSet,
    io::{self, Write},
    mem,
    os::unix::process::ExitStatusExt,
    sync::Arc,
    time::{Duration, Instant},
};

use nix::libc::{SIGINT, SIGKILL, SIGTERM};
use parking_lot::Mutex;
use tokio::{sync::mpsc, task::JoinSet, time::sleep};

use super::{
    DemoSummary,
    command::{Command, HELP, next_action},
    meetings::{MOVE_TIMEOUT, Meetings},
    participant,
    site::{PROXIES, Site},
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which the proxy is queried while participants are disconnected.
const OUTAGE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which participants may stay disconnected although a shard is ready. A frozen shard keeps its rooms for 30 s.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for the visitor to read before the next step.
const READING_DELAY: Duration = Duration::from_secs(3);

const INTRODUCTION: &str = "\
Two Roompin proxies run in front of three stub shards. All participants are
simulated: each keeps a WebSocket to its room's shard, and waits 1.5 to 3 s
before it reconnects. Every figure below is measured in this run.
";

const CONCLUSION: &str = "
Real browsers need a few more seconds to restore sound and video. They do so
without a reload, and a module on the shards keeps each room's password and
lobby. The README has a recording. The stubs are not Jitsi, so the status shows
its checks of Jitsi as \"not checked\".";

pub(super) struct Presenter {
    site: Site,
    meetings: Arc<Mutex<Meetings>>,
    participants: JoinSet<()>,
    /// Whether to print on stderr, because stdout is reserved for JSON.
    uses_stderr: bool,
    reported_splits: BTreeSet<&'static str>,
    errors: usize,
    outage: Option<Outage>,
}

/// A period in which participants are disconnected.
#[derive(Clone, Copy)]
struct Outage {
    checked: Instant,
    /// Time since which a proxy and a shard have been available.
    recoverable_since: Option<Instant>,
}

impl Presenter {
    pub(super) fn new(site: Site, seed: u64, uses_stderr: bool) -> Self {
        let meetings = Arc::default();
        let participants = participant::start_all(&meetings, site.proxy_addresses(), seed);

        Self { site, meetings, participants, uses_stderr, reported_splits: BTreeSet::new(), errors: 0, outage: None }
    }

    pub(super) async fn introduce(&mut self) -> anyhow::Result<()> {
        self.print(INTRODUCTION)?;
        self.print(&self.site.describe())?;

        self.watch(RECOVERY_TIMEOUT, |meetings| meetings.disconnected() == 0).await?;
        self.perform(Command::Rooms).await
    }

    /// Kills a shard, kills a proxy and empties a shard, and repairs each before the next step.
    pub(super) async fn show_failures(&mut self) -> anyhow::Result<()> {
        let shard = self.busiest_shard();
        self.show("1 of 3: A shard crashes", Command::Kill(&shard)).await?;
        self.perform(Command::Start(&shard)).await?;

        self.show("2 of 3: A proxy crashes", Command::Kill(PROXIES[1])).await?;
        self.perform(Command::Start(PROXIES[1])).await?;

        let shard = self.busiest_shard();
        self.show("3 of 3: An operator empties a shard to patch it", Command::Evacuate(&shard)).await?;
        self.perform(Command::Start(&shard)).await?;

        Ok(self.print(CONCLUSION)?)
    }

    /// Shows the failures, and then performs the visitor's commands until `quit`. An earlier action of the visitor
    /// skips the remaining failures. The end of the input does not end the demo.
    pub(super) async fn interact(&mut self, mut lines: mpsc::Receiver<String>) -> anyhow::Result<()> {
        let mut line = tokio::select! {
            result = self.show_failures() => result.map(|()| None)?,
            Some(line) = next_action(&mut lines) => Some(line),
        };
        if line.as_deref().map(Command::parse) != Some(Command::Quit) {
            self.invite()?;
        }

        loop {
            match line.as_deref().map(Command::parse) {
                Some(Command::Quit) => return Ok(()),
                Some(command) => self.perform(command).await?,
                None => self.watch(POLL_INTERVAL, |_| false).await?,
            }
            line = lines.try_recv().ok();
        }
    }

    /// Reports what happens until `is_done` returns true, or until `limit` has elapsed.
    pub(super) async fn watch(&mut self, limit: Duration, is_done: impl Fn(&Meetings) -> bool) -> anyhow::Result<()> {
        let started = Instant::now();

        loop {
            // Decide first, so that the last report covers whatever has ended the wait.
            let is_last = is_done(&self.meetings.lock()) || started.elapsed() >= limit;
            self.report_exits().await?;
            self.report_outage().await?;
            self.report_meetings()?;

            if is_last {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Stops the participants and all processes.
    pub(super) async fn finish(mut self) -> anyhow::Result<DemoSummary> {
        // A room that is on two shards now may be either moving or split.
        self.watch(3 * MOVE_TIMEOUT, |meetings| !meetings.is_moving()).await?;
        self.participants.shutdown().await;
        self.site.stop();

        let meetings = self.meetings.lock();
        let rooms = meetings.rooms().len();
        let participants = meetings.joined();
        let splits = meetings.split_rooms.len();
        let errors = self.errors;

        self.print(&format!("\nrooms {rooms}  participants {participants}  splits {splits}  errors {errors}"))?;
        Ok(DemoSummary { rooms, participants, splits, errors })
    }

    fn invite(&self) -> io::Result<()> {
        let shard = self.busiest_shard();
        let ctl = self.site.ctl_command();

        self.print(&format!("\nYour turn. Type a command, for example: kill {shard}\n{HELP}"))?;
        self.print(&format!(
            "While proxy-1 runs, you can also use its status page, or another terminal:\n  {ctl} status\n"
        ))
    }

    async fn show(&mut self, title: &str, command: Command<'_>) -> anyhow::Result<()> {
        self.watch(READING_DELAY, |_| false).await?;
        self.print(&format!("\n{title}"))?;

        // The visitor may have killed the process that has to take over in this step.
        for name in self.site.stopped() {
            self.perform(Command::Start(&name)).await?;
        }

        self.perform(command).await?;
        self.watch(RECOVERY_TIMEOUT, |meetings| !meetings.has_incident()).await
    }

    /// Executes a command, and prints its result or the reason why it is not possible.
    async fn perform(&mut self, command: Command<'_>) -> anyhow::Result<()> {
        let text = self.execute(command).await.unwrap_or_else(|error| format!("Not done: {error}"));
        Ok(self.print_indented(&text)?)
    }

    async fn execute(&mut self, command: Command<'_>) -> anyhow::Result<String> {
        let action = match command {
            Command::Kill(name) => format!("Killed {name}: kill -9 {}", self.site.kill(name)?),
            Command::Evacuate(name) => {
                self.site.ctl(&["evacuate", "--", name]).await?;
                format!("Emptied {name}: roompin-proxy ctl evacuate {name}")
            }
            Command::Start(name) => {
                return self.site.restart(name).await.map(|()| format!("{name} is running and in service."));
            }
            Command::Rooms => return Ok(self.meetings.lock().table().text(None)),
            Command::Status => return self.site.ctl(&["status"]).await,
            Command::Help | Command::Quit => return Ok(format!("Type one of these commands:\n{HELP}")),
        };

        self.meetings.lock().begin_incident(Instant::now());
        self.outage = None;
        Ok(action)
    }

    /// Reports processes that have ended. Those that the visitor has stopped with a signal are not errors.
    async fn report_exits(&mut self) -> io::Result<()> {
        while let Some((name, status, mut process)) = self.site.take_exited() {
            if status.success() || matches!(status.signal(), Some(SIGKILL | SIGTERM | SIGINT)) {
                self.print_indented(&format!("{name} was stopped from outside ({status})."))?;
            } else if let Err(error) = process.ensure_running().await {
                self.report_error(&format!("{name} has crashed: {error}"))?;
            }
        }
        Ok(())
    }

    /// Reports participants who cannot reconnect. That is an error only if a proxy and a shard are available.
    async fn report_outage(&mut self) -> io::Result<()> {
        let now = Instant::now();
        let disconnected = self.meetings.lock().disconnected();
        if disconnected == 0 {
            self.outage = None;
            return Ok(());
        }

        let previous = *self.outage.get_or_insert(Outage { checked: now, recoverable_since: Some(now) });
        if now < previous.checked + OUTAGE_CHECK_INTERVAL {
            return Ok(());
        }

        let recoverable_since = self.site.can_serve().await.then_some(previous.recoverable_since.unwrap_or(now));
        self.outage = Some(Outage { checked: now, recoverable_since });

        match recoverable_since {
            None if previous.recoverable_since.is_some() => {
                let missing = if self.site.has_proxy() { "No shard is in service" } else { "No proxy is running" };
                self.print_indented(&format!("{missing}. Participants retry until you start one."))
            }
            Some(_) if previous.recoverable_since.is_none() => self.print_indented("Participants are reconnecting."),
            Some(since) if now >= since + RECOVERY_TIMEOUT => {
                self.outage = None;
                self.report_error(&format!("{disconnected} participants cannot reconnect, although a shard is ready"))
            }
            _ => Ok(()),
        }
    }

    fn report_meetings(&mut self) -> io::Result<()> {
        let mut meetings = self.meetings.lock();
        let errors = mem::take(&mut meetings.errors);
        let splits = meetings.split_rooms.clone();
        let incident = meetings.end_incident(Instant::now());
        drop(meetings);

        for error in errors {
            self.report_error(&error)?;
        }
        for room in splits.difference(&self.reported_splits) {
            self.print_indented(&format!("SPLIT: the participants of {room} are on different shards."))?;
        }
        self.reported_splits = splits;

        incident.map_or(Ok(()), |incident| self.print_indented(&incident.to_string()))
    }

    fn report_error(&mut self, text: &str) -> io::Result<()> {
        self.errors += 1;
        self.print_indented(&format!("ERROR: {text}"))
    }

    fn busiest_shard(&self) -> String {
        self.meetings.lock().busiest_shard().unwrap_or_else(|| "shard-1".into())
    }

    fn print_indented(&self, text: &str) -> io::Result<()> {
        text.lines().try_for_each(|line| self.print(&format!("  {line}")))
    }

    fn print(&self, text: &str) -> io::Result<()> {
        if self.uses_stderr { writeln!(io::stderr(), "{text}") } else { writeln!(io::stdout(), "{text}") }
    }
}
