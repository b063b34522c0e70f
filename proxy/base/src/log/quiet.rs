//! Suppresses misleading error messages from dependencies.

use std::fmt::{self, Write};

use tracing::{
    Event, Level, Subscriber,
    field::{Field, Visit},
    level_filters::LevelFilter,
};
use tracing_subscriber::layer::{Context, Layer};

/// Error that pingora logs when it takes an idle upstream connection from the pool before the task watching that
/// connection has released it. Pingora then opens a new connection, so no request fails and no action is needed.
///
/// The message is matched by its text, because a filter directive for pingora's module would also drop that module's
/// warnings, which do indicate shard problems.
const HARMLESS: &str = "failed to acquire reusable stream";

/// Log target under which the `kube` crate reports each failed request without its cause. These errors are redundant,
/// because discovery reports the same failure once, with the cause.
const KUBE_REQUESTS: &str = "kube_client::client::builder";

/// Layer that hides the errors identified by `HARMLESS` and `KUBE_REQUESTS`, unless debug logging is enabled.
pub(super) struct NoiseFilter;

impl<S: Subscriber> Layer<S> for NoiseFilter {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        // `LevelFilter::current()` is the most verbose level of any target, so enabling debug logging for any module
        // disables this filter.
        *event.metadata().level() != Level::ERROR || LevelFilter::current() >= LevelFilter::DEBUG || !is_harmless(event)
    }
}

fn is_harmless(event: &Event<'_>) -> bool {
    let mut message = MessageMatcher { rest: HARMLESS, found: false };
    event.record(&mut message);
    message.found || event.metadata().target() == KUBE_REQUESTS
}

/// Compares an event's message with an expected text piece by piece, without allocating.
struct MessageMatcher {
    rest: &'static str,
    found: bool,
}

impl Visit for MessageMatcher {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            self.found = write!(self, "{value:?}").is_ok() && self.rest.is_empty();
        }
    }
}

impl Write for MessageMatcher {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        self.rest = self.rest.strip_prefix(part).ok_or(fmt::Error)?;
        Ok(())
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
            tracing::error!("failed to acquire reusable stream");
            tracing::error!("failed to acquire reusable stream, and more");
            tracing::error!("failed to acquire");
            tracing::error!(target: "kube_client::client::builder", "failed with error client error (Connect)");
            tracing::warn!("failed to acquire reusable stream");
        });
        fs::read_to_string(file.path()).unwrap()
    }

    #[test]
    fn harmless_errors_are_logged_only_at_debug_level() {
        let text = logged("info");
        assert!(!text.lines().any(|line| line.contains("ERROR") && line.ends_with(HARMLESS)), "{text}");
        assert_eq!(text.lines().count(), 3, "{text}");
        assert_eq!(logged("debug").lines().count(), 5);
    }
}
