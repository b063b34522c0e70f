//! The commands that a visitor types.

use std::{
    io::{self, BufRead},
    thread,
};

use nix::sys::signal::{SigSet, Signal};
use tokio::sync::mpsc;

pub(super) const HELP: &str = "  \
  kill NAME       kill a shard or a proxy, such as shard-1 or proxy-2
  evacuate NAME   move all meetings off a shard
  start NAME      start it again, or return an evacuated shard to service
  rooms           show where the meetings are
  status          run roompin-proxy ctl status, which calls a proxy a replica
  quit            stop the demo, as Ctrl-C does";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command<'a> {
    Kill(&'a str),
    Evacuate(&'a str),
    Start(&'a str),
    Rooms,
    Status,
    Help,
    Quit,
}

impl<'a> Command<'a> {
    /// Parses a line in lower case. Any unknown input is a request for help.
    pub(super) fn parse(line: &'a str) -> Self {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["kill", name] => Self::Kill(name),
            ["evacuate" | "empty", name] => Self::Evacuate(name),
            ["start" | "ready", name] => Self::Start(name),
            ["rooms"] | [] => Self::Rooms,
            ["status"] | ["ctl", "status"] => Self::Status,
            ["quit" | "exit" | "q"] => Self::Quit,
            _ => Self::Help,
        }
    }
}

/// Returns the next line that changes something. Other lines are skipped, such as keys pressed during the build.
pub(super) async fn next_action(lines: &mut mpsc::Receiver<String>) -> Option<String> {
    loop {
        let line = lines.recv().await?;
        if !matches!(Command::parse(&line), Command::Rooms | Command::Status | Command::Help) {
            return Some(line);
        }
    }
}

/// Returns the lines of stdin in lower case. A thread reads them, because a pending read of Tokio's stdin would block
/// the runtime's shutdown.
pub(super) fn read_stdin() -> mpsc::Receiver<String> {
    let (sender, lines) = mpsc::channel(1);

    thread::spawn(move || {
        // In a background job, reading the terminal then fails instead of suspending the whole process.
        let _ = SigSet::from(Signal::SIGTTIN).thread_block();

        let mut input = io::stdin().lock().split(b'\n').map_while(Result::ok);
        input.try_for_each(|line| sender.blocking_send(String::from_utf8_lossy(&line).to_lowercase()))
    });
    lines
}
