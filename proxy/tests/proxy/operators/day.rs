//! Runs a day of meetings in two minutes, with a shard's failure, a drain and a rollout of the proxies. A real
//! Prometheus must then answer each question in `docs/monitoring.md` with what the participants have recorded.

mod crowd;

use std::{collections::BTreeMap, time::Duration};

use serde_json::Value;
use testkit::{Prometheus, dashboards, repository::read, stub::StubShard};

use self::crowd::{Crowd, Record};
use super::ctl::ctl_text;
use crate::support::{
    Port, TestProxy,
    cluster::{Replica, ReplicaConfig, TestCluster},
    fixed, poll_until,
    proxy::rooms,
};

const DASHBOARD: &str = "deploy/grafana/roompin-proxy.json";
/// The largest error of a figure, as a fraction of the truth.
const TOLERANCE: f64 = 0.05;
/// Number of samples that each replica needs. `increase()` extrapolates by up to one interval, which is negligible in a
/// real day, but not in a few seconds.
const MIN_SAMPLES: usize = 50;

/// The values of a query, by the value of its only label. A result without labels has the key "".
type Figures = BTreeMap<String, f64>;

/// A row of the manual's table of questions.
struct Question {
    /// The query or the command.
    answer: String,
    panel: String,
}

/// Returns the manual's questions by their text.
fn questions() -> BTreeMap<String, Question> {
    let page = read("docs/monitoring.md");
    let section = page.split("\n## ").find(|section| section.starts_with("Questions")).unwrap();
    let rows = section.lines().filter(|line| line.starts_with('|') && line.contains('`'));
    rows.map(|row| {
        let cells: Vec<_> = row.split('|').map(|cell| cell.trim().trim_matches('`').to_owned()).collect();
        (cells[1].clone(), Question { answer: cells[2].clone(), panel: cells[3].clone() })
    })
    .collect()
}

/// Four shards, and replicas that get new addresses in a rollout, as pods do.
struct Site {
    cluster: TestCluster,
    prometheus: Prometheus,
    /// The front and admin ports of the two old replicas, and then of the two new ones.
    ports: [[Port; 2]; 4],
    /// The `shards` section, which keeps listing a shard that has failed.
    shards: String,
    _shard_ports: [Port; 4],
    crowd: Crowd,
}

impl Site {
    async fn start() -> Self {
        let ports: [_; 4] = std::array::from_fn(|_| [Port::reserve(), Port::reserve()]);
        let prometheus = Prometheus::launch(&[("roompin-proxy", &ports.each_ref().map(|[_, admin]| admin.address()))]);

        let shard_ports: [_; 4] = std::array::from_fn(|_| Port::reserve());
        let mut stubs = Vec::new();
        for (number, port) in shard_ports.iter().enumerate() {
            stubs.push(StubShard::start(&format!("s{number}"), port.address()).await.unwrap());
        }
        let (shards, cluster) = (fixed(&stubs), TestCluster::with(stubs));

        let mut site = Self { cluster, prometheus, ports, shards, _shard_ports: shard_ports, crowd: Crowd::default() };
        site.add_replica(0).await;
        site.add_replica(1).await;
        site
    }

    /// Starts a replica, and sends it clients once Prometheus has scraped it.
    async fn add_replica(&mut self, number: usize) {
        let (mesh, [front, admin]) = (Port::reserve(), self.ports[number].each_ref().map(Port::address));
        let peers = [self.cluster.mesh_addresses(), vec![mesh.address()]].concat();
        let config = ReplicaConfig { shards: self.shards.clone(), ..self.cluster.replica_config(peers) };
        let proxy = TestProxy::launch_at(front, admin, &self.cluster.render_config(mesh.address(), &config));
        self.cluster.replicas.push(Replica { proxy, mesh: mesh.address(), _port: Some(mesh) });

        self.cluster.ready().await;
        self.until_scraped().await;
        self.crowd.record.lock().replicas.push(front);
    }

