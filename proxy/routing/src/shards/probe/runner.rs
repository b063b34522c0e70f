//! Runs one kind of health check of one shard, and keeps connections from one run to the next.
//!
//! A TLS handshake costs much more than a check. So an HTTP check reuses its connection, and a TCP check omits the
//! handshake if a recent one has succeeded. Only a new connection can make a check fail to connect or time out.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use http::Method;
use proxy_base::local_error::{self, LocalError};
use proxy_config::HttpProbe;
use router_core::{registry::MAX_SILENCE, shard::ShardName};
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    ProbeError, agent,
    check::{Check, INVALID_PATH, Success},
};
use crate::shards::{
    connect::Connector,
    http::{Connection, FORWARDED_PROTO, Request},
};

/// Maximum time by which a timer may fire late. A longer delay shows that the proxy itself was stalled, so the timeout
/// is not counted against the shard.
pub const MAX_TIMER_DELAY: Duration = Duration::from_millis(250);
/// Time after which a check makes a complete new connection, in order to notice a new firewall rule or certificate.
const REUSE_TTL: Duration = Duration::from_secs(60);
/// Fraction of the timeout in which a reused connection must respond, before the check starts again on a new one.
const REUSE_TIMEOUT_FRACTION: f64 = 0.25;

pub(super) struct Runner<'a> {
    shard: &'a ShardName,
    check: &'a Check,
    recent: Option<Recent>,
    /// The oldest request that has timed out, and the time at which it is given up.
    overdue: Option<(Connection, Instant)>,
}

/// The latest complete connection.
struct Recent {
    /// `None` for a TCP check.
    connection: Option<Connection>,
    addresses: BTreeSet<SocketAddr>,
    settings_version: u64,
    expires: Instant,
}

/// The result of checking one address, and the connection if it is still open.
type Attempt = (Result<Success, ProbeError>, Option<Connection>);

impl<'a> Runner<'a> {
    pub(super) fn new(shard: &'a ShardName, check: &'a Check) -> Self {
        Self { shard, check, recent: None, overdue: None }
    }

    /// Makes the next check use a complete new connection, as a client would.
    pub(super) fn reconnect(&mut self) {
        self.recent = None;
    }

    /// Returns whether a request that timed out earlier has succeeded since the last call.
    pub(super) fn has_late_response(&mut self) -> bool {
        let Check::Http(probe) = self.check else { return false };
        let Some((connection, expires)) = &mut self.overdue else { return false };

        let response = connection.response().now_or_never();
        if response.is_some() || Instant::now() >= *expires {
            self.overdue = None;
        }
        matches!(response, Some(Ok(head)) if is_expected(probe, head.status))
    }

    pub(super) async fn run(
        &mut self,
        connector: &Connector,
        addresses: &[SocketAddr],
        port: Option<u16>,
    ) -> Result<Success, ProbeError> {
        // As in HAProxy, a check on its own port uses neither TLS nor the PROXY protocol.
        let (connector, addresses): (_, BTreeSet<_>) = match port {
            Some(port) => (&Connector::default(), addresses.iter().map(|at| SocketAddr::new(at.ip(), port)).collect()),
            None => (connector, addresses.iter().copied().collect()),
        };
        let settings_version = connector.settings_version();

        if let Some(mut recent) = self.recent.take()
            && recent.addresses == addresses
            && recent.settings_version == settings_version
            && Instant::now() < recent.expires
        {
            if let Check::Tcp(_) = self.check {
                let (result, _) = self.check_all(&connector.without_tls(), &addresses).await;
                self.recent = result.is_ok().then_some(recent);
                return result;
            }

            if let Some(result) = self.reuse(connector, &mut recent).await {
                self.recent = Some(recent);
                return result;
            }
        }

        let (result, connection) = self.check_all(connector, &addresses).await;
        if let Err(ProbeError::Timeout(_)) = result {
            let overdue = connection.map(|connection| (connection, Instant::now() + MAX_SILENCE));
            self.overdue = self.overdue.take().or(overdue);
        } else if matches!(result, Ok(_) | Err(ProbeError::Status(_))) {
            self.recent = Some(Recent { connection, addresses, settings_version, expires: Instant::now() + REUSE_TTL });
        }
        result
    }

