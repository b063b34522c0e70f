//! Formats a comparison as a table of all results, and counts its failures.

use testkit::stub::presence::BURST_STANZAS;

use super::{
    result::{CoreUse, Measured, Round, Settings, ShardChange, ShardChangeRun, SubjectRun, VersusRun},
    splits::{GAPS_MS, REPLICAS},
    workloads::{Idle, POST, SMALL, Workload},
};
use crate::{
    result::{IdleRun, Latency, RequestRun, TunnelRun},
    stats::{median, ratio},
    table::{Cell, Table, Tone, format_count, format_number},
};

/// Ratios within this factor of 1 are within the noise of a virtual machine, and are not labelled as better or worse.
const NOISE: f64 = 1.05;

/// Whether higher or lower values of a metric are better.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Better {
    Higher,
    Lower,
    /// No ratio is shown: the row describes the measurement itself, or Roompin's value must be 0.
    Neither,
}

impl Better {
    /// Rates a ratio. It is good or bad only if it exceeds the noise, and its range as printed excludes 1.
    pub(super) fn judge(self, (ratio, [low, high]): (f64, [f64; 2])) -> Tone {
        let (is_higher, is_lower) = (ratio >= NOISE && low >= 1.005, ratio <= 1.0 / NOISE && high < 0.995);
        match self {
            _ if !is_higher && !is_lower => Tone::Plain,
            Self::Higher if is_higher => Tone::Good,
            Self::Lower if is_lower => Tone::Good,
            _ => Tone::Bad,
        }
    }
}

impl VersusRun {
    /// Builds the table of all results, with the ratio of Roompin to each other proxy that was measured under load.
    pub(crate) fn table(&self) -> Table {
        let names = || self.subjects.iter().map(|subject| subject.name.clone());
        let under_load = self.subjects.iter().skip(1).filter(|subject| !subject.rounds.is_empty());
        let ratios = under_load.map(|subject| format!("Roompin ÷ {}", subject.name));
        let mut table = Table::new([String::new(), String::new()].into_iter().chain(names()).chain(ratios));
        let half = self.half.map(|half| {
            let [tunnels, requests] = [half.tunnels, half.requests].map(format_number);
            (format!("At half load: {tunnels} round trips/s, {requests} requests/s"), self.half_load())
        });
        let (half, half_rows) = half.unwrap_or_default();
        for (title, rows) in [
            ("Peak throughput on one core".to_owned(), self.peak()),
            (half, half_rows),
            ("Memory per connection".to_owned(), self.memory()),
            ("Split rooms, two consecutive joins".to_owned(), self.splits()),
            ("Split rooms, running conferences".to_owned(), self.shard_changes()),
            ("Measurement quality".to_owned(), self.quality_rows()),
        ] {
            table.add_section(&title, rows);
        }
        table
    }

    /// Builds a row with each proxy's median value and the ratios.
    fn row(&self, label: &str, unit: &str, better: Better, values: impl Fn(&SubjectRun) -> Vec<f64>) -> Vec<Cell> {
        let values: Vec<_> = self.subjects.iter().map(values).collect();
        let cell = |values: &Vec<f64>| {
            let [low, high] = [f64::min, f64::max].map(|of| values.iter().copied().reduce(of).unwrap_or_default());
            let note =
                if low < high { format!("{}–{}", format_number(low), format_number(high)) } else { String::new() };
            Cell::number(median(values).map_or_else(|| "—".to_owned(), format_number)).with_note(note)
        };
        let against = |theirs: &Vec<f64>| {
            let ratio = if better == Better::Neither { None } else { ratio(&values[0], theirs) };
            let tone = ratio.map_or(Tone::Plain, |ratio| better.judge(ratio));
            let text = ratio.map(|(ratio, spread)| {
                let [ratio, low, high] = [ratio, spread[0], spread[1]].map(|number| format!("{number:.2}"));
                if low == high { format!("{ratio} ×") } else { format!("{ratio} × ({low} to {high})") }
            });
            Cell::number(text.unwrap_or_default()).with_tone(tone)
        };
        let name = [Cell::text(label), Cell::text(unit)].into_iter();
        let under_load = self.subjects.iter().zip(&values).skip(1).filter(|(subject, _)| !subject.rounds.is_empty());
        name.chain(values.iter().map(cell)).chain(under_load.map(|(_, theirs)| against(theirs))).collect()
    }

