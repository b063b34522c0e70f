//! Selects the proxies and configurations that a comparison measures.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
};

use anyhow::{Context, bail};
use tokio::process::Command;

use super::{
    Options,
    workloads::{SPLITS_LABEL, Workload},
};
use crate::{
    haproxy::{CONSISTENT_HASH, HASH_ONLY, KUBERNETES, TUNED, TUNED_FOR_LARGE_BODIES, TUNED_WITH_CACHE},
    launch::{Host, NGINX_PROXY, Proxy},
    runtime::Usage,
};

/// IDs of the subjects that have their own column in the summary table.
pub(super) const BASELINE_ID: &str = "roompin-baseline";
pub(super) const PLAIN_ID: &str = "roompin-plain";
pub(super) const NGINX_ID: &str = "nginx";
pub(super) const TUNED_ID: &str = "haproxy-tuned";
pub(super) const CACHE_ID: &str = "haproxy-cache";
pub(super) const HASH_ONLY_ID: &str = "haproxy-hash-only";
pub(super) const KUBERNETES_ID: &str = "haproxy-kubernetes";
/// The start of the IDs of all HAProxy configurations.
pub(super) const HAPROXY_ID_PREFIX: &str = "haproxy-";

/// A proxy in the comparison.
#[derive(Debug)]
pub(super) struct Subject {
    /// Identifier in JSON results.
    pub(super) id: &'static str,
    /// Display name in tables.
    pub(super) name: String,
    pub(super) version: String,
    pub(super) proxy: Proxy,
    /// YAML that is appended to Roompin's configuration.
    pub(super) extra_config: String,
    /// The addresses of a single replica. They are reused, because reserved ports are never released.
    pub(super) host: Host,
    /// Whether throughput and latency are measured.
    pub(super) load: bool,
    /// Whether memory is measured.
    pub(super) memory: bool,
    /// Whether the TURN rows are measured.
    pub(super) turn: bool,
    /// Whether split rooms are measured.
    pub(super) splits: bool,
}

impl Subject {
    /// Creates a subject that takes part in all measurements except splits.
    fn new(id: &'static str, name: String, version: String, proxy: Proxy) -> Self {
        let (extra_config, host) = (String::new(), Host::loopback());
        Self { id, name, version, proxy, extra_config, host, load: true, memory: true, turn: true, splits: false }
    }

    /// Returns whether the proxy is measured under a workload.
    pub(super) fn runs(&self, workload: Workload) -> bool {
        match workload {
            _ if self.id == CACHE_ID => workload == Workload::Joins,
            Workload::Turn => self.load && self.turn,
            _ => self.load,
        }
    }
}

/// Returns the subjects, with the Roompin under test first.
pub(super) async fn select(options: &Options) -> anyhow::Result<Vec<Subject>> {
    let ours = roompin("roompin", "Roompin", &options.proxy, options.proxy_config.as_ref()).await?;
    if options.train {
        let extra_config = format!("{}\nshutdown: {{ drain_delay: 0s }}\n", ours.extra_config);
        return Ok(vec![Subject { extra_config, ..ours }]);
    }
    if let Some(binary) = &options.baseline {
        return Ok(vec![ours, roompin(BASELINE_ID, "Baseline", binary, options.baseline_config.as_ref()).await?]);
    }
    let (all, with_splits) = (options.is_complete(), options.selects(SPLITS_LABEL));
    let mut subjects = vec![Subject { splits: with_splits, ..ours }];
    if let Some(binary) = &options.plain {
        let plain = roompin(PLAIN_ID, "Roompin, plain build", binary, options.proxy_config.as_ref()).await?;
        subjects.push(Subject { memory: false, ..plain });
    }
    let haproxy = version(&options.haproxy, "-v").await?;
    // The version line has the form `HAProxy version 3.2.0-…`.
    let number = haproxy.split([' ', '-']).nth(2).unwrap_or_default();
    for (id, kind, template, load, splits) in [
        (KUBERNETES_ID, "Kubernetes", KUBERNETES, all, with_splits),
        ("haproxy-hash", "hash", CONSISTENT_HASH, all, all),
        (TUNED_ID, "tuned", TUNED, true, with_splits),
        ("haproxy-large-bodies", "tuned for large bodies", TUNED_FOR_LARGE_BODIES, true, false),
        (CACHE_ID, "tuned, with its cache", TUNED_WITH_CACHE, options.workloads().contains(&Workload::Joins), false),
        (HASH_ONLY_ID, "hash only", HASH_ONLY, false, with_splits),
    ] {
        if load || splits {
            let proxy = Proxy::Haproxy(options.haproxy.clone(), template);
            let subject = Subject::new(id, format!("HAProxy {number}, {kind}"), haproxy.clone(), proxy);
            subjects.push(Subject { load, memory: load && id != CACHE_ID, splits, ..subject });
        }
    }
    if !options.workloads().is_empty() && !options.without_nginx {
        let nginx = version(&options.nginx, "-v").await.context("the comparison needs nginx (--nginx)")?;
        let nginx = nginx.replace("nginx version: nginx/", "nginx ");
        let subject = Subject::new(NGINX_ID, nginx.clone(), nginx, Proxy::Nginx(options.nginx.clone(), NGINX_PROXY));
        subjects.push(Subject { memory: false, turn: false, ..subject });
    }
    Ok(subjects)
}

async fn roompin(id: &'static str, name: &str, binary: &Path, config: Option<&PathBuf>) -> anyhow::Result<Subject> {
    let read = |file: &PathBuf| fs::read_to_string(file).map_err(|error| Usage(format!("{}: {error}", file.display())));
    let config = config.map(read).transpose()?.unwrap_or_default();
    let extra_config = format!("threads: 1\n{}", config.trim_start_matches('\u{feff}'));
    let version = version(binary, "--version").await?;
    Ok(Subject { extra_config, ..Subject::new(id, name.to_owned(), version, Proxy::Roompin(binary.to_owned())) })
}

/// Returns the first line of a binary's version output.
async fn version(binary: &Path, flag: &str) -> anyhow::Result<String> {
    let output = Command::new(binary).arg(flag).stdin(Stdio::null()).output().await;
    let output = output.with_context(|| format!("cannot run {}", binary.display()))?;
    // nginx prints its version to stderr.
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    match text.lines().find(|line| !line.trim().is_empty()) {
        // Strip the URL that HAProxy prints after a dash.
        Some(line) if output.status.success() => Ok(line.split(" - ").next().unwrap_or_default().trim().to_owned()),
        _ => bail!("{} {flag} printed no version ({})", binary.display(), output.status),
    }
}
