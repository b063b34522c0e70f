//! Simulated actors other than the controller: proxies, participants and an operator.

use controller_api::ShardState;
use rand::RngExt;

use super::{PIN_TTL_SECS, PROXIES, World};

impl World {
    /// Propagates state labels to the proxies, with a delay of up to 10 s.
    pub(super) fn propagate_labels(&mut self) {
        let now = self.now;
        let labels: Vec<_> = self.objects.iter().map(|(ordinal, object)| (*ordinal, object.published_state)).collect();
        for index in 0..PROXIES {
            for (ordinal, state) in &labels {
                let delay = if self.faults { self.rng.random_range(0..10) } else { 1 };
                let (known, pending) = self.proxies[index].entry(*ordinal).or_default();
                if let Some((at, update)) = *pending
                    && at <= now
                {
                    (*known, *pending) = (update, None);
                }
                if known != state && pending.is_none() {
                    *pending = Some((now + delay, *state));
                }
            }
        }
    }

    pub(super) fn advance_conferences(&mut self) {
        let now = self.now;
        // Some conferences that have just ended restart on their pinned shard, even if it is draining.
        for index in 0..self.conferences.len() {
            let (shard, end, pin) = self.conferences[index];
            if end <= now && pin > now && self.rng.random_range(0..1000) < 1 {
                let proxy = &self.proxies[self.rng.random_range(0..PROXIES)];
                if proxy.get(&shard).is_some_and(|(state, _)| *state == Some(ShardState::Down)) {
                    // The proxy places the room on another shard.
                    self.conferences[index].2 = now;
                    continue;
                }
                let again = now + self.rng.random_range(5..300);
                self.conferences[index] = (shard, again, again + PIN_TTL_SECS);
            }
        }
        self.conferences.retain(|(_, _, pin)| *pin > now);
        if self.rng.random_range(0..4) == 0 {
            let proxy = self.rng.random_range(0..PROXIES);
            let ready: Vec<u32> = self.proxies[proxy]
                .iter()
                .filter(|(_, (state, _))| *state == Some(ShardState::Ready))
                .map(|(ordinal, _)| *ordinal)
                .collect();
            if !ready.is_empty() {
                let shard = ready[self.rng.random_range(0..ready.len())];
                let long = self.rng.random_range(0..20) == 0;
                let length = self.rng.random_range(5..if long { 3000 } else { 240 });
                self.conferences.push((shard, now + length, now + length + PIN_TTL_SECS));
            }
        }
    }

    pub(super) fn operator(&mut self) {
        match self.rng.random_range(0..400) {
            0..4 => {
                self.wanted = self.rng.random_range(1..5);
                self.trace(|| format!("the operator requests {} shards", self.wanted));
            }
            4 => {
                self.template += 1;
                self.trace(|| "the template changes".to_owned());
            }
            5 | 6 => {
                let ordinals: Vec<u32> = self.objects.keys().copied().collect();
                if !ordinals.is_empty() {
                    let ordinal = ordinals[self.rng.random_range(0..ordinals.len())];
                    let (delete, version) = (self.rng.random_bool(0.5), self.objects[&ordinal].version);
                    self.trace(|| format!("the operator {} x-{ordinal}", if delete { "deletes" } else { "retires" }));
                    let _ = self.write((ordinal, version), true, |object| {
                        if delete {
                            object.deleting = true;
                        } else {
                            object.retire = true;
                        }
                    });
                }
            }
            _ => {}
        }
    }
}
