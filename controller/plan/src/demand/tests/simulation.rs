//! Simulates weeks of an autoscaled Jitsi minute by minute, with all planners involved, node failures and leader
//! crashes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
    time::Duration,
};

use controller_api::ShardState;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use testkit::simulation::{Counts, run_seeds_with_default};

use super::{
    week::{Conference, PIN_TTL_MINUTES, STARTUP_MINUTES, WEEK},
    *,
};
use crate::{
    drain,
    drain::{ProxyReport, ProxyShard, Reports},
    shard,
    shard::{ComponentHealth, View},
    shards::{Action, DesiredShards, Health, plan},
};

/// A simulated shard with its conferences.
#[derive(Default)]
struct SimShard {
    observed: Shard,
    published_state: Option<ShardState>,
    drain_state: drain::DrainState,
    /// Minutes during which the shard does not respond, because it is starting or has lost its node.
    unresponsive: std::ops::Range<usize>,
    conferences: BinaryHeap<Reverse<Conference>>,
    participants: u64,
    pinned_until: usize,
}

fn time(minute: usize) -> Timestamp {
    Timestamp::from_second(60 * i64::try_from(minute).unwrap()).unwrap()
}

impl SimShard {
    /// Removes and returns the conferences that end by minute `until`.
    fn take(&mut self, until: usize) -> Vec<Conference> {
        let next = || if self.conferences.peek()?.0.end <= until { Some(self.conferences.pop()?.0) } else { None };
        let taken: Vec<_> = std::iter::from_fn(next).collect();
        self.participants -= taken.iter().map(|one| one.participants).sum::<u64>();
        taken
    }

    /// Mirrors `reconcile::shard`.
    fn reconcile(&mut self, minute: usize, elsewhere: bool) {
        let (up, conferences, now, published_state) =
            (!self.unresponsive.contains(&minute), self.conferences.len() as u64, time(minute), self.published_state);
        let proxy = published_state.map(|discovery| ProxyShard {
            discovery,
            rooms: (minute < self.pinned_until).into(),
            tunnels: self.participants,
        });
        let proxies = vec![ProxyReport { pod: String::new(), ready: true, response: Ok(proxy) }];
        let reports =
            Reports { conferences: up.then_some(conferences).ok_or_else(String::new), proxies, proxies_expected: true };
        let (Shard { drain: draining, standby, announced, .. }, deadline) =
            (self.observed.clone(), Duration::from_secs(4 * 3600));
        let input =
            drain::DrainInput { wanted: draining, published_state, announced, deadline, reports: Some(&reports), now };
        let mut outcome = drain::evaluate(self.drain_state, &input);
        if standby && up {
            outcome.progress = drain::standing_by(&input, 0);
        }
        let (health, silent_since) = (
            ComponentHealth { web: true, prosody: up, jicofo: up, bridges: true },
            Some(time(self.unresponsive.start)),
        );
        let (occupied, bridges_run, paused, complete) = (true, true, false, true);
        let view = View {
            health,
            published_state,
            silent_since,
            occupied,
            bridges_run,
            bridges_stopping: false,
            awaits_visitor_nodes: false,
            elsewhere,
            draining,
            standby,
            paused,
            complete,
            now,
        };
        (self.drain_state, self.published_state) = (outcome.drain_state, outcome.state().or(shard::state(&view)));
        (self.observed.phase, self.observed.announced) =
            (Some(shard::phase(&view, &outcome.progress)), self.published_state.is_some());
        self.observed.health = match self.observed.phase {
            _ if !self.observed.announced => Health::Starting,
            _ if !up => Health::Failing,
            Some(Phase::Ready) => Health::Serving,
            _ => Health::Working,
        };
        self.observed.load = up.then_some(Load { people: self.participants, conferences });
    }
}

type SimShards = BTreeMap<String, SimShard>;

/// Approximates the placement of the proxies: random, among the shards with less than 1.25 times their share of rooms.
fn place_rooms(shards: &mut SimShards, waiting: &mut Vec<Conference>, now: usize, rng: &mut StdRng) {
    let mut open: Vec<_> = shards
        .values_mut()
        .filter(|one| one.published_state == Some(ShardState::Ready) && !one.unresponsive.contains(&now))
        .collect();
    while !open.is_empty()
        && let Some(new) = waiting.pop()
    {
        let bound = (5 * (1 + open.iter().map(|one| one.conferences.len()).sum::<usize>())).div_ceil(4 * open.len());
        let fitting: Vec<_> = (0..open.len()).filter(|&one| open[one].conferences.len() < bound).collect();
        let sim_shard = &mut open[*fitting.choose(rng).unwrap()];
        sim_shard.conferences.push(Reverse(new));
        sim_shard.participants += new.participants;
    }
}

