//! Simulates component failures on a shard in use, and their effect on Jicofo's conference count.

use controller_api::ShardState;
use rand::RngExt;

use super::World;
use crate::{drain::STABILITY_PERIOD, shard::ComponentHealth};

/// Seconds between Jicofo losing its connection to Prosody and Jicofo ending its conferences.
const CONFERENCE_LOSS_SECS: i64 = 15;
/// Seconds after which all pages have reloaded, and participants have rejoined on this or another shard.
const RELOAD_SECS: i64 = 40;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Component {
    #[default]
    Bridges,
    Jicofo,
    Prosody,
}

/// A temporary failure of one component.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outage {
    component: Component,
    from: i64,
    until: i64,
}

impl Outage {
    pub(super) fn is_active(&self, now: i64) -> bool {
        (self.from..self.until).contains(&now)
    }

    /// Returns the component availability of a shard whose pods have started.
    pub(super) fn health(&self, now: i64) -> ComponentHealth {
        let available = |component| !(self.component == component && self.is_active(now));
        ComponentHealth {
            web: true,
            prosody: available(Component::Prosody),
            jicofo: available(Component::Jicofo),
            bridges: available(Component::Bridges),
        }
    }

    pub(super) fn is_jicofo_down(&self, now: i64) -> bool {
        self.component == Component::Jicofo && self.is_active(now)
    }

    /// Returns whether Jicofo reports no conferences although calls continue.
    pub(super) fn hides_conferences(&self, now: i64) -> bool {
        let from = match self.component {
            Component::Bridges => return false,
            Component::Jicofo => self.until,
            Component::Prosody => self.from + CONFERENCE_LOSS_SECS,
        };
        (from..self.until + RELOAD_SECS).contains(&now)
    }

    /// Returns whether the pods of Prosody and Jicofo have been stable for long enough to trust a count of zero.
    pub(super) fn is_steady(&self, now: i64) -> bool {
        let changed = if self.is_active(now) { self.from } else { self.until };
        self.component == Component::Bridges
            || self.until == 0
            || now - changed >= i64::try_from(STABILITY_PERIOD.as_secs()).unwrap()
    }
}

impl World {
    /// Starts component failures at random, and removes conferences whose participants have moved to another shard.
    pub(super) fn inject_outages(&mut self) {
        let now = self.now;
        if self.faults && self.rng.random_range(0..150) == 0 && !self.objects.is_empty() {
            let index = self.rng.random_range(0..self.objects.len());
            let ordinal = *self.objects.keys().nth(index).unwrap();
            let component = [Component::Bridges, Component::Jicofo, Component::Prosody][self.rng.random_range(0..3)];
            let length = self.rng.random_range(1..200);
            if self.outages.get(&ordinal).is_none_or(|outage| now > outage.until + RELOAD_SECS) {
                self.trace(|| format!("x-{ordinal} loses {component:?} for {length} s"));
                self.outages.insert(ordinal, Outage { component, from: now, until: now + length });
            }
        }
        let (outages, objects) = (&self.outages, &self.objects);
        self.conferences.retain(|(shard, _, _)| {
            let lost = outages.get(shard).is_some_and(|outage| {
                outage.component == Component::Prosody && outage.is_active(now) && now >= outage.from + RELOAD_SECS
            });
            let down = objects.get(shard).is_some_and(|object| object.published_state == Some(ShardState::Down));
            !lost && !down
        });
    }
}
