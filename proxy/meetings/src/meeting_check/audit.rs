//! The checks of a shard that are only reported, and never affect routing. They run in the background, because they
//! contact servers that may not respond.

mod certificates;
mod one_prosody;
mod resumption;

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use proxy_base::clock::Clock;
use proxy_config::certificate::Validity;
use tokio::{sync::Semaphore, task::JoinSet};

use self::certificates::MAX_SERVERS;
pub use self::certificates::{TurnCheck, TurnResult};
pub(super) use self::{certificates::Verification, resumption::OpenLogin};
use super::client::Target;
use crate::shard_module::Health;

const INTERVAL: Duration = Duration::from_secs(300);
/// Interval while there is something to report.
const RETRY_INTERVAL: Duration = Duration::from_secs(20);

/// Limits the number of shards that are audited at the same time.
static AUDITS: Semaphore = Semaphore::const_new(16);

#[derive(Debug, Default)]
pub struct Audit {
    pub turn: Vec<TurnCheck>,
    /// The shard's certificate that expires first, if the proxy or browsers would then refuse it.
    pub certificate: Option<Validity>,
    /// Two of the shard's addresses that lead to different Prosodys.
    pub split: Option<[SocketAddr; 2]>,
    pub refuses_resumption: bool,
}

/// What an audit is about. Any change starts a new one.
#[derive(Clone, PartialEq)]
pub(super) struct Scope {
    pub(super) addresses: Arc<[SocketAddr]>,
    pub(super) xmpp_domain: String,
    pub(super) open_login: Option<OpenLogin>,
    pub(super) turn_servers: Vec<(String, u16)>,
    pub(super) verification: Option<Arc<Verification>>,
    /// The time at which an operator last requested new results.
    pub(super) requested: Option<Instant>,
}

pub(super) fn turn_servers(health: &Health) -> Vec<(String, u16)> {
    health.turn_servers().take(MAX_SERVERS).map(|(host, port)| (host.into(), port)).collect()
}

impl Audit {
    async fn run(target: Target<'_>, scope: &Scope) -> Self {
        let _permit = AUDITS.acquire().await;
        let target = Target { addresses: &target.addresses[..target.addresses.len().min(MAX_SERVERS)], ..target };

        let turn = join_all(scope.turn_servers.iter().map(|(host, port)| certificates::of_turn(target, host, *port)));
        let certificate = async { certificates::of_shard(target, scope.verification.as_ref()?).await };
        let resumes = async { resumption::test(target, scope.open_login.as_ref()?).await };
        let (turn, certificate, split, resumes) =
            tokio::join!(turn, certificate, one_prosody::check(target, &scope.xmpp_domain), resumes);

        let refuses_resumption = resumes == Some(false);
        Self { turn: turn.into_iter().flatten().collect(), certificate, split, refuses_resumption }
    }

    fn interval(&self) -> Duration {
        let is_far_from_expiry = |validity: Validity| Clock::unix_seconds() < validity.expiring_from();
        let is_turn_valid =
            self.turn.iter().all(|it| matches!(it.result, TurnResult::Valid(validity) if is_far_from_expiry(validity)));

        if is_turn_valid
            && self.certificate.is_none_or(is_far_from_expiry)
            && self.split.is_none()
            && !self.refuses_resumption
        {
            INTERVAL
        } else {
            RETRY_INTERVAL
        }
    }
}

/// Schedules the audits of one shard.
#[derive(Default)]
pub(super) struct Auditor {
    scope: Option<Scope>,
    due: Option<Instant>,
    /// Returns the time of the next audit.
    task: JoinSet<Instant>,
}

impl Auditor {
    /// Starts an audit if one is due. Its task calls `store`.
    pub(super) fn poll(&mut self, target: Target<'_>, scope: Scope, store: impl FnOnce(Audit) + Send + 'static) {
        if let Some(result) = self.task.try_join_next() {
            self.due = result.ok();
        }

        let is_due = self.scope.as_ref() != Some(&scope) || self.due.is_none_or(|due| Instant::now() >= due);
        if !is_due || !self.task.is_empty() {
            return;
        }

        self.scope = Some(scope.clone());
        let (connector, jitsi) = (target.connector.clone(), target.jitsi.clone());
        let Target { has_module, timeout, .. } = target;

        self.task.spawn(async move {
            let target =
                Target { connector: &connector, addresses: &scope.addresses, jitsi: &jitsi, has_module, timeout };
            let audit = Box::pin(Audit::run(target, &scope)).await;

            let due = Instant::now() + audit.interval();
            store(audit);
            due
        });
    }
}
