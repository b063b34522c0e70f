//! The words of one line, as a translator consumes them.
//!
//! A translator cannot ignore a word by accident: if it leaves any word unconsumed, the report marks the line as
//! needing a decision by the operator.

use crate::{sections::Line, verdict::LineVerdict};

/// A cursor over the words that follow a line's keyword.
pub(crate) struct Tokens<'a> {
    pub(crate) line: &'a Line,
    remaining: &'a [String],
    /// Words that the translator has passed over.
    skipped: Vec<&'a str>,
    decisions: Vec<String>,
    /// Whether one of the decisions was recorded with [`Self::weaken`].
    pub(crate) is_weakened: bool,
}

impl<'a> Tokens<'a> {
    pub(crate) fn new(line: &'a Line) -> Self {
        let remaining = line.words.get(1..).unwrap_or_default();
        Self { line, remaining, skipped: Vec::new(), decisions: Vec::new(), is_weakened: false }
    }

    /// Returns the next word without consuming it, or an empty string at the end of the line.
    pub(crate) fn peek(&self) -> &'a str {
        self.remaining.first().map_or("", String::as_str)
    }

    /// Consumes the next word.
    pub(crate) fn take(&mut self) -> Option<&'a str> {
        let (first, rest) = self.remaining.split_first()?;
        self.remaining = rest;
        Some(first)
    }

    /// Consumes the next word, or returns an empty string at the end of the line.
    pub(crate) fn word(&mut self) -> &'a str {
        self.take().unwrap_or_default()
    }

    /// Consumes the next word if it is one of `words`.
    pub(crate) fn accept(&mut self, words: &[&str]) -> bool {
        words.contains(&self.peek()) && self.take().is_some()
    }

    /// Consumes the next word, unless it starts the condition of a rule.
    pub(crate) fn argument(&mut self) -> Option<&'a str> {
        if matches!(self.peek(), "if" | "unless") { None } else { self.take() }
    }

    /// Consumes all remaining words.
    pub(crate) fn rest(&mut self) -> &'a [String] {
        std::mem::take(&mut self.remaining)
    }

    /// Consumes a line that has no effect, whatever its arguments are.
    pub(crate) fn not_needed(&mut self, reason: &str) -> LineVerdict {
        self.rest();
        LineVerdict::NotNeeded(reason.into())
    }

    /// Records that a word was taken but not translated.
    pub(crate) fn skip(&mut self, word: &'a str) {
        self.skipped.push(word);
    }

    /// Records a difference from HAProxy that the operator must decide on.
    pub(crate) fn decide(&mut self, reason: impl Into<String>) {
        self.decisions.push(reason.into());
    }

    /// Like [`Self::decide`], for a difference that changes the clients or requests to which the line applies. If the
    /// line restricts access, the result may admit more clients than HAProxy does.
    pub(crate) fn weaken(&mut self, reason: impl Into<String>) {
        self.is_weakened = true;
        self.decide(reason);
    }

    /// Clamps a value to the range of the Roompin setting `field`. If that changes the value, the line is reported as
    /// needing a decision.
    pub(crate) fn clamp(&mut self, value: u64, min: u64, max: u64, field: &str) -> u64 {
        if !(min..=max).contains(&value) {
            self.decide(format!("the value is outside the range of {field}, so the nearest valid value is used"));
        }
        value.clamp(min, max)
    }

    /// Adds the recorded decisions and the words that were not consumed to the translator's verdict.
    pub(crate) fn finish(mut self, mut verdict: LineVerdict) -> LineVerdict {
        self.skipped.extend(self.remaining.iter().map(String::as_str));
        if !self.skipped.is_empty() {
            self.decisions.push(format!("not translated: {}", self.skipped.join(" ")));
        }

        self.decisions.dedup();
        self.decisions.iter().for_each(|reason| verdict.decide(reason));
        verdict
    }
}