    async fn remove_oldest_replica(&mut self) {
        self.crowd.record.lock().replicas.remove(0);
        self.until_scraped().await;
        self.cluster.replicas.remove(0).proxy.process.terminate().await;
        self.cluster.wait_for_full_mesh().await;
        self.crowd.until_seated(|_, _| true).await;
    }

    /// Waits until Prometheus has scraped every running replica again.
    async fn until_scraped(&self) {
        let (now, replicas) = (jiff::Timestamp::now().as_duration().as_secs_f64(), self.cluster.replicas.len());
        let query = format!("count(timestamp(roompin_ready) > {now}) == {replicas}");
        self.prometheus.until("every replica is scraped", &query).await;
    }

    /// Waits until every running replica has [`MIN_SAMPLES`].
    async fn until_enough_samples(&self) {
        let query = format!("min(count_over_time(roompin_ready[1h]) and roompin_ready) >= {MIN_SAMPLES}");
        self.prometheus.until("the replicas have enough samples", &query).await;
    }

    /// Starts meetings, and keeps them until they have been counted.
    async fn meet(&mut self, rooms: &[String]) {
        self.crowd.start(rooms).await;
        let started = self.crowd.record.lock().meetings.len();
        let query = format!("sum(max_over_time(roompin_meetings_total[1h])) >= {started}");
        self.prometheus.until("the meetings are counted", &query).await;
    }

    fn ctl(&self, args: &[&str]) -> String {
        ctl_text(self.cluster.proxy(0).admin(), args)
    }

    /// Waits until `query` gives the current number of participants on each shard.
    async fn check_participants(&self, query: &str) {
        let both = async || (figures(&self.prometheus, query).await, self.crowd.record.lock().participants());
        poll_until("the participants are counted", both, |(figures, truth)| is_close(figures, truth)).await;
    }
}

/// Runs a query, and returns the figures that are not 0.
async fn figures(prometheus: &Prometheus, query: &str) -> Figures {
    let series = prometheus.series(query).await.unwrap_or_else(|error| panic!("{query}: {error}"));
    let figure = |one: &Value| {
        let label = one["metric"].as_object().unwrap().values().next().and_then(Value::as_str).unwrap_or_default();
        (label.to_owned(), one["value"][1].as_str().unwrap().parse::<f64>().unwrap())
    };
    series.iter().map(figure).filter(|&(_, value)| value != 0.0).collect()
}

fn is_close(figures: &Figures, truth: &Figures) -> bool {
    figures.keys().eq(truth.keys())
        && figures.values().zip(truth.values()).all(|(figure, truth)| (figure - truth).abs() <= TOLERANCE * truth)
}

