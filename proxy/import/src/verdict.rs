//! The result of converting one line.

use std::{fmt, mem};

/// Result of converting one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LineVerdict {
    /// Converted to the named fields.
    Carried(String),
    /// The line has no effect on traffic, or Roompin has its behaviour built in. The string gives the reason.
    NotNeeded(String),
    /// Converted in part. The string names the fields, followed by one line for each difference.
    Partly(String),
    /// Not converted, for the given reason.
    NotCarried(String),
}

impl LineVerdict {
    /// Whether Roompin may handle some request differently from HAProxy because of this line.
    pub(crate) fn needs_decision(&self) -> bool {
        matches!(self, Self::Partly(_) | Self::NotCarried(_))
    }

    /// Adds a difference from HAProxy, which makes the verdict `Partly`. A `NotCarried` verdict is left unchanged.
    pub(crate) fn decide(&mut self, reason: &str) {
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
    pub verdict: LineVerdict,
    /// Whether the line may keep out a client that the converted rules would admit.
    pub is_lost_restriction: bool,
}

impl Note {
    pub(crate) fn new(file: usize, line: usize, text: &str, verdict: LineVerdict) -> Self {
        Self { file, line, text: text.to_owned(), verdict, is_lost_restriction: false }
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (label, detail) = match &self.verdict {
            LineVerdict::Carried(detail) => ("carried over", detail),
            LineVerdict::NotNeeded(detail) => ("not needed", detail),
            LineVerdict::Partly(detail) => ("PARTLY carried over", detail),
            LineVerdict::NotCarried(detail) => ("NOT carried over", detail),
        };
        write!(f, "{}: {label}: {}", self.line, printable(&self.text))?;
        detail.lines().try_for_each(|line| write!(f, "\n      {}", printable(line)))?;

        if self.is_lost_restriction {
            write!(f, "\n      MAY RESTRICT ACCESS: the result does not start until you have decided on this line")?;
        }
        Ok(())
    }
}

/// Replaces control characters, which a terminal would interpret.
pub(crate) fn printable(text: &str) -> String {
    text.replace('\t', " ").replace(char::is_control, "?")
}

pub(crate) fn carried(what: impl Into<String>) -> LineVerdict {
    LineVerdict::Carried(what.into())
}

/// A verdict for a line whose behaviour is built in. Words that the translator has not consumed are still reported.
pub(crate) fn built_in(what: &str) -> LineVerdict {
    LineVerdict::NotNeeded(what.into())
}

pub(crate) fn not_carried(reason: impl Into<String>) -> LineVerdict {
    LineVerdict::NotCarried(reason.into())
}
