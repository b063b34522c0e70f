//! Tokio runtimes, error types that select exit codes, and parsers for command line values.

use std::{io, time::Duration};

use tokio::runtime::{Builder, Runtime};

/// A usage error: invalid options.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Usage(pub(crate) String);

/// The run was interrupted before it had a result.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
pub(crate) struct Interrupted;

/// Builds a multi-threaded runtime, for commands that run proxies, shards and clients concurrently.
pub(crate) fn many_threads() -> io::Result<Runtime> {
    Builder::new_multi_thread().enable_all().build()
}

/// Builds a current-thread runtime.
pub(crate) fn one_thread() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

/// Parses a duration such as `500ms`, `10s`, `2m` or `1h`. A number without a unit means seconds.
///
/// # Errors
/// Returns a message that is phrased to follow the value, such as "must not be zero".
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().map_err(|_| "needs a number and a unit, such as 30s".to_owned())?;
    let milliseconds = match unit {
        "ms" => 1,
        "" | "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => return Err(format!("has the unknown unit {unit:?}; expected ms, s, m or h")),
    };
    match number.checked_mul(milliseconds) {
        Some(0) => Err("must not be zero".to_owned()),
        Some(milliseconds) => Ok(Duration::from_millis(milliseconds)),
        None => Err("is too long".to_owned()),
    }
}

/// Returns a parser for integers from 1 to `max`.
pub(crate) fn count(max: usize) -> impl Fn(&str) -> Result<usize, String> + Clone + Send + Sync {
    move |text| {
        let number = text.parse().ok().filter(|number| (1..=max).contains(number));
        number.ok_or_else(|| format!("must be 1 to {max}"))
    }
}
