//! Logging setup. The filter and format can be replaced on reload. A dedicated thread writes the lines, so that a slow
//! log reader never blocks the proxy.

pub mod access;
mod journal;
mod quiet;
pub mod throttle;

use std::{
    io::{self, BufWriter, Stderr, Write},
    sync::OnceLock,
    thread,
    time::Duration,
};

use proxy_config::{Log, LogFormat};
use tracing_appender::non_blocking::{ErrorCounter, NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::{
    EnvFilter, Layer, Registry,
    layer::{Layered, SubscriberExt},
    reload,
    util::SubscriberInitExt,
};

use self::quiet::NoiseFilter;
pub use self::{journal::StderrWriter, throttle::LogThrottle};
use crate::liveness::TASKS;

/// Maximum number of queued lines. Further lines are dropped and counted.
const MAX_QUEUED_LINES: usize = 16_384;

/// Delay after each flush, during which further lines accumulate for the next write.
const BATCH_DELAY: Duration = Duration::from_millis(10);

/// Batches log lines into fewer writes, because a busy proxy logs tens of thousands of lines per second.
struct BatchWriter(BufWriter<Stderr>);

impl Write for BatchWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    /// Flushes the buffer and sleeps so that more lines accumulate. The log thread calls this when its queue is empty.
    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()?;
        #[allow(clippy::disallowed_methods, reason = "runs on the dedicated log thread, which has no other work")]
        thread::sleep(BATCH_DELAY);
        Ok(())
    }
}

impl Drop for BatchWriter {
    fn drop(&mut self) {
        // The log thread belongs to `tracing-appender` and cannot be supervised. Its panic is only noticed here, when
        // unwinding drops this writer.
        if thread::panicking() {
            TASKS.fail("log writer");
        }
    }
}

static DROPPED: OnceLock<ErrorCounter> = OnceLock::new();

type Filtered = Layered<reload::Layer<EnvFilter, Registry>, Registry>;
type FormatLayer = Box<dyn Layer<Filtered> + Send + Sync>;

/// Handle for reconfiguring logging at runtime.
pub struct LogHandle {
    filter: reload::Handle<EnvFilter, Registry>,
    lines: reload::Handle<FormatLayer, Filtered>,
    writer: NonBlocking,
}

/// Starts logging to stderr. Dropping the guard stops logging and waits up to a second for queued lines. Pingora's
/// messages arrive through the `log` bridge of `tracing-subscriber`.
///
/// # Errors
/// Fails if the filter is invalid (which `check` already rejects) or logging has already been started.
pub fn start(config: &Log) -> anyhow::Result<(LogHandle, WorkerGuard)> {
    let writer = NonBlockingBuilder::default().lossy(true).buffered_lines_limit(MAX_QUEUED_LINES).thread_name("log");
    let (writer, guard) = writer.finish(BatchWriter(BufWriter::with_capacity(64 * 1024, io::stderr())));
    access::set(&writer, config.format == LogFormat::Json);
    DROPPED.get_or_init(|| writer.error_counter());

    let (filter, filter_handle) = reload::Layer::new(EnvFilter::try_new(&config.level)?);
    let (lines, lines_handle) = reload::Layer::new(lines(config.format, &writer));
    tracing_subscriber::registry().with(filter).with(lines).with(NoiseFilter).try_init()?;

    Ok((LogHandle { filter: filter_handle, lines: lines_handle, writer }, guard))
}

/// Returns the number of lines dropped since startup because the queue was full.
pub fn dropped() -> u64 {
    DROPPED.get().map_or(0, |dropped| dropped.dropped_lines() as u64)
}

fn lines(format: LogFormat, writer: &NonBlocking) -> FormatLayer {
    let lines = tracing_subscriber::fmt::layer().with_writer(journal::Lines::new(writer));
    match format {
        LogFormat::Text => lines.with_ansi(false).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    }
}

impl LogHandle {
    /// Replaces the filter and the line format.
    ///
    /// # Errors
    /// Fails if the filter is invalid.
    pub fn set(&self, config: &Log) -> anyhow::Result<()> {
        self.filter.reload(EnvFilter::try_new(&config.level)?)?;
        self.lines.reload(lines(config.format, &self.writer))?;
        access::set(&self.writer, config.format == LogFormat::Json);
        Ok(())
    }
}
