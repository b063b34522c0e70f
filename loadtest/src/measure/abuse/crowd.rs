//! Checks that the budgets serve an honest crowd: a school whose pupils share one address and one link.

use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use serde::Serialize;
use testkit::netns;
use tokio::time::{sleep, timeout};

use super::{
    call::Call,
    site::{MEMORY_MIB, PARTICIPANT, Site},
};
use crate::{
    launch::{Network, Proxy},
    table::{Cell, Table},
};

pub(super) const DEFAULT_PARTICIPANTS: usize = 500;
/// The default number of participants arrives within a minute.
const ARRIVAL_INTERVAL: Duration = Duration::from_millis(120);
const CLASS_SIZE: u32 = 25;
/// Sizes and numbers of the page's files, which total 5 MB.
const PAGE: [(usize, usize); 4] = [(3_500_000, 1), (1_000_000, 1), (300_000, 1), (10_000, 20)];
/// Size of the link's queue, which delays packets by up to 200 ms.
const QUEUE_BYTES: usize = 2_500_000;
/// Time allowed for each participant. The link needs 0.4 s for a page.
const TIMEOUT_PER_PARTICIPANT: Duration = Duration::from_secs(2);
const PING_INTERVAL: Duration = Duration::from_secs(10);

/// The result for one proxy.
#[derive(Clone, Debug, Serialize)]
pub(super) struct CrowdTrial {
    participants: usize,
    is_haproxy: bool,
    /// Time until the last participant had joined or failed.
    seconds: f64,
    peak_mib: u64,
    /// Number of participants who could not join or were disconnected, by error.
    failures: BTreeMap<String, usize>,
}

impl CrowdTrial {
    pub(super) fn passed(&self) -> bool {
        self.is_haproxy || self.failures.is_empty() && self.peak_mib < MEMORY_MIB
    }
}

pub(super) fn table(trials: &[CrowdTrial]) -> Table {
    let mut table = Table::new(["honest participants", "proxy", "seconds", "peak MiB", "refused or closed"]);

    for trial in trials {
        let failures: Vec<_> = trial.failures.iter().map(|(error, count)| format!("{count} ({error})")).collect();
        table.rows.push(vec![
            Cell::number(trial.participants.to_string()),
            Cell::text(if trial.is_haproxy { "HAProxy" } else { "Roompin" }),
            Cell::number(format!("{:.0}", trial.seconds)),
            Cell::number(trial.peak_mib.to_string()),
            Cell::text(if failures.is_empty() { "none".into() } else { failures.join(", ") }),
        ]);
    }
    table
}

/// Runs the crowd against each proxy. `network` must have namespaces.
pub(super) async fn run(participants: usize, proxies: &[Proxy], network: &Network) -> anyhow::Result<Vec<CrowdTrial>> {
    let mut trials = Vec::new();

    for (number, proxy) in (240..).zip(proxies) {
        let host = network.host(&format!("proxy-{number}"), Ipv4Addr::new(198, 18, 1, number))?;
        host.enter(limit_link)??;
        let site = Site::start(proxy, host, &[]).await?;

        let (duration, failures) = attend(&site, u32::try_from(participants)?).await;
        let is_haproxy = matches!(proxy, Proxy::Haproxy(..));
        let (_, peak_mib) = site.stop().await;
        trials.push(CrowdTrial { participants, is_haproxy, seconds: duration.as_secs_f64(), peak_mib, failures });
    }
    Ok(trials)
}

/// Limits the traffic to the participants, but not that to the shards.
fn limit_link() -> std::io::Result<()> {
    let device = netns::DEVICE;
    [
        format!("qdisc add dev {device} root handle 1: htb"),
        format!("class add dev {device} parent 1: classid 1:1 htb rate 100mbit quantum 60000"),
        format!("qdisc add dev {device} parent 1:1 bfifo limit {QUEUE_BYTES}"),
        format!("filter add dev {device} parent 1: protocol ip u32 match ip dst {PARTICIPANT} flowid 1:1"),
    ]
    .iter()
    .try_for_each(|command| netns::run("tc", &command.split(' ').collect::<Vec<_>>()))
}

/// Lets each participant join, and stay in the call until all have joined.
async fn attend(site: &Site, participants: u32) -> (Duration, BTreeMap<String, usize>) {
    let started = Instant::now();
    let (all_joined, joining) = tokio::sync::watch::channel(());

    let attendees = (0..participants).map(|number| {
        let joining = joining.clone();
        let all_joined = &all_joined;

        timeout(PING_INTERVAL + TIMEOUT_PER_PARTICIPANT * participants, async move {
            sleep(ARRIVAL_INTERVAL * number).await;
            let mut call =
                Call::join(&site.target, PARTICIPANT, &format!("class-{}", number / CLASS_SIZE), &PAGE).await?;
            drop(joining);

            while timeout(PING_INTERVAL, all_joined.closed()).await.is_err() {
                call.exchange().await?;
            }
            call.exchange().await
        })
    });
    let attendees = join_all(attendees);
    drop(joining);

    let mut failures = BTreeMap::new();
    for result in attendees.await {
        if let Err(error) = result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            *failures.entry(error.to_string()).or_default() += 1;
        }
    }
    (started.elapsed(), failures)
}
