//! Errors and warnings of a configuration file, collected during parsing and printed in file order.

use std::{
    cell::RefCell,
    collections::BTreeSet,
    fmt, io,
    path::{Path, PathBuf},
};

use serde_saphyr::Location;

use crate::shard_tls::TrustStore;

/// Maximum number of errors printed per file, so that passing the wrong file does not flood the terminal.
const MAX_PRINTED: usize = 100;

/// The error that every field with a file path gets when `Report::without_files` is set.
pub(crate) const FILE_NOT_OPENED: &str = "the file is not opened";

/// A position in the file. Lines and columns (in characters) start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct At {
    /// Line number.
    pub line: u64,
    /// Column number.
    pub column: u64,
}

impl At {
    /// The position of the first character.
    pub const START: Self = Self { line: 1, column: 1 };
}

impl From<Location> for At {
    fn from(location: Location) -> Self {
        // The parser reports an unknown location as 0:0.
        Self { line: location.line().max(1), column: location.column().max(1) }
    }
}

/// One error or warning. Displayed as `line:column: field: message`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Position in the file, or `None` if the finding concerns the whole file (for example, it cannot be opened).
    pub at: Option<At>,
    /// Path of the field, such as `shards.static[1].weight`; empty if the finding concerns no field.
    pub field: String,
    /// Description of the problem and of the expected value.
    pub message: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(At { line, column }) = self.at {
            write!(f, "{line}:{column}: ")?;
        } else {
            f.write_str(" ")?;
        }
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field)?;
        }
        f.write_str(&self.message)
    }
}

/// All errors of a file, in file order. Displayed as `file:line:column: field: message`, one per line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ConfigErrors {
    /// Path of the file, as given by the caller.
    pub file: PathBuf,
    /// The errors; never empty.
    pub findings: Vec<Finding>,
    /// The other files that the configuration names, any of which may be the cause.
    pub named_files: Vec<PathBuf>,
}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let file = self.file.display();
        for (n, finding) in self.findings.iter().take(MAX_PRINTED).enumerate() {
            let newline = if n == 0 { "" } else { "\n" };
            write!(f, "{newline}{file}:{finding}")?;
        }
        match self.findings.len().saturating_sub(MAX_PRINTED) {
            0 => Ok(()),
            more => write!(f, "\n{file}: and {more} more"),
        }
    }
}

/// Collects errors and warnings while a file is parsed.
///
/// All sections of a file share one report on one thread, so it uses `RefCell`.
#[derive(Debug, Default)]
pub(crate) struct Report {
    errors: RefCell<Vec<Finding>>,
    warnings: RefCell<Vec<Finding>>,
    unknown: RefCell<Vec<UnknownField>>,
    known: RefCell<BTreeSet<String>>,
    /// Omitted settings that would have another default under systemd.
    pub(crate) systemd_defaults: RefCell<Vec<&'static str>>,
    /// Whether the configuration is for another machine, so that the files that it names must not be opened.
    pub(crate) without_files: bool,
    pub(crate) named_files: RefCell<Vec<PathBuf>>,
    pub(crate) trust_store: TrustStore,
}

/// A field that no reader requested. Its message is built last, when all valid names are available for suggestions.
#[derive(Debug)]
struct UnknownField {
    at: At,
    /// Path of the section with a trailing dot, or empty at the top level.
    prefix: String,
    key: String,
    /// The section's valid field names.
    names: Vec<&'static str>,
}

impl Report {
    pub(crate) fn error(&self, at: At, field: &str, message: impl Into<String>) {
        self.errors.borrow_mut().push(finding(at, field, message));
    }

    pub(crate) fn warn(&self, at: At, field: &str, message: impl Into<String>) {
        self.warnings.borrow_mut().push(finding(at, field, message));
    }

    pub(crate) fn unknown(&self, at: At, prefix: String, key: &str, names: &[&'static str]) {
        self.unknown.borrow_mut().push(UnknownField { at, prefix, key: key.to_owned(), names: names.to_vec() });
    }

    /// Records a valid field path, in which list indexes are written as `[]`.
    pub(crate) fn record_known(&self, pattern: String) {
        self.known.borrow_mut().insert(pattern);
    }

    /// Returns the paths of all fields that the readers requested.
    #[cfg(test)]
    pub(crate) fn known(&self) -> BTreeSet<String> {
        self.known.borrow().clone()
    }

    /// Returns the errors and the warnings, both in file order.
    pub(crate) fn finish(self) -> (Vec<Finding>, Vec<Finding>) {
        let mut errors = self.errors.into_inner();
        let mut warnings = self.warnings.into_inner();
        let known = self.known.into_inner();

        for UnknownField { at, prefix, key, mut names } in self.unknown.into_inner() {
            let field = format!("{prefix}{}", clip(&key));
            let suggestion = suggest(&key, &names, &known).map(|name| format!("; did you mean {name}?"));
            names.sort_unstable();
            let hint = letter_hint(&key);
            let suggestion = suggestion.unwrap_or_default();
            let message = format!("unknown field{hint}{suggestion} (known fields: {})", names.join(", "));
            errors.push(Finding { at: Some(at), field, message });
        }

        errors.sort_by_key(|finding| finding.at);
        warnings.sort_by_key(|finding| finding.at);
        (errors, warnings)
    }
}

fn finding(at: At, field: &str, message: impl Into<String>) -> Finding {
    Finding { at: Some(at), field: field.to_owned(), message: message.into() }
}

/// Suggests a field for an unknown `key`: a similar name in the same section, or else the same name in another section.
fn suggest(key: &str, names: &[&'static str], known: &BTreeSet<String>) -> Option<String> {
    let normalize = |name: &str| name.chars().filter(|c| !"_- ".contains(*c)).collect::<String>().to_lowercase();
    let wanted: String = normalize(key).chars().take(64).collect();
    let closest = names
        .iter()
        .map(|name| (strsim::levenshtein(&wanted, &normalize(name)), *name))
        .filter(|(edits, name)| *edits <= (name.len() / 3).max(1))
        .min();

    let elsewhere = || known.iter().find(|path| path.rsplit('.').next() == Some(key));
    closest.map(|(_, name)| name.to_owned()).or_else(|| elsewhere().cloned())
}

/// Prepares text from the file for a message: escapes characters that could garble a terminal, and truncates it.
pub(crate) fn clip(text: &str) -> String {
    const MAX: usize = 60;
    let escaped = text.escape_debug().to_string();
    match escaped.char_indices().nth(MAX) {
        Some((end, _)) => format!("{}…", &escaped[..end]),
        None => escaped,
    }
}

/// Writes one line for each warning about `file`.
pub fn report_warnings(file: &Path, warnings: &[Finding], err: &mut impl io::Write) -> io::Result<()> {
    warnings.iter().try_for_each(|warning| writeln!(err, "{}:{warning} (warning)", file.display()))
}

/// Returns a suffix for an error message if `text` mixes ASCII with Greek or Cyrillic letters, many of which look like
/// Latin ones.
pub(crate) fn letter_hint(text: &str) -> String {
    match text.chars().find(|c| ('\u{370}'..='\u{52f}').contains(c)) {
        Some(c) if text.chars().any(|c| c.is_ascii_alphanumeric()) => {
            format!(" ('{c}' is U+{:04X}, not a Latin letter)", u32::from(c))
        }
        _ => String::new(),
    }
}
