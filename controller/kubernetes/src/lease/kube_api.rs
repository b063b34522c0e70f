//! Stores the lease in a Kubernetes `Lease` object.

use std::time::Duration;

use controller_api::MANAGER;
use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{
    Api, Client, Config,
    api::{ObjectMeta, PostParams},
};
use parking_lot::Mutex;

use super::{
    Timing,
    elector::LeaseApi,
    machine::{Found, Record, WriteFailure},
};
use crate::kube_client::describe;

/// Client for one named `Lease` object.
pub struct KubeLease {
    api: Api<Lease>,
    name: String,
    /// The last observed metadata, so that a write preserves labels that others have added.
    metadata: Mutex<Option<ObjectMeta>>,
}

impl KubeLease {
    /// Creates a client for the named `Lease`. `client` must not retry requests; see [`client_config`].
    #[must_use]
    pub fn new(client: Client, namespace: &str, name: &str) -> Self {
        Self { api: Api::namespaced(client, namespace), name: name.to_owned(), metadata: Mutex::new(None) }
    }

    fn cache_metadata(&self, metadata: &ObjectMeta) {
        *self.metadata.lock() = Some(metadata.clone());
    }

    fn found(&self, lease: Lease) -> Result<Found, String> {
        self.cache_metadata(&lease.metadata);
        let version = lease.metadata.resource_version.clone().ok_or("the Lease has no resourceVersion")?;
        Ok(Found { record: record(lease.spec.unwrap_or_default()), version })
    }
}

/// Returns the client configuration for lease requests. Retries are disabled, because the state machine must know about
/// every write. Timeouts are short, because a late renewal is useless.
#[must_use]
pub fn client_config(config: &Config, timing: Timing) -> Config {
    let mut config = config.clone();
    config.default_retry = false;
    config.connect_timeout = Some(timing.request);
    config.read_timeout = Some(timing.request);
    config.write_timeout = Some(timing.request);
    config.reset_reader_on_write = true;
    config
}

impl LeaseApi for KubeLease {
    async fn read(&self) -> Result<Option<Found>, String> {
        match self.api.get_opt(&self.name).await {
            Ok(Some(lease)) => self.found(lease).map(Some),
            Ok(None) => Ok(None),
            Err(error) => Err(describe(&error)),
        }
    }

    async fn write(&self, record: Record, version: Option<String>) -> Result<String, (WriteFailure, String)> {
        let creates = version.is_none();
        let known = self.metadata.lock().clone();
        let metadata = match known {
            Some(known) if !creates => ObjectMeta { resource_version: version, managed_fields: None, ..known },
            _ => ObjectMeta {
                name: Some(self.name.clone()),
                labels: Some([("app.kubernetes.io/managed-by".to_owned(), "roompin-controller".to_owned())].into()),
                resource_version: version,
                ..ObjectMeta::default()
            },
        };

        let lease = Lease { metadata, spec: Some(spec(record)) };
        let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
        let result = if creates {
            self.api.create(&params, &lease).await
        } else {
            self.api.replace(&self.name, &params, &lease).await
        };

        match result {
            Ok(lease) => self.found(lease).map(|found| found.version).map_err(|why| (WriteFailure::Unknown, why)),
            // "Not found" is a conflict too: it means that the Lease was deleted after it was read.
            Err(kube::Error::Api(status))
                if status.is_conflict() || status.is_already_exists() || status.is_not_found() =>
            {
                Err((WriteFailure::Conflict, status.message))
            }
            Err(error) => Err((WriteFailure::Unknown, describe(&error))),
        }
    }
}

fn record(spec: LeaseSpec) -> Record {
    let seconds = spec.lease_duration_seconds.and_then(|seconds| u64::try_from(seconds).ok()).unwrap_or_default();
    Record {
        holder: spec.holder_identity.unwrap_or_default(),
        acquired: spec.acquire_time.map(|time| time.0),
        renewed: spec.renew_time.map(|time| time.0),
        transitions: spec.lease_transitions.unwrap_or_default(),
        duration: Duration::from_secs(seconds),
    }
}

fn spec(record: Record) -> LeaseSpec {
    LeaseSpec {
        holder_identity: Some(record.holder),
        acquire_time: record.acquired.map(MicroTime),
        renew_time: record.renewed.map(MicroTime),
        lease_transitions: Some(record.transitions),
        // The API server requires at least 1 second.
        lease_duration_seconds: Some(i32::try_from(record.duration.as_secs().max(1)).unwrap_or(i32::MAX)),
        ..LeaseSpec::default()
    }
}
