//! Simulated bridges and Jigasi instances: state machines on the test's clock, modelled on each component's source
//! code.
//!
//! - JVB: running → graceful shutdown (irreversible) → shutting down for one minute once it has no local participants →
//!   exit with code 0. `drain` is a reversible flag that rejects nothing. If the process dies, its participants are
//!   disconnected.
//! - Jigasi: running → graceful shutdown (irreversible) → exit when its last call ends.
//! - Jicofo's move request: all participants move to another bridge that is not draining, if there is one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use controller_kubernetes::clients::{BridgeClient, JicofoClient, JigasiClient};
use controller_plan::report::Report;
use futures_util::future::BoxFuture;
use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, runtime::reflector::Store};
use testkit::Nodes;
use tokio::time::Instant;

use super::FakePodClient;

/// Time from the end of a bridge's last conference until its process exits.
const SHUTDOWN_DELAY: Duration = Duration::from_secs(60);
/// Interval at which the state machines advance.
const TICK_INTERVAL: Duration = Duration::from_millis(500);

/// Lifecycle state of a simulated process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum State {
    #[default]
    Running,
    Graceful,
    ShuttingDown(Instant),
    Ended,
}

/// One simulated bridge or Jigasi process.
#[derive(Clone, Debug, Default)]
pub(crate) struct Instance {
    pub(crate) name: String,
    pub(crate) state: State,
    pub(crate) drain: bool,
    /// Number of participants on a bridge, or of calls on a Jigasi.
    pub(crate) participants: u64,
    pub(crate) stress: f64,
    /// Whether requests to the process time out.
    pub(crate) unresponsive: bool,
    ip: String,
    component: String,
}

/// A command that the controller sent for a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SentCommand {
    pub(crate) pod: String,
    pub(crate) command: &'static str,
}

#[derive(Default)]
struct World {
    /// Keyed by pod UID.
    instances: BTreeMap<String, Instance>,
    commands: Vec<SentCommand>,
    move_requests: BTreeSet<String>,
    /// Pods that terminated while they had participants.
    interrupted: Vec<String>,
}

/// All instances of a namespace.
#[derive(Clone, Default)]
pub(crate) struct Instances(Arc<Mutex<World>>);

impl Instances {
    fn world(&self) -> MutexGuard<'_, World> {
        self.0.lock().unwrap()
    }

    /// Tracks the pods of a namespace and advances their state machines.
    pub(super) async fn run(self, pods: Store<Pod>, nodes: Nodes) {
        loop {
            tokio::time::sleep(TICK_INTERVAL).await;
            for name in self.step(&pods.state()) {
                nodes.exit(&name, 0);
            }
        }
    }

    /// Advances all state machines by one step, and returns the pods whose process exits.
    fn step(&self, pods: &[Arc<Pod>]) -> Vec<String> {
        let mut world = self.world();
        let now = Instant::now();
        let mut running_by_uid = BTreeMap::new();
        for pod in pods {
            let status = pod.status.clone().unwrap_or_default();
            let component = pod.labels().get("app.kubernetes.io/component").cloned().unwrap_or_default();
            let (Some(uid), Some(ip)) = (pod.uid(), status.pod_ip) else { continue };
            if !matches!(component.as_str(), "jvb" | "jigasi") {
                continue;
            }
            let running = status.phase.as_deref() == Some("Running");
            running_by_uid.insert(uid.clone(), running);
            if running && !world.instances.contains_key(&uid) {
                let new = Instance { name: pod.name_any(), ip, component, ..Instance::default() };
                world.instances.insert(uid, new);
            }
        }
        let mut ended = Vec::new();
        let mut interrupted = Vec::new();
        world.instances.retain(|uid, instance| {
            match instance.state {
                State::Graceful if instance.participants == 0 && instance.component == "jigasi" => {
                    instance.state = State::ShuttingDown(now - SHUTDOWN_DELAY);
                }
                State::Graceful if instance.participants == 0 => instance.state = State::ShuttingDown(now),
                _ => {}
            }
            if let State::ShuttingDown(since) = instance.state
                && now - since >= SHUTDOWN_DELAY
            {
                instance.state = State::Ended;
                ended.push(instance.name.clone());
            }
            let runs = running_by_uid.get(uid).copied().unwrap_or(false);
            if !runs && instance.participants > 0 {
                interrupted.push(instance.name.clone());
                instance.participants = 0;
            }
            running_by_uid.contains_key(uid)
        });
        world.interrupted.extend(interrupted);
        ended
    }

    /// Modifies the instance in the named pod.
    pub(crate) fn set(&self, pod: &str, change: impl FnOnce(&mut Instance)) {
        let mut world = self.world();
        let found = world.instances.values_mut().find(|instance| instance.name == pod);
        change(found.unwrap_or_else(|| panic!("no simulated instance in pod {pod}")));
    }

    pub(crate) fn get(&self, pod: &str) -> Option<Instance> {
        self.world().instances.values().find(|instance| instance.name == pod).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Instance> {
        self.world().instances.values().cloned().collect()
    }

    /// Returns the commands sent for this pod so far.
    pub(crate) fn commands(&self, pod: &str) -> Vec<&'static str> {
        self.world().commands.iter().filter(|sent| sent.pod == pod).map(|sent| sent.command).collect()
    }

    /// Returns the addresses of the Jicofos that received a request to move participants.
    pub(crate) fn move_requests(&self) -> BTreeSet<String> {
        self.world().move_requests.clone()
    }

    /// Returns the pods that terminated while they had participants.
    pub(crate) fn interrupted(&self) -> Vec<String> {
        self.world().interrupted.clone()
    }

    fn with<T>(
        &self,
        ip: &str,
        work: impl FnOnce(&mut Instance, &mut Vec<SentCommand>) -> Result<T, String>,
    ) -> BoxFuture<'static, Result<T, String>>
    where
        T: Send + 'static,
    {
        let mut world = self.world();
        let World { instances, commands, .. } = &mut *world;
        let found = instances.values_mut().find(|instance| instance.ip == ip && instance.state != State::Ended);
        let response = match found {
            Some(instance) if instance.unresponsive => Err("request timed out".to_owned()),
            Some(instance) => work(instance, commands),
            None => Err("no connection".to_owned()),
        };
        Box::pin(async move { response })
    }

    fn record_command(instance: &Instance, commands: &mut Vec<SentCommand>, command: &'static str) {
        commands.push(SentCommand { pod: instance.name.clone(), command });
    }
}

