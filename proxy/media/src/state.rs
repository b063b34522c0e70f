//! The `media.state` file, which stores the flows as JSON. It is replaced atomically but not synced, because no flow
//! survives a power failure anyway.

use std::{
    fs::{self, File},
    io::{self, BufReader, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use proxy_base::liveness::TASKS;
use router_core::{media::Saved, time::Timestamp};

use super::{MediaMetrics, relay::SharedFlows};

/// Minimum interval between writes. The short interval applies if flows have started or ended, and the long one if only
/// their timestamps have changed.
const CHANGED_WRITE_INTERVAL: Duration = Duration::from_millis(500);
const IDLE_WRITE_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum size of the file. 30,000 flows take about 12 MiB. The file also lists the ports of ended flows that may not
/// be reused yet, at about 22 bytes each.
const MAX_BYTES: u64 = 64 << 20;

pub(super) struct StateFile {
    path: Option<PathBuf>,
    metrics: Arc<MediaMetrics>,
    written: Timestamp,
    changes: u64,
    failing: bool,
}

impl StateFile {
    pub(super) fn new(path: Option<PathBuf>, metrics: Arc<MediaMetrics>) -> Self {
        Self { path, metrics, written: Timestamp(0), changes: 0, failing: false }
    }

    /// Reads the saved flows. An invalid file is renamed to `*.bad` so that it is not overwritten, because a
    /// misconfigured path may point to an unrelated file.
    pub(super) fn read(&self) -> Saved {
        let Some(path) = self.path.as_ref().filter(|path| path.is_file()) else { return Saved::default() };
        load(path).unwrap_or_else(|error| {
            let backup = path.with_added_extension("bad");
            let kept = if fs::rename(path, &backup).is_ok() { &backup } else { path };
            tracing::warn!(file = %kept.display(), "media.state cannot be read, starting without flows: {error}");
            Saved::default()
        })
    }

    pub(super) async fn write_if_due(&mut self, flows: &SharedFlows, now: Timestamp) {
        let changes = flows.changes();
        let interval = if changes == self.changes { IDLE_WRITE_INTERVAL } else { CHANGED_WRITE_INTERVAL };

        if now.since(self.written) >= interval {
            self.written = now;
            self.changes = changes;
            self.write(flows).await;
        }
    }

    pub(super) async fn write(&mut self, flows: &SharedFlows) {
        let Some(path) = &self.path else { return };

        let to = path.clone();
        let saved = flows.save();
        let written = TASKS.file_io("media state", move || replace(&to, &saved)).await.unwrap_or_else(Err);

        if let Err(error) = &written {
            self.metrics.state_failures.inc();
            if !self.failing {
                tracing::error!(file = %path.display(), "media.state cannot be written, so a restart interrupts calls: {error}");
            }
        }
        self.failing = written.is_err();
    }
}

fn check_size(bytes: u64) -> io::Result<()> {
    if bytes > MAX_BYTES {
        return Err(io::Error::other(format!("it has {bytes} bytes, and the limit is {}MiB", MAX_BYTES >> 20)));
    }
    Ok(())
}

fn load(path: &Path) -> io::Result<Saved> {
    let file = File::open(path)?;
    check_size(file.metadata()?.len())?;
    Ok(serde_json::from_reader(BufReader::new(file))?)
}

fn replace(path: &Path, saved: &Saved) -> io::Result<()> {
    if path.exists() && !path.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }

    let json = serde_json::to_vec(saved)?;
    check_size(json.len() as u64)?;

    let staged = path.with_added_extension("tmp");
    // The file contains the participants' IP addresses, so only its owner may read it.
    let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&staged)?;
    file.write_all(&json)?;
    fs::rename(staged, path)
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv6Addr, SocketAddr};

    use router_core::media::{Bounds, Flows};
    use serde_json::json;

    use super::*;

    #[test]
    fn maximum_number_of_flows_is_saved_and_restored() {
        let ip = Ipv6Addr::from_bits(u128::MAX - 1);
        let (bridge, now) = (SocketAddr::from((ip, 10_000)), Timestamp(1_800_000_000_000));
        let flow = |port: u16| {
            let flow = json!({
                "ufrag": "x".repeat(256), "bridge": "first", "address": bridge, "port": port,
                "began": now, "seen": now, "answered": now, "heard": true,
            });
            json!([{"address": SocketAddr::from((ip, port)), "via": ip}, flow])
        };
        let flows: Vec<_> = (32_768..=u16::MAX).take(Bounds::MOST_FLOWS).map(flow).collect();
        let saved = json!({"bridges": {"first": bridge}, "flows": flows, "resting": {}});
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("flows");
        replace(&path, &serde_json::from_value(saved).unwrap()).unwrap();
        let flows = Flows::new(Bounds { flows: Bounds::MOST_FLOWS, asking_per_source: 1 });
        assert_eq!(flows.restore(load(&path).unwrap(), now, |_, _, _| Ok(())), 30_000);
    }

    #[test]
    fn flows_of_earlier_releases_are_restored() {
        for path in testkit::repository::released("media.state") {
            let (flows, now) =
                (Flows::new(Bounds { flows: 10, asking_per_source: 1 }), proxy_routing::fixtures::written_at(&path));
            assert_eq!(flows.restore(load(&path).unwrap(), now, |_, _, _| Ok(())), 1, "{}", path.display());
        }
    }

    #[test]
    fn oversized_file_is_rejected_before_parsing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = |bytes| {
            file.as_file().set_len(bytes).unwrap();
            load(file.path()).unwrap_err().to_string()
        };
        assert_eq!(error(MAX_BYTES), "expected value at line 1 column 1");
        assert_eq!(error(MAX_BYTES + 1), "it has 67108865 bytes, and the limit is 64MiB");
    }
}
