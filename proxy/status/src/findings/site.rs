//! Combines the findings of all replicas into the diagnosis of the whole site.

use proxy_api::status::{Diagnosis, FindingView, Severity};
use serde::{Deserialize, Serialize};

use super::{Evaluation, summary};

/// Maximum size of the findings that a replica sends, which must fit into a frame of the mesh.
const MAX_SENT_BYTES: usize = 48 * 1024;

/// A replica's own problems. Replicas exchange it, so the field names are fixed.
#[derive(Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct ReplicaStatus {
    name: String,
    findings: Vec<FindingView>,
}

impl ReplicaStatus {
    /// Takes the most severe problems that fit into a message.
    pub(crate) fn new(name: String, own: &Evaluation) -> Self {
        let mut size = 0;
        let fits = |finding: &&FindingView| {
            size += serde_json::to_vec(finding).map_or(0, |json| json.len());
            size <= MAX_SENT_BYTES
        };

        let problems = own.findings.iter().map(|it| &it.view).filter(|it| is_problem(it));
        Self { name, findings: problems.take_while(fits).cloned().collect() }
    }
}

impl Evaluation {
    /// Adds the problems of the other replicas. A problem that several report is listed once, at its highest severity.
    pub(crate) fn with_peers(self, own_name: &str, mut peers: Vec<ReplicaStatus>) -> Diagnosis {
        // A severity of a later release cannot be ranked.
        peers.retain(|peer| peer.findings.iter().all(|it| it.severity.is_known()));
        let replicas = 1 + peers.len();
        peers.sort();

        let mut all: Vec<_> = self.findings.into_iter().map(|it| it.view).collect();
        for problem in all.iter_mut().filter(|it| is_problem(it)) {
            problem.replicas.push(own_name.into());
        }

        for ReplicaStatus { name, findings } in peers {
            for finding in findings {
                add(&mut all, &name, finding);
            }
        }

        all.iter_mut().filter(|it| it.replicas.len() == replicas).for_each(|it| it.replicas.clear());
        all.sort();

        let notes: Vec<_> = self.notes.into_iter().map(|it| it.view).collect();
        Diagnosis {
            severity: all.first().map(|first| first.severity.clone()),
            summary: summary(&all, &notes),
            findings: Some(all),
            notes,
            survival: self.survival,
        }
    }
}

fn is_problem(finding: &FindingView) -> bool {
    finding.severity != Severity::Info || finding.pending
}

fn add(all: &mut Vec<FindingView>, replica: &str, finding: FindingView) {
    // Each replica can get another error from the same failed shard.
    let is_same = |it: &&mut FindingView| {
        (&it.kind, &it.subjects) == (&finding.kind, &finding.subjects)
            && (it.cause == finding.cause || it.kind == "shard_down")
    };
    let Some(known) = all.iter_mut().find(is_same) else {
        return all.push(FindingView { replicas: vec![replica.into()], remote: true, ..finding });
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
    use crate::findings::{Finding, SeverityExt};

    fn evaluation(findings: &[(Severity, &str)]) -> Evaluation {
        let findings = findings.iter().map(|(severity, cause)| severity.finding("k", *cause, "")).collect();
        Evaluation { findings, ..Evaluation::default() }
    }

    #[test]
    fn each_problem_is_listed_once_with_the_replicas_that_report_it() {
        let peer = evaluation(&[(Critical, "shared"), (Warning, "there"), (Info, "detail")]);
        let own = evaluation(&[(Warning, "here"), (Warning, "shared")]);

        let site = own.with_peers("a", vec![ReplicaStatus::new("b".into(), &peer)]);
        let listed: Vec<_> = site.findings().iter().map(|it| (&*it.cause, it.replicas.concat(), it.remote)).collect();

        assert_eq!(site.summary, "1 critical problem, 2 warnings");
        assert_eq!(
            listed,
            [("shared", String::new(), false), ("here", "a".into(), false), ("there", "b".into(), true)]
        );
    }

    #[test]
    fn failed_shard_is_one_problem_even_if_the_replicas_get_different_errors() {
        let down = |cause| Evaluation {
            findings: vec![Finding::shard_fault("shard_down", cause, "")],
            ..Evaluation::default()
        };

        let site = down("no route").with_peers("a", vec![ReplicaStatus::new("b".into(), &down("timeout"))]);
        assert_eq!(site.summary, "1 critical problem");
    }

    #[test]
    fn peer_with_an_unknown_severity_is_ignored() {
        let peer = ReplicaStatus::new("b".into(), &evaluation(&[("fatal".into(), "there")]));
        assert_eq!(evaluation(&[]).with_peers("a", vec![peer]).severity, None);
    }

    #[test]
    fn most_severe_problems_fit_into_a_frame() {
        let long = "x".repeat(1000);
        let findings = [[(Critical, "first")].as_slice(), &vec![(Warning, long.as_str()); 100]].concat();

        let json = serde_json::to_string(&ReplicaStatus::new("a".into(), &evaluation(&findings))).unwrap();
        assert!(json.contains("first") && json.len() < proxy_routing::replicas::mesh::MAX_URGENT_BYTES);
    }
}
