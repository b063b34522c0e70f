//! Webhook URLs of recorders, and the per-pod secrets that authenticate them.

use std::sync::{Arc, OnceLock};

/// Base URL of the controller's webhooks, and the key that per-pod secrets are derived from.
#[derive(Clone, PartialEq, Eq)]
pub struct Webhook {
    url: String,
    /// Key from which the secrets are derived. All clones share it, because it may be loaded after the process has
    /// started.
    key: Arc<OnceLock<[u8; 32]>>,
}

// Omits the key, so that it cannot end up in a log.
impl std::fmt::Debug for Webhook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Webhook").field("url", &self.url).finish_non_exhaustive()
    }
}

/// BLAKE3 key derivation context. Changing it invalidates the secrets of all running recorders.
const CONTEXT: &str = "roompin 2026-11-21 webhook secret of a recorder";

impl Webhook {
    /// Creates a webhook. `url` is the controller's address as recorders reach it, such as
    /// `http://roompin-controller.meet.svc:9090`.
    pub fn new(url: &str, secret: &[u8]) -> Self {
        let webhook = Self::without_key(url);
        webhook.set_key(secret);
        webhook
    }

    /// Creates a webhook that accepts no secret until [`Self::set_key`] is called.
    pub fn without_key(url: &str) -> Self {
        Self { url: url.trim_end_matches('/').to_owned(), key: Arc::default() }
    }

    pub fn set_key(&self, secret: &[u8]) {
        self.key.get_or_init(|| blake3::derive_key(CONTEXT, secret));
    }

    pub fn has_key(&self) -> bool {
        self.key.get().is_some()
    }

    /// Returns a recorder's secret. It is a keyed hash of the pod's name, so it cannot be guessed and needs no storage.
    pub fn secret(&self, namespace: &str, pod: &str) -> String {
        let Some(key) = self.key.get() else { return String::new() };
        blake3::keyed_hash(key, format!("{namespace}/{pod}").as_bytes()).to_hex()[..40].to_owned()
    }

    /// Returns whether `given` is this recorder's secret. The comparison runs in constant time.
    pub fn is_secret(&self, namespace: &str, pod: &str, given: &str) -> bool {
        // `blake3::Hash` compares in constant time.
        self.has_key() && blake3::hash(given.as_bytes()) == blake3::hash(self.secret(namespace, pod).as_bytes())
    }

    /// Returns the webhook URL of one recorder. Jibri appends `/v1/status`.
    pub fn subscriber(&self, namespace: &str, pod: &str) -> String {
        format!("{}/webhook/{namespace}/{pod}/{}", self.url, self.secret(namespace, pod))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_secret_is_accepted_until_the_key_is_loaded() {
        let webhook = Webhook::without_key("http://ctl:9090");
        let secret = Webhook::new("http://ctl:9090", b"secret").secret("meet", "x");
        assert!(!webhook.is_secret("meet", "x", "") && !webhook.is_secret("meet", "x", &secret));
        webhook.clone().set_key(b"secret");
        assert!(webhook.is_secret("meet", "x", &secret));
    }

    #[test]
    fn each_recorder_has_its_own_secret() {
        let webhook = Webhook::new("http://ctl:9090/", b"secret");
        let secret = webhook.secret("meet", "x-0-jibri-0");
        assert_eq!(secret.len(), 40);
        assert!(webhook.is_secret("meet", "x-0-jibri-0", &secret));
        assert!(!webhook.is_secret("meet", "x-0-jibri-0", &secret[..39]));
        assert!(!webhook.is_secret("meet", "x-0-jibri-0", ""));
        // Neither a namespace nor a pod name can contain a slash, so the hash input is different for every pod.
        for (namespace, pod) in [("meet", "x-0-jibri-1"), ("other", "x-0-jibri-0")] {
            assert!(!webhook.is_secret(namespace, pod, &secret), "{namespace}/{pod}");
        }
        assert!(!Webhook::new("http://ctl:9090", b"other").is_secret("meet", "x-0-jibri-0", &secret));
        assert_eq!(
            webhook.subscriber("meet", "x-0-jibri-0"),
            format!("http://ctl:9090/webhook/meet/x-0-jibri-0/{secret}")
        );
        assert!(!format!("{webhook:?}").contains("key"));
    }
}
