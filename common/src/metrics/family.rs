//! Registers a declared metric, and resolves its series to the type of its field.

use prometheus::{
    Counter, CounterVec, Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    IntGaugeVec, Opts, Registry, core::Collector,
};

const INVARIANT: &str = "invariant: metric declarations are valid and have distinct names";

/// One field of [`metrics!`](crate::metrics!).
pub struct Declaration<'a> {
    /// The metric's name.
    pub name: &'a str,
    /// The help text.
    pub help: &'a str,
    /// The names of the labels.
    pub labels: &'a [&'a str],
    /// The values of those labels for which the declaration lists them.
    pub values: &'a [&'a [&'static str]],
    /// The upper bounds of a histogram's buckets.
    pub buckets: &'a [f64],
}

/// A registered metric whose series are resolved to an `M`.
pub struct Family<M: Metric> {
    vector: M::Vector,
    /// Every combination of the label values that follow the key.
    combinations: Vec<Vec<&'static str>>,
}

impl<M: Metric> Family<M> {
    /// Registers the metric and logs it at trace level. The reference page is generated from these log events, because
    /// a scrape omits the families that have no series yet.
    pub fn register(registry: &Registry, declaration: &Declaration<'_>) -> Self {
        let &Declaration { name, help, labels, values, buckets } = declaration;
        let vector = M::Vector::create(Opts::new(name, help), labels, buckets).expect(INVARIANT);
        registry.register(Box::new(vector.clone())).expect(INVARIANT);

        let kind = vector.collect()[0].get_field_type();
        tracing::trace!(metric = name, ?kind, labels = labels.join(" "), help, "registered metric");

        let mut combinations = vec![Vec::new()];
        for values in values.iter().copied().chain(M::last_label_values().as_deref()) {
            let extend = |first: Vec<_>| values.iter().map(move |&value| [&first[..], &[value]].concat());
            combinations = combinations.into_iter().flat_map(extend).collect();
        }

        Self { vector, combinations }
    }

    /// Returns the series whose first labels have the values `key`, and creates those that do not exist.
    pub fn get(&self, key: &[&str]) -> M {
        M::resolve(&self.vector, &mut self.series(key))
    }

    /// Deletes the series of [`Self::get`]. Their handles still work, but are no longer exported.
    pub fn remove(&self, key: &[&str]) {
        self.series(key).for_each(|values| self.vector.remove_series(&values));
    }

    fn series<'a>(&self, key: &[&'a str]) -> impl Iterator<Item = Vec<&'a str>> {
        self.combinations.iter().map(move |rest| [key, &rest[..]].concat())
    }
}

/// A type that a field of [`metrics!`](crate::metrics!) can have.
pub trait Metric {
    /// The collector that holds the series.
    type Vector: Vector;

    /// Returns the values of the last label, if the type determines them.
    fn last_label_values() -> Option<Vec<&'static str>> {
        None
    }

    /// Creates the field from as many series as it needs. Each item has the label values of one series.
    fn resolve<'a>(vector: &Self::Vector, series: &mut impl Iterator<Item = Vec<&'a str>>) -> Self;
}

/// A collector with labels. A metric without labels is a vector with a single series.
pub trait Vector: Collector + Clone + 'static {
    /// Creates the collector. Only a histogram uses `buckets`.
    fn create(options: Opts, labels: &[&str], buckets: &[f64]) -> prometheus::Result<Self>;

    /// Deletes a series if it exists.
    fn remove_series(&self, values: &[&str]);
}

impl<M: Metric, const N: usize> Metric for [M; N] {
    type Vector = M::Vector;

    fn last_label_values() -> Option<Vec<&'static str>> {
        M::last_label_values()
    }

    fn resolve<'a>(vector: &Self::Vector, series: &mut impl Iterator<Item = Vec<&'a str>>) -> Self {
        std::array::from_fn(|_| M::resolve(vector, series))
    }
}

macro_rules! implement {
    ($single:ty, $vector:ty, $options:expr) => {
        impl Metric for $single {
            type Vector = $vector;

            fn resolve<'a>(vector: &$vector, series: &mut impl Iterator<Item = Vec<&'a str>>) -> Self {
                vector.with_label_values(&series.next().expect(INVARIANT))
            }
        }

        impl Metric for $vector {
            type Vector = Self;

            fn resolve<'a>(vector: &Self, series: &mut impl Iterator<Item = Vec<&'a str>>) -> Self {
                for values in series.filter(|values| !values.is_empty()) {
                    vector.with_label_values(&values);
                }
                vector.clone()
            }
        }

        impl Vector for $vector {
            fn create(options: Opts, labels: &[&str], buckets: &[f64]) -> prometheus::Result<Self> {
                Self::new($options(options, buckets), labels)
            }

            fn remove_series(&self, values: &[&str]) {
                let _ = self.remove_label_values(values);
            }
        }
    };
}

implement!(IntCounter, IntCounterVec, without_buckets);
implement!(Counter, CounterVec, without_buckets);
implement!(IntGauge, IntGaugeVec, without_buckets);
implement!(Gauge, GaugeVec, without_buckets);
implement!(Histogram, HistogramVec, with_buckets);

fn without_buckets(options: Opts, _: &[f64]) -> Opts {
    options
}

fn with_buckets(options: Opts, buckets: &[f64]) -> HistogramOpts {
    HistogramOpts::from(options).buckets(buckets.to_vec())
}
