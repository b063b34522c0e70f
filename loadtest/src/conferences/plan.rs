//! Options of the `conferences` command.

use std::{net::SocketAddr, time::Duration};

use clap::Args;
use testkit::participant::Transport;

use crate::{
    load::{check, check_counts, check_files, check_time},
    result::ConferenceRun,
    runtime::{Usage, duration},
};

/// Describes the conferences to run and how participants join them.
#[derive(Args, Clone, Debug)]
pub(crate) struct ConferencePlan {
    /// Replica addresses; separate several with commas or repeat the option
    #[arg(long, value_name = "ADDRESS", required = true, value_delimiter = ',')]
    pub(crate) target: Vec<SocketAddr>,
    /// Pick a random replica for each participant instead of using round robin
    #[arg(long)]
    pub(crate) random: bool,
    /// Use round robin, but start at a random replica for each room. If every room started at the same replica, the
    /// replicas' round-robin counters would stay synchronised. Either all rooms or none would then be split, which is
    /// not representative.
    #[arg(skip)]
    pub(crate) shuffled: bool,
    /// Number of conferences
    #[arg(long, default_value_t = 1_000)]
    pub(crate) rooms: usize,
    /// Participants per conference
    #[arg(long, default_value_t = 2)]
    pub(crate) participants: usize,
    /// Time within which the participants of a room join; 0 means simultaneously
    #[arg(long, value_name = "MS", default_value_t = 0, conflicts_with = "gap_ms")]
    pub(crate) window_ms: u64,
    /// Fixed delay between consecutive participants of a room
    #[arg(long, value_name = "MS")]
    pub(crate) gap_ms: Option<u64>,
    /// Maximum random delay before a conference starts. Without it, conferences start in synchronised batches, which
    /// biases the results of a round-robin proxy.
    #[arg(skip)]
    pub(crate) stagger: Duration,
    /// Transport that participants use
    #[arg(long, value_enum, default_value_t = Transport::Get)]
    pub(crate) by: Transport,
    /// Time that participants stay in a room [default: leave as soon as all have joined]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) stay: Option<Duration>,
    /// Average interval between a participant's requests or messages during --stay
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "1s")]
    pub(crate) poll: Duration,
    /// Number of times that each participant leaves and rejoins during --stay
    #[arg(long, value_name = "N", default_value_t = 0, requires = "stay")]
    pub(crate) rejoins: u32,
    /// Number of concurrent conferences
    #[arg(long, value_name = "N", default_value_t = 16)]
    pub(crate) at_once: usize,
    /// Maximum number of open sockets; a conference waits until enough are available
    #[arg(long, value_name = "N", default_value_t = 1_024)]
    pub(crate) max_sockets: usize,
    /// Stop after this time, even if conferences remain
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "10m")]
    pub(crate) duration: Duration,
    /// Prefix for room names, to keep separate runs apart
    #[arg(long, default_value = "conf")]
    pub(crate) prefix: String,
    /// Do not fail because of splits
    #[arg(long)]
    pub(crate) allow_splits: bool,
    /// Do not fail because of errors
    #[arg(long)]
    pub(crate) allow_errors: bool,
    /// Random seed for join times, replica selection and room names
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
}

impl ConferencePlan {
    /// Returns the maximum time between the first and the last join of a room.
    pub(super) fn span(&self) -> Duration {
        let gaps = self.participants.saturating_sub(1) as u64;
        Duration::from_millis(self.gap_ms.map_or(self.window_ms, |gap| gap.saturating_mul(gaps)))
    }

    pub(super) fn check(&self) -> Result<(), Usage> {
        let rooms = [("targets", self.target.len()), ("rooms", self.rooms), ("participants", self.participants)];
        check_counts(&rooms)?;
        check_counts(&[("concurrent conferences", self.at_once)])?;
        check_files(self.max_sockets)?;
        let times = [self.span(), self.stay.unwrap_or_default(), self.poll, self.duration];
        times.into_iter().try_for_each(check_time)?;
        check(self.participants <= self.max_sockets, || {
            format!("{} sockets are too few for the participants of one room", self.max_sockets)
        })?;
        check(self.rejoins <= 1_000, || format!("{} rejoins per participant are too many", self.rejoins))?;
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        check((1..=64).contains(&self.prefix.len()) && self.prefix.bytes().all(is_valid), || {
            "the prefix must consist of 1 to 64 letters, digits and hyphens".to_owned()
        })
    }

    /// Returns whether the run passed: all conferences took place without splits or errors, unless those are allowed.
    pub(crate) fn passed(&self, run: &ConferenceRun) -> bool {
        let splits_ok = run.splits == 0 || self.allow_splits;
        let errors_ok = run.errors == 0 && run.rooms == self.rooms || self.allow_errors;
        splits_ok && errors_ok && run.rooms > 0
    }
}
