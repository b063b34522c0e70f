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
/// Log targets under which kube logs each failed request, without its cause or as a dump. These lines are redundant,
/// because the code that sent the request receives the complete error and logs it.
const KUBE_TARGETS: [&str; 2] = ["kube_client::client::builder", "kube_runtime::watcher"];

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

    /// Logs the counts, and forgets the lines, so that each is logged again if its cause lasts. A count is not a
    /// warning, because its cause may have ended long ago.
    pub(super) fn summarise(&self) {
        let counts = std::mem::take(&mut *self.counts());
        for ((_, line), count) in counts.into_iter().filter(|(_, count)| *count > 0) {
            tracing::info!(count, "repeated: {line}");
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
        if level > Level::WARN {
            return true;
        }
        if KUBE_TARGETS.contains(&target) {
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
    fn identical_warnings_are_counted_and_logged_only_when_they_occur() {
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
        });
        let log = std::fs::read_to_string(file.path()).unwrap();
        let expected = [
            r#"WARN watch failed error="refused""#,
            r#"WARN watch failed error="timeout""#,
            "INFO applied",
            "INFO applied",
            r#"INFO repeated: watch failed error="refused" count=2"#,
            r#"WARN watch failed error="refused""#,
        ];
        assert_eq!(log.lines().map(str::trim).collect::<Vec<_>>(), expected);
    }
}
