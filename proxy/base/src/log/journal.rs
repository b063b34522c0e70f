//! Adds the priority prefix (`sd-daemon(3)`) that journald uses to display and filter log lines.

use std::{
    env, fs,
    io::{self, Write},
    os::unix::fs::MetadataExt,
};

use tracing::{Level, Metadata};
use tracing_appender::non_blocking::NonBlocking;
use tracing_subscriber::fmt::MakeWriter;

/// Creates the writer for each log event.
pub(super) struct Lines {
    writer: NonBlocking,
    to_journal: bool,
}

impl Lines {
    pub(super) fn new(writer: &NonBlocking) -> Self {
        Self { writer: writer.clone(), to_journal: is_journal() }
    }
}

/// Returns whether stderr is connected to journald. A file or terminal would show the priority prefixes as text.
fn is_journal() -> bool {
    let journal_stream = env::var("JOURNAL_STREAM").unwrap_or_default();
    fs::metadata("/proc/self/fd/2").is_ok_and(|stderr| journal_stream == format!("{}:{}", stderr.dev(), stderr.ino()))
}

/// Writer for one log event, which may span several lines.
pub(super) struct Line {
    writer: NonBlocking,
    priority: &'static str,
}

fn priority(level: Level) -> &'static str {
    match level {
        Level::ERROR => "<3>",
        Level::WARN => "<4>",
        Level::INFO => "<6>",
        _ => "<7>",
    }
}

impl<'a> MakeWriter<'a> for Lines {
    type Writer = Line;

    fn make_writer(&'a self) -> Line {
        Line { writer: self.writer.clone(), priority: "" }
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> Line {
        let priority = if self.to_journal { priority(*event.level()) } else { "" };
        Line { writer: self.writer.clone(), priority }
    }
}

impl Write for Line {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.priority.is_empty() {
            return self.writer.write(bytes);
        }

        let lines = bytes.split_inclusive(|byte| *byte == b'\n');
        let text: Vec<_> = lines.flat_map(|line| [self.priority.as_bytes(), line]).flatten().copied().collect();
        self.writer.write_all(&text)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

/// Stderr writer for messages that a command prints before or without logging. Adds priority prefixes under journald.
pub struct StderrWriter {
    to_journal: bool,
    partial_line: Vec<u8>,
}

impl StderrWriter {
    pub fn detect() -> Self {
        Self { to_journal: is_journal(), partial_line: Vec::new() }
    }
}

impl Write for StderrWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.to_journal {
            return io::stderr().write(bytes);
        }

        self.partial_line.extend_from_slice(bytes);
        while let Some(end) = self.partial_line.iter().position(|byte| *byte == b'\n') {
            let line: Vec<_> = self.partial_line.drain(..=end).collect();
            let level = if line.ends_with(b"(warning)\n") { Level::WARN } else { Level::ERROR };
            io::stderr().write_all(&[priority(level).as_bytes(), &line].concat())?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}
