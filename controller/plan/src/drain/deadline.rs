//! Moves the rooms that remain on a shard at its drain deadline.

use std::time::Duration;

use jiff::Timestamp;

use super::{DrainDecision, DrainInput, DrainState, Progress, proxy_views};
use crate::{Note, count, elapsed};

/// Time that the proxies have to move the remaining rooms, from the first request.
pub(super) const EVACUATION_TIMEOUT: Duration = Duration::from_secs(180);
/// Minimum number of participants that are moved to other shards per second after the drain deadline.
const MIN_EVACUATION_RATE: u64 = 20;

/// Plans the move of the remaining rooms to other shards after the drain deadline. Returns the number of participants
/// to move per second, and the outcome to use instead of `overdue` during the move. Returns `None` if the drain is not
/// overdue, nobody is left to move, or `EVACUATION_TIMEOUT` has passed since the move was first `requested`.
///
/// The timeout does not run from the deadline, because an edit, a pause or an outage of the controller can put the
/// deadline far into the past.
#[must_use]
pub fn evacuation_since(
    requested: Option<Timestamp>,
    overdue: &DrainDecision,
    input: &DrainInput<'_>,
) -> Option<(u64, DrainDecision)> {
    let is_overdue = matches!(overdue.progress, Progress::Overdue(_));
    let has_timed_out = requested.is_some_and(|requested| elapsed(requested, input.now) >= EVACUATION_TIMEOUT);
    if !is_overdue || has_timed_out || !may_have_rooms_to_move(input) {
        return None;
    }

    let tunnels = proxy_views(input).map(|shard| shard.tunnels).max().unwrap_or(0);
    let remaining = if tunnels > 0 { count(tunnels, "participant") } else { "its rooms".to_owned() };
    let note = Note::warning(
        "Evacuating",
        "The drain deadline has passed, so the remaining rooms move to other shards. Their recordings are interrupted. \
         Without the shard module, they also lose their passwords, lobbies and moderator roles.",
    );
    let outcome = DrainDecision {
        drain_state: DrainState { over: false, ..overdue.drain_state },
        progress: Progress::Waiting(format!("{remaining} to move to other shards")),
        notes: if requested.is_none() { vec![note] } else { Vec::new() },
        ..*overdue
    };

    let rate = (2 * tunnels / EVACUATION_TIMEOUT.as_secs()).max(MIN_EVACUATION_RATE);
    Some((rate, outcome))
}

/// Returns whether the shard may have participants that a proxy can move. Those who use BOSH have no tunnel.
fn may_have_rooms_to_move(input: &DrainInput<'_>) -> bool {
    let Some(reports) = input.reports else { return false };
    let has_conferences = matches!(reports.conferences, Ok(1..));

    if reports.proxies.iter().all(|proxy| proxy.response.is_err()) {
        return reports.proxies_expected && reports.conferences != Ok(0);
    }
    proxy_views(input).any(|shard| shard.tunnels > 0 || (has_conferences && shard.rooms > 0))
}
