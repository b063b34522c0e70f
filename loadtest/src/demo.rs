//! `roompin-loadtest demo`: runs meetings on local shards and proxies, and shows what failures cost their participants.

mod command;
mod meetings;
mod participant;
mod presenter;
mod site;

use std::{
    future::{Future, pending},
    path::PathBuf,
    time::Duration,
};

use clap::Args;
use serde::Serialize;
use tokio::time::sleep;

use self::{presenter::Presenter, site::Site};
use crate::{
    launch::default_binary,
    runtime::{Interrupted, duration},
};

/// Default duration with `--once`.
const ONCE_DURATION: Duration = Duration::from_secs(10);

/// Options of the `demo` command.
#[derive(Args, Clone, Debug)]
pub(crate) struct Options {
    /// Path to the proxy binary [default: roompin-proxy next to this binary, or on the PATH]
    #[arg(long, value_name = "PATH", default_value_os_t = default_binary(), hide_default_value = true)]
    proxy: PathBuf,
    /// Stop after this time, such as 30s or 2m, and read no commands [default: on quit or Ctrl-C]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    duration: Option<Duration>,
    /// Run for 10 s (or --duration) without killing anything, and print the result as with --json
    #[arg(long)]
    once: bool,
    /// Print the result as one JSON line on stdout, and everything else on stderr
    #[arg(long)]
    json: bool,
    /// Random seed for the participants' behaviour
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

impl Options {
    /// Whether stdout is reserved for the JSON result.
    pub(crate) fn json(&self) -> bool {
        self.json || self.once
    }

    fn time_limit(&self) -> Option<Duration> {
        self.duration.or(self.once.then_some(ONCE_DURATION))
    }
}

/// Summary of a run, printed as one line of JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct DemoSummary {
    /// Number of rooms that participants joined.
    rooms: usize,
    /// Number of participants who joined.
    participants: usize,
    /// Number of rooms whose participants stayed on different shards.
    splits: usize,
    /// Number of crashes, and of times that participants could not connect although a shard was ready.
    errors: usize,
}

impl DemoSummary {
    /// Returns whether the run passed. A run without participants proves nothing, so it fails.
    pub(crate) fn passed(&self) -> bool {
        self.splits == 0 && self.errors == 0 && self.participants > 0
    }
}

/// Runs the demo until the visitor quits, its duration has elapsed or `interrupted` completes.
///
/// If no duration is set, an interruption ends the demo normally and yields a verdict. If a duration is set, an
/// interruption is an error. All child processes are stopped when the future completes, is dropped or panics.
pub(crate) async fn run(options: &Options, interrupted: impl Future<Output = ()>) -> anyhow::Result<DemoSummary> {
    tokio::pin!(interrupted);
    let site = tokio::select! {
        site = Site::start(&options.proxy) => site?,
        () = &mut interrupted => return Err(Interrupted.into()),
    };
    let mut presenter = Presenter::new(site, options.seed, options.json());

    let time_limit = async {
        match options.time_limit() {
            Some(limit) => sleep(limit).await,
            None => pending().await,
        }
    };
    let was_interrupted = tokio::select! {
        result = present(&mut presenter, options) => result.map(|()| false)?,
        () = time_limit => false,
        () = &mut interrupted => true,
    };

    let verdict = presenter.finish().await?;
    let is_incomplete = options.time_limit().is_some() || verdict.participants == 0;
    if was_interrupted && is_incomplete { Err(Interrupted.into()) } else { Ok(verdict) }
}

async fn present(presenter: &mut Presenter, options: &Options) -> anyhow::Result<()> {
    presenter.introduce().await?;
    if options.time_limit().is_none() {
        return presenter.interact(command::read_stdin()).await;
    }

    if !options.once {
        presenter.show_failures().await?;
    }
    presenter.watch(Duration::MAX, |_| false).await
}
