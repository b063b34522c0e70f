//! The import report: a verdict for each input line.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, mem,
};

use super::{
    sections::{Line, LineId},
    tokens::Tokens,
};

/// Result of converting one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Converted to the named fields.
    Carried(String),
    /// The line has no effect on traffic, or Roompin has its behaviour built in. The string gives the reason.
    NotNeeded(String),
    /// Converted in part. The string names the fields, followed by one line for each difference.
    Partly(String),
    /// Not converted, for the given reason.
    NotCarried(String),
}

impl Verdict {
    /// Whether some request may get another result than from HAProxy because of this line.
    pub(crate) fn needs_decision(&self) -> bool {
        matches!(self, Self::Partly(_) | Self::NotCarried(_))
    }

    /// Adds a difference from HAProxy. A line that is not carried over at all keeps its one reason.
    pub(super) fn decide(&mut self, reason: &str) {
        if let Self::Carried(detail) | Self::NotNeeded(detail) | Self::Partly(detail) = self {
            *self = Self::Partly(mem::take(detail) + "\ndecide: " + reason);
        }
    }
}

/// A line and its verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Note {
    /// Index of the input file, starting at 0.
    pub file: usize,
    /// Line number, starting at 1.
    pub line: usize,
    /// Original text of the line.
    pub text: String,
    /// Result of converting the line.
    pub verdict: Verdict,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (label, detail) = match &self.verdict {
            Verdict::Carried(detail) => ("carried over", detail),
            Verdict::NotNeeded(detail) => ("not needed", detail),
            Verdict::Partly(detail) => ("PARTLY carried over", detail),
            Verdict::NotCarried(detail) => ("NOT carried over", detail),
        };
        write!(f, "{}: {label}: {}", self.line, printable(&self.text))?;
        detail.lines().try_for_each(|line| write!(f, "\n      {}", printable(line)))
    }
}

/// Replaces control characters, which a terminal would interpret.
pub(super) fn printable(text: &str) -> String {
    text.replace('\t', " ").replace(char::is_control, "?")
}

/// Collects the verdicts. The first translator that accepts a line determines its verdict.
#[derive(Debug, Default)]
pub(super) struct Report {
    notes: BTreeMap<LineId, Note>,
    /// Differences that only appear when several lines are considered together.
    decisions: BTreeSet<(LineId, String)>,
}

impl Report {
    /// Offers a line that has no verdict yet to a translator, which declines it by returning `None`.
    pub(super) fn offer<'a>(&mut self, line: &'a Line, translate: impl FnOnce(&mut Tokens<'a>) -> Option<Verdict>) {
        if self.notes.contains_key(&line.id()) {
            return;
        }
        let mut tokens = Tokens::new(line);
        let Some(verdict) = translate(&mut tokens) else { return };
        let mut verdict = tokens.finish(verdict);
        for name in &line.unset {
            verdict.decide(&format!("the variable {name} is not set: run the import with the value that HAProxy uses"));
        }
        self.notes.insert(line.id(), Note { file: line.file, line: line.number, text: line.text.clone(), verdict });
    }

    /// Translates a line, unless it has a verdict already.
    pub(super) fn translate<'a>(&mut self, line: &'a Line, translate: impl FnOnce(&mut Tokens<'a>) -> Verdict) {
        self.offer(line, |tokens| Some(translate(tokens)));
    }

    /// Adds a difference from HAProxy to a line, before or after its translation.
    pub(super) fn decide(&mut self, line: &Line, reason: impl Into<String>) {
        self.decisions.insert((line.id(), reason.into()));
    }

    /// Leaves a line out of the report.
    pub(super) fn omit(&mut self, line: &Line) {
        self.notes.remove(&line.id());
    }

    pub(super) fn into_notes(mut self) -> Vec<Note> {
        for (id, reason) in &self.decisions {
            if let Some(note) = self.notes.get_mut(id) {
                note.verdict.decide(reason);
            }
        }
        self.notes.into_values().collect()
    }
}
