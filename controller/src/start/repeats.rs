//! Summarises repeated warnings and errors, so that an outage produces only a few log lines per minute.

use std::{
    collections::BTreeMap,
    fmt::{Debug, Write},
    sync::Arc,
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tracing::{Event, Level, Subscriber, field::Field};
use tracing_subscriber::{Layer, layer::Context};

const SUMMARY_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of distinct log lines whose repeats are counted. Any further line is logged every time it occurs.
const MAX_LINES: usize = 1024;
/// Log target under which kube logs each failed request, without the address or the cause. These lines are redundant,
/// because the code that sent the request receives the complete error and logs it.
const KUBE_REQUESTS: &str = "kube_client::client::builder";

/// A log filter that passes the first occurrence of a warning or error, and counts identical ones.
#[derive(Clone, Default)]
pub(super) struct Repeats(Arc<Mutex<BTreeMap<(Level, String), u64>>>);

impl Repeats {
    /// Logs the counts periodically. Never completes.
    pub(super) async fn run(self) -> std::convert::Infallible {
        loop {
            tokio::time::sleep(SUMMARY_INTERVAL).await;
            self.summarise();
        }
    }

    /// Logs and resets the repeat counts. A line that was not repeated is no longer tracked, so its next occurrence is
    /// logged.
    pub(super) fn summarise(&self) {
        let repeated: Vec<_> = {
            let mut counts = self.counts();
            counts.retain(|_, count| *count > 0);
            counts.iter_mut().map(|(line, count)| (line.clone(), std::mem::take(count))).collect()
        };

        for ((level, line), count) in repeated {
            if level == Level::ERROR {
                tracing::error!(count, "repeated: {line}");
            } else {
                tracing::warn!(count, "repeated: {line}");
            }
        }
    }

    fn counts(&self) -> MutexGuard<'_, BTreeMap<(Level, String), u64>> {
        self.0.lock()
    }
}

impl<S: Subscriber> Layer<S> for Repeats {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let level = *event.metadata().level();
        let target = event.metadata().target();
        if level > Level::WARN || target == module_path!() {
            return true;
        }
        if target == KUBE_REQUESTS {
            return false;
        }

        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = match field.name() {
                "message" => write!(line, "{value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
        });

        let key = (level, line);
        let mut counts = self.counts();
        if let Some(count) = counts.get_mut(&key) {
            *count += 1;
            return false;
        }

        if counts.len() < MAX_LINES {
            counts.insert(key, 0);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[test]
    fn identical_warnings_are_logged_once_and_then_counted() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let repeats = Repeats::default();
        let format = tracing_subscriber::fmt().without_time().with_target(false).with_ansi(false);
        let subscriber = format.with_writer(Arc::new(file.reopen().unwrap())).finish().with(repeats.clone());
        tracing::subscriber::with_default(subscriber, || {
            let fail = |error: &str| tracing::warn!(error, "watch failed");
            for error in ["refused", "refused", "timeout", "refused"] {
                fail(error);
            }
            (0..2).for_each(|_| tracing::info!("applied"));
            repeats.summarise();
            fail("refused");
            repeats.summarise();
            repeats.summarise();
            fail("refused");
        });
        let log = std::fs::read_to_string(file.path()).unwrap();
        let expected = [
            r#"WARN watch failed error="refused""#,
            r#"WARN watch failed error="timeout""#,
            "INFO applied",
            "INFO applied",
            r#"WARN repeated: watch failed error="refused" count=2"#,
            r#"WARN repeated: watch failed error="refused" count=1"#,
            r#"WARN watch failed error="refused""#,
        ];
        assert_eq!(log.lines().map(str::trim).collect::<Vec<_>>(), expected);
    }
}
