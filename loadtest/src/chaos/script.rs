//! Chaos scripts: timed faults for replicas and shards.
//!
//! A script has one step per line. `#` starts a comment. A leading `- ` is allowed, so a YAML list works too:
//!
//! ```text
//! at 4s   kill replica-2 for 2s                      # restarts it after 2 s
//! at 10s  restart replica-1
//! at 15s  partition replica-1 | replica-2, shard-1 for 6s
//! at 22s  pause replica-1 for 1s                     # suspends the process; its connections stay open
//! at 26s  slow shard-1 by 300ms for 4s
//! at 32s  drain shard-2
//! at 36s  add shard-4
//! at 38s  remove shard-2                             # removes it from all replicas, then stops it
//! at 40s  down shard-1                               # sets its state; `ready shard-1` reverts that
//! at 50s  flood 3000 rooms
//! until 60s
//! ```
//!
//! An action that ends in `for TIME` is reverted after that time. Otherwise, `restart` reverts `kill`, `resume` reverts
//! `pause`, `heal` reverts `partition`, and a delay of `0ms` reverts `slow`. Either side of a partition may include
//! `clients`. Without `until`, the run ends 6 s after the last step.

mod builtin;
mod parse;

#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, fmt, time::Duration};

pub(crate) use builtin::{default_script, random_script};

use crate::launch::ShardState;

/// Maximum duration of a script.
pub(crate) const MAX_LENGTH: Duration = Duration::from_secs(3_600);
/// Maximum number of steps in a script.
pub(crate) const MAX_STEPS: usize = 1_000;
/// Maximum index of a replica or shard.
pub const MAX_NODES: usize = 64;
/// Maximum number of rooms in one flood.
pub(crate) const MAX_FLOOD: u32 = 100_000;

/// The target of a fault. Replicas and shards are numbered from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Node {
    /// A proxy process.
    Replica(usize),
    /// A shard.
    Shard(usize),
    /// All participants.
    Clients,
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replica(number) => write!(f, "replica-{number}"),
            Self::Shard(number) => write!(f, "shard-{number}"),
            Self::Clients => f.write_str("clients"),
        }
    }
}

/// A fault, or the recovery from a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Kills a replica or shard immediately, like a crash.
    Kill(Node),
    /// Starts a replica or shard again, stopping it first if it is running. A replica is stopped gracefully.
    Restart(Node),
    /// Suspends a replica's process.
    Pause(usize),
    /// Resumes a suspended replica.
    Resume(usize),
    /// Silently drops all traffic between two groups of nodes.
    Partition(Vec<Node>, Vec<Node>),
    /// Ends a partition.
    Heal(Vec<Node>, Vec<Node>),
    /// Delays the responses of a replica or shard. Zero removes the delay.
    Slow(Node, Duration),
    /// Sets a shard's configured state.
    SetState(usize, ShardState),
    /// Starts a new shard and adds it to the replicas' shard lists.
    Add(usize),
    /// Removes a shard from the replicas' shard lists and stops it.
    Remove(usize),
    /// Sends one request each for this many new rooms.
    Flood(u32),
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = |nodes: &[Node]| nodes.iter().map(Node::to_string).collect::<Vec<_>>().join(", ");
        match self {
            Self::Kill(node) => write!(f, "kill {node}"),
            Self::Restart(node) => write!(f, "restart {node}"),
            Self::Pause(number) => write!(f, "pause replica-{number}"),
            Self::Resume(number) => write!(f, "resume replica-{number}"),
            Self::Partition(a, b) => write!(f, "partition {} | {}", side(a), side(b)),
            Self::Heal(a, b) => write!(f, "heal {} | {}", side(a), side(b)),
            Self::Slow(node, delay) => write!(f, "slow {node} by {}ms", delay.as_millis()),
            Self::SetState(number, ShardState::Draining) => write!(f, "drain shard-{number}"),
            Self::SetState(number, ShardState::Down) => write!(f, "down shard-{number}"),
            Self::SetState(number, ShardState::Ready) => write!(f, "ready shard-{number}"),
            Self::Add(number) => write!(f, "add shard-{number}"),
            Self::Remove(number) => write!(f, "remove shard-{number}"),
            Self::Flood(rooms) => write!(f, "flood {rooms} rooms"),
        }
    }
}

/// A scheduled action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    /// Time since the start of the run.
    pub(crate) at: Duration,
    pub(crate) action: Action,
}

/// A chaos script: timed steps and a total duration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Script {
    /// Steps, sorted by time.
    pub(crate) steps: Vec<Step>,
    /// Total duration of the run.
    pub(crate) until: Duration,
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Step { at, action } in &self.steps {
            writeln!(f, "at {}ms {action}", at.as_millis())?;
        }
        writeln!(f, "until {}ms", self.until.as_millis())
    }
}

impl Script {
    /// Checks that each step refers to nodes that exist at that time, given the initial numbers of replicas and shards.
    pub(crate) fn check(&self, replicas: usize, shards: usize) -> Result<(), String> {
        let mut existing: BTreeSet<usize> = (1..=shards).collect();
        for Step { action, .. } in &self.steps {
            let known = |node: &Node| match node {
                Node::Replica(number) => (1..=replicas).contains(number),
                Node::Shard(number) => existing.contains(number),
                Node::Clients => true,
            };
            let valid = match action {
                Action::Kill(node) | Action::Restart(node) | Action::Slow(node, _) => known(node),
                Action::Pause(number) | Action::Resume(number) => known(&Node::Replica(*number)),
                Action::Partition(a, b) => a.iter().chain(b).all(known),
                Action::SetState(number, _) => existing.contains(number),
                Action::Add(number) => existing.insert(*number),
                Action::Remove(number) => existing.remove(number),
                // Ending a partition is always valid, even if a partitioned shard has since been removed.
                Action::Heal(..) | Action::Flood(_) => true,
            };
            if !valid {
                return Err(format!(
                    "script: {:?}: no such replica or shard at that time (or, for add, the shard already exists)",
                    action.to_string()
                ));
            }
        }
        Ok(())
    }
}
