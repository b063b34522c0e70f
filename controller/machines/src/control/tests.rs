//! Tests of the control loop with a real state directory, a cloud in memory and a paused clock.

use std::{collections::BTreeMap, fs};

use controller_plan::machines::Power;
use jiff::Timestamp;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{sync::oneshot, task::JoinHandle};

use super::*;
use crate::{
    cloud::{Capabilities, Cloud, Clouds, Launch, Scope, Target},
    groups::Settings,
    metrics::MachineMetrics,
    testing::{definition, group, settings},
};

const MINUTE: Duration = Duration::from_secs(60);

/// A cloud whose lists have one scope per region. Launches for the group `slow` take an hour.
#[derive(Default)]
struct MemoryCloud {
    /// The machines with their regions.
    machines: Mutex<Vec<(String, Machine)>>,
    /// Time of each request. A list needs one request for every 200 machines.
    requests: Mutex<Vec<Instant>>,
    list_error: Mutex<Option<cloud::Error>>,
    has_no_list: bool,
}

#[async_trait::async_trait]
impl Cloud for MemoryCloud {
    fn capabilities(&self) -> Capabilities {
        Capabilities { list: !self.has_no_list, delete: true, repeat_launch: false }
    }

    fn scope(&self, target: &Target) -> Scope {
        Scope { region: target.region.clone(), ..Scope::default() }
    }

    async fn launch(&self, Launch { target, name, .. }: &Launch) -> Result<String, cloud::Error> {
        self.requests.lock().push(Instant::now());
        if target.group == "slow" {
            sleep(60 * MINUTE).await;
        }
        Ok(self.add(&target.region, &target.group, name))
    }

    async fn list(&self, scope: &Scope, _: &[String], _regions: &[String]) -> Result<Vec<Machine>, cloud::Error> {
        let machines = self.machines.lock();
        self.requests.lock().extend(vec![Instant::now(); machines.len() / 200 + 1]);
        let inside = machines.iter().filter(|(region, _)| *region == scope.region);
        self.list_error.lock().clone().map_or_else(|| Ok(inside.map(|(_, machine)| machine.clone()).collect()), Err)
    }

    async fn delete(&self, _: &Target, id: &str) -> Result<(), cloud::Error> {
        self.requests.lock().push(Instant::now());
        self.machines.lock().retain(|(_, machine)| machine.id != id);
        Ok(())
    }
}

impl MemoryCloud {
    fn add(&self, region: &str, group: &str, name: &str) -> String {
        let (id, name, group) = (format!("id-{name}"), name.to_owned(), Some(group.to_owned()));
        let machine = Machine { id: id.clone(), name, group, ours: true, power: Power::Running };
        self.machines.lock().push((region.to_owned(), machine));
        id
    }

    /// Returns the number of machines in each group that has any.
    fn sizes(&self) -> Value {
        let mut sizes = BTreeMap::<_, usize>::new();
        for (_, machine) in self.machines.lock().iter() {
            *sizes.entry(machine.group.clone().unwrap()).or_default() += 1;
        }
        json!(sizes)
    }
}

struct Installation {
    directory: TempDir,
    settings: Settings,
    cloud: Arc<MemoryCloud>,
    epoch: Instant,
}

struct Process {
    groups: Arc<Groups>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Installation {
    fn new(groups: &[Value]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let new =
            Self { settings: settings(directory.path()), directory, cloud: Arc::default(), epoch: Instant::now() };
        new.write_groups_file(groups);
        new
    }

    fn write_groups_file(&self, groups: &[Value]) {
        fs::write(self.directory.path().join("groups.json"), json!({"groupEntries": groups}).to_string()).unwrap();
    }

    fn start(&self) -> Process {
        let mut clouds = Clouds::default();
        for name in ["custom", "digitalocean"] {
            clouds.insert(name, self.cloud.clone());
        }
        let epoch = self.epoch;
        let clock = Box::new(move || Timestamp::from_second(1_800_000_000).unwrap() + epoch.elapsed());
        let groups = Groups::open(self.settings.clone(), clouds, MachineMetrics::new(false, &[]), clock).unwrap();
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(run(groups.clone(), async { stopped.await.unwrap_or_default() }));
        Process { groups, stop, task }
    }
}

impl Process {
    async fn stop(self) {
        drop(self.stop);
        self.task.await.unwrap();
    }

