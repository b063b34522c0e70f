//! An immutable snapshot of all shards, shared by all readers.

mod fitness;
mod protection;
mod votes;

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
    time::Duration,
};

use serde::{Deserialize, Serialize};

pub(crate) use self::fitness::Responsiveness;
pub(crate) use self::votes::Votes;
pub use self::{
    fitness::Fitness,
    protection::{Protection, ProtectionRange, Stricter},
};

use crate::{
    agent_check::{AgentAdmin, AgentWeight},
    shard::{Labels, ShardId, ShardName, ShardState},
    time::Timestamp,
};

/// Each shard's contribution to [`ShardSet::change_interval`]. Processing a change takes a few microseconds per shard.
const PER_SHARD_CHANGE_INTERVAL: Duration = Duration::from_micros(50);

/// The latest value of each property that a shard's agent has reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedAgentState {
    /// The last reported weight, if any.
    pub weight: Option<AgentWeight>,
    /// The last reported administrative state, if any.
    pub admin: Option<AgentAdmin>,
    /// The reason, if the agent reports the shard as down.
    pub down: Option<String>,
}

/// The effective state of one shard, combined from all sources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shard {
    /// The shard's identifier in this process.
    pub id: ShardId,
    /// The shard's stable name.
    pub name: ShardName,
    /// Addresses of the shard's web server. Empty only for a placeholder, which pins refer to but no source lists yet.
    pub addresses: Arc<[SocketAddr]>,
    /// Effective weight, in hundredths. A shard at 100% of its weight `w` has the value `w * 100`, so the maximum is
    /// 25600.
    pub weight: u32,
    /// An operator's override of the configured weight, if any.
    pub override_weight: Option<u16>,
    /// The effective state, which is the strictest of the states from all sources.
    pub state: ShardState,
    /// The state set by the discovery source.
    pub discovery: ShardState,
    /// An operator's override of the state, if any.
    pub operator: Option<ShardState>,
    /// Result of this replica's TCP and HTTP health checks: ready or down. A shard that is only slow is ready.
    pub health: ShardState,
    /// The cluster's health votes. If present, they take precedence over `health`.
    pub votes: Option<Votes>,
    /// State reported by the shard's agent, if it has ever replied.
    pub agent: Option<ReportedAgentState>,
    /// Human-readable reason for `state`.
    pub why: String,
    /// A failure or limitation of this replica's health checks, even if it has no effect on `state`.
    pub check_problem: Option<String>,
    /// The verdict of this replica's meeting check.
    pub fitness: Fitness,
    /// What the login is more open than. If it is set, the shard keeps its rooms, but gets no others.
    pub stricter: Option<Stricter>,
    /// Port of the shard's agent check, if it has one.
    pub agent_port: Option<u16>,
    /// Release and region, if the discovery source provides them.
    pub labels: Labels,
    /// Whether a discovery source currently lists the shard. If not, the shard is kept only because of its hold-down
    /// period, its calls, a pin or other replicas' votes.
    pub present: bool,
    /// Name of the discovery source. Empty for a placeholder.
    pub source: Arc<str>,
    /// Time until which rooms wait for the shard instead of moving. Set only while the shard is unusable.
    pub(crate) awaited_until: Timestamp,
    /// Whether the shard is down for a reason other than health checks: an operator, discovery or the shard's agent has
    /// set it down, or its login admits clients that it should not. Rooms leave such a shard even if they have calls.
    pub(crate) is_set_down: bool,
    /// Whether calls on the shard work from this replica's own point of view, regardless of the other replicas' votes:
    /// no local check shows that they have ended, and the shard has been neither set down nor removed on purpose.
    pub(crate) is_working: bool,
    pub(crate) is_last_resort: bool,
    /// Whether `check_problem` names a setting that does not suit the shard.
    pub is_diagnosed: bool,
    pub(crate) responsiveness: Responsiveness,
    pub(crate) slowness: Option<String>,
    /// Hash of the name, used for rendezvous hashing.
    pub(crate) seed: u64,
}

impl Shard {
    /// Returns whether the shard accepts new rooms.
    #[must_use]
    pub fn takes_rooms(&self) -> bool {
        self.state == ShardState::Ready && self.weight > 0 && !self.addresses.is_empty()
    }

    /// Returns whether the shard accepts new rooms, and no fault is known that keeps meetings from starting.
    #[must_use]
    pub fn can_start_meetings(&self) -> bool {
        self.takes_rooms() && self.fitness.allows_meetings() && !self.is_lost()
    }

    /// Returns whether this replica's health checks fail or time out.
    #[must_use]
    pub fn fails_checks(&self) -> bool {
        self.health == ShardState::Down || self.responsiveness != Responsiveness::Prompt
    }

    /// Returns whether the shard is drained, but takes the rooms of failed shards if no other shard can start meetings.
    #[must_use]
    pub fn is_last_resort(&self) -> bool {
        self.is_last_resort
    }

