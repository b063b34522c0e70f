//! Suppresses misleading error messages from dependencies.

use tracing::{Event, Level, Subscriber, level_filters::LevelFilter};
use tracing_subscriber::layer::{Context, Layer};

/// Log target under which the `kube` crate reports each failed request without its cause. These errors are redundant,
/// because discovery reports the same failure once, with the cause.
const KUBE_REQUESTS: &str = "kube_client::client::builder";

/// Layer that hides the errors of `KUBE_REQUESTS`, unless debug logging is enabled.
pub(super) struct NoiseFilter;

impl<S: Subscriber> Layer<S> for NoiseFilter {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let is_noise = *event.metadata().level() == Level::ERROR && event.metadata().target() == KUBE_REQUESTS;

        // `LevelFilter::current()` is the most verbose level of any target, so enabling debug logging for any module
        // disables this filter.
        !is_noise || LevelFilter::current() >= LevelFilter::DEBUG
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, sync::Arc};

    use tracing_subscriber::{EnvFilter, layer::SubscriberExt};

    use super::*;

    /// Returns the log output at the given filter level.
    fn logged(level: &str) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        let fmt = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(Arc::new(file.reopen().unwrap()));
        let subscriber = tracing_subscriber::registry().with(EnvFilter::new(level)).with(fmt).with(NoiseFilter);
        tracing::subscriber::with_default(subscriber, || {
            tracing::error!("another error");
            tracing::error!(target: "kube_client::client::builder", "failed with error client error (Connect)");
        });
        fs::read_to_string(file.path()).unwrap()
    }

    #[test]
    fn harmless_errors_are_logged_only_at_debug_level() {
        assert!(logged("info").trim_end().ends_with("another error"));
        assert_eq!(logged("debug").lines().count(), 2);
    }
}
