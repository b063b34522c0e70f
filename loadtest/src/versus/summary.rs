//! Formats the summary of a comparison. It contains only figures that are stable enough to quote, and compares each
//! with the best configuration of each other proxy. The HTML report has all figures.

use super::{
    result::{ShardChange, SubjectRun, VersusRun},
    rows::Better,
    splits::{GAPS_MS, TYPICAL_REPLICAS},
    subjects::{BASELINE_ID, CACHE_ID, HAPROXY_ID_PREFIX, HASH_ONLY_ID, KUBERNETES_ID, NGINX_ID, PLAIN_ID, TUNED_ID},
    workloads::{Idle, Workload},
};
use crate::{
    stats::{median, ratio},
    table::{Cell, Table, Tone, format_count, format_number},
};

/// Limit on stolen CPU time for a run whose figures may be quoted.
const MAX_STOLEN_PERCENT: f64 = 2.0;
/// Minimum use of the proxy's core at peak load. Below it, the load generator was the bottleneck.
const MIN_BUSY: f64 = 0.95;
/// Marks a rate that was measured below [`MIN_BUSY`].
const UNSATURATED_MARK: &str = "†";

/// A group of columns that compares a build of Roompin with another proxy.
struct Comparison {
    /// Whether the ratio refers to the plain build instead of the one under test.
    is_plain: bool,
    /// The prefix of the IDs of the other proxy's configurations.
    peer: &'static str,
    /// The heading of the other proxy's figure, unless an earlier column has it.
    figure: Option<&'static str>,
    ratio: &'static str,
}

const COMPARISONS: [Comparison; 4] = [
    Comparison { is_plain: false, peer: BASELINE_ID, figure: Some("Baseline"), ratio: "Roompin ÷ baseline" },
    Comparison {
        is_plain: false, peer: HAPROXY_ID_PREFIX, figure: Some("HAProxy, tuned"), ratio: "Roompin ÷ HAProxy"
    },
    Comparison { is_plain: true, peer: HAPROXY_ID_PREFIX, figure: None, ratio: "Plain build ÷ HAProxy" },
    Comparison { is_plain: false, peer: NGINX_ID, figure: Some("nginx"), ratio: "Roompin ÷ nginx" },
];

/// One value for each round or run of a proxy.
type Values<'a> = &'a dyn Fn(&SubjectRun) -> Vec<f64>;

impl SubjectRun {
    /// Returns the version and the key exchange.
    pub(crate) fn describe(&self) -> String {
        self.key_exchange.as_ref().map_or_else(|| self.version.clone(), |name| format!("{} with {name}", self.version))
    }
}

impl VersusRun {
    /// Returns the processor's name and features.
    pub(crate) fn processor(&self) -> String {
        if self.cpu_features.is_empty() {
            return self.machine.cpu.clone();
        }
        format!("{} ({})", self.machine.cpu, self.cpu_features.join(", "))
    }

    /// Renders the tables that have rows, separated by blank lines.
    pub(crate) fn summary(&self, render: impl Fn(&Table) -> String) -> String {
        let headings = self.comparisons().flat_map(|(_, columns)| columns.figure.into_iter().chain([columns.ratio]));
        let mut speed = Table::new(["", "Roompin"].into_iter().chain(headings));
        speed.add_section("Operations per second on one core", self.throughput_rows());
        speed.add_section("Process memory (RSS), KiB", self.memory_rows());
        let tables = [speed, self.site_table(), self.split_table()];
        tables.iter().filter(|table| !table.rows.is_empty()).map(render).collect::<Vec<_>>().join("\n\n")
    }

    /// Renders the summary, the conditions of the run and the command line as Markdown.
    pub(crate) fn markdown(&self) -> String {
        let (machine, table) = (&self.machine, self.summary(Table::markdown));
        let mut versions: Vec<_> = self.subjects.iter().map(SubjectRun::describe).collect();
        versions.dedup();
        format!(
            "{table}\n\n{}\n\nMachine: {}, {} cores, Linux {}, {}.\nPrograms: {}.\n\n```sh\n{}\n```\n",
            self.notes(),
            self.processor(),
            machine.cores,
            machine.kernel,
            machine.system,
            versions.join("; "),
            self.command,
        )
    }

    /// Explains the summary table and states the quality of the run.
    pub(crate) fn notes(&self) -> String {
        let rounds = || self.subjects.iter().flat_map(|subject| &subject.rounds);
        let stolen: Vec<_> = rounds().filter_map(|round| Some(round.max_stolen()? * 100.0)).collect();
        let dropped: u64 = rounds().filter_map(|round| round.log_dropped).sum();
        let mut notes = format!(
            "Rates are medians of {} rounds, and brackets hold the middle half of the rounds' ratios.\n\
             Failures: {}. Dropped log lines: {}. CPU time stolen by the hypervisor: up to {:.1} % in a typical round.",
            self.settings.rounds,
            format_count(self.failures()),
            format_count(dropped),
            median(&stolen).unwrap_or_default(),
        );
        if median(&stolen) > Some(MAX_STOLEN_PERCENT) {
            notes +=
                &format!("\nThis run is unreliable, because more than {MAX_STOLEN_PERCENT} % was stolen. Repeat it.");
        }
        if self.summary(Table::markdown).contains(UNSATURATED_MARK) {
            notes += &format!(
                "\n{UNSATURATED_MARK} The load did not saturate the proxy's core, so the rate is probably too low."
            );
        }
        notes
    }

    fn subject(&self, id: &str) -> Option<&SubjectRun> {
        self.subjects.iter().find(|subject| subject.id == id)
    }

