//! Checks that no sequence of edits ends the drain of a shard with calls before their move was tried.

use super::{deadline::EVACUATION_TIMEOUT, *};

const MAX_STEPS: u32 = 6;
const HOUR: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Time passes without a reconcile, as while the controller is down.
    Wait(Duration),
    SetDeadline(Duration),
    TogglePause,
    ToggleDrain,
    /// The proxies become unreachable, or reachable again.
    ToggleProxies,
}

const STEPS: [Step; 7] = [
    Step::Wait(POLL_INTERVAL),
    Step::Wait(Duration::from_secs(2 * 3600)),
    Step::SetDeadline(Duration::from_secs(1)),
    Step::SetDeadline(Duration::from_secs(4 * 3600)),
    Step::TogglePause,
    Step::ToggleDrain,
    Step::ToggleProxies,
];

/// A shard whose participants never leave, and its reconciler.
#[derive(Clone, Copy, Default)]
struct World {
    now: Timestamp,
    deadline: Duration,
    is_paused: bool,
    is_cancelled: bool,
    are_proxies_silent: bool,
    /// Zero if the participants use BOSH.
    tunnels: u64,
    drain_state: DrainState,
    requested: Option<Timestamp>,
}

impl World {
    fn after(mut self, step: Step) -> Self {
        match step {
            Step::Wait(time) => self.now += time,
            Step::SetDeadline(deadline) => self.deadline = deadline,
            Step::TogglePause => self.is_paused ^= true,
            Step::ToggleDrain => self.is_cancelled ^= true,
            Step::ToggleProxies => self.are_proxies_silent ^= true,
        }
        self
    }

    /// Returns whether the shard may be deleted now.
    fn reconcile(&mut self) -> bool {
        let shard = ProxyShard { discovery: ShardState::Draining, rooms: 1, tunnels: self.tunnels };
        let response = if self.are_proxies_silent { Err("no connection".to_owned()) } else { Ok(Some(shard)) };
        let proxies = vec![ProxyReport { pod: "proxy".to_owned(), ready: true, response }];
        let reports = Reports { conferences: Ok(1), proxies, proxies_expected: true };
        let input = DrainInput {
            wanted: !self.is_cancelled,
            published_state: Some(ShardState::Draining),
            announced: true,
            deadline: self.deadline,
            reports: Some(&reports),
            now: self.now,
        };

        let outcome =
            if self.is_paused { hold(self.drain_state, self.deadline) } else { evaluate(self.drain_state, &input) };
        let moving = evacuation_since(self.requested, &outcome, &input);
        self.drain_state = outcome.drain_state;

        if moving.is_some() {
            self.requested.get_or_insert(self.now);
        } else if !outcome.progress.is_over() {
            self.requested = None;
        }
        moving.is_none() && outcome.progress.is_over()
    }
}

/// Returns the number of sequences that end with the shard's deletion.
fn explore(mut world: World, path: &mut Vec<Step>, steps_left: u32) -> u32 {
    if world.reconcile() {
        let tried_for = world.requested.map(|requested| elapsed(requested, world.now));
        assert!(tried_for >= Some(EVACUATION_TIMEOUT), "deleted before the move was tried, after {path:?}");
        return 1;
    }
    if steps_left == 0 {
        return 0;
    }

    let mut deletions = 0;
    for step in STEPS {
        path.push(step);
        deletions += explore(world.after(step), path, steps_left - 1);
        path.pop();
    }
    deletions
}

#[test]
fn no_edit_deletes_a_shard_with_calls_before_their_move_was_tried() {
    for tunnels in [3, 0] {
        let world = World { deadline: HOUR, tunnels, ..World::default() };
        assert!(explore(world, &mut Vec::new(), MAX_STEPS) > 0);
    }
}