    /// Builds a row from one value per round.
    fn rounds(&self, label: &str, unit: &str, better: Better, value: impl Fn(&Round) -> Option<f64>) -> Vec<Cell> {
        self.row(label, unit, better, |subject| subject.rounds.iter().filter_map(&value).collect())
    }

    /// Returns the workloads that were measured at peak load.
    pub(super) fn workloads(&self) -> Vec<Workload> {
        let first = self.subjects.first().and_then(|subject| subject.rounds.first());
        first.into_iter().flat_map(Round::peaks).map(|peak| peak.workload).collect()
    }

    fn peak(&self) -> Vec<Vec<Cell>> {
        let row = |workload: Workload| self.row(&workload.label(), "/s", Better::Higher, |of| of.rates(workload));
        self.workloads().into_iter().map(row).collect()
    }

    fn half_load(&self) -> Vec<Vec<Cell>> {
        let row = |label: &str, value: &dyn Fn(&Round) -> Option<f64>| self.rounds(label, "µs", Better::Lower, value);
        let mut rows = Vec::new();
        for (of, latency) in [
            ("round trip", (|r| Some(&r.tunnels_half.as_ref()?.run.latency)) as fn(&Round) -> Option<&Latency>),
            ("request", |r| Some(&r.requests_half.as_ref()?.run.latency)),
        ] {
            rows.push(row(&format!("{of}, median"), &|r| Some(latency(r)?.p50_us as f64)));
            rows.push(row(&format!("{of}, 99%"), &|r| Some(latency(r)?.p99_us as f64)));
            rows.push(row(&format!("{of}, 99.9%"), &|r| Some(latency(r)?.p999_us as f64)));
        }
        rows.push(row("CPU time per round trip", &|r| Some(r.tunnels_half.as_ref()?.core?.busy_us_per_operation)));
        rows.push(row("CPU time per request", &|r| Some(r.requests_half.as_ref()?.core?.busy_us_per_operation)));
        rows
    }

    fn memory(&self) -> Vec<Vec<Cell>> {
        let mut rows = Vec::new();
        for kind in Idle::ALL {
            for (what, bytes) in [
                ("RSS", (|run| Some(run.bytes_per_tunnel)) as fn(&IdleRun) -> Option<f64>),
                ("RSS and kernel memory", IdleRun::total_bytes_per_tunnel),
            ] {
                if self.subjects.iter().any(|subject| !subject.idle_kib(kind, bytes).is_empty()) {
                    let label = format!("{}, {what}", kind.label());
                    rows.push(self.row(&label, "KiB", Better::Lower, |subject| subject.idle_kib(kind, bytes)));
                }
            }
        }
        rows
    }

    fn shard_changes(&self) -> Vec<Vec<Cell>> {
        let percent = |run: &ShardChangeRun| run.splits as f64 * 100.0 / run.rooms as f64;
        let row = |change: ShardChange| {
            self.row(change.label(), "%", Better::Neither, |subject| {
                subject.shard_change(change).map(percent).into_iter().collect()
            })
        };
        ShardChange::ALL.map(row).into()
    }

    /// Builds rows that show the number of tested rooms and, for each gap between joins, the percentage of rooms that
    /// were split.
    fn splits(&self) -> Vec<Vec<Cell>> {
        let mut rows = Vec::new();
        for replicas in REPLICAS {
            let label = replicas_label(replicas);
            let rooms = |subject: &SubjectRun| vec![subject.rooms_and_splits(Some(replicas)).0 as f64];
            rows.push(self.row(&format!("{label}, rooms"), "", Better::Neither, rooms));
            for gap_ms in GAPS_MS {
                rows.push(self.row(&format!("{label}, {gap_ms} ms apart"), "%", Better::Neither, |subject| {
                    let same = subject.splits.iter().filter(|run| (run.replicas, run.gap_ms) == (replicas, gap_ms));
                    same.map(|split| split.run.split_share * 100.0).collect()
                }));
            }
        }
        rows
    }

