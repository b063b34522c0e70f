//! The tasks that follow the shards' feeds.

use std::{collections::HashSet, future::pending, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use proxy_base::liveness::TASKS;
use proxy_config::ShardModule;
use proxy_routing::shards::connect::Connector;
use router_core::{shard::ShardName, shard_set::ShardSet};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep, timeout},
};

use super::{
    Modules,
    connection::{Connection, FeedFailure, Status},
    protocol::{Page, Poll},
};

/// Interval at which the key file is read, and the records are checked against the pins.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Delay before reconnecting to an unreachable shard. It must be less than one second: once the first replica has
/// answered a lookup, a module that has just restarted waits only that long for the other replicas.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);
/// Delay before another attempt, if the shard responds but its module is unusable.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Time for which an exiting process waits for the shards to confirm its last poll.
const SIGN_OFF_TIMEOUT: Duration = Duration::from_secs(1);

type Keys = Arc<ArcSwap<Vec<Vec<u8>>>>;

/// Follows the feeds of all shards, for the lifetime of the process.
pub async fn follow_shards(modules: Arc<Modules>, connector: Connector, mut shards: watch::Receiver<Arc<ShardSet>>) {
    let keys = Keys::default();
    let mut key_problem = None;
    let mut followed = HashSet::new();
    let mut tasks = JoinSet::new();

    let mut ticks = interval(SWEEP_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        tokio::select! {
            _ = ticks.tick() => {
                reload_keys(&modules, &keys, &mut key_problem).await;
                modules.sweep();
            }
            Some(Ok(shard)) = tasks.join_next() => {
                modules.forget(&shard);
                followed.remove(&shard);
            }
            Ok(()) = shards.changed() => {}
        }
        if !modules.is_enabled() || keys.load().is_empty() {
            continue;
        }

        for shard in modules.routing.router.shards().iter().filter(|shard| followed.insert(shard.name.clone())) {
            let feed = Feed {
                modules: Arc::clone(&modules),
                connector: connector.clone(),
                keys: Arc::clone(&keys),
                shard: shard.name.clone(),
            };
            tasks.spawn(async move {
                let shard = feed.shard.clone();
                TASKS.restarting(&format!("module feed {shard}"), move || feed.clone().follow()).await;
                shard
            });
        }
    }
}

impl Modules {
    /// Notifies the modules that this process exits without interrupting a client. They would otherwise take its
    /// silence for a failure, and keep rooms locked for whoever is offline at that moment.
    pub async fn sign_off(&self) {
        self.is_exiting.send_replace(true);
        let _ = timeout(SIGN_OFF_TIMEOUT, self.is_exiting.closed()).await;
    }
}

/// Reads the key file. If it has become invalid, the previous keys stay in use.
async fn reload_keys(modules: &Modules, keys: &Keys, last_problem: &mut Option<String>) {
    let Some(settings) = modules.settings.load_full() else { return };
    let read = move || ShardModule::read_keys(&settings.key_file).map_err(|error| error.to_string());
    let result = TASKS.file_io("shard module keys", read).await.unwrap_or_else(|error| Err(error.to_string()));

    let problem = result.map(|new| keys.store(Arc::new(new))).err();
    if let Some(text) = &problem
        && problem != *last_problem
    {
        tracing::error!("shard_module.key_file {text}; the previous keys stay in use");
    }
    *last_problem = problem;
}

/// The feed of one shard.
#[derive(Clone)]
struct Feed {
    modules: Arc<Modules>,
    connector: Connector,
    keys: Keys,
    shard: ShardName,
}

/// The state that lasts from one poll to the next.
#[derive(Default)]
struct Session {
    connection: Option<Connection>,
    /// Index of the key that the module has accepted last.
    key: usize,
    /// The module's count of refused telephone calls.
    refused_calls: u32,
}

impl Feed {
    /// Runs until the shard or the `shard_module` section is removed.
    async fn follow(self) {
        let follower = format!("{:016x}", rand::random::<u64>());
        let mut is_exiting = self.modules.is_exiting.subscribe();

        tokio::select! {
            () = self.read_with_retries(&follower) => return,
            _ = is_exiting.wait_for(|is_exiting| *is_exiting) => {}
        }

        if self.modules.status(&self.shard) == Some(Status::Connected) {
            let _ = self.poll(&mut Session::default(), &Poll { follower, exits: true, ..Poll::default() }).await;
        }
        drop(is_exiting);
        pending::<()>().await;
    }

    async fn read_with_retries(&self, follower: &str) {
        while self.modules.is_enabled() && self.modules.routing.router.shards().by_name(self.shard.as_str()).is_some() {
            let poll = Poll { follower: follower.into(), ..Poll::default() };
            let Err(FeedFailure(status, detail)) = self.read(poll).await;

            self.modules.set_status(&self.shard, status, &detail);
            sleep(if status == Status::Unreachable { RECONNECT_DELAY } else { RETRY_DELAY }).await;
        }
    }

    /// Reads the feed from its start.
    async fn read(&self, mut poll: Poll) -> Result<std::convert::Infallible, FeedFailure> {
        let mut session = Session::default();
        self.connect(&mut session).await?.detect_module().await?;

        loop {
            let routing = &self.modules.routing;
            let is_rejected = routing.cluster.as_ref().is_some_and(|cluster| cluster.view().is_rejected());
            poll.active = routing.decider.is_local() && !is_rejected;
            poll.health = self.modules.settings.load().as_ref().is_some_and(|settings| settings.wants_health);

            let page = match self.poll(&mut session, &poll).await {
                // Retry once on a new connection, because a web server closes its connections when it reloads.
                Err(FeedFailure(Status::Unreachable, _)) => {
                    session.connection = None;
                    self.poll(&mut session, &poll).await?
                }
                result => result?,
            };

            if page.boot == poll.boot {
                self.modules.count_refused_calls(page.refused_calls.saturating_sub(session.refused_calls).into());
            } else {
                self.modules.store.lock().disconnect(&self.shard);
            }
            session.refused_calls = page.refused_calls;
            poll.boot.clone_from(&page.boot);
            poll.cursor = page.cursor;

            poll.set_answers(self.modules.exchange(&self.shard, page));
            self.modules.set_status(&self.shard, Status::Connected, "");
        }
    }

    /// Sends a poll with each key in turn, until the module accepts one.
    async fn poll(&self, session: &mut Session, poll: &Poll) -> Result<Page, FeedFailure> {
        let keys = self.keys.load_full();

        for (index, key) in keys.iter().enumerate().cycle().skip(session.key).take(keys.len()) {
            session.key = index;
            match self.connect(session).await?.poll(poll, key).await {
                Err(FeedFailure(Status::WrongKey, _)) => {}
                result => return result,
            }
        }
        Err(FeedFailure(Status::WrongKey, "compare shard_module.key_file with the shard's key file".into()))
    }

    /// Returns the session's connection, or a new one if it is closed or the settings have changed.
    async fn connect<'a>(&self, session: &'a mut Session) -> Result<&'a mut Connection, FeedFailure> {
        let settings = self.modules.settings.load_full().ok_or("shard_module was removed")?;
        let shards = self.modules.routing.router.shards();
        let shard = shards.by_name(self.shard.as_str()).ok_or("the shard was removed")?;

        if let Some(mut connection) = session.connection.take()
            && connection.is_reusable(shard, &settings)
        {
            return Ok(session.connection.insert(connection));
        }
        Ok(session.connection.insert(Connection::open(&self.connector, shard, settings).await?))
    }
}