    /// Returns the comparisons whose proxies were measured, each with its build of Roompin.
    fn comparisons(&self) -> impl Iterator<Item = (&SubjectRun, &'static Comparison)> {
        COMPARISONS.iter().filter_map(|comparison| {
            let build = if comparison.is_plain { self.subject(PLAIN_ID) } else { self.subjects.first() };
            let has_peer = self.subjects.iter().any(|subject| subject.id.starts_with(comparison.peer));
            build.filter(|_| has_peer).map(|build| (build, comparison))
        })
    }

    /// Builds a row that compares Roompin with the configuration of each peer that has the best median, or returns
    /// `None` if Roompin has no values. `busy` gives the use of the proxy's core in measurements that should saturate it.
    fn comparison(&self, label: &str, better: Better, values: Values<'_>, busy: Values<'_>) -> Option<Vec<Cell>> {
        let ours = self.subjects.first().filter(|ours| !values(ours).is_empty())?;
        let cell = |subject: &SubjectRun| {
            let mark = if median(&busy(subject)).is_some_and(|busy| busy < MIN_BUSY) { UNSATURATED_MARK } else { "" };
            Cell::number(format!("{}{mark}", format_number(median(&values(subject)).unwrap_or(f64::NAN))))
        };

        let mut row = vec![Cell::text(label), cell(ours)];
        for (build, comparison) in self.comparisons() {
            let best = self.best(comparison.peer, better, values);
            row.extend(comparison.figure.map(|_| best.map_or_else(|| Cell::number("—"), cell)));
            row.push(best.map(|best| ratio_cell(better, &values(build), &values(best))).unwrap_or_default());
        }
        Some(row)
    }

    /// Returns the configuration with the best median among those whose ID has this prefix.
    fn best(&self, prefix: &str, better: Better, values: Values<'_>) -> Option<&SubjectRun> {
        let gain = |value: f64| if better == Better::Higher { value } else { 1.0 / value };

        let configurations = self.subjects.iter().filter(|subject| subject.id.starts_with(prefix));
        let measured = configurations.filter_map(|other| Some((gain(median(&values(other))?), other)));
        measured.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, best)| best)
    }

    fn throughput_rows(&self) -> Vec<Vec<Cell>> {
        // HAProxy with its cache does not compete for the best configuration, but has a row of its own.
        let row = |workload: Workload, with_cache: bool| {
            let label = workload.label() + if with_cache { ", HAProxy with its cache" } else { "" };
            let takes_part = |id: &str| !id.starts_with(HAPROXY_ID_PREFIX) || (id == CACHE_ID) == with_cache;
            let rates = |of: &SubjectRun| if takes_part(&of.id) { of.rates(workload) } else { Vec::new() };

            self.comparison(&label, Better::Higher, &rates, &|subject| {
                subject.rounds.iter().filter_map(|round| Some(round.peak(workload)?.core?.busy)).collect()
            })
        };
        let rows = self.workloads().into_iter().flat_map(|workload| {
            let has_cache = self.subject(CACHE_ID).is_some_and(|cache| !cache.rates(workload).is_empty());
            [row(workload, false), row(workload, true).filter(|_| has_cache)]
        });
        rows.flatten().collect()
    }

    fn memory_rows(&self) -> Vec<Vec<Cell>> {
        let rows = Idle::ALL.into_iter().filter_map(|kind| {
            let values = |subject: &SubjectRun| subject.idle_kib(kind, |run| Some(run.bytes_per_tunnel));
            self.comparison(kind.label(), Better::Lower, &values, &|_| Vec::new())
        });
        rows.collect()
    }

    fn split_table(&self) -> Table {
        let others = ["HAProxy, tuned", "HAProxy, hash only", "HAProxy, Kubernetes"];
        let mut table = Table::new(["Split rooms, two replicas", "Roompin"].into_iter().chain(others));
        if self.subjects.iter().all(|subject| subject.splits.is_empty()) {
            return table;
        }
        let row = |label: &str, counts: &dyn Fn(&SubjectRun) -> Option<(u64, u64)>| {
            let cell = |subject: Option<&SubjectRun>| {
                let text = |(splits, rooms)| format!("{} of {}", format_count(splits), format_count(rooms));
                Cell::number(subject.and_then(counts).map_or_else(|| "—".to_owned(), text))
            };
            let [tuned, hash, kubernetes] = [TUNED_ID, HASH_ONLY_ID, KUBERNETES_ID].map(|id| cell(self.subject(id)));
            vec![Cell::text(label), cell(self.subjects.first()), tuned, hash, kubernetes]
        };
        let races = GAPS_MS.map(|gap_ms| {
            row(&format!("First two joins {gap_ms} ms apart"), &|subject| {
                let mut runs = subject.splits.iter();
                let split = runs.find(|run| (run.replicas, run.gap_ms) == (TYPICAL_REPLICAS, gap_ms))?;
                Some((split.run.splits, split.run.rooms as u64))
            })
        });
        let changes = ShardChange::ALL.map(|change| {
            row(change.label(), &|subject| subject.shard_change(change).map(|run| (run.splits, run.rooms)))
        });
        table.rows.extend(races.into_iter().chain(changes));
        table
    }
}

/// Formats the median and the spread of the rounds' ratios. The cell is empty if either proxy has no values.
pub(super) fn ratio_cell(better: Better, ours: &[f64], theirs: &[f64]) -> Cell {
    let Some((ratio, spread)) = ratio(ours, theirs) else { return Cell::default() };
    let tone = better.judge((ratio, spread));
    let verdict = match tone {
        Tone::Good => "better: ",
        Tone::Bad => "worse: ",
        _ => "",
    };

    let [low, high] = spread.map(|bound| format!("{bound:.2}"));
    let spread = if low == high { String::new() } else { format!(" ({low} to {high})") };
    Cell::number(format!("{verdict}{ratio:.2}{spread}")).with_tone(tone)
}
