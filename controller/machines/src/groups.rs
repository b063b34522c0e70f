//! All groups of the process, shared by the control loop and the routes. A change becomes visible only after it has
//! been written to the state directory.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use controller_plan::machines::{Observed, Timeouts};
use jiff::Timestamp;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, OwnedMutexGuard};

use super::{
    cloud::Clouds,
    definition::{self, Definition, GroupDefaults, MAX_GROUPS},
    group::{Group, StoredGroup, target},
    store::{self, Location, Store, StoreError},
};
use crate::metrics::MachineMetrics;

/// Minimum interval between warnings about refused or misconfigured sidecars.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Settings of the process.
#[derive(Clone, Debug)]
pub struct Settings {
    pub state_directory: PathBuf,
    pub groups_file: Option<PathBuf>,
    pub defaults: GroupDefaults,
    pub timeouts: Timeouts,
    /// Interval at which every group is planned.
    pub interval: Duration,
    /// Interval at which the providers' machines are listed while no machine is expected to appear or disappear.
    pub list_interval: Duration,
    pub max_machines: usize,
    pub max_untracked: usize,
    pub allows_unused_shards: bool,
    pub scheduled_scaling: bool,
    pub dry_run: bool,
}

/// Reason why a group was not changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the group does not exist")]
    NotFound,
    /// The provider cannot use the definition, or the groups file is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The change is not possible in the group's current state.
    #[error("{0}")]
    Conflict(String),
    /// The state directory cannot be read or written.
    #[error(transparent)]
    Storage(StoreError),
}

/// A group in memory. Hold its lock only briefly, and never two of them at once.
pub(crate) type Shared = Arc<Mutex<Group>>;
/// The wall clock.
pub(crate) type Clock = Box<dyn Fn() -> Timestamp + Send + Sync>;

/// The groups, their storage and their providers.
pub struct Groups {
    pub settings: Settings,
    pub metrics: MachineMetrics,
    pub(super) clouds: Clouds,
    pub(super) store: Store,
    groups: RwLock<BTreeMap<String, Shared>>,
    /// Serialises all changes.
    writing: Arc<tokio::sync::Mutex<()>>,
    /// Errors of the files in the state directory that could not be read, by file name.
    damaged: Mutex<BTreeMap<String, String>>,
    groups_file_error: Mutex<Option<String>>,
    unwritable: AtomicBool,
    /// Names of the groups that do not exist, but that sidecars report for.
    unknown_groups: Mutex<BTreeSet<String>>,
    /// The time of the latest sidecar message that could not be attributed to a machine, and the time of the latest
    /// warning about such a message.
    unattributed: Mutex<Option<(Timestamp, Timestamp)>>,
    /// Names of the groups to plan before the next interval.
    due: Mutex<BTreeSet<String>>,
    pub(super) wakeup: Notify,
    started: Timestamp,
    clock: Clock,
}

impl Groups {
    /// Locks and reads the state directory, and loads the groups file if the directory has no groups. This function
    /// does blocking I/O.
    pub fn open(settings: Settings, clouds: Clouds, metrics: MachineMetrics, clock: Clock) -> Result<Arc<Self>, Error> {
        let store = Store::open(&settings.state_directory).map_err(Error::Storage)?;
        let mut contents = store.load().map_err(Error::Storage)?;
        for error in contents.damaged.values() {
            tracing::error!(
                error,
                "state file is damaged; its group is not managed until the file is repaired or removed"
            );
        }

        let is_empty = contents.groups.is_empty() && contents.damaged.is_empty();
        let groups = Self {
            settings,
            metrics,
            clouds,
            store,
            groups: RwLock::default(),
            writing: Arc::default(),
            damaged: Mutex::new(contents.damaged),
            groups_file_error: Mutex::default(),
            unwritable: AtomicBool::new(false),
            unknown_groups: Mutex::default(),
            unattributed: Mutex::default(),
            due: Mutex::default(),
            wakeup: Notify::new(),
            started: clock(),
            clock,
        };

        match groups.read_groups_file() {
            Ok(definitions) if is_empty && !definitions.is_empty() => {
                contents.groups = definitions.into_iter().map(|one| StoredGroup::new(one, true)).collect();
                groups.store.import(&contents.groups).map_err(Error::Storage)?;
                tracing::info!(groups = contents.groups.len(), "loaded the groups file");
            }
            Ok(definitions) if definitions.is_empty() => {}
            Ok(_) => tracing::info!("using the stored groups; POST /groups/actions/reset loads the groups file again"),
            Err(error) if is_empty => return Err(error),
            Err(error) => tracing::error!(%error, "groups file is invalid; using the stored groups"),
        }

        for stored in contents.groups {
            stored.definition.log_warnings(&groups.settings.defaults);
            groups.insert(stored, groups.started);
        }
        Ok(Arc::new(groups))
    }

