//! One health check of a shard.

use super::{ProbeError, agent, http, tcp};
use crate::{
    config::{HttpProbe, ProbePorts, ProbeTiming},
    local_error::LocalError,
    shards::connect::Connector,
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use router_core::{
    agent_check::AgentReply,
    registry::{ProbeKind, Sign},
    shard::ShardName,
};
use std::{collections::BTreeSet, net::SocketAddr, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout_at};

/// Maximum time by which a timer may fire late. A longer delay shows that the proxy itself was stalled, so the timeout
/// is not counted against the shard.
pub(crate) const MAX_TIMER_DELAY: Duration = Duration::from_millis(250);

/// The kind and configuration of a health check.
#[derive(Clone)]
pub(super) enum Check {
    Tcp(ProbeTiming),
    Http(Arc<HttpProbe>),
    Agent(ProbeTiming),
}

impl Check {
    pub(super) fn timing(&self) -> &ProbeTiming {
        match self {
            Self::Tcp(timing) | Self::Agent(timing) => timing,
            Self::Http(probe) => &probe.timing,
        }
    }

    /// Returns whether the result is ignored because the path is optional and the shard does not serve it.
    pub(super) fn is_ignored(&self, result: &Result<(), ProbeError>) -> bool {
        let lacks_page = result.as_ref().is_err_and(|error| error.sign() == Sign::NoPage);
        lacks_page && matches!(self, Self::Http(probe) if probe.may_lack)
    }

    /// Returns the separate port that this check uses, or `None` if it uses the port of the shard's address.
    pub(super) fn port(&self, ports: ProbePorts, agent_port: Option<u16>) -> Option<u16> {
        match self {
            Self::Tcp(_) => ports.tcp,
            Self::Http(_) => ports.http,
            Self::Agent(_) => agent_port,
        }
    }

    pub(super) fn kind(&self) -> ProbeKind {
        match self {
            Self::Tcp(_) => ProbeKind::Tcp,
            Self::Http(_) => ProbeKind::Http,
            Self::Agent(_) => ProbeKind::Agent,
        }
    }
}

/// The result of a successful health check.
pub(super) enum Success {
    Connected,
    Status(u16),
    Agent(AgentReply),
}

impl Success {
    pub(super) fn status(&self) -> Option<u16> {
        match self {
            Self::Status(status) => Some(*status),
            Self::Connected | Self::Agent(_) => None,
        }
    }
}

/// Checks all addresses concurrently. Returns the first success, or else the last failure. An error that this process
/// has caused takes precedence over other failures, because it left an address unchecked that may be healthy.
pub(super) async fn probe(
    connector: &Connector,
    shard: &ShardName,
    check: &Check,
    addresses: &[SocketAddr],
    port: Option<u16>,
) -> Result<Success, ProbeError> {
    let timeout = check.timing().timeout;
    let addresses: BTreeSet<SocketAddr> = match port {
        Some(port) => addresses.iter().map(|at| SocketAddr::new(at.ip(), port)).collect(),
        None => addresses.iter().copied().collect(),
    };

    let end = Instant::now() + timeout;
    let mut attempts: FuturesUnordered<_> = addresses
        .into_iter()
        .map(|address| async move {
            // As in HAProxy, a check on its own port uses neither TLS nor the PROXY protocol.
            let plain = Connector::default();
            let connector = if port.is_some() { &plain } else { connector };
            let timed_out = |error| match end.elapsed() > MAX_TIMER_DELAY {
                true => ProbeError::Connect(LocalError::Stalled.record(address)),
                false => error,
            };

            let connected = timeout_at(end, tcp::connect(connector, address)).await;
            let stream = connected.unwrap_or_else(|_| Err(timed_out(ProbeError::Unreachable(timeout))))?;

            let attempt = async {
                match check {
                    Check::Tcp(_) => Ok(Success::Connected),
                    Check::Http(probe) => http::probe(stream, probe, shard, connector).await.map(Success::Status),
                    Check::Agent(_) => agent::probe(stream).await.map(Success::Agent),
                }
            };
            timeout_at(end, attempt).await.unwrap_or_else(|_| Err(timed_out(ProbeError::Timeout(timeout))))
        })
        .collect();

    let mut failure = ProbeError::Closed;
    while let Some(outcome) = attempts.next().await {
        match outcome {
            Ok(success) => return Ok(success),
            Err(_) if failure.is_local() => {}
            Err(error) => failure = error,
        }
    }
    Err(failure)
}
