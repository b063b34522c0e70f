//! Arguments and subcommands of `ctl`.

use std::{num::NonZeroU32, path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use proxy_config::units::parse_duration;
use router_core::agent_check::MAX_WEIGHT;

use super::Connection;

/// Connection options and the subcommand to run.
#[derive(Args, Debug)]
pub(crate) struct Ctl {
    #[command(flatten)]
    pub(super) connection: Connection,
    /// Print the response as JSON.
    #[arg(long, global = true)]
    pub(super) json: bool,
    /// Skip the confirmation prompt. The prompt is also skipped if stdin is not a terminal.
    #[arg(short, long, global = true)]
    pub(super) yes: bool,
    #[command(subcommand)]
    pub(super) command: Command,
}

impl Ctl {
    /// Interprets the `-c` of `top`. A number is the count, as the manual says.
    pub(super) fn resolve_short_option(mut self) -> Self {
        let Command::Top { count, config_or_count: Some(value), .. } = &mut self.command else { return self };

        match value.parse() {
            Ok(number) => *count = Some(number),
            Err(_) => self.connection = self.connection.with_file(Some(value.as_str().into())),
        }
        self
    }
}

/// A weight override. `None` restores the configured weight.
type Weight = Option<u16>;

fn weight(text: &str) -> Result<Weight, String> {
    match text.parse() {
        _ if text.eq_ignore_ascii_case("configured") => Ok(None),
        Ok(weight @ 0..=MAX_WEIGHT) => Ok(Some(weight)),
        _ => Err(format!("must be 0 to {MAX_WEIGHT}, or 'configured'")),
    }
}

/// Parses a number of seconds or a duration.
fn duration(text: &str) -> Result<Duration, String> {
    let duration = text.parse().map(Duration::from_secs).ok().or_else(|| parse_duration(text));
    duration.ok_or_else(|| "must be a duration, such as 90s or 2h".into())
}

fn interval(text: &str) -> Result<Duration, String> {
    let interval =
        duration(text).ok().filter(|interval| (Duration::from_secs(1)..=Duration::from_secs(3600)).contains(interval));
    interval.ok_or_else(|| "must be 1s to 1h".into())
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Check whether meetings can start, and list each problem with its cure.
    ///
    /// Exits with 0 if there is no problem, 1 if there are warnings, and 2 if a problem is critical.
    Status {
        /// Wait up to this long for the proxy to start and for all problems to end. DURATION defaults to 60s.
        #[arg(short, long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "60s", value_parser = interval)]
        wait: Option<Duration>,
        /// For scripts: print 'healthy', 'warning' or 'critical', and then each problem's severity, kind and subjects.
        #[arg(long)]
        brief: bool,
    },
    /// List shards with their state, the reason for that state, and their rooms, tunnels and weight.
    Shards,
    /// List pinned rooms.
    Rooms(Rooms),
    /// Show where a room is or would be placed, how many participants it has, and when and why it has moved.
    Explain(Room),
    /// Move a room to a shard, or pin a new room there. Its participants are disconnected and reconnect to that shard.
    ///
    /// A move interrupts recordings and turns off end-to-end encryption. Without the shard module, a room also loses
    /// its password, lobby and roles.
    #[command(visible_alias = "pin")]
    Move {
        #[command(flatten)]
        room: Room,
        /// Name of the shard.
        shard: String,
    },
    /// Remove a room's pin and close its tunnels. The next request places the room again.
    ///
    /// A move interrupts recordings and turns off end-to-end encryption. Without the shard module, a room also loses
    /// its password, lobby and roles. If no shard accepts new rooms, the meeting ends.
    Unpin(Room),
    /// Drain a shard: it keeps its rooms but receives no new rooms.
    Drain {
        /// Name of the shard.
        shard: String,
        /// Wait until the last participant has left, and unpin the empty rooms. With a limit, such as --wait=2h, exit
        /// with 1 after it.
        #[arg(short, long, value_name = "DURATION", num_args = 0..=1, require_equals = true, value_parser = duration)]
        #[expect(clippy::option_option, reason = "this is how clap represents an optional value")]
        wait: Option<Option<Duration>>,
        /// The limit in `drain SHARD --wait 2h`. The option cannot take it, or `drain --wait SHARD` would fail.
        #[arg(hide = true, requires = "wait", value_name = "DURATION", value_parser = duration)]
        limit: Option<Duration>,
    },
    /// Mark a shard as down, which moves all its rooms to other shards.
    ///
    /// A move interrupts recordings and turns off end-to-end encryption. Without the shard module, a room also loses
    /// its password, lobby and roles. If no other shard can take the rooms, their meetings end.
    Down(Shard),
    /// Drain a shard, move its rooms gradually, and wait until it is empty. `ready` stops the evacuation.
    ///
    /// A move interrupts recordings and turns off end-to-end encryption. Without the shard module, a room also loses
    /// its password, lobby and roles.
    Evacuate {
        /// Name of the shard.
        shard: String,
        /// Participants to move per second. The default is 20.
        #[arg(long, value_name = "COUNT")]
        rate: Option<NonZeroU32>,
    },
    /// Remove a drain or down override from a shard.
    #[command(alias = "undrain")]
    Ready(Shard),
    /// Override a shard's weight (its share of new rooms) on all replicas.
    Weight {
        /// Name of the shard.
        shard: String,
        /// New weight from 0 to 256, or `configured` to remove the override.
        #[arg(value_parser = weight)]
        weight: Weight,
    },
    /// List the replicas that share pins with this one.
    Members,
    /// List the bridges behind the media port, with their flows and dropped packets.
    Media,
    /// List the TURN and passthrough servers, with their connections and the latest error.
    Relays,
    /// Show the status of synchronization with HAProxy's stick table during a migration.
    Haproxy,
    /// Print recent events.
    Events {
        /// Keep printing new events until Ctrl-C.
        #[arg(short, long)]
        follow: bool,
    },
    /// Show a live view of shards and replicas.
    Top {
        /// Refresh interval, in seconds or with a unit.
        #[arg(short = 'n', long, value_name = "SECONDS", default_value = "2", value_parser = interval)]
        interval: Duration,
        /// Exit after this many refreshes.
        #[arg(long, value_name = "COUNT")]
        count: Option<u64>,
        /// Configuration file that provides the address and the token.
        // This replaces the global option, whose short name would conflict. clap passes its value up.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// The same as --config, or as --count if the value is a number.
        #[arg(short = 'c', value_name = "FILE")]
        config_or_count: Option<String>,
    },
}

impl Command {
    /// Returns whether the command changes state that all replicas must share.
    pub(super) fn is_change(&self) -> bool {
        use Command::{Down, Drain, Evacuate, Move, Ready, Unpin, Weight};
        matches!(self, Move { .. } | Unpin(_) | Drain { .. } | Down(_) | Evacuate { .. } | Ready(_) | Weight { .. })
    }
}

#[derive(Args, Debug)]
pub(super) struct Rooms {
    /// List only the rooms on this shard.
    #[arg(short, long)]
    pub(super) shard: Option<String>,
    /// List only the room with exactly this name, and rooms whose key starts with this text. With admin.room_names,
    /// part of a name also matches, if the room has a tunnel on this replica.
    #[arg(long, value_name = "TEXT")]
    pub(super) search: Option<String>,
    /// Maximum number of rooms to list. By default, all rooms are listed.
    #[arg(short, long, value_name = "COUNT")]
    pub(super) limit: Option<usize>,
}

#[derive(Args, Debug)]
pub(super) struct Room {
    /// The meeting's URL, its room or tenant/room in any case or encoding, or the room's key or its first 8 digits.
    pub(super) room: String,
}

#[derive(Args, Debug)]
pub(super) struct Shard {
    /// Name of the shard.
    pub(super) shard: String,
}