impl BridgeClient for FakePodClient {
    fn bridge<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<Report, String>> {
        self.instances.with(ip, |instance, _| {
            Ok(Report {
                stress: Some(instance.stress),
                endpoints: Some(instance.participants),
                conferences: Some(instance.participants.div_ceil(4)),
                drain: Some(instance.drain),
                graceful_shutdown: Some(instance.state != State::Running),
                shutting_down: Some(matches!(instance.state, State::ShuttingDown(_))),
                healthy: Some(true),
                version: Some("2.3".to_owned()),
                ..Report::default()
            })
        })
    }

    fn drain<'a>(&'a self, ip: &'a str, drain: bool) -> BoxFuture<'a, Result<(), String>> {
        self.instances.with(ip, |instance, commands| {
            Instances::record_command(instance, commands, if drain { "drain" } else { "undrain" });
            instance.drain = drain;
            Ok(())
        })
    }

    fn shutdown<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<(), String>> {
        self.instances.with(ip, |instance, commands| {
            Instances::record_command(instance, commands, "shutdown");
            if instance.state == State::Running {
                instance.state = State::Graceful;
            }
            Ok(())
        })
    }
}

impl JigasiClient for FakePodClient {
    fn gateway<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<Report, String>> {
        self.instances.with(ip, |instance, _| {
            Ok(Report {
                stress: Some(instance.stress),
                endpoints: Some(instance.participants),
                conferences: Some(instance.participants),
                graceful_shutdown: Some(instance.state != State::Running),
                ..Report::default()
            })
        })
    }

    fn stop_gateway<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<(), String>> {
        self.shutdown(ip)
    }
}

impl JicofoClient for FakePodClient {
    fn move_all<'a>(&'a self, jicofo: &'a str, bridge: &'a str) -> BoxFuture<'a, Result<u64, String>> {
        let mut world = self.instances.world();
        let name = bridge.rsplit('/').next().unwrap().to_owned();
        world.commands.push(SentCommand { pod: name.clone(), command: "move" });
        world.move_requests.insert(jicofo.to_owned());
        let target = world
            .instances
            .iter()
            .find(|(_, instance)| instance.name != name && !instance.drain && instance.state == State::Running);
        let target = target.map(|(uid, _)| uid.clone());
        let mut moved = 0;
        if let (Some(target), Some(from)) =
            (target, world.instances.values_mut().find(|instance| instance.name == name))
        {
            moved = std::mem::take(&mut from.participants);
            world.instances.get_mut(&target).unwrap().participants += moved;
        }
        Box::pin(async move { Ok(moved) })
    }
}