    /// Returns whether the room of a failed shard could come to this one.
    pub(crate) fn is_available(&self) -> bool {
        self.takes_rooms() || self.is_last_resort
    }

    /// Returns whether the shard was deliberately taken out of service.
    #[must_use]
    pub fn is_withdrawn(&self) -> bool {
        let is_listed_as_ready = self.present && self.discovery == ShardState::Ready;
        self.operator.is_some() || self.weight == 0 || !is_listed_as_ready || self.is_withdrawn_by_agent()
    }

    /// Returns whether the shard's agent reports `drain` or `maint`.
    #[must_use]
    pub fn is_withdrawn_by_agent(&self) -> bool {
        self.agent.as_ref().and_then(|agent| agent.admin).is_some_and(|admin| admin != AgentAdmin::Ready)
    }

    /// Returns a description if the shard accepts this replica's connections, but fails to respond in time.
    #[must_use]
    pub fn slowness(&self) -> Option<&str> {
        self.slowness.as_deref()
    }

    /// Returns whether the shard is slow, and Prosody has sent nothing to this replica for several seconds.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        self.responsiveness >= Responsiveness::Silent
    }

    /// Returns whether the shard has been silent for [`MAX_SILENCE`](crate::registry::MAX_SILENCE).
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.responsiveness == Responsiveness::Lost
    }

    /// Returns whether this replica must report its calls on the shard, so that other replicas do not move those rooms.
    /// That is the case if the shard works for this replica, but is failing, unlisted or voted down by some replica.
    pub(crate) fn needs_call_reports(&self) -> bool {
        let is_disputed = !self.present || self.votes.is_some_and(|votes| votes.down > 0);
        self.is_working && is_disputed || self.only_carries_calls()
    }

    /// Returns whether no meeting can start on the shard, while running calls continue.
    #[must_use]
    pub fn only_carries_calls(&self) -> bool {
        self.is_working && matches!(self.fitness, Fitness::Failing { .. })
    }

    /// Returns whether calls through this replica can use the shard, even if most replicas report it as down.
    #[must_use]
    pub fn can_carry_calls(&self) -> bool {
        self.state != ShardState::Down || self.is_working
    }

    /// Returns whether existing sessions stay on this shard: it is not down, or its rooms are still waiting for it to
    /// return.
    #[must_use]
    pub fn keeps_rooms(&self, now: Timestamp) -> bool {
        self.state != ShardState::Down || now < self.awaited_until
    }
}

/// An immutable snapshot of all shards that is cheap to share.
#[derive(Clone, Debug, Default)]
pub struct ShardSet {
    /// Sorted by name, so the order is the same in every process.
    shards: Vec<Shard>,
    /// Position of each shard in `shards`, indexed by identifier.
    positions: Vec<Option<u16>>,
    /// Names indexed by identifier, including those of removed shards.
    names: Arc<Vec<ShardName>>,
    /// The shards that accept rooms, in the order of `shards`, each with the sum of the weights up to and including its
    /// own.
    accepting: Vec<(ShardId, u64)>,
    /// The number of shards that accept rooms, or are a last resort.
    available: usize,
    /// The shards that are a last resort, as if they were ready. `None` unless they are needed.
    last_resort: Option<Box<Self>>,
    /// Each shard's IP addresses with its position in `shards`, sorted. Built on first use.
    hosts: OnceLock<Vec<(IpAddr, usize)>>,
}

impl ShardSet {
    /// Creates a snapshot. `shards` may be in any order. `names` has the name of every assigned identifier, indexed by
    /// identifier.
    pub(crate) fn new(mut shards: Vec<Shard>, names: Arc<Vec<ShardName>>) -> Self {
        shards.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        let mut positions = vec![None; names.len()];
        for (position, shard) in (0u16..).zip(&shards) {
            positions[usize::from(shard.id.0)] = Some(position);
        }

        let accepting = shards.iter().filter(|shard| shard.takes_rooms()).scan(0, |weights, shard| {
            *weights += u64::from(shard.weight);
            Some((shard.id, *weights))
        });

        let is_needed = shards.iter().any(Shard::is_last_resort) && !shards.iter().any(Shard::can_start_meetings);
        let last_resort = is_needed.then(|| {
            let drained = shards.iter().filter(|shard| shard.is_last_resort);
            let ready = drained.map(|shard| Shard { state: ShardState::Ready, is_last_resort: false, ..shard.clone() });
            Box::new(Self::new(ready.collect(), Arc::clone(&names)))
        });

        let available = shards.iter().filter(|shard| shard.is_available()).count();
        Self {
            accepting: accepting.collect(),
            available,
            last_resort,
            shards,
            positions,
            names,
            hosts: OnceLock::new(),
        }
    }

    /// Returns the set in which a room that has lost its shard is placed. That is this set, unless only a last resort
    /// can start meetings.
    #[must_use]
    pub fn for_failover(&self) -> &Self {
        self.last_resort.as_deref().unwrap_or(self)
    }

