//! Label values as enums, which keeps cardinality bounded and avoids label lookups.

use std::marker::PhantomData;

use prometheus::{IntCounter, IntCounterVec};

use super::family::Metric;

/// A closed set of label values.
pub trait Label: Copy + 'static {
    /// Every value, in the order of [`Label::index`].
    const ALL: &'static [Self];
    /// Returns the label value as it appears in `/metrics`.
    fn as_str(self) -> &'static str;
    /// Position in [`Label::ALL`].
    fn index(self) -> usize;
}

/// Defines an enum that implements [`Label`].
#[macro_export]
macro_rules! label {
    ($(#[$meta:meta])* $vis:vis enum $name:ident { $($(#[$doc:meta])* $variant:ident = $text:literal,)+ }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        $vis enum $name { $($(#[$doc])* $variant,)+ }

        impl $crate::metrics::Label for $name {
            const ALL: &'static [Self] = &[$(Self::$variant,)+];

            fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }

            fn index(self) -> usize {
                self as usize
            }
        }
    };
}

label! {
    /// Result of an infrequent operation.
    pub enum Success {
        /// The operation succeeded.
        Ok = "ok",
        /// The operation failed; the log has the cause.
        Error = "error",
    }
}

impl From<bool> for Success {
    fn from(ok: bool) -> Self {
        if ok { Self::Ok } else { Self::Error }
    }
}

/// One counter for each value of the label `L`, indexed by that value.
#[derive(Debug)]
pub struct Counters<L> {
    counters: Box<[IntCounter]>,
    label: PhantomData<L>,
}

impl<L: Label> Counters<L> {
    /// Increments the counter for `label`.
    pub fn inc(&self, label: L) {
        self.get(label).inc();
    }

    /// Adds `n` to the counter for `label`.
    pub fn inc_by(&self, label: L, n: u64) {
        self.get(label).inc_by(n);
    }

    /// Returns the counter for `label`.
    #[must_use]
    pub fn get(&self, label: L) -> &IntCounter {
        &self.counters[label.index()]
    }
}

impl<L: Label> Metric for Counters<L> {
    type Vector = IntCounterVec;

    fn last_label_values() -> Option<Vec<&'static str>> {
        Some(L::ALL.iter().map(|label| label.as_str()).collect())
    }

    fn resolve<'a>(vector: &IntCounterVec, series: &mut impl Iterator<Item = Vec<&'a str>>) -> Self {
        Self { counters: L::ALL.iter().map(|_| IntCounter::resolve(vector, series)).collect(), label: PhantomData }
    }
}
