//! The import report: a verdict for each input line.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    sections::{Line, LineId},
    tokens::Tokens,
    verdict::{LineVerdict, Note},
};

/// Collects the verdicts. The first translator that accepts a line determines its verdict.
#[derive(Debug, Default)]
pub(crate) struct Report {
    notes: BTreeMap<LineId, Note>,
    /// Differences from HAProxy's behaviour that only appear when several lines are considered together, each with the
    /// line for which it is reported.
    decisions: BTreeSet<(LineId, String)>,
    /// The lines that are converted, but apply to other clients or requests than in HAProxy.
    weakened: BTreeSet<LineId>,
}

impl Report {
    /// Offers a line that has no verdict yet to a translator, which declines it by returning `None`.
    pub(crate) fn offer<'a>(&mut self, line: &'a Line, translate: impl FnOnce(&mut Tokens<'a>) -> Option<LineVerdict>) {
        if self.notes.contains_key(&line.id()) {
            return;
        }

        let mut tokens = Tokens::new(line);
        let Some(verdict) = translate(&mut tokens) else { return };
        if line.words.iter().any(|word| word.contains(char::REPLACEMENT_CHARACTER)) {
            tokens.weaken("the line has bytes that are not UTF-8, which became U+FFFD: write the characters in UTF-8");
        }
        if tokens.is_weakened || !line.unset.is_empty() && line.word(0) != "bind" {
            self.weakened.insert(line.id());
        }

        let mut verdict = tokens.finish(verdict);
        for name in &line.unset {
            verdict.decide(&format!("the variable {name} is not set: run the import with the value that HAProxy uses"));
        }

        self.notes.insert(line.id(), Note::new(line.file, line.number, &line.text, verdict));
    }

    /// Translates a line, unless it has a verdict already.
    pub(crate) fn translate<'a>(&mut self, line: &'a Line, translate: impl FnOnce(&mut Tokens<'a>) -> LineVerdict) {
        self.offer(line, |tokens| Some(translate(tokens)));
    }

    /// Records that Roompin behaves differently from HAProxy for a line, so that the operator must decide on it. It may
    /// be called before or after the line is translated.
    pub(crate) fn decide(&mut self, line: &Line, reason: impl Into<String>) {
        self.decisions.insert((line.id(), reason.into()));
    }

    /// Like [`Self::decide`], for the kind of difference that [`Tokens::weaken`] describes.
    pub(crate) fn weaken(&mut self, line: &Line, reason: impl Into<String>) {
        self.weakened.insert(line.id());
        self.decide(line, reason);
    }

    /// Whether a line is not carried over, or applies to other clients or requests than in HAProxy.
    pub(crate) fn is_weakened(&self, line: &Line) -> bool {
        let is_missing = |note: &Note| matches!(note.verdict, LineVerdict::NotCarried(_));
        self.weakened.contains(&line.id()) || self.notes.get(&line.id()).is_some_and(is_missing)
    }

    /// Whether a line is carried over, at least in part.
    pub(crate) fn is_converted(&self, line: &Line) -> bool {
        self.notes
            .get(&line.id())
            .is_some_and(|note| matches!(note.verdict, LineVerdict::Carried(_) | LineVerdict::Partly(_)))
    }

    /// Records that a line may keep out a client that the converted rules would admit.
    pub(crate) fn mark_lost_restriction(&mut self, line: &Line) {
        if let Some(note) = self.notes.get_mut(&line.id()) {
            note.is_lost_restriction = true;
        }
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
