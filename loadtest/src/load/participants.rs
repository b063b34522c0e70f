//! Measures the memory for each participant of a running meeting.
//!
//! Participants join at a steady rate and stay. Like a browser, each keeps the HTTP/2 connection of its page until the
//! proxy closes it, and opens another for its next keep-alive request.

use std::{future::poll_fn, net::SocketAddr, sync::Arc, time::Duration};

use futures_util::{TryStreamExt, stream::FuturesUnordered};
use testkit::memory_kib;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_tungstenite::tungstenite::Message;

use super::{
    IdlePlan, RequestPlan, check_files, http2,
    join::{Browser, Participant, ROOM_SIZE, echo},
    on_thread,
    tasks::{IDLE_STEP_TIMEOUT, with_timeout},
};
use crate::{result::IdleRun, runtime::one_thread};

/// Time between two joins.
const JOIN_INTERVAL: Duration = Duration::from_millis(90);
/// The interval of lib-jitsi-meet's XMPP pings.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// lib-jitsi-meet sends a keep-alive request every 60 to 120 s.
const PINGS_PER_KEEP_ALIVE: u32 = 9;
/// Joins before the baseline, to exclude one-time allocations.
const WARM_JOINS: usize = 4;
const PING: &str = "<iq xmlns='jabber:client' type='get' id='ping'><ping xmlns='urn:xmpp:ping'/></iq>";

/// Measures the proxy's memory `idle.settle` after the last participant has joined.
pub(crate) async fn memory(plan: RequestPlan, idle: IdlePlan) -> anyhow::Result<IdleRun> {
    check_files(2 * idle.connections)?;
    on_thread("participants", &Arc::default(), move |_| one_thread()?.block_on(measure(&plan, idle))).await
}

async fn measure(plan: &RequestPlan, idle: IdlePlan) -> anyhow::Result<IdleRun> {
    let browser = Browser::new(plan)?;
    for _ in 0..WARM_JOINS {
        with_timeout(IDLE_STEP_TIMEOUT, browser.join(0)).await?;
    }
    let before = memory_kib(idle.pid, "VmRSS")?;

    let count = u32::try_from(idle.connections)?;
    let end = Instant::now() + JOIN_INTERVAL * count + idle.settle;
    let take_part = async |number: u32| {
        sleep(JOIN_INTERVAL * number).await;
        let join = browser.join(number as usize / ROOM_SIZE % plan.rooms);
        stay(with_timeout(IDLE_STEP_TIMEOUT, join).await?, plan.target, end).await
    };

    let participants: FuturesUnordered<_> = (0..count).map(take_part).collect();
    let _connected: Vec<_> = participants.try_collect().await?;
    let after = memory_kib(idle.pid, "VmRSS")?;

    Ok(idle.result(plan.target, [before, after], JOIN_INTERVAL * count))
}

/// Sends pings and keep-alive requests until `end`.
async fn stay(mut participant: Participant, target: SocketAddr, end: Instant) -> anyhow::Result<Participant> {
    let joined = Instant::now();
    let pings = (1..).map(|number| (number, joined + PING_INTERVAL * number));

    for (number, time) in pings.take_while(|(_, time)| *time < end) {
        sleep_until(time).await;
        with_timeout(IDLE_STEP_TIMEOUT, echo(&mut participant.socket, &Message::text(PING))).await?;

        if number % PINGS_PER_KEEP_ALIVE == 0 {
            with_timeout(IDLE_STEP_TIMEOUT, keep_alive(&mut participant, target)).await?;
        }
    }
    Ok(participant)
}

async fn keep_alive(participant: &mut Participant, target: SocketAddr) -> anyhow::Result<()> {
    let is_closed = poll_fn(|context| participant.http2.poll_ready(context)).await.is_err();
    if is_closed {
        participant.http2 = http2::connect(target, &participant.http2_tls).await?;
    }

    let url = format!("https://{target}/_unlock?room={}", participant.room);
    http2::get(&mut participant.http2, url, None).await.map(drop)
}
