//! Collects the errors and warnings of a resource.

use std::fmt;

use crate::model::Problem;

/// All validation errors of one resource. Never empty.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Invalid(pub Vec<Problem>);

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, problem) in self.0.iter().enumerate() {
            if n > 0 {
                f.write_str("; ")?;
            }
            problem.fmt(f)?;
        }
        Ok(())
    }
}

/// Collects all errors and warnings instead of stopping at the first.
#[derive(Default)]
pub struct Problems {
    errors: Vec<Problem>,
    pub(crate) warnings: Vec<Problem>,
}

impl Problems {
    pub(crate) fn add(&mut self, path: impl Into<String>, advice: impl Into<String>) {
        self.errors.push(Problem { path: path.into(), advice: advice.into() });
    }

    pub(crate) fn warn(&mut self, path: impl Into<String>, advice: impl Into<String>) {
        let warning = Problem { path: path.into(), advice: advice.into() };
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    pub(crate) fn extend(&mut self, errors: Vec<Problem>) {
        self.errors.extend(errors);
    }

    pub(crate) fn check(&mut self, condition: bool, path: &str, advice: &str) {
        if !condition {
            self.add(path, advice);
        }
    }

    pub fn finish(self) -> Result<Vec<Problem>, Invalid> {
        let Self { mut errors, warnings } = self;
        if errors.is_empty() {
            return Ok(warnings);
        }

        errors.sort();
        errors.dedup();
        Err(Invalid(errors))
    }
}