    /// Returns the current wall-clock time.
    pub fn now(&self) -> Timestamp {
        (self.clock)()
    }

    pub(crate) fn get(&self, name: &str) -> Option<Shared> {
        self.groups.read().get(name).cloned()
    }

    /// Returns all groups, sorted by name.
    pub fn all(&self) -> Vec<Shared> {
        self.groups.read().values().cloned().collect()
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.groups.read().keys().cloned().collect()
    }

    /// Returns the errors of all files that could not be read.
    pub fn damaged_files(&self) -> Vec<String> {
        let mut errors: Vec<_> = self.damaged.lock().values().cloned().collect();
        errors.extend(self.groups_file_error.lock().clone());
        errors
    }

    /// Returns whether the latest write to the state directory failed.
    pub fn is_unwritable(&self) -> bool {
        self.unwritable.load(Relaxed)
    }

    /// Reads and validates the groups file, with blocking I/O. Returns no groups if no file is configured.
    pub(crate) fn read_groups_file(&self) -> Result<Vec<Definition>, Error> {
        let Some(path) = &self.settings.groups_file else { return Ok(Vec::new()) };

        let read = || {
            let definitions = definition::parse_file(&store::read(path)?, &self.settings.defaults)?;
            for definition in &definitions {
                let same_cloud = definitions.iter().filter(|other| other.cloud() == definition.cloud());
                let names: Vec<_> = same_cloud.map(|other| other.name.clone()).collect();
                self.check(definition, &names).map_err(|error| format!("group {:?}: {error}", definition.name))?;
            }
            Ok(definitions)
        };

        let result = read().map_err(|error: String| format!("{}: {error}", path.display()));
        *self.groups_file_error.lock() = result.as_ref().err().cloned();
        result.map_err(Error::Invalid)
    }

    /// Notes that a sidecar has reported for a group that does not exist. If the group is created later, it waits for
    /// its sidecars before it launches machines.
    pub(crate) fn note_unknown_group(&self, name: &str) {
        let mut unknown = self.unknown_groups.lock();
        if unknown.len() < MAX_GROUPS && unknown.insert(name.to_owned()) {
            tracing::warn!(group = name, "a sidecar reports for a group that does not exist");
        }
    }

    /// Records the time of a sidecar message that could not be attributed to a machine. Returns whether the caller
    /// should log a warning, which is at most once per `WARNING_INTERVAL`.
    pub(crate) fn note_unattributed_message(&self) -> bool {
        let mut times = self.unattributed.lock();
        let now = self.now();

        let warned = times.map(|(_, at)| at).filter(|at| now.duration_since(*at).unsigned_abs() < WARNING_INTERVAL);
        *times = Some((now, warned.unwrap_or(now)));
        warned.is_none()
    }

    pub(super) fn unattributed_message(&self) -> Option<Timestamp> {
        self.unattributed.lock().map(|(at, _)| at)
    }

    /// Creates a group. See [`StoredGroup::new`] for `keep_existing`.
    pub(crate) async fn create(self: &Arc<Self>, definition: Definition, keep_existing: bool) -> Result<(), Error> {
        let permit = self.lock().await;
        let name = definition.name.clone();

        if let Some(error) = self.damaged.lock().get(&store::file_name(&name)) {
            return Err(Error::Conflict(format!("the group's state file is damaged: {error}")));
        }
        if self.get(&name).is_some() {
            return Err(Error::Conflict("the group already exists".to_owned()));
        }
        if self.groups.read().len() >= MAX_GROUPS {
            return Err(Error::Conflict(format!("at most {MAX_GROUPS} groups are supported")));
        }
        self.check(&definition, &self.names_in(definition.cloud())).map_err(Error::Invalid)?;

        let stored = StoredGroup::new(definition, keep_existing);
        self.write(permit, move |groups| {
            groups.store.save(&stored)?;

            let mut unknown = groups.unknown_groups.lock();
            let has_sidecars = unknown.len() >= MAX_GROUPS || unknown.remove(&name);
            groups.insert(stored, if has_sidecars { groups.now() } else { groups.started });
            groups.plan_soon(&name);
            Ok(())
        })
        .await
    }

