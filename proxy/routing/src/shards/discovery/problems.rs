//! Deduplicated logging of discovery problems.

/// Logs a source's problems only when they change.
#[derive(Default)]
pub struct ProblemLog {
    last: Vec<String>,
}

impl ProblemLog {
    pub fn report(&mut self, mut problems: Vec<String>, source: &str) {
        problems.sort_unstable();
        if problems == self.last {
            return;
        }

        match problems.split_first() {
            None => tracing::info!(%source, "discovery recovered"),
            Some((problem, [])) => tracing::warn!(%source, problem, "discovery failed"),
            Some((problem, more)) => {
                tracing::warn!(%source, problem, more = more.len(), "discovery failed");
            }
        }
        self.last = problems;
    }
}