fn act(shards: &mut SimShards, action: &Action, now: usize) -> Result<(), String> {
    match action {
        Action::Create(_) if shards.values().any(|one| !one.observed.active()) => {
            return Err("a draining shard could be reused".into());
        }
        Action::Create(ordinal) => {
            let observed =
                Shard { name: ordinal.to_string(), ordinal: Some(*ordinal), current: true, ..Shard::default() };
            shards.insert(
                ordinal.to_string(),
                SimShard { observed, unresponsive: now..now + STARTUP_MINUTES, ..SimShard::default() },
            );
        }
        Action::Delete(name) if shards[name].participants > 0 => return Err("calls are dropped".into()),
        Action::Delete(name) => drop(shards.remove(name)),
        Action::Drain(name) | Action::StandBy(name) | Action::Undrain(name) | Action::Update(name) => {
            let observed = &mut shards.get_mut(name).unwrap().observed;
            (observed.drain, observed.standby) =
                (matches!(action, Action::Drain(_)), matches!(action, Action::StandBy(_)));
        }
    }
    Ok(())
}

fn run(seed: u64, verbose: bool) -> Result<Counts, String> {
    let (mut rng, model) = (StdRng::seed_from_u64(seed), model(20));
    let capacity = model.capacity.people;
    let week = week::conferences(&mut rng, capacity);
    let (mut shards, mut waiting, mut counts) = (SimShards::new(), Vec::new(), Counts::default());
    let (mut samples, mut written, mut leader_returns_at) = (Samples::default(), None::<ShardCountDecision>, 0);
    let (mut changes, mut deleted) = (Vec::new(), None);
    for (now, new) in week.iter().enumerate() {
        waiting.extend(new);
        for sim_shard in shards.values_mut() {
            if sim_shard.participants > 0 {
                sim_shard.pinned_until = now + PIN_TTL_MINUTES;
            }
            sim_shard.take(now);
            if rng.random_range(0..WEEK) == 0 {
                sim_shard.unresponsive = now..now + rng.random_range(2..30);
                waiting.extend(sim_shard.take(usize::MAX));
                counts.add("failed nodes", 1);
            }
            counts.add("shard minutes", 1);
            counts.add("participant minutes", sim_shard.participants);
            counts.add("above 1.5", sim_shard.participants * u64::from(2 * sim_shard.participants > 3 * capacity));
            counts.add("above 2", sim_shard.participants * u64::from(sim_shard.participants > 2 * capacity));
        }
        place_rooms(&mut shards, &mut waiting, now, &mut rng);
        counts.add(
            "minimum shard minutes",
            shards.values().map(|one| one.participants).sum::<u64>().div_ceil(capacity).max(1),
        );
        if now < leader_returns_at {
            continue;
        }
        let elsewhere = shards.values().any(|one| one.observed.phase == Some(Phase::Ready));
        shards.values_mut().for_each(|sim_shard| sim_shard.reconcile(now, elsewhere));
        let observed: Vec<_> = shards.values().map(|sim_shard| sim_shard.observed.clone()).collect();
        let next =
            model.decide(written.as_ref().map(|last| (last.desired, &last.status)), &observed, &mut samples, time(now));
        let mut actions = plan(
            DesiredShards {
                shards: next.desired.try_into().unwrap(),
                spares: Some(next.spares),
                ..DesiredShards::default()
            },
            &observed,
            &[].into(),
            None,
        )
        .actions;
        // Most simulated leader crashes happen while the leader has actions to execute.
        if rng.random_ratio(1, if actions.is_empty() { 2000 } else { 20 }) {
            actions.truncate(rng.random_range(0..=actions.len()));
            (samples, leader_returns_at) = (Samples::default(), now + rng.random_range(1..4));
            counts.add("leader crashes", 1);
        }
        changes.extend(next.note.as_ref().map(|note| (now, note.reason)));
        for action in actions {
            if verbose {
                println!("{} {action:?}: {:?}", time(now), next.status.why);
            }
            act(&mut shards, &action, now).map_err(|why| format!("minute {now}: {action:?}, and {why}"))?;
            let created = matches!(action, Action::Create(_));
            counts.add("created", created.into());
            counts.add("recreated", (created && deleted.take().is_some_and(|then| now < then + 30)).into());
            counts.add("reactivated", matches!(action, Action::Undrain(_)).into());
            deleted = matches!(action, Action::Delete(_)).then_some(now).or(deleted);
        }
        written = Some(next);
    }
    let is_quick_reversal = |pair: &[(usize, &str)]| pair[0].1 != pair[1].1 && pair[1].0 < pair[0].0 + 30;
    if let Some(oscillation) = changes.windows(3).find(|three| three.windows(2).all(is_quick_reversal)) {
        return Err(format!("the shard count oscillates: {oscillation:?}"));
    }
    counts.add("planner", week::planner(&week, capacity));
    for (what, percent) in [("weeks over 120 %", 120), ("weeks over 130 %", 130)] {
        counts.add(what, (100 * counts.of("shard minutes") > percent * counts.of("planner")).into());
    }
    Ok(counts)
}

#[test]
fn autoscaling_drops_no_calls_and_costs_little_more_than_an_offline_plan() {
    let all = run_seeds_with_default(
        24,
        run,
        &[("failed nodes", 100), ("leader crashes", 500), ("created", 1000), ("reactivated", 100)],
    );
    assert!(100 * all.of("shard minutes") <= 120 * all.of("planner"));
    assert!(1000 * all.of("above 1.5") <= all.of("participant minutes"), "shards are overloaded too often");
    assert!(30 * all.of("recreated") <= all.of("created"), "shards are deleted too soon");
}