    /// Sends the check's request, and returns the response status if it is an expected one.
    async fn request(
        &self,
        connection: &mut Connection,
        probe: &HttpProbe,
        connector: &Connector,
    ) -> Result<u16, ProbeError> {
        let mut request = Request::new(Method::GET, &probe.path, connector.site().as_deref(), self.shard.as_str());
        if let Some(host) = &probe.host {
            request = request.header("Host", host);
        }

        // A check with another host or path than the site's may pass only because the shard redirects it to HTTPS.
        let request = request.header(FORWARDED_PROTO, "");

        let status = connection.send(&request).await.map_err(ProbeError::from_http)?.status;
        if is_expected(probe, status) { Ok(status) } else { Err(ProbeError::Status(status)) }
    }

    /// Sends the request on the previous connection. Returns `None` if that does not settle the check.
    async fn reuse(&self, connector: &Connector, recent: &mut Recent) -> Option<Result<Success, ProbeError>> {
        let Check::Http(probe) = self.check else { return None };
        let connection = recent.connection.as_mut()?;
        if !connection.is_reusable() {
            return None;
        }

        let limit = probe.timing.timeout.mul_f64(REUSE_TIMEOUT_FRACTION);
        match timeout(limit, self.request(connection, probe, connector)).await.ok()? {
            Ok(status) => Some(Ok(Success::Status(status))),
            Err(error @ ProbeError::Status(_)) if recent.addresses.len() == 1 => Some(Err(error)),
            Err(_) => None,
        }
    }

    /// Checks all addresses concurrently, and returns the first success. Among failures, one that this process has
    /// caused takes precedence, because it left an address unchecked that may be healthy. A timeout comes next, because
    /// that address may only be busy.
    async fn check_all(&self, connector: &Connector, addresses: &BTreeSet<SocketAddr>) -> Attempt {
        let end = Instant::now() + self.check.timing().timeout;
        let mut attempts: FuturesUnordered<_> =
            addresses.iter().map(|address| self.check_address(connector, *address, end)).collect();

        let precedence = |error: &ProbeError| (error.is_local(), matches!(error, ProbeError::Timeout(_)));
        let mut failure = (ProbeError::Closed, None);
        while let Some((result, connection)) = attempts.next().await {
            match result {
                Ok(success) => return (Ok(success), connection),
                Err(error) if precedence(&error) >= precedence(&failure.0) => failure = (error, connection),
                Err(_) => {}
            }
        }
        (Err(failure.0), failure.1)
    }

    async fn check_address(&self, connector: &Connector, address: SocketAddr, end: Instant) -> Attempt {
        let limit = self.check.timing().timeout;
        let timed_out = |error| match end.elapsed() > MAX_TIMER_DELAY {
            true => ProbeError::Connect(LocalError::Stalled.record(address)),
            false => error,
        };

        let tcp = match timeout_at(end, local_error::connect(address)).await {
            Ok(Ok(tcp)) => tcp,
            Ok(Err(error)) => return (Err(ProbeError::Connect(error)), None),
            Err(_) => return (Err(timed_out(ProbeError::Unreachable(limit))), None),
        };

        let mut connection = None;
        let exchange = async {
            // This corresponds to HAProxy's `check-send-proxy` and `check-ssl`.
            let stream = connector.prepare_check(tcp, address).await.map_err(ProbeError::Connect)?;

            match self.check {
                Check::Tcp(_) => Ok(Success::Connected),
                Check::Agent(_) => agent::probe(stream).await.map(Success::Agent),
                Check::Http(probe) => {
                    let connection = connection.insert(Connection::new(stream));
                    let result = self.request(connection, probe, connector).await;

                    // A web server can reject an unknown host by closing the connection, instead of with a 4xx status.
                    let is_host_guessed = probe.may_lack && probe.host.is_none() && connector.site().is_none();
                    if is_host_guessed
                        && matches!(result, Err(ProbeError::Closed | ProbeError::Io(_)))
                        && self.is_web_server(connector, address).await
                    {
                        return Err(ProbeError::UnknownHost);
                    }
                    result.map(Success::Status)
                }
            }
        };

        let result = timeout_at(end, exchange).await.unwrap_or_else(|_| Err(timed_out(ProbeError::Timeout(limit))));
        (result, connection)
    }

    /// Returns whether the address responds to an invalid request. A port forwarder whose target has died does not.
    async fn is_web_server(&self, connector: &Connector, address: SocketAddr) -> bool {
        let Ok(stream) = connector.connect(address).await else { return false };
        Connection::new(stream).send(&Request::new(Method::GET, INVALID_PATH, None, self.shard.as_str())).await.is_ok()
    }
}

fn is_expected(probe: &HttpProbe, status: u16) -> bool {
    probe.expect.iter().any(|&(from, to)| (from..=to).contains(&status))
}
