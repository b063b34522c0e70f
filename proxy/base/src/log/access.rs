//! The access log. Lines have the same format as `tracing` output but bypass `tracing`, which would cost as much as the
//! rest of the request.

use std::{
    cell::RefCell,
    fmt::{Display, Write as _},
    io::Write as _,
    net::{IpAddr, SocketAddr},
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tracing_appender::non_blocking::NonBlocking;

use crate::clock::Clock;

/// `tracing` target of access lines, so that `log.level` can filter them.
pub const TARGET: &str = "roompin_access";

/// The writer for access lines, and a flag that is true if they are formatted as JSON.
static SINK: OnceLock<(NonBlocking, AtomicBool)> = OnceLock::new();

/// Per-thread state that is reused between lines.
#[derive(Default)]
struct ThreadState {
    writer: Option<NonBlocking>,
    line: String,
    /// The most recent Unix second and its formatted form.
    second: (i64, String),
}

thread_local! {
    static THREAD_STATE: RefCell<ThreadState> = RefCell::default();
}

/// Installs the writer on the first call, and selects the format of subsequent lines.
pub(super) fn set(writer: &NonBlocking, json: bool) {
    SINK.get_or_init(|| (writer.clone(), AtomicBool::default())).1.store(json, Relaxed);
}

/// Writes one line. Does nothing if logging has not been started.
pub fn write(message: &str, fields: impl FnOnce(&mut Line<'_>)) {
    let Some((sink, json)) = SINK.get() else { return };
    THREAD_STATE.with_borrow_mut(|state| {
        let ThreadState { writer, line, second } = state;
        line.clear();
        build(line, second, json.load(Relaxed), message, fields);
        // If the queue is full, the writer drops the line and counts it.
        let _ = writer.get_or_insert_with(|| sink.clone()).write_all(line.as_bytes());
    });
}

fn build(
    line: &mut String,
    (second, formatted): &mut (i64, String),
    json: bool,
    message: &str,
    fields: impl FnOnce(&mut Line<'_>),
) {
    let now = Clock::unix_micros();
    if now.div_euclid(1_000_000) != *second || formatted.is_empty() {
        *second = now.div_euclid(1_000_000);
        let time = jiff::Timestamp::from_second(*second).unwrap_or_default();
        *formatted = time.strftime("%Y-%m-%dT%H:%M:%S").to_string();
    }

    let micros = now.rem_euclid(1_000_000);
    // Writing to a `String` cannot fail.
    let _ = if json {
        write!(line, r#"{{"timestamp":"{formatted}.{micros:06}Z","level":"INFO","message":"{message}""#)
    } else {
        write!(line, "{formatted}.{micros:06}Z  INFO {TARGET}: {message}")
    };
    fields(&mut Line { text: line, json });
    let _ = if json { writeln!(line, r#","target":"{TARGET}"}}"#) } else { writeln!(line) };
}

/// Appends fields to an access log line.
pub struct Line<'a> {
    text: &'a mut String,
    json: bool,
}

impl Line<'_> {
    fn name(&mut self, name: &str) {
        if self.json {
            self.text.push_str(",\"");
            self.text.push_str(name);
            self.text.push_str("\":");
        } else {
            self.text.push(' ');
            self.text.push_str(name);
            self.text.push('=');
        }
    }

    /// Appends a string field in quotes, escaped as needed.
    pub fn quoted(&mut self, name: &str, value: &str) {
        self.name(name);

        // `fold` checks every byte instead of stopping at the first special one, so that the compiler can vectorise it.
        let is_plain = value
            .bytes()
            .fold(true, |plain, byte| plain & matches!(byte, b' '..=b'~') & (byte != b'"') & (byte != b'\\'));
        if is_plain {
            self.text.push('"');
            self.text.push_str(value);
            self.text.push('"');
        } else if self.json {
            self.text.push_str(&serde_json::Value::from(value).to_string());
        } else {
            let _ = write!(self.text, "{value:?}");
        }
    }

    /// Appends a string field that contains no spaces. It is quoted only in JSON.
    pub fn unquoted(&mut self, name: &str, value: &str) {
        if self.json {
            return self.quoted(name, value);
        }

        self.name(name);
        if value.contains(char::is_control) {
            let _ = write!(self.text, "{}", value.escape_debug());
        } else {
            self.text.push_str(value);
        }
    }

    pub fn display(&mut self, name: &str, value: &dyn Display) {
        self.unquoted(name, &value.to_string());
    }

    pub fn address(&mut self, name: &str, value: SocketAddr) {
        self.name(name);
        let quote = if self.json { "\"" } else { "" };
        self.text.push_str(quote);
        match value {
            SocketAddr::V4(address) => {
                self.push_ip(value.ip());
                self.text.push(':');
                self.push_number(address.port().into());
            }
            SocketAddr::V6(address) => _ = write!(self.text, "{address}"),
        }
        self.text.push_str(quote);
    }

    /// Appends an IP address, or `-` for `None`.
    pub fn ip(&mut self, name: &str, value: Option<IpAddr>) {
        self.name(name);
        let quote = if self.json { "\"" } else { "" };
        self.text.push_str(quote);
        match value {
            Some(address) => self.push_ip(address),
            None => self.text.push('-'),
        }
        self.text.push_str(quote);
    }

    fn push_ip(&mut self, address: IpAddr) {
        match address {
            IpAddr::V4(address) => {
                for octet in address.octets() {
                    self.push_number(octet.into());
                    self.text.push('.');
                }
                self.text.pop();
            }
            IpAddr::V6(address) => _ = write!(self.text, "{address}"),
        }
    }

    /// Appends a decimal number. This is several times faster than `write!`.
    fn push_number(&mut self, value: u64) {
        if value >= 10 {
            self.push_number(value / 10);
        }
        self.text.push(char::from(b'0' + (value % 10) as u8));
    }

    pub fn number(&mut self, name: &str, value: u64) {
        self.name(name);
        self.push_number(value);
    }

    /// Appends a duration in milliseconds with microsecond precision, or nothing for `None`.
    pub fn millis(&mut self, name: &str, value: Option<Duration>) {
        let Some(value) = value else { return };

        self.name(name);
        let micros = (value.as_nanos() + 500) / 1000;
        let _ = write!(self.text, "{}.{:03}", micros / 1000, micros % 1000);

        // Trim trailing zeros, but keep one decimal so that the value is still a float.
        for _ in 0..2 {
            if self.text.ends_with('0') {
                self.text.pop();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tracing_subscriber::fmt::MakeWriter;

    use super::*;

    #[derive(Clone, Default)]
    struct Capture(Arc<Mutex<Vec<u8>>>);

    impl std::io::Write for Capture {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    impl<'a> MakeWriter<'a> for Capture {
        type Writer = Self;

        fn make_writer(&'a self) -> Self {
            self.clone()
        }
    }

    #[test]
    fn lines_match_tracing_output() {
        let (path, method) = ("/a\"b\\é?", "GE\"T\\é");
        let clients = ["[2001:db8::7]:80", "192.0.2.70:40100"].map(|text| text.parse::<SocketAddr>().unwrap());
        for json in [false, true] {
            for (micros, client) in [0, 67, 1_000, 12_300_000].into_iter().zip(clients.into_iter().cycle()) {
                let (memory, time) = (Capture::default(), Duration::from_micros(micros));
                let lines = tracing_subscriber::fmt().with_ansi(false).with_writer(memory.clone());
                let info = || {
                    let ms = time.as_secs_f64() * 1e3;
                    tracing::info!(target: "roompin_access", %client, method, path = %path, status = 200_u64, ms, "request");
                };
                if json {
                    tracing::subscriber::with_default(lines.json().flatten_event(true).finish(), info);
                } else {
                    tracing::subscriber::with_default(lines.finish(), info);
                }
                let (mut ours, theirs) = (String::new(), String::from_utf8(memory.0.lock().unwrap().clone()).unwrap());
                build(&mut ours, &mut Default::default(), json, "request", |line| {
                    line.address("client", client);
                    line.quoted("method", method);
                    line.unquoted("path", path);
                    line.number("status", 200);
                    line.millis("ms", Some(time));
                    line.millis("none", None);
                });
                // The timestamps differ, so compare the text after them and check only that ours parses.
                let start = if json { 14 } else { 0 };
                assert_eq!(ours[start + 27..], theirs[start + 27..]);
                assert!(ours[start..start + 27].parse::<jiff::Timestamp>().is_ok(), "{ours}");
            }
        }
    }
}