    /// Returns one line with each proxy's total numbers of split and tested rooms.
    pub(crate) fn splits_summary(&self) -> String {
        let parts = self.subjects.iter().filter(|subject| !subject.splits.is_empty()).map(|subject| {
            let (rooms, splits) = subject.rooms_and_splits(None);
            format!("{}: {} of {}", subject.name, format_count(splits), format_count(rooms))
        });
        format!("Rooms split, all gaps, 1, 2 and 5 replicas. {}", parts.collect::<Vec<_>>().join("; "))
    }

    fn quality_rows(&self) -> Vec<Vec<Cell>> {
        let share = |label: &str, of: &dyn Fn(&Round) -> Option<f64>| {
            self.rounds(label, "%", Better::Neither, |round| Some(of(round)? * 100.0))
        };
        let mut rows = Vec::new();
        for workload in self.workloads() {
            let label = workload.label();
            rows.push(share(&format!("proxy's core busy: {label}"), &|r| Some(r.peak(workload)?.core?.busy)));
            rows.push(share(&format!("busiest other core: {label}"), &|r| r.peak(workload)?.core?.others_busy));
        }
        rows.extend([
            share("stolen by the hypervisor, at most", &Round::max_stolen),
            self.rounds("errors, wrong shards", "", Better::Neither, |r| Some(r.failures() as f64)),
            self.rounds("dropped access log lines", "", Better::Neither, |r| Some(r.log_dropped? as f64)),
        ]);
        for replicas in REPLICAS.into_iter().filter(|&replicas| replicas > 1) {
            let label = format!("decisions after a peer timeout, {}", replicas_label(replicas));
            rows.push(self.row(&label, "", Better::Neither, |subject| {
                let runs = subject.splits.iter().filter(|split| split.replicas == replicas);
                let late: Option<Vec<u64>> = runs.map(|split| split.late).collect();
                late.filter(|late| !late.is_empty()).map(|late| late.iter().sum::<u64>() as f64).into_iter().collect()
            }));
        }
        rows
    }

    /// Returns the number of failures: failed requests, tunnels and joins, responses from a wrong shard, planned rooms
    /// that were not opened, and rooms that Roompin split.
    pub(crate) fn failures(&self) -> u64 {
        let rounds = self.subjects.iter().flat_map(|subject| &subject.rounds).map(Round::failures);
        let runs = self.subjects.iter().flat_map(|subject| &subject.splits);
        let joins = runs.map(|split| split.run.errors + (split.asked.saturating_sub(split.run.rooms)) as u64);
        let ours = self.subjects.first().map_or(0, |ours| {
            ours.rooms_and_splits(None).1 + ours.shard_changes.iter().map(|run| run.splits).sum::<u64>()
        });
        rounds.chain(joins).sum::<u64>() + ours
    }
}

impl ShardChange {
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Add => "Join after a third shard is added",
            Self::Drain => "Join after one of three shards is drained",
        }
    }
}

impl SubjectRun {
    /// Returns the peak rate of a workload in each round.
    pub(super) fn rates(&self, workload: Workload) -> Vec<f64> {
        self.rounds.iter().filter_map(|round| Some(round.peak(workload)?.rate)).collect()
    }

    /// Returns a memory figure of each run with the largest number of idle connections, in KiB.
    pub(super) fn idle_kib(&self, kind: Idle, bytes: fn(&IdleRun) -> Option<f64>) -> Vec<f64> {
        let (runs, tls) = match kind {
            Idle::Participant => (&self.participant_memory, true),
            Idle::Tunnel { tls } => (&self.memory, tls),
            Idle::Http2 => (&self.http2_memory, true),
            Idle::Http2Page => (&self.http2_page_memory, true),
            Idle::Turn => (&self.turn_memory, true),
        };
        let most = runs.iter().map(|run| run.tunnels).max();
        let runs = runs.iter().filter(|run| (Some(run.tunnels), run.tls) == (most, tls));
        runs.filter_map(|run| Some(bytes(run)? / 1024.0)).collect()
    }

