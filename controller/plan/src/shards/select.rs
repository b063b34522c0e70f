//! Selects the shards that are to be active, by the [planner's rules](super).

use std::{cmp::Reverse, time::Duration};

use super::{DesiredShards, Health, Shard, standby, successor};

/// The role of each shard in one plan. Shards without a role continue to drain or to stand by.
#[derive(Default)]
pub(super) struct Selection<'a> {
    /// The desired shards, none of which needs replacement.
    pub(super) targets: Vec<&'a Shard>,
    /// Active shards that stay until enough other shards are serving.
    pub(super) interim: Vec<&'a Shard>,
    /// Whether shards are desired, but none of the `targets` and `interim` shards works.
    pub(super) needs_fallback: bool,
    fallbacks: Vec<&'a Shard>,
    /// Active shards that are not needed, with the least useful last.
    pub(super) surplus: Vec<&'a Shard>,
    /// A shard that is removed so that a new one, a proxy or a bridge fits.
    pub(super) gives_way: Option<&'a Shard>,
    /// An interim shard that gets a changed login in place.
    pub(super) restarted: Option<&'a Shard>,
    /// Number of shards to create from the current template.
    pub(super) to_create: usize,
    /// The outdated shard to copy while an upgrade is stuck, once for each copy.
    pub(super) to_copy: Vec<&'a Shard>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(desired: DesiredShards, shards: &'a [Shard], proxy_wait: Option<Duration>) -> Self {
        let mut ranked: Vec<_> = shards.iter().filter(|shard| !shard.deleting).collect();
        ranked.sort_by_cached_key(|shard| target_rank(shard, desired, shards));

        let targets = ranked.iter().filter(|shard| !shard.needs_replacement(desired)).take(desired.shards);
        let mut selection = Self { targets: targets.copied().collect(), ..Self::default() };

        ranked.retain(|shard| !selection.keeps(shard));
        ranked.sort_by_cached_key(|shard| interim_rank(shard, desired, shards));
        for shard in ranked.iter().filter(|shard| shard.active()) {
            if selection.still_needs(shard, desired) {
                selection.interim.push(shard);
            } else {
                selection.surplus.push(shard);
            }
        }

        selection.select_fallbacks(desired, &ranked, shards);

        selection.restarted = selection.to_restart(shards);
        if selection.restarted.is_some() {
            return selection;
        }

        if selection.must_yield(proxy_wait) || selection.is_restart_displaced() {
            selection.free_capacity_for_meetings();
            return selection;
        }

        selection.free_capacity(desired, shards);

        let surge_left = selection.surge_left(desired, shards);
        match successor::original(desired, shards) {
            Some(original) => selection.to_copy = vec![original; selection.missing_copies(desired).min(surge_left)],
            None => selection.to_create = selection.missing(desired, shards, proxy_wait).min(surge_left),
        }
        selection
    }

    /// Returns the shards that are active once the plan has been executed.
    pub(super) fn kept(&self) -> impl Iterator<Item = &'a Shard> {
        self.targets.iter().chain(&self.interim).chain(&self.fallbacks).copied()
    }

    pub(super) fn keeps(&self, shard: &Shard) -> bool {
        self.kept().any(|kept| kept.name == shard.name)
    }

    /// Selects the shards that return to service. A single failure cancels no drain while another shard works, because
    /// it may be brief. A version that fails only after it has served must not cost more than that one shard.
    fn select_fallbacks(&mut self, desired: DesiredShards, ranked: &[&'a Shard], shards: &[Shard]) {
        let working = self.kept().filter(|shard| shard.health.works()).count();
        let needs_fallback = desired.shards > 0 && working == 0;

        let has_failed = |shard: &&Shard| matches!(shard.health, Health::Failing | Health::Lost);
        let failed = shards.iter().filter(|shard| shard.active() && shard.current).filter(has_failed).count();
        let missing = failed.min(desired.shards.saturating_sub(working));

        let able = ranked.iter().copied().filter(|shard| {
            let is_only_outdated = !shard.current && !shard.cordoned && !shard.retire;
            !shard.active() && shard.health.works() && !shard.has_outdated_login && (needs_fallback || is_only_outdated)
        });
        self.fallbacks = able.take(missing.saturating_sub(1).max(needs_fallback.into())).collect();
        self.needs_fallback = needs_fallback;
    }

    /// Returns whether an active shard is still needed, given the higher-ranked shards that have been selected so far.
    fn still_needs(&self, shard: &Shard, desired: DesiredShards) -> bool {
        let serving = || self.kept().filter(|kept| kept.health == Health::Serving);
        let must_leave_node = shard.interrupted && serving().any(|kept| !kept.urgent);
        let has_superseded_login = shard.has_changed_login && serving().any(|kept| !kept.has_changed_login);
        let was_never_needed = !shard.announced && !shard.is_copy;
        if was_never_needed || shard.is_abandoned || must_leave_node || has_superseded_login {
            return false;
        }

        // A lost shard is kept for now, because it may recover before its replacement works. But it must not take up
        // the extra shard that replacements may use, so every announced shard, serving or not, counts as an
        // alternative to it. A copy may have been created for a shard on a cordoned node, and must outlast that.
        let alternatives = match shard.health {
            Health::Lost => self.kept().filter(|kept| kept.announced && !kept.is_refused).count(),
            _ if shard.is_copy => serving().filter(|kept| !kept.cordoned && kept.records_like(shard)).count(),
            _ => serving().filter(|kept| kept.records_like(shard)).count(),
        };
        alternatives < desired.shards
    }

    /// Returns the number of shards to create now. This excludes replacements that must wait for an earlier replacement
    /// to finish.
    fn missing(&self, desired: DesiredShards, shards: &[Shard], proxy_wait: Option<Duration>) -> usize {
        if self.is_deadlocked() {
            return 0;
        }

        let missing_targets = desired.shards - self.targets.len();
        if missing_targets == 0 {
            // A spare is created as an active shard. A later plan finds it surplus and puts it on standby, long before
            // it is ready.
            let has_only_targets =
                shards.iter().all(|shard| shard.active() == self.keeps(shard)) && self.interim.is_empty();
            return if has_only_targets { standby::missing(desired, shards) } else { 0 };
        }

        let staying = self.kept().filter(|shard| !shard.is_urgent()).count();
        let shortage = desired.shards.saturating_sub(staying);

        // A changed login waits for no other replacement. Its first shard is still created alone, because several could
        // share the cluster's free capacity so that none of them starts.
        if self.targets.is_empty() && self.kept().any(|shard| shard.has_changed_login) {
            return shortage.max(1);
        }

        // Replacing a shard on a cordoned node must not wait for calls on other nodes to end. So while such a shard is
        // kept, shards that drain on other nodes do not count towards the surge.
        let has_cordon = self.kept().any(|shard| shard.cordoned);
        let occupies_surge = |shard: &Shard| self.keeps(shard) || !shard.standby && (shard.cordoned || !has_cordon);
        let existing = shards.iter().filter(|shard| !shard.is_urgent() && occupies_surge(shard)).count();

        let surge = if self.awaits_capacity() { 0 } else { (desired.shards + 1).saturating_sub(existing) };

        // More than one extra shard only saves time, so everything else comes first.
        let have_taken_over =
            self.kept().count() <= desired.shards && self.targets.iter().all(|shard| shard.health == Health::Serving);
        let lacks_capacity = proxy_wait.is_some() || shards.iter().any(|shard| shard.lacks_bridges);
        let starts_next = have_taken_over && !lacks_capacity && existing < desired.shards + desired.surge;

        missing_targets.min(shortage.max(surge).max(starts_next.into()))
    }

    /// Returns the number of shards that are missing if those with the current template do not count.
    fn missing_copies(&self, desired: DesiredShards) -> usize {
        let is_staying = |shard: &&Shard| {
            let must_go = shard.health == Health::Lost || shard.cordoned || shard.is_refused;
            !shard.current && !must_go
        };

        // A copy must not take back the room that a shard has made.
        let given_up = usize::from(desired.shards > 1 && self.awaits_capacity());
        desired.shards.saturating_sub(self.kept().filter(is_staying).count() + given_up)
    }

    /// Returns how many more shards may be created before the total reaches twice the desired number (including spares)
    /// plus one. This limits urgent replacements, which may land on nodes that fail too. Shards in an ordinary drain
    /// are not counted, because a drain can last for hours.
    fn surge_left(&self, desired: DesiredShards, shards: &[Shard]) -> usize {
        let limit = 2 * (desired.shards + desired.spares.unwrap_or(0)) + 1;
        let counted = shards.iter().filter(|shard| shard.active() || shard.is_urgent() || self.keeps(shard));

        limit.saturating_sub(counted.count())
    }
}

