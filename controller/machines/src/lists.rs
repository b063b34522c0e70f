//! Periodically lists the machines of each cloud, like jitsi-autoscaler's sanity loop, and passes the results to the
//! groups. It also finds *orphans*: machines that have this installation's tag but belong to none of its groups.
//!
//! All groups in one [`Location`] share a list, so the number of requests does not depend on the number of groups.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use controller_plan::machines::{List, Listed, Power};
use jiff::Timestamp;
use tokio::time::Instant;

use super::{
    cloud::{self, Cloud, Machine},
    groups::{Groups, Shared},
    pacing::Pacing,
    store::Location,
};

/// Interval between list calls while a change is expected or the last call failed. It is multiplied by the number of
/// machines divided by [`MACHINES_PER_INTERVAL`], rounded up.
const FAST_INTERVAL: Duration = Duration::from_secs(30);
/// Number of machines for which the list interval grows by one `FAST_INTERVAL`. It equals ten pages of DigitalOcean's
/// API.
const MACHINES_PER_INTERVAL: usize = 2000;
/// Time for which a location is still listed after its last group is gone, provided that it has no orphans.
const UNUSED_LOCATION_TTL: Duration = Duration::from_secs(24 * 3600);
/// Maximum number of orphans that one log line names.
const MAX_LOGGED_ORPHANS: usize = 20;

struct LocationState {
    running: bool,
    /// Time at which the latest list call finished.
    finished: Option<Instant>,
    failed: bool,
    /// Number of machines in the latest list.
    size: usize,
    /// IDs of the machines that have this installation's tag but belong to none of its groups.
    orphans: BTreeSet<String>,
    /// Latest time at which the location had groups, or at which this process loaded it.
    last_used: Instant,
}

impl Default for LocationState {
    fn default() -> Self {
        let last_used = Instant::now();
        Self { running: false, finished: None, failed: false, size: 0, orphans: BTreeSet::new(), last_used }
    }
}

/// The arguments of one call that lists the machines in a location.
pub(super) struct ListRequest {
    pub(super) location: Location,
    pub(super) provider: Arc<dyn Cloud>,
    /// Names of the provider's groups, in ascending order.
    pub(super) groups: Vec<String>,
    /// The distinct regions of those groups.
    pub(super) regions: Vec<String>,
    requested: Timestamp,
}

/// The state of the list calls for each cloud location.
pub(super) struct Lists {
    locations: BTreeMap<Location, LocationState>,
    /// The locations that are stored in `scopes.json`, or `None` if that file is damaged and must not be overwritten.
    stored: Option<Vec<Location>>,
}

impl Lists {
    /// Reads the locations that earlier processes used, because their orphans must still be found. This function does
    /// blocking I/O.
    pub(super) fn load(groups: &Groups) -> Self {
        let stored = groups.store.load_locations().map_err(|error| {
            tracing::error!(error, "state file is damaged; orphans are found only where groups exist");
            groups.mark_damaged("../scopes.json", error);
        });
        let stored = stored.ok();
        let locations = stored.iter().flatten().map(|one| (one.clone(), LocationState::default())).collect();
        Self { locations, stored }
    }

