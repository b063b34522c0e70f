//! Combines the findings of all replicas into the verdict on the whole site.

use serde::{Deserialize, Serialize};

use super::{Finding, Severity, Verdict};

/// Maximum size of the findings that a replica sends, which must fit into a frame of the mesh.
const MAX_SENT_BYTES: usize = 48 * 1024;

/// A replica's own problems. Replicas exchange it, so the field names are fixed.
#[derive(Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct ReplicaStatus {
    name: String,
    findings: Vec<Finding>,
}

impl ReplicaStatus {
    /// Takes the most severe problems that fit into a message.
    pub(crate) fn new(name: String, verdict: &Verdict) -> Self {
        let mut size = 0;
        let fits = |finding: &&Finding| {
            size += serde_json::to_vec(finding).map_or(0, |json| json.len());
            size <= MAX_SENT_BYTES
        };

        let problems = verdict.findings.iter().filter(|it| it.severity != Severity::Info || it.pending);
        Self { name, findings: problems.take_while(fits).cloned().collect() }
    }
}

impl Verdict {
    /// Adds the problems of the other replicas. A problem that several report is listed once, at its highest severity.
    pub(crate) fn with_peers(self, own_name: &str, mut peers: Vec<ReplicaStatus>) -> Self {
        let replicas = 1 + peers.len();
        peers.sort();

        let mut all = self.findings;
        for problem in all.iter_mut().filter(|it| it.severity != Severity::Info || it.pending) {
            problem.replicas.push(own_name.into());
        }

        for ReplicaStatus { name, findings } in peers {
            for finding in findings {
                add(&mut all, &name, finding);
            }
        }

        all.iter_mut().filter(|it| it.replicas.len() == replicas).for_each(|it| it.replicas.clear());
        all.sort();
        Self { survival: self.survival, ..Self::new(all, self.notes) }
    }
}

fn add(all: &mut Vec<Finding>, replica: &str, finding: Finding) {
    // Each replica can get another error from the same failed shard.
    let is_same = |it: &&mut Finding| {
        (&it.kind, &it.subjects) == (&finding.kind, &finding.subjects)
            && (it.cause == finding.cause || it.kind == "shard_down")
    };
    let Some(known) = all.iter_mut().find(is_same) else {
        return all.push(Finding { replicas: vec![replica.into()], remote: true, ..finding });
    };

    known.replicas.push(replica.into());
    if finding.severity < known.severity {
        (known.severity, known.pending) = (finding.severity, finding.pending);
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Severity::{Critical, Info, Warning},
        *,
    };

    fn verdict(findings: &[(Severity, &str)]) -> Verdict {
        Verdict::new(findings.iter().map(|(severity, cause)| severity.finding("k", *cause, "")).collect(), Vec::new())
    }

    #[test]
    fn each_problem_is_listed_once_with_the_replicas_that_report_it() {
        let peer = verdict(&[(Critical, "shared"), (Warning, "there"), (Info, "detail")]);
        let own = verdict(&[(Warning, "here"), (Warning, "shared")]);

        let site = own.with_peers("a", vec![ReplicaStatus::new("b".into(), &peer)]);
        let listed: Vec<_> = site.findings.iter().map(|it| (&*it.cause, it.replicas.concat(), it.remote)).collect();

        assert_eq!(site.summary, "1 critical problem, 2 warnings");
        assert_eq!(
            listed,
            [("shared", String::new(), false), ("here", "a".into(), false), ("there", "b".into(), true)]
        );
    }

    #[test]
    fn failed_shard_is_one_problem_even_if_the_replicas_get_different_errors() {
        let down = |cause| Verdict::new(vec![Finding::shard_fault("shard_down", cause, "")], Vec::new());

        let site = down("no route").with_peers("a", vec![ReplicaStatus::new("b".into(), &down("timeout"))]);
        assert_eq!(site.summary, "1 critical problem");
    }

    #[test]
    fn most_severe_problems_fit_into_a_frame() {
        let long = "x".repeat(1000);
        let findings = [[(Critical, "first")].as_slice(), &[(Warning, long.as_str()); 100]].concat();

        let json = serde_json::to_string(&ReplicaStatus::new("a".into(), &verdict(&findings))).unwrap();
        assert!(json.contains("first") && json.len() < proxy_routing::replicas::mesh::MAX_URGENT_BYTES);
    }
}