/// Returns a sort key that puts the shards most worth keeping first.
fn target_rank(shard: &Shard, desired: DesiredShards, all: &[Shard]) -> impl Ord + use<> {
    let tier = match (shard.active(), shard.health) {
        (false, health) if health.works() => 1,
        // Only with autoscaling does a failing shard rank behind working inactive ones, because it then goes on
        // standby, which has no deadline. Otherwise it would drain with a deadline, which a brief failure must not
        // cause.
        (true, Health::Failing) if desired.spares.is_some() => 2,
        (true, Health::Starting) => 3,
        (false, _) => 4,
        (true, _) => 0,
    };
    let by_load = standby::rank(shard, desired, all);

    (shard.retire, tier, shard.is_refused, shard.drain, by_load)
}

/// Returns a sort key for interim shards. Those best able to serve until the targets are ready come first. Among equal
/// ones, the oldest template is replaced first, so that repeated edits do not leave one shard outdated for ever.
fn interim_rank(shard: &Shard, desired: DesiredShards, all: &[Shard]) -> impl Ord + use<> {
    let ability = (shard.health, shard.interrupted, shard.urgent, shard.retire, shard.cordoned);
    let first_used =
        all.iter().filter(|other| other.revision == shard.revision).filter_map(|other| other.created).min();

    (shard.has_changed_login, ability, !shard.is_updatable(desired), Reverse(first_used), shard.bridges())
}
