//! The import report: a verdict for each input line.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    sections::{Line, LineId},
    tokens::Tokens,
    verdict::{Note, Verdict},
};

/// Collects the verdicts. The first translator that accepts a line determines its verdict.
#[derive(Debug, Default)]
pub(crate) struct Report {
    notes: BTreeMap<LineId, Note>,
    /// Differences from HAProxy's behaviour that only appear when several lines are considered together, each with the
    /// line for which it is reported.
    decisions: BTreeSet<(LineId, String)>,
}

impl Report {
    /// Offers a line that has no verdict yet to a translator, which declines it by returning `None`.
    pub(crate) fn offer<'a>(&mut self, line: &'a Line, translate: impl FnOnce(&mut Tokens<'a>) -> Option<Verdict>) {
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
    pub(crate) fn translate<'a>(&mut self, line: &'a Line, translate: impl FnOnce(&mut Tokens<'a>) -> Verdict) {
        self.offer(line, |tokens| Some(translate(tokens)));
    }

    /// Records that Roompin behaves differently from HAProxy for a line, so that the operator must decide on it. It may
    /// be called before or after the line is translated.
    pub(crate) fn decide(&mut self, line: &Line, reason: impl Into<String>) {
        self.decisions.insert((line.id(), reason.into()));
    }

    /// Leaves a line out of the report.
    pub(crate) fn omit(&mut self, line: &Line) {
        self.notes.remove(&line.id());
    }

    pub(crate) fn into_notes(mut self) -> Vec<Note> {
        for (id, reason) in &self.decisions {
            if let Some(note) = self.notes.get_mut(id) {
                note.verdict.decide(reason);
            }
        }
        self.notes.into_values().collect()
    }
}