    pub(crate) fn available_len(&self) -> usize {
        self.available
    }

    /// Returns the minimum interval at which changes to the shards should be published or reported to other replicas.
    /// Doing either visits every shard, so the interval grows with the number of shards. This limits the share of CPU
    /// time that a long series of changes can take.
    #[must_use]
    pub fn change_interval(&self) -> Duration {
        PER_SHARD_CHANGE_INTERVAL.saturating_mul(u32::try_from(self.len()).unwrap_or(u32::MAX))
    }

    /// Iterates over the shards to which a room can go, sorted by name. `from` is the shard that it leaves.
    pub fn destinations(&self, from: Option<ShardId>) -> impl Iterator<Item = &Shard> {
        let others = self.accepting.iter().filter(move |(id, _)| Some(*id) != from);
        others.filter_map(|(id, _)| self.get(*id))
    }

    /// Returns the number of shards that accept rooms.
    pub(crate) fn accepting_len(&self) -> usize {
        self.accepting.len()
    }

    /// Returns whether this replica's own health checks pass for any shard that is not down.
    #[must_use]
    pub fn is_any_reachable(&self) -> bool {
        self.iter().any(|shard| shard.state != ShardState::Down && shard.health != ShardState::Down)
    }

    /// Maps a uniformly distributed number to a shard that accepts rooms, in proportion to the weights.
    pub(crate) fn pick_by_weight(&self, random: u64) -> Option<ShardId> {
        let point = random.checked_rem(self.accepting.last()?.1)?;
        self.accepting.get(self.accepting.partition_point(|(_, weights)| *weights <= point)).map(|(id, _)| *id)
    }

    /// Iterates over the shards that have this IP address, sorted by name.
    pub fn on_host(&self, ip: IpAddr) -> impl Iterator<Item = &Shard> {
        let hosts = self.hosts.get_or_init(|| {
            let shards = self.iter().enumerate();
            let mut hosts: Vec<_> = shards
                .flat_map(|(position, shard)| shard.addresses.iter().map(move |address| (address.ip(), position)))
                .collect();
            hosts.sort_unstable();
            hosts.dedup();
            hosts
        });

        let from_first = &hosts[hosts.partition_point(|(host, _)| *host < ip)..];
        from_first.iter().take_while(move |(host, _)| *host == ip).map(|(_, position)| &self.shards[*position])
    }

    /// Finds a bridge's shard from the bridge identifier used in URL paths. The identifier either contains the shard's
    /// name (`alpha-jvb-1`), or is the IP address of a single-machine shard.
    #[must_use]
    pub fn of_bridge(&self, id: &str) -> Option<&Shard> {
        if let Ok(address) = id.parse::<IpAddr>() {
            return self.on_host(address).next();
        }

        let is_boundary = |byte: Option<&u8>| byte.is_none_or(|byte| !byte.is_ascii_alphanumeric());
        let contains_name = |name: &str| {
            let id = id.as_bytes();
            let name = name.as_bytes();
            let mut matches = id.windows(name.len()).enumerate().filter(|(_, part)| part.eq_ignore_ascii_case(name));
            matches.any(|(at, _)| {
                is_boundary(at.checked_sub(1).and_then(|at| id.get(at))) && is_boundary(id.get(at + name.len()))
            })
        };

        // The longest name wins: `a-b-jvb` belongs to `a-b` rather than `b`.
        self.iter().filter(|shard| contains_name(shard.name.as_str())).max_by_key(|shard| shard.name.as_str().len())
    }

    /// Iterates over all shards, sorted by name.
    pub fn iter(&self) -> std::slice::Iter<'_, Shard> {
        self.shards.iter()
    }

    /// Returns the shard with this identifier, unless it has been removed.
    #[must_use]
    pub fn get(&self, id: ShardId) -> Option<&Shard> {
        let position = *self.positions.get(usize::from(id.0))?;
        self.shards.get(usize::from(position?))
    }

    /// Returns the shard with this name, unless it is unknown or has been removed.
    #[must_use]
    pub fn by_name(&self, name: &str) -> Option<&Shard> {
        let found = self.shards.binary_search_by(|s| s.name.as_str().cmp(name));
        found.ok().and_then(|position| self.shards.get(position))
    }

    /// Returns the name for an identifier, even if the shard has been removed.
    #[must_use]
    pub fn name(&self, id: ShardId) -> Option<&ShardName> {
        self.names.get(usize::from(id.0))
    }

    /// All names, indexed by identifier. The pointer changes whenever the content does.
    pub(crate) fn names(&self) -> &Arc<Vec<ShardName>> {
        &self.names
    }

    /// Returns the number of shards.
    #[must_use]
    pub fn len(&self) -> usize {
        self.shards.len()
    }

    /// Returns whether there are no shards.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.shards.is_empty()
    }
}

impl<'a> IntoIterator for &'a ShardSet {
    type Item = &'a Shard;
    type IntoIter = std::slice::Iter<'a, Shard>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}
