//! Loads the key from which the recorders' webhook tokens are derived. The first replica to start generates it and
//! stores it in a Secret in the Lease's namespace.

use std::time::Duration;

use controller_kubernetes::apply::read;
use controller_objects::webhook::Webhook;
use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{
    Api, Client,
    api::{ObjectMeta, PostParams},
};
use rand::RngExt;
use tokio::{sync::oneshot, task::JoinHandle};

use super::supervisor::Supervisor;

/// Name of the Secret's data entry.
const KEY: &str = "key";
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum time that startup waits for the key.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads or creates the Secret, and passes its key to `webhook`. Returns once the key is loaded, or after
/// [`START_TIMEOUT`], in which case the returned task keeps retrying. Recorders that are created before the key is
/// loaded have no webhook and are only polled.
pub(super) async fn load(
    supervisor: &Supervisor,
    client: &Client,
    namespace: &str,
    name: String,
    webhook: Webhook,
) -> JoinHandle<()> {
    let api: Api<Secret> = Api::namespaced(client.clone(), namespace);
    let (loaded, on_loaded) = oneshot::channel();

    let task = supervisor.spawn("webhook key", async move {
        webhook.set_key(&retry_key(&api, &name).await);
        if loaded.send(()).is_err() {
            tracing::info!(secret = name, "loaded the webhook key");
        }
        // Keep the task alive, because the supervisor treats a task that ends as a failure.
        std::future::pending::<()>().await;
    });

    let _ = tokio::time::timeout(START_TIMEOUT, on_loaded).await;
    task
}

async fn retry_key(api: &Api<Secret>, name: &str) -> Vec<u8> {
    loop {
        let error = match key(api, name).await {
            Ok(Some(key)) => return key,
            Ok(None) => format!("the Secret has no '{KEY}' of at least 16 bytes"),
            Err(error) => error.to_string(),
        };

        tracing::warn!(
            error,
            secret = name,
            "cannot load the webhook key, retrying; new recorders cannot use webhooks"
        );
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

async fn key(api: &Api<Secret>, name: &str) -> Result<Option<Vec<u8>>, controller_kubernetes::apply::Error> {
    let of = |secret: Secret| secret.data.and_then(|mut data| data.remove(KEY)).map(|bytes| bytes.0);
    if let Some(existing) = read("get the webhook Secret", api.get_opt(name)).await? {
        return Ok(of(existing).filter(|key| key.len() >= 16));
    }

    let key: Vec<u8> = common::random::generator().random::<[u8; 32]>().to_vec();
    let labels = [("app.kubernetes.io/name", "roompin"), ("app.kubernetes.io/component", "controller")];
    let secret = Secret {
        metadata: ObjectMeta {
            name: Some(name.to_owned()),
            labels: Some(labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into()),
            ..ObjectMeta::default()
        },
        data: Some([(KEY.to_owned(), ByteString(key.clone()))].into()),
        ..Secret::default()
    };

    match read("create the webhook Secret", api.create(&PostParams::default(), &secret)).await {
        Ok(_) => Ok(Some(key)),
        // Another replica created the Secret first.
        Err(error) if error.is_already_exists() => {
            Ok(read("get the webhook Secret", api.get_opt(name)).await?.and_then(of))
        }
        Err(error) => Err(error),
    }
}
