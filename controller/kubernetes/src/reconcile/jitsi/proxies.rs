//! Reports the proxies' critical findings, so that the Jitsi's status agrees with `roompin-proxy ctl status`.

use super::observe::JitsiObservation;
use crate::status::{Fact, kinds};

/// Maximum number of findings that a message quotes.
const MAX_QUOTED_FINDINGS: usize = 3;

impl JitsiObservation {
    /// Describes the critical findings, if there are any.
    pub(super) fn critical_findings(&self) -> Option<String> {
        let findings = self.proxies.as_ref()?.critical_findings();
        let quoted: Vec<_> = findings.iter().take(MAX_QUOTED_FINDINGS).map(String::as_str).collect();

        match findings.len() - quoted.len() {
            _ if quoted.is_empty() => None,
            0 => Some(quoted.join("; ")),
            more => Some(format!("{}; and {more} more", quoted.join("; "))),
        }
    }

    /// Returns the `ProxyChecksPassed` condition, if the Jitsi has proxies.
    pub(super) fn proxy_condition(&self, has_ready_shard: bool) -> Option<Fact> {
        if let Some(why) = self.proxies.as_ref()?.silence() {
            return Some(Fact::new(kinds::PROXY_CHECKS, None, "NoAnswer", format!("Nothing is known, because {why}.")));
        }

        Some(match self.critical_findings() {
            Some(findings) => {
                let text = format!("The proxies report: {findings}. 'roompin-proxy ctl status' shows what to do.");
                Fact::new(kinds::PROXY_CHECKS, false, "CriticalFindings", text)
            }
            // The proxies report an outage only after a delay.
            None if !has_ready_shard => Fact::new(kinds::PROXY_CHECKS, None, "NoShard", "No shard is ready."),
            None => Fact::new(kinds::PROXY_CHECKS, true, "Passed", "No proxy reports a critical problem."),
        })
    }
}
