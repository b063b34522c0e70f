//! Starts the process again if the machine's clock is set before it has joined the other replicas.
//!
//! The proxy's clock follows a step only gradually, and a replica with a wrong clock cannot join. One that has never been
//! ready has nothing to lose by a restart.

use std::{os::unix::process::CommandExt, time::Duration};

use proxy_base::{clock::Clock, readiness::Readiness};
use proxy_routing::replicas::reports::CLOCK_TOLERANCE;
use tokio::time::sleep;

use crate::upgrade::new_process::own_command;

/// Interval between checks. It also gives the log time to write its last line.
const INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the replica has joined.
pub(super) async fn restart_after_step(clock: Clock, readiness: Readiness) {
    while readiness.is_joining() && clock.offset() <= CLOCK_TOLERANCE {
        sleep(INTERVAL).await;
    }
    if !readiness.is_joining() {
        return;
    }

    tracing::warn!("the machine's clock was set while this replica was joining; starting again with the new time");
    sleep(INTERVAL).await;
    if readiness.is_joining() {
        let error = own_command().map_or_else(|error| error, |mut command| command.exec());
        tracing::error!(%error, "cannot start again; restart the proxy");
    }
}