/// Counts the moves that the participants have seen, by what caused them.
fn moves(record: &Record, failed: &str, drained: &str) -> Figures {
    let mut moves = Figures::new();
    for from in record.meetings.values().flat_map(|shards| &shards[..shards.len() - 1]) {
        let causes = [(failed, "shard_down"), (drained, "evacuated")];
        let cause = causes.iter().find(|(shard, _)| shard == from).map_or("operator", |(_, cause)| cause);
        *moves.entry(cause.to_owned()).or_default() += 1.0;
    }
    moves
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prometheus: make test-all"]
async fn documented_queries_give_the_true_figures_of_a_day() {
    let mut questions = questions();
    let participants = questions.remove("How many people are on each shard?").unwrap();
    let (morning, noon, evening) = (rooms("morning-", 12), rooms("noon-", 6), rooms("evening-", 6));
    let followed = morning[0].as_str();
    let mut site = Site::start().await;

    site.meet(&morning).await;
    site.check_participants(&participants.answer).await;

    let failed = site.crowd.shard_of(followed);
    let index = site.cluster.shards.iter().position(|shard| shard.name == failed).unwrap();
    site.cluster.shards.remove(index).stop().await;
    site.crowd.until_seated(|_, shard| shard != failed).await;
    site.check_participants(&participants.answer).await;

    let drained = site.crowd.shard_of(followed);
    site.ctl(&["drain", &drained]);
    site.meet(&noon).await;
    site.ctl(&["evacuate", &drained]);
    site.crowd.until_seated(|_, shard| shard != drained).await;
    site.check_participants(&participants.answer).await;

    let used = [&drained, &site.crowd.shard_of(followed)];
    let last = site.cluster.shards.iter().map(|shard| shard.name.clone()).find(|name| !used.contains(&name)).unwrap();
    site.ctl(&["move", followed, &last]);
    site.crowd.until_seated(|room, shard| room != followed || shard == last).await;
    site.crowd.end(&morning[8..]);

    // These rooms get a pin, but nobody stays in them.
    site.cluster.proxy(0).visit_all(&rooms("empty-", 10)).await;
    drop(site.cluster.proxy(1).tunnel("wrong-room").await);

    site.until_enough_samples().await;
    for number in [2, 3] {
        site.add_replica(number).await;
        site.remove_oldest_replica().await;
    }
    site.meet(&evening).await;
    site.check_participants(&participants.answer).await;

    // The new replicas know where the room is, and what happened to it before they started.
    let path = site.crowd.record.lock().meetings[followed].clone();
    for question in ["Which shard has a room?", "Why did the room move?"] {
        let command = questions.remove(question).unwrap().answer.replace("ROOM", followed);
        let text = site.ctl(&command.strip_prefix("roompin-proxy ctl ").unwrap().split(' ').collect::<Vec<_>>());
        assert!(text.contains(&format!("pinned to {last}")), "{text}");
        assert!(path.array_windows().all(|[from, to]| text.contains(&format!("from {from} to {to}"))), "{text}");
    }
    let explained = site.cluster.proxy(1).json(&format!("/v1/explain?room={followed}")).await;
    let causes: Vec<_> = explained["moves"].as_array().unwrap().iter().map(|one| &one["cause"]).collect();
    assert_eq!(causes, ["shard_down", "evacuated", "operator"]);

    site.until_enough_samples().await;
    let record = std::mem::take(&mut site.crowd).finish().await;
    site.prometheus.until("everybody has left", "sum(roompin_participants) == 0").await;
    site.until_scraped().await;
    check_figures(&site.prometheus, questions, &record, &moves(&record, &failed, &drained)).await;
}

/// Compares the query of each question, and a panel with the site's total, with the truth.
async fn check_figures(
    prometheus: &Prometheus,
    questions: BTreeMap<String, Question>,
    record: &Record,
    moves: &Figures,
) {
    let one = |value: f64| Figures::from([(String::new(), value)]);
    let join_time = record.joins.iter().sum::<Duration>().as_secs_f64() / record.joins.len() as f64;
    let bytes = record.bytes.iter().map(|(shard, &bytes)| (shard.clone(), bytes as f64)).collect();
    let mut truths = BTreeMap::from([
        ("What makes rooms move?", ("Room moves", moves.clone())),
        ("How long does a join take?", ("Mean join time (1 h)", one(join_time))),
        ("How much traffic does each shard get?", ("Traffic", bytes)),
        ("How many meetings were there last week?", ("Meetings", one(record.meetings.len() as f64))),
        ("How many participant-minutes?", ("Participant-minutes", one(record.time.as_secs_f64() / 60.0))),
    ]);

    let (panels, mut errors) = (dashboards::queries(DASHBOARD), Vec::new());
    let panel = |title: &str| &panels.iter().find(|panel| panel.0 == title).unwrap_or_else(|| panic!("{title}")).1;
    for (text, question) in questions {
        let (total, truth) = truths.remove(text.as_str()).unwrap_or_else(|| panic!("no truth for: {text}"));
        assert!(!prometheus.series(panel(&question.panel)).await.unwrap().is_empty(), "{}", question.panel);

        for (query, truth) in [(panel(total), one(truth.values().sum())), (&question.answer, truth)] {
            let figures = figures(prometheus, query).await;
            println!("{text} {figures:.2?}, truth {truth:.2?}");
            if !is_close(&figures, &truth) {
                errors.push(format!("{query}: {figures:.2?} instead of {truth:.2?}"));
            }
        }
    }
    assert!(errors.is_empty() && truths.is_empty(), "{errors:#?}\nnot in the manual: {truths:?}");
}
