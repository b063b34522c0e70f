//! Keeps a flood of room names from filling the pin table, by limiting the new pins of each source. Existing pins are
//! never evicted to make space, because another replica may be using them.

use std::time::{Duration, Instant};

use super::{
    share::{PRESSURE, is_within_share},
    source::Source,
    tables::SourceRates,
};

/// Time for which a new pin counts against its source.
const PERIOD: Duration = Duration::from_secs(3600);
/// Number of pins that a source may always create within `PERIOD`, however small its share of the table is.
const MIN_PINS: f64 = 8.0;

/// Counts the pins that each source creates while the table is under pressure.
#[derive(Debug)]
pub(crate) struct NewRooms(SourceRates);

/// The number of pins in the table, and its limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TableLevel {
    pub(crate) pins: usize,
    pub(crate) max: usize,
}

impl TableLevel {
    fn utilisation(self) -> f64 {
        self.pins as f64 / self.max as f64
    }

    pub(crate) fn is_under_pressure(self) -> bool {
        self.utilisation() >= PRESSURE
    }

    /// Returns whether the table is at least 90 % full, but not completely. The last tenth is reserved for requests
    /// that start a session.
    pub(crate) fn is_reserved(self) -> bool {
        (self.max - self.max / 10..self.max).contains(&self.pins)
    }
}

impl Default for NewRooms {
    fn default() -> Self {
        Self(SourceRates::new(PERIOD))
    }
}

impl NewRooms {
    /// Counts a new pin, or returns `false` if its source has used up its share of the table.
    pub(crate) fn admit(&self, source: Source, level: TableLevel, now: Instant) -> bool {
        self.0.admit_if(source, now, |pins| {
            pins < MIN_PINS || is_within_share(pins, level.max as u64, level.utilisation())
        })
    }
}