    pub(super) fn shard_change(&self, change: ShardChange) -> Option<&ShardChangeRun> {
        self.shard_changes.iter().find(|run| run.change == change)
    }

    /// Returns the numbers of tested and split rooms, either over all runs or only over the runs with the given number
    /// of replicas.
    fn rooms_and_splits(&self, replicas: Option<usize>) -> (u64, u64) {
        let runs = self.splits.iter().filter(|split| replicas.is_none_or(|replicas| split.replicas == replicas));
        runs.fold((0, 0), |(rooms, splits), split| (rooms + split.run.rooms as u64, splits + split.run.splits))
    }
}

/// The result of one workload at peak load.
pub(super) struct Peak {
    workload: Workload,
    /// Operations per second on one core, or megabytes for TURN.
    rate: f64,
    pub(super) core: Option<CoreUse>,
    failures: u64,
}

impl Round {
    fn peaks(&self) -> impl Iterator<Item = Peak> {
        let tunnels = |workload, measured: Option<&Measured<TunnelRun>>| {
            let (measured, run) = (measured?, &measured?.run);
            let rate = match workload {
                Workload::Opening => measured.per_core(|run| run.connects_per_second),
                Workload::Presence => measured.per_core(|run| run.per_second) * f64::from(BURST_STANZAS),
                // A round trip relays the packet in both directions.
                Workload::Turn => measured.per_core(|run| run.per_second) * 2.0 * run.message_bytes as f64 / 1e6,
                _ => measured.per_core(|run| run.per_second),
            };
            Some(Peak { workload, rate, core: measured.core, failures: run.errors })
        };
        let requests = |workload, measured: &Measured<RequestRun>| Peak {
            workload,
            rate: measured.per_core(|run| run.per_second),
            core: measured.core,
            failures: measured.run.errors + measured.run.wrong_shard,
        };
        let first = [
            self.joins_peak.as_ref().map(|measured| requests(Workload::Joins, measured)),
            tunnels(Workload::RoundTrips, self.tunnels_peak.as_ref()),
            tunnels(Workload::Presence, self.presence_peak.as_ref()),
            tunnels(Workload::Opening, self.tunnels_opened.as_ref()),
            self.requests_peak.as_ref().map(|measured| requests(Workload::Requests(SMALL), measured)),
            self.posts_peak.as_ref().map(|measured| requests(Workload::Requests(POST), measured)),
        ];
        let kinds = self.kinds_peak.iter().map(move |run| requests(Workload::Requests(run.kind), &run.measured));
        first.into_iter().flatten().chain(kinds).chain(tunnels(Workload::Turn, self.turn_peak.as_ref()))
    }

    pub(super) fn peak(&self, workload: Workload) -> Option<Peak> {
        self.peaks().find(|peak| peak.workload == workload)
    }

    /// Returns the largest share of the proxy's core that the hypervisor stole in any measurement at peak load.
    pub(super) fn max_stolen(&self) -> Option<f64> {
        self.peaks().filter_map(|peak| Some(peak.core?.stolen)).reduce(f64::max)
    }

    fn failures(&self) -> u64 {
        let tunnels = self.tunnels_half.iter().map(|measured| measured.run.errors);
        let requests = self.requests_half.iter().map(|measured| measured.run.errors + measured.run.wrong_shard);
        self.peaks().map(|peak| peak.failures).chain(tunnels).chain(requests).sum()
    }
}

impl Settings {
    /// Describes the number and duration of the rounds.
    pub(crate) fn rounds_summary(&self) -> String {
        let peak = self.peak_seconds.map_or_else(String::new, |seconds| format!(", {seconds} s at peak load"));
        format!("{} rounds of {} s{peak}", self.rounds, self.seconds)
    }
}

/// Returns the row label for a replica count.
fn replicas_label(replicas: usize) -> &'static str {
    match replicas {
        1 => "one process",
        2 => "two replicas",
        _ => "five replicas",
    }
}
