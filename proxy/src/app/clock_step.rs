//! Starts the process again if the machine's clock is set before it has joined the other replicas.
//!
//! The proxy's clock follows a step only gradually, and a replica with a wrong clock cannot join. One that has never been
//! ready gets no clients from a load balancer, and any others resume as after a crash.

use std::{os::unix::process::CommandExt, process, time::Duration};

use proxy_base::{clock::Clock, readiness::Readiness};
use proxy_routing::replicas::{ClusterHandle, reports::CLOCK_TOLERANCE};
use tokio::time::sleep;

use crate::upgrade::new_process::own_command;

/// Interval between checks. It also gives the log time to write its last line.
const INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the replica has joined.
pub(super) async fn restart_after_step(clock: Clock, readiness: Readiness, cluster: ClusterHandle) {
    // A process that stops or hands over has left the cluster.
    let is_waiting = || readiness.is_joining() && cluster.is_joining();

    while is_waiting() && Duration::from_millis(Clock::wall().0.abs_diff(clock.now().0)) <= CLOCK_TOLERANCE {
        sleep(INTERVAL).await;
    }
    if !is_waiting() {
        return;
    }

    tracing::warn!("the machine's clock was set while this replica was joining; starting again with the new time");
    sleep(INTERVAL).await;
    if is_waiting() {
        let error = own_command().map_or_else(|error| error, |mut command| command.exec());
        // The attempt has changed the process's signal handling, so leave the restart to the service manager.
        tracing::error!(%error, "cannot start again");
        sleep(INTERVAL).await;
        process::exit(1);
    }
}