    /// Changes a group by calling `change`, with the group locked.
    ///
    /// `change` receives a copy of the stored state and the group in memory. If it modifies the copy, the copy is
    /// written to disk and then replaces the stored state. If `change` or the write fails, the stored state is
    /// unchanged.
    pub(crate) async fn update<T, E: From<Error>>(
        self: &Arc<Self>,
        name: &str,
        change: impl FnOnce(&mut StoredGroup, &mut Group) -> Result<T, E>,
    ) -> Result<T, E> {
        let permit = self.lock().await;
        let shared = self.get(name).ok_or(Error::NotFound)?;

        let (value, stored, previous, is_changed) = {
            let mut group = shared.lock();
            let mut stored = group.stored.clone();
            let value = change(&mut stored, &mut group)?;

            // After a failed write, save even an unchanged group, because only a successful write shows that the disk
            // works again.
            let is_changed = stored != group.stored;
            if !is_changed && !self.is_unwritable() {
                return Ok(value);
            }

            let previous = &group.stored.definition;
            let previous = (stored.definition != *previous).then(|| previous.clone());
            (value, stored, previous, is_changed)
        };

        if !is_changed {
            let _ = self.write(permit, move |groups| groups.store.save(&stored)).await;
            return Ok(value);
        }

        let mut moved = false;
        if let Some(previous) = previous {
            let definition = &stored.definition;
            // Ask the provider to check the definition only if a field that it uses has changed. The other settings
            // must stay editable, even if the provider's configuration no longer suits the group.
            let placement = |one: &Definition| (one.cloud().to_owned(), target(one, &self.settings.defaults));
            if placement(definition) != placement(&previous) {
                self.check(definition, &self.names_in(definition.cloud())).map_err(Error::Invalid)?;
            }

            moved = self.location(definition) != self.location(&previous);
            if moved && stored.state.size() > 0 {
                let why = "cloud, region and compartmentId cannot change while the group has machines";
                return Err(Error::Conflict(why.to_owned()).into());
            }
        }

        self.write(permit, move |groups| {
            groups.store.save(&stored)?;

            let name = stored.definition.name.clone();
            let mut group = shared.lock();
            group.stored = stored;
            if moved {
                group.observed.discard_lists();
            }
            groups.plan_soon(&name);
            Ok(())
        })
        .await?;
        Ok(value)
    }

    /// Deletes a group that has no machines.
    pub(crate) async fn remove(self: &Arc<Self>, name: &str) -> Result<(), Error> {
        let permit = self.lock().await;
        {
            let shared = self.get(name).ok_or(Error::NotFound)?;
            let group = shared.lock();
            if group.stored.state.size() > 0 {
                return Err(Error::Conflict("the group has machines".to_owned()));
            }
        }

        let name = name.to_owned();
        self.write(permit, move |groups| {
            groups.store.remove(&name)?;
            groups.groups.write().remove(&name);
            Ok(())
        })
        .await
    }

    /// Requests that a group be planned without waiting for the next interval.
    pub(crate) fn plan_soon(&self, name: &str) {
        self.due.lock().insert(name.to_owned());
        self.wakeup.notify_one();
    }

    pub(super) fn take_due(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.due.lock())
    }

    /// Returns the part of the cloud that contains a group's machines, or `None` if its provider is not enabled.
    pub(super) fn location(&self, definition: &Definition) -> Option<Location> {
        let cloud = self.clouds.get(definition.cloud()).ok()?;
        let scope = cloud.scope(&target(definition, &self.settings.defaults));
        Some(Location { cloud: definition.cloud().to_owned(), scope })
    }

    pub(super) fn mark_damaged(&self, file: &str, error: String) {
        self.damaged.lock().insert(file.to_owned(), error);
    }

    /// Acquires the lock that serialises all changes to the groups and the state directory.
    pub(super) async fn lock(&self) -> OwnedMutexGuard<()> {
        self.writing.clone().lock_owned().await
    }

    /// Runs a write on a blocking thread. It completes even if the caller is cancelled, so that the disk and the memory
    /// stay consistent.
    pub(super) async fn write(
        self: &Arc<Self>,
        permit: OwnedMutexGuard<()>,
        write: impl FnOnce(&Self) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<(), Error> {
        let groups = self.clone();
        let task = tokio::task::spawn_blocking(move || {
            let result = write(&groups);
            groups.unwritable.store(result.is_err(), Relaxed);
            drop((groups, permit));
            result
        });
        task.await.unwrap_or_else(|error| Err(StoreError::Task(error))).map_err(Error::Storage)
    }

    fn insert(&self, stored: StoredGroup, waiting_since: Timestamp) {
        let name = stored.definition.name.clone();
        let group = Group::new(stored, Observed::new(waiting_since, self.now()));
        self.groups.write().insert(name, Arc::new(Mutex::new(group)));
    }

    /// Returns the names of a provider's groups.
    pub(super) fn names_in(&self, cloud: &str) -> Vec<String> {
        let name = |shared: &Shared| {
            let definition = &shared.lock().stored.definition;
            (definition.cloud() == cloud).then(|| definition.name.clone())
        };
        self.all().iter().filter_map(name).collect()
    }

    fn check(&self, definition: &Definition, names: &[String]) -> Result<(), String> {
        self.clouds.get(definition.cloud())?.check(&target(definition, &self.settings.defaults), names)
    }
}
