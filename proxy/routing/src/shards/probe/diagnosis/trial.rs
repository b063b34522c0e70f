//! The requests of one diagnosis.

use std::{net::SocketAddr, time::Duration};

use http::{Method, Uri};
use router_core::{registry::Diagnosis, shard::ShardName};
use tokio::{net::TcpStream, time::timeout};

use super::{BOSH_PATH, Observation, Symptom, advice};
use crate::shards::{
    connect::{ShardStream, Transport},
    http::{Connection, Request, ResponseHead},
    probe::check::{Check, INVALID_PATH},
};

/// Minimum timeout of a request. A shard that is only slow must not look as if it rejected the settings.
const MIN_TIMEOUT: Duration = Duration::from_secs(2);

/// One diagnosis of a shard.
pub(super) struct Trial<'a> {
    observation: &'a Observation,
    /// The value of `probes.http.host`.
    configured_host: Option<&'a str>,
    /// The `Host` header of the health check.
    host: &'a str,
    /// Whether this is the default HTTP check, for which a 4xx status counts as a success.
    is_default_check: bool,
    timeout: Duration,
}

impl<'a> Trial<'a> {
    pub(super) fn new(shard: &'a ShardName, check: &'a Check, observation: &'a Observation) -> Self {
        let (configured_host, is_default_check) = match check {
            Check::Http(probe) => (probe.host.as_deref(), probe.may_lack),
            Check::Tcp(_) | Check::Agent(_) => (None, false),
        };
        let host = configured_host.unwrap_or(shard.as_str());
        Self { observation, configured_host, host, is_default_check, timeout: check.timing().timeout.max(MIN_TIMEOUT) }
    }

    /// Returns the explanation of the observed symptom, if there is one.
    pub(super) async fn diagnose(&self) -> Option<Diagnosis> {
        let Observation { symptom, transport, has_passed, .. } = self.observation;
        let warning = |advice| Diagnosis { advice, is_fatal: false };
        let symptom = (*symptom)?;
        let address = self.reachable_address().await?;

        match symptom {
            // A redirect is never fatal: it may depend on the host or on other headers that only real requests have.
            Symptom::Redirect => {
                self.loops(address).await.then(|| warning(advice::redirect_loop(transport, self.host)))
            }
            Symptom::NoBosh => Some(warning(advice::no_bosh(transport, self.host, self.is_default_check))),
            Symptom::Rejected | Symptom::UnknownHost | Symptom::Certificate | Symptom::Timeout => {
                if self.speaks_http(address, transport).await {
                    return (symptom == Symptom::Certificate).then(|| warning(advice::CERTIFICATE.into()));
                }

                let Some(working) = self.working_alternative(address).await else {
                    let advice = match symptom {
                        Symptom::UnknownHost => advice::unknown_host(self.host),
                        _ => advice::no_alternative(transport, self.host),
                    };
                    return (!has_passed).then(|| warning(advice));
                };
                // The shard may have recovered during the search.
                if self.speaks_http(address, transport).await {
                    return None;
                }

                // The failing and the working request differed only in their transport, so clients' requests fail
                // too.
                Some(Diagnosis { advice: advice::changes(transport, &working).join("; "), is_fatal: true })
            }
        }
    }

    /// Returns the first address that accepts TCP connections.
    async fn reachable_address(&self) -> Option<SocketAddr> {
        for &address in &self.observation.addresses {
            if let Ok(Ok(_)) = timeout(self.timeout, TcpStream::connect(address)).await {
                return Some(address);
            }
        }
        None
    }

    async fn working_alternative(&self, address: SocketAddr) -> Option<Transport> {
        let current = &self.observation.transport;
        let mut alternatives = advice::alternatives(current, self.configured_host);

        // A web server may respond to a wrong protocol with a custom error page, which looks like a success. If the
        // current TLS or PROXY setting demonstrably works, the alternatives that change it are therefore skipped.
        if current.tls.is_some() && self.connect(address, current).await.is_some() {
            alternatives.retain(|other| other.tls.is_some() && other.send_proxy == current.send_proxy);
        } else if *current == Transport::default()
            && self.request(address, current, INVALID_PATH, self.host).await.is_some()
        {
            alternatives.retain(|other| other.send_proxy.is_none());
        }

        for transport in alternatives {
            if self.speaks_http(address, &transport).await {
                return Some(transport);
            }
        }
        None
    }

    /// Returns whether a web server understands the request. Web servers and coturn respond with 400 to a protocol that
    /// they do not expect.
    async fn speaks_http(&self, address: SocketAddr, transport: &Transport) -> bool {
        self.request(address, transport, BOSH_PATH, self.host).await.is_some_and(|response| response.status != 400)
    }

    /// Returns whether a browser that follows the shard's redirect through the proxy is sent to the same URL again.
    async fn loops(&self, address: SocketAddr) -> bool {
        let Some(target) = self.https_redirect(address, self.host).await else { return false };
        target == self.host || self.https_redirect(address, &target).await.is_some_and(|next| next == target)
    }

    /// Returns the host and port to which the shard redirects the request, if it redirects to the same path with https.
    async fn https_redirect(&self, address: SocketAddr, host: &str) -> Option<String> {
        let response = self.request(address, &self.observation.transport, BOSH_PATH, host).await?;
        if !(300..400).contains(&response.status) {
            return None;
        }

        let location: Uri = response.header("location")?.parse().ok()?;
        let is_same_path = location.scheme_str() == Some("https") && location.path() == BOSH_PATH;
        if is_same_path { location.authority().map(ToString::to_string) } else { None }
    }

    async fn request(
        &self,
        address: SocketAddr,
        transport: &Transport,
        path: &str,
        host: &str,
    ) -> Option<ResponseHead> {
        let stream = self.connect(address, transport).await?;
        timeout(self.timeout, Connection::new(stream).send(&Request::new(Method::GET, path, None, host)))
            .await
            .ok()?
            .ok()
    }

    async fn connect(&self, address: SocketAddr, transport: &Transport) -> Option<ShardStream> {
        timeout(self.timeout, transport.unverified_connector()?.connect(address)).await.ok()?.ok()
    }
}
