//! The life cycle of one participant: joining, polling, and reconnecting after a disconnect.

use std::{sync::Arc, time::Duration};

use testkit::participant::{Session, SessionError, Transport};
use tokio::time::{Instant, sleep_until};

use super::{Room, Socket};

/// Range of the random delay before a participant retries after a failure.
const RETRY_DELAY: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(1));

pub(super) struct Participant<'r> {
    pub(super) room: &'r Room<'r>,
    pub(super) index: usize,
    /// Index of the replica that the participant connects to.
    pub(super) target: usize,
    /// End time of the conference.
    pub(super) ends: Instant,
}

impl Participant<'_> {
    /// Joins, stays and rejoins until the conference ends. Without `--stay`, returns the open session, so that the
    /// caller can keep it until all participants have joined.
    pub(super) async fn attend(
        mut self,
        mut socket: Option<Socket>,
        arrival: Instant,
    ) -> Option<(usize, Session, Arc<()>)> {
        let (room, runner, plan) = (self.room, self.room.runner, self.room.runner.plan);
        let mut leave_times: Vec<_> =
            (0..plan.rejoins).map(|_| arrival + room.between(Duration::ZERO, self.ends - arrival)).collect();
        leave_times.sort_by(|a, b| b.cmp(a));
        let (mut scheduled, mut joined) = (arrival, false);
        if arrival > Instant::now() {
            sleep_until(arrival).await;
        }
        loop {
            let stayed = async {
                let (connection, open) = match socket.take() {
                    Some(socket) => socket,
                    None => runner.take(self.target).await?,
                };
                let sent_at = Instant::now();
                let mut session = Session::join(connection, plan.by, &room.name).await?;
                room.record(self.index, &session.shard, sent_at);
                runner.totals.borrow_mut().joined += 1;
                runner.joins.borrow_mut().record(scheduled.elapsed());
                joined = true;
                if plan.stay.is_none() {
                    return Ok(Some((self.target, session, open)));
                }
                self.stay(&mut session, leave_times.pop().unwrap_or(self.ends)).await?;
                runner.release(self.target, session.leave().await, open);
                Ok::<_, SessionError>(None)
            };
            let stayed = stayed.await;
            let now = Instant::now();
            let next = match stayed {
                Ok(None) => now,
                Ok(waiting) => return waiting,
                Err(error) => {
                    let disconnected =
                        joined && error.status.is_none() && matches!(plan.by, Transport::Websocket | Transport::Bosh);
                    if disconnected {
                        runner.totals.borrow_mut().disconnects += 1;
                    } else {
                        runner.totals.borrow_mut().failed(&error);
                    }
                    now + room.between(RETRY_DELAY.0, RETRY_DELAY.1)
                }
            };
            if plan.stay.is_none() || next >= self.ends {
                return None;
            }
            room.splits.borrow_mut().left(self.index);
            // After a failed join, latency is still measured from the originally scheduled time.
            scheduled = if std::mem::take(&mut joined) { now } else { scheduled };
            let replicas = plan.target.len();
            self.target = if plan.random { room.draw(replicas) } else { (self.target + 1) % replicas };
            sleep_until(next).await;
        }
    }

    /// Polls the shard at random intervals until `until`.
    async fn stay(&self, session: &mut Session, until: Instant) -> Result<(), SessionError> {
        let (by, poll) = (self.room.runner.plan.by, self.room.runner.plan.poll);
        loop {
            let next = Instant::now() + self.room.between(poll / 2, poll * 3 / 2);
            session.idle_until(next.min(until)).await?;
            if next >= until {
                return Ok(());
            }
            let sent_at = Instant::now();
            let shard = session.confirm().await?;
            if by != Transport::Websocket {
                self.room.record(self.index, &shard, sent_at);
            }
        }
    }
}
