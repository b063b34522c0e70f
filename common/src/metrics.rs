//! Declares Prometheus metrics as the fields of a struct, with [`metrics!`](crate::metrics!).

mod family;
mod label;
#[cfg(test)]
mod tests;

pub use prometheus::{
    Counter, Gauge, GaugeVec, Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry,
    TEXT_FORMAT,
};
use prometheus::{TextEncoder, proto::MetricFamily};

pub use self::{
    family::{Declaration, Family},
    label::{Counters, Label, Success},
};

/// Declares a struct of metrics, and its constructor `register(&Registry)`.
///
/// A field gives a metric's type, name, labels and buckets. Its doc comment is the help text, which also appears in
/// `docs/reference/metrics.md`. The block `with` adds other fields. They start with their default value, or with the
/// result of a function that takes the registry.
///
/// ```
/// use common::metrics::{Counters, Histogram, IntCounterVec, IntGauge, Registry, Success};
///
/// common::metrics! {
///     struct JobMetrics {
///         /// Jobs that are running.
///         running: IntGauge = "jobs_running",
///         /// Duration of jobs.
///         seconds: Histogram = "job_seconds" buckets [0.1, 1.0, 10.0],
///         /// Finished jobs, by result.
///         finished: Counters<Success> = "jobs_finished_total" ["result"],
///         /// Waiting jobs, by priority.
///         waiting: [IntGauge; 2] = "jobs_waiting" ["priority" = ["low", "high"]],
///         /// Errors, by kind.
///         errors: IntCounterVec = "job_errors_total" ["kind"],
///     } with {
///         last_error: Option<String>,
///     }
/// }
///
/// JobMetrics::register(&Registry::new()).finished.inc(Success::Ok);
/// ```
///
/// [`Counters`] and arrays hold one series for each value of their label, so that a hot path looks up nothing. A vector
/// such as [`IntCounterVec`] creates a series on first use, unless the declaration lists the values of its labels.
/// Series that exist from the start let `increase()` include the first event.
///
/// `struct ShardMetrics in ShardFamilies` declares the metrics of something that comes and goes. Their first labels are
/// its key. `ShardFamilies::register` registers them, `get(key)` returns a `ShardMetrics` and creates its series, and
/// `remove(key)` deletes the series.
///
/// # Panics
/// `register` panics if a name, label or bucket is invalid, or if a name is already registered. Any test that builds
/// the registry detects such a mistake.
#[macro_export]
macro_rules! metrics {
    (
        $(#[$meta:meta])*
        $vis:vis struct $name:ident {
            $(
                $(#[doc = $help:literal])+
                $field_vis:vis $field:ident: $type:ty = $metric:literal $([$($labels:tt)+])? $(buckets $buckets:expr)?,
            )+
        } $(with {
            $($(#[$other_meta:meta])* $other_vis:vis $other:ident: $other_type:ty $(= $constructor:expr)?,)+
        })?
    ) => {
        $(#[$meta])*
        $vis struct $name {
            $($(#[doc = $help])+ $field_vis $field: $type,)+
            $($($(#[$other_meta])* $other_vis $other: $other_type,)+)?
        }

        impl $name {
            /// Registers the metrics.
            $vis fn register(registry: &$crate::metrics::Registry) -> Self {
                Self {
                    $($field: $crate::metrics!(
                        @family registry, $type, $metric, [$($help)+], [$($($labels)+)?], [$($buckets)?]
                    ).get(&[]),)+
                    $($($other: $crate::metrics!(@other registry $(, $constructor)?),)+)?
                }
            }
        }
    };

    (
        $(#[$meta:meta])*
        $vis:vis struct $name:ident in $families:ident {
            $(
                $(#[doc = $help:literal])+
                $field_vis:vis $field:ident: $type:ty = $metric:literal [$($labels:tt)+] $(buckets $buckets:expr)?,
            )+
        } $(with {
            $($(#[$other_meta:meta])* $other_vis:vis $other:ident: $other_type:ty,)+
        })?
    ) => {
        $(#[$meta])*
        $vis struct $name {
            $($(#[doc = $help])+ $field_vis $field: $type,)+
            $($($(#[$other_meta])* $other_vis $other: $other_type,)+)?
        }

        struct $families {
            $($field: $crate::metrics::Family<$type>,)+
        }

        impl $families {
            fn register(registry: &$crate::metrics::Registry) -> Self {
                Self {
                    $($field: $crate::metrics!(
                        @family registry, $type, $metric, [$($help)+], [$($labels)+], [$($buckets)?]
                    ),)+
                }
            }

            fn get(&self, key: &[&str]) -> $name {
                $name { $($field: self.$field.get(key),)+ $($($other: Default::default(),)+)? }
            }

            #[allow(dead_code, reason = "some series are never removed")]
            fn remove(&self, key: &[&str]) {
                $(self.$field.remove(key);)+
            }
        }
    };

    (
        @family $registry:ident, $type:ty, $metric:literal, [$($help:literal)+],
        [$($label:literal $(= $values:expr)?),*], [$($buckets:expr)?]
    ) => {
        $crate::metrics::Family::<$type>::register($registry, &$crate::metrics::Declaration {
            name: $metric,
            // Each line of a doc comment starts with a space.
            help: concat!($($help),+).trim_start(),
            labels: &[$($label),*],
            values: &[$($(&$values,)?)*],
            buckets: $crate::metrics!(@buckets $($buckets)?),
        })
    };
    (@buckets) => { &[] };
    (@buckets $buckets:expr) => { &$buckets };
    (@other $registry:ident) => { Default::default() };
    (@other $registry:ident, $constructor:expr) => { $constructor($registry) };
}

/// Encodes the result of [`Registry::gather`] in the Prometheus text format.
pub fn encode(families: &[MetricFamily]) -> String {
    TextEncoder::new().encode_to_string(families).expect("invariant: a gathered family has a name and a series")
}

/// Converts a count to the value of an [`IntGauge`].
pub fn as_gauge(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}

/// Raises a counter to a total that is counted elsewhere.
pub fn raise(counter: &IntCounter, total: u64) {
    counter.inc_by(total.saturating_sub(counter.get()));
}

/// Increments a gauge, and decrements it on drop.
pub struct GaugeGuard<'a>(&'a IntGauge);

impl<'a> GaugeGuard<'a> {
    /// Increments `gauge`.
    pub fn new(gauge: &'a IntGauge) -> Self {
        gauge.inc();
        Self(gauge)
    }
}

impl Drop for GaugeGuard<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}
