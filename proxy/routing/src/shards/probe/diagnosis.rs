//! Finds the misconfigured setting when a shard's health check fails or is redirected.
//!
//! One error has many causes: nginx closes a connection both for a missing PROXY header and for an unknown host. The
//! diagnosis therefore repeats a request with other settings, and reports those that work. It runs beside the health
//! check, and never delays it.
//!
//! The diagnosis requests the BOSH path. Clients depend on it, whereas a shard may treat the checked path specially.

mod advice;
mod trial;

use std::{io, net::SocketAddr, time::Duration};

use proxy_base::local_error;
use proxy_config::defaults::BOSH_PATH;
use router_core::{registry::ShardInput, shard::ShardName};
use tokio::{
    sync::{mpsc, watch},
    time::timeout,
};
use trial::Trial;

use super::{Check, ProbeError};
use crate::shards::connect::Transport;

/// Interval at which a diagnosis is repeated while the health check's result stays the same.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// A health check result that a wrong setting can cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    /// The shard redirects the request, which counts as a success by default.
    Redirect,
    /// The shard responds to `/http-bind` with 404.
    NoBosh,
    /// The shard accepts the connection, but closes it, responds with 400, or does not speak the expected protocol.
    Rejected,
    /// The shard's web server closes the connection for the guessed host.
    UnknownHost,
    /// The shard's certificate is not trusted.
    Certificate,
    /// The handshake or the response timed out.
    Timeout,
}

impl Symptom {
    /// Classifies a result. `status` is the status of a successful HTTP check.
    pub(super) fn of(check: &Check, result: Result<Option<u16>, &ProbeError>) -> Option<Self> {
        let checks_bosh = matches!(check, Check::Http(probe) if probe.path == BOSH_PATH);
        match result {
            Ok(Some(300..=399)) | Err(ProbeError::Status(300..=399)) => Some(Self::Redirect),
            Err(ProbeError::Status(404)) if checks_bosh => Some(Self::NoBosh),
            Err(ProbeError::Status(400) | ProbeError::Closed | ProbeError::Io(_) | ProbeError::NotHttp(_)) => {
                Some(Self::Rejected)
            }
            Err(ProbeError::UnknownHost) => Some(Self::UnknownHost),
            Err(ProbeError::Connect(error)) => match error.get_ref().and_then(|cause| cause.downcast_ref()) {
                Some(rustls::Error::InvalidCertificate(_)) => Some(Self::Certificate),
                _ => is_handshake_failure(error).then_some(Self::Rejected),
            },
            Err(ProbeError::Timeout(_) | ProbeError::Unreachable(_)) => Some(Self::Timeout),
            _ => None,
        }
    }
}

/// Returns whether an error of the connector occurred after the TCP connection was established.
fn is_handshake_failure(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, InvalidData, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | InvalidData | UnexpectedEof)
}

/// The latest result of a shard's health check, and the settings that produced it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Observation {
    symptom: Option<Symptom>,
    addresses: Vec<SocketAddr>,
    transport: Transport,
    /// Whether any check has passed with these addresses and this transport.
    has_passed: bool,
}

impl Observation {
    /// Records a result, and returns whether the observation has changed.
    pub(super) fn update(
        &mut self,
        addresses: Vec<SocketAddr>,
        transport: Transport,
        passed: bool,
        symptom: Option<Symptom>,
    ) -> bool {
        let had_passed = self.has_passed && self.addresses == addresses && self.transport == transport;
        let has_passed = passed || had_passed;
        // A shard that has worked and then times out is probably overloaded, so it gets no additional requests.
        let symptom = symptom.filter(|symptom| !(has_passed && *symptom == Symptom::Timeout));

        let new = Self { symptom, addresses, transport, has_passed };
        let changed = *self != new;
        *self = new;
        changed
    }
}

/// Diagnoses a shard whenever the observation changes, and sends the result to the registry. Returns when a channel is
/// closed.
pub(super) async fn run(
    shard: &ShardName,
    check: &Check,
    mut observations: watch::Receiver<Observation>,
    inputs: &mpsc::Sender<ShardInput>,
) -> Option<()> {
    // Until the first result, the registry keeps the diagnosis from before a reload.
    observations.changed().await.ok()?;

    let mut logged = None;
    loop {
        let observation = observations.borrow_and_update().clone();
        let trial = Trial::new(shard, check, &observation);
        let local_errors = local_error::count();
        let diagnosis = tokio::select! {
            diagnosis = trial.diagnose() => diagnosis,
            changed = observations.changed() => {
                changed.ok()?;
                continue;
            }
        };

        // Discard the diagnosis if this process had a local error meanwhile, because a request that fails locally
        // looks as if the shard had rejected the settings.
        let diagnosis = if local_error::count() == local_errors { diagnosis } else { None };

        let problem = diagnosis.as_ref().map(|diagnosis| diagnosis.advice.clone());
        if problem != logged
            && let Some(problem) = &problem
        {
            tracing::warn!(%shard, problem, "the configuration does not match the shard");
        }
        logged = problem;

        inputs.send(ShardInput::Diagnosed { shard: shard.clone(), diagnosis }).await.ok()?;
        match observation.symptom {
            Some(_) => timeout(REPEAT_INTERVAL, observations.changed()).await.unwrap_or(Ok(())).ok()?,
            None => observations.changed().await.ok()?,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_diagnosed_only_until_a_check_has_passed() {
        let mut observation = Observation::default();
        let mut after = |port: u16, symptom: Option<Symptom>| {
            observation.update(vec![([127, 0, 0, 1], port).into()], Transport::default(), symptom.is_none(), symptom);
            observation.symptom
        };
        assert_eq!(after(80, Some(Symptom::Timeout)), Some(Symptom::Timeout));
        assert_eq!(after(80, None), None);
        assert_eq!(after(80, Some(Symptom::Timeout)), None);
        assert_eq!(after(80, Some(Symptom::Rejected)), Some(Symptom::Rejected));
        assert_eq!(after(443, Some(Symptom::Timeout)), Some(Symptom::Timeout), "the address has changed");
    }
}