    #[track_caller]
    fn assert_metric(&self, line: &str) {
        let text = self.groups.metrics_text();
        assert!(text.contains(&format!("\nroompin_machines_{line}\n")), "{line} is not in\n{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn groups_and_orphans_together_stay_within_the_limit() {
    let mut installation = Installation::new(&[group("a", "custom", 3), group("b", "custom", 3)]);
    installation.settings.max_machines = 5;
    installation.cloud.add("fra1", "removed", "orphan");
    let process = installation.start();
    sleep(5 * MINUTE).await;
    assert_eq!(installation.cloud.sizes(), json!({"a": 3, "b": 1, "removed": 1}));
    for line in ["existing 5", "limit 5", r#"orphans{cloud="custom"} 1"#] {
        process.assert_metric(line);
    }
}

#[tokio::test(start_paused = true)]
async fn orphan_in_the_region_of_a_deleted_group_is_found_after_a_restart() {
    let installation = Installation::new(&[]);
    let process = installation.start();
    process.groups.create(definition("a", "custom", 0), false).await.unwrap();
    sleep(MINUTE).await;
    process.groups.remove("a").await.unwrap();
    process.stop().await;
    installation.cloud.add("fra1", "a", "late");
    let process = installation.start();
    sleep(MINUTE).await;
    process.assert_metric(r#"orphans{cloud="custom"} 1"#);
}

#[tokio::test(start_paused = true)]
async fn slow_launch_does_not_delay_other_groups() {
    let installation = Installation::new(&[group("slow", "custom", 15), group("swift", "custom", 2)]);
    let process = installation.start();
    sleep(3 * MINUTE).await;
    process.groups.create(definition("later", "custom", 1), false).await.unwrap();
    sleep(MINUTE).await;
    assert_eq!(installation.cloud.sizes(), json!({"later": 1, "swift": 2}));
}

#[tokio::test(start_paused = true)]
async fn failing_list_launches_nothing_and_retry_after_is_obeyed() {
    let installation = Installation::new(&[group("a", "custom", 0)]);
    let process = installation.start();
    sleep(3 * MINUTE).await;
    *installation.cloud.list_error.lock() = Some(cloud::Error::RateLimited { retry_after: 10 * MINUTE });
    sleep(2 * MINUTE).await;
    process.assert_metric(r#"list_failing{cloud="custom"} 1"#);
    *installation.cloud.list_error.lock() = None;
    let raise = process.groups.update("a", |stored, _| Ok::<_, Error>(stored.state.scaling.desired.replace(1)));
    raise.await.unwrap();
    sleep(8 * MINUTE).await;
    assert_eq!(installation.cloud.requests.lock().len(), 2);
    sleep(2 * MINUTE).await;
    assert_eq!(installation.cloud.sizes(), json!({"a": 1}));
    process.assert_metric(r#"list_failing{cloud="custom"} 0"#);
}

#[tokio::test(start_paused = true)]
async fn unwritable_directory_launches_nothing() {
    let installation = Installation::new(&[group("a", "custom", 2)]);
    let process = installation.start();
    sleep(MINUTE).await;
    let temporary = installation.settings.state_directory.join("tmp/file");
    fs::create_dir(&temporary).unwrap();
    sleep(5 * MINUTE).await;
    assert_eq!(installation.cloud.sizes(), json!({}));
    process.assert_metric("state_unwritable 1");
    fs::remove_dir(temporary).unwrap();
    sleep(MINUTE).await;
    assert_eq!(installation.cloud.sizes(), json!({"a": 2}));
    process.assert_metric("state_unwritable 0");
}

#[tokio::test(start_paused = true)]
async fn damaged_file_is_kept_with_its_machines_while_other_groups_work() {
    let installation = Installation::new(&[group("a", "custom", 2), group("b", "custom", 1)]);
    let process = installation.start();
    sleep(3 * MINUTE).await;
    process.stop().await;
    let path = installation.settings.state_directory.join("groups/a.json");
    fs::write(&path, "{").unwrap();
    installation.write_groups_file(&[group("a", "custom", 0), group("c", "custom", 1)]);
    let process = installation.start();
    assert_eq!(process.groups.names(), ["b"], "the groups file is loaded only into an empty directory");
    assert!(matches!(process.groups.create(definition("a", "custom", 0), true).await, Err(Error::Conflict(_))));
    sleep(20 * MINUTE).await;
    assert_eq!(
        (installation.cloud.sizes()["a"].clone(), fs::read_to_string(path).unwrap()),
        (json!(2), "{".to_owned())
    );
    process.assert_metric("damaged_files 1");
    // The machine of the other group never reported, and was replaced.
    process.assert_metric(r#"calls_total{call="delete",cloud="custom",result="ok"} 1"#);
}

#[tokio::test(start_paused = true)]
async fn group_that_is_created_late_waits_for_its_known_sidecars() {
    let mut installation = Installation::new(&[]);
    installation.cloud = Arc::new(MemoryCloud { has_no_list: true, ..MemoryCloud::default() });
    let process = installation.start();
    sleep(10 * MINUTE).await;
    process.groups.note_unknown_group("old");
    for name in ["old", "new"] {
        process.groups.create(definition(name, "custom", 1), false).await.unwrap();
    }
    sleep(MINUTE).await;
    process.groups.get("old").unwrap().lock().observed.record_poll(
        "inherited",
        &Default::default(),
        &Default::default(),
        process.groups.now(),
    );
    sleep(2 * MINUTE).await;
    assert_eq!(installation.cloud.sizes(), json!({"new": 1}));
}

#[tokio::test(start_paused = true)]
async fn many_groups_stay_within_the_rate_limits_of_digitalocean() {
    let groups: Vec<_> = (0..200).map(|number| group(&format!("g{number}"), "digitalocean", 10)).collect();
    let mut installation = Installation::new(&groups);
    (installation.settings.max_machines, installation.settings.interval) = (5000, MINUTE / 2);
    installation.settings.timeouts.initial_wait = Duration::ZERO;
    // These machines make a list as long as that of the complete installation.
    for number in 0..1800 {
        installation.cloud.add("elsewhere", "other", &number.to_string());
    }
    let _process = installation.start();
    sleep(4 * MINUTE).await;
    let requests = installation.cloud.requests.lock();
    let in_minute = |start: Instant| requests.iter().filter(|at| (start..start + MINUTE).contains(*at)).count();
    assert!(requests.iter().all(|start| in_minute(*start) <= 250));
    // After the initial burst, the requests of an hour must fit the hourly limit.
    let steady = in_minute(installation.epoch + 2 * MINUTE);
    assert!((40..=(5000 - 250) / 60).contains(&steady), "{steady} requests per minute");
}