    /// Returns the list calls that are due, and marks them as running. Also updates the metrics of orphans and of
    /// failing list calls.
    pub(super) fn due(&mut self, groups: &Groups, pacing: &Pacing) -> Vec<ListRequest> {
        // The locations that have groups, each with whether any of its groups expects a machine to appear or disappear.
        let mut used = BTreeMap::<Location, bool>::new();
        let mut health = BTreeMap::<String, (bool, usize)>::new();
        for shared in groups.all() {
            let group = shared.lock();
            match groups.location(&group.stored.definition) {
                Some(location) => *used.entry(location).or_default() |= group.summary.wants_list,
                None => health.entry(group.stored.definition.cloud().to_owned()).or_default().0 = true,
            }
        }

        for location in used.keys() {
            self.locations.entry(location.clone()).or_default().last_used = Instant::now();
        }
        self.locations.retain(|_, state| !state.orphans.is_empty() || state.last_used.elapsed() < UNUSED_LOCATION_TTL);

        let mut requests = Vec::new();
        for (location, state) in &mut self.locations {
            let (failing, orphans) = health.entry(location.cloud.clone()).or_default();
            *failing |= state.failed && used.contains_key(location);
            *orphans += state.orphans.len();

            let Some(provider) = groups.clouds.get(&location.cloud).ok().filter(|one| one.capabilities().list) else {
                continue;
            };

            let mut interval = groups.settings.list_interval;
            if used.get(location).is_some_and(|expects_change| *expects_change || state.failed) {
                let factor = u32::try_from(state.size.div_ceil(MACHINES_PER_INTERVAL)).unwrap_or(u32::MAX);
                interval = interval.min(FAST_INTERVAL * factor.max(1));
            }

            let is_due = state.finished.is_none_or(|finished| finished.elapsed() >= interval);
            let may_start = !state.running && !pacing.is_paused(&location.cloud);
            if is_due && may_start {
                state.running = true;
                requests.push(ListRequest {
                    location: location.clone(),
                    provider: provider.clone(),
                    groups: groups.names_in(&location.cloud),
                    regions: regions(groups, &location.cloud),
                    requested: groups.now(),
                });
            }
        }

        groups.metrics.set_clouds(health);
        requests
    }

    /// Stores the locations if they have changed.
    pub(super) async fn save(&mut self, groups: &Arc<Groups>) {
        let Some(stored) = self.stored.as_mut().filter(|stored| !stored.iter().eq(self.locations.keys())) else {
            return;
        };

        let current: Vec<_> = self.locations.keys().cloned().collect();
        let content = current.clone();
        match groups.write(groups.lock().await, move |groups| groups.store.save_locations(&content)).await {
            Ok(()) => *stored = current,
            Err(error) => tracing::error!(%error, "failed to store the state"),
        }
    }

    /// Passes the result of a list to the groups in its location.
    pub(super) fn finish(
        &mut self,
        groups: &Groups,
        request: &ListRequest,
        result: Result<Vec<Machine>, cloud::Error>,
    ) {
        let Location { cloud, scope } = &request.location;
        let state = self.locations.entry(request.location.clone()).or_default();
        state.running = false;
        state.finished = Some(Instant::now());
        state.failed = result.is_err();

        let mut by_group = BTreeMap::<Option<String>, BTreeMap<String, Listed>>::new();
        match result {
            Ok(machines) => {
                state.size = machines.len();
                for Machine { id, name, group, ours, power } in machines {
                    by_group.entry(group).or_default().insert(id, Listed { name, ours, power });
                }
            }
            Err(error) => tracing::warn!(
                cloud,
                region = scope.region,
                %error,
                "failed to list machines; nothing is launched or deleted there"
            ),
        }

        for shared in groups.all() {
            let mut group = shared.lock();
            if groups.location(&group.stored.definition).as_ref() != Some(&request.location) {
                continue;
            }

            let name = group.stored.definition.name.clone();
            let machines = by_group.remove(&Some(name.clone())).unwrap_or_default();
            // Skip a group that was created after the request. The provider did not know its name, and may not have
            // recognised its tag.
            if request.groups.binary_search(&name).is_ok() {
                group.observed.record_list((!state.failed).then_some(List { requested: request.requested, machines }));
                groups.plan_soon(&name);
            }
        }

        if state.failed {
            return;
        }

        let unclaimed = by_group.into_values().flatten();
        let orphans: BTreeSet<_> =
            unclaimed.filter(|(_, one)| one.ours && one.power != Power::Terminating).map(|(id, _)| id).collect();
        if !orphans.is_subset(&state.orphans) {
            let ids: Vec<_> = orphans.iter().take(MAX_LOGGED_ORPHANS).collect();
            tracing::warn!(
                cloud,
                region = scope.region,
                count = orphans.len(),
                ?ids,
                "found orphans: machines of this installation that belong to none of its groups"
            );
        }

        state.orphans = orphans;
    }
}

fn regions(groups: &Groups, cloud: &str) -> Vec<String> {
    let region = |shared: Shared| {
        let definition = &shared.lock().stored.definition;
        (definition.cloud() == cloud).then(|| definition.region().to_owned())
    };
    groups.all().into_iter().filter_map(region).collect::<BTreeSet<_>>().into_iter().collect()
}
