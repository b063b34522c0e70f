//! Parses an HAProxy configuration into sections of numbered lines (HAProxy configuration manual, 2.1).

use std::cell::RefCell;

use super::{
    limits::{ImportError, MAX_IF_DEPTH, MAX_PARENTHESES, MAX_SECTIONS},
    preprocess::{ConditionStack, Directive},
    report::{Note, Verdict},
    words::{Environment, split},
};

/// Keywords that start a section.
const SECTIONS: [&str; 18] = [
    "global",
    "defaults",
    "frontend",
    "backend",
    "listen",
    "peers",
    "resolvers",
    "mailers",
    "userlist",
    "cache",
    "program",
    "http-errors",
    "ring",
    "log-forward",
    "fcgi-app",
    "crt-store",
    "traces",
    "acme",
];

/// The index of a line's file, and its number.
pub(super) type LineId = (usize, usize);

/// A non-empty configuration line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    /// Index of the input file, starting at 0.
    pub(super) file: usize,
    /// Line number, starting at 1.
    pub(super) number: usize,
    pub(super) words: Vec<String>,
    /// Original text, without surrounding whitespace.
    pub(super) text: String,
    /// The environment variables that the line refers to, and that are not set.
    pub(super) unset: Vec<String>,
}

impl Line {
    pub(super) fn id(&self) -> LineId {
        (self.file, self.number)
    }

    /// Returns the word at an index, or an empty string.
    pub(super) fn word(&self, at: usize) -> &str {
        self.words.get(at).map_or("", String::as_str)
    }

    /// Returns the word that follows `word`.
    pub(super) fn after(&self, word: &str) -> Option<&str> {
        let at = self.words.iter().position(|other| other == word)?;
        self.words.get(at + 1).map(String::as_str)
    }

    pub(super) fn has(&self, word: &str) -> bool {
        self.words.iter().any(|other| other == word)
    }
}

/// A configuration section, such as a `frontend` or `backend`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Block {
    pub(super) kind: String,
    pub(super) name: String,
    /// Name of the `defaults` section given with `from`, if any.
    pub(super) from: Option<String>,
    pub(super) lines: Vec<Line>,
}

/// Parses the files in order. Lines before the first section form a section with an empty kind. Preprocessor directives
/// get their verdict here, and lines in inactive `.if` branches get no verdict.
pub(super) fn read(texts: &[&str], environment: Environment<'_>) -> Result<(Vec<Block>, Vec<Note>), ImportError> {
    let mut blocks = vec![Block { kind: String::new(), name: String::new(), from: None, lines: Vec::new() }];
    let mut notes = Vec::new();
    for (file, text) in texts.iter().enumerate() {
        let mut levels = ConditionStack::default();
        for (number, text) in (1..).zip(text.lines()) {
            let text = text.trim();
            if let Some(directive) = text.starts_with('.').then(|| levels.apply(text, environment)).flatten() {
                if levels.depth() > MAX_IF_DEPTH {
                    return Err(ImportError::IfDepth { file, line: number });
                }
                let verdict = match directive {
                    Directive::BranchStart(true) => {
                        Verdict::NotNeeded("the condition is true, so its block is imported".into())
                    }
                    Directive::BranchStart(false) => {
                        Verdict::NotNeeded("the condition is false, so its block is skipped".into())
                    }
                    Directive::BlockEnd | Directive::Diagnostic => {
                        Verdict::NotNeeded("this directive configures nothing".into())
                    }
                    Directive::TooComplex => Verdict::NotCarried(format!(
                        "this condition exceeds the limit of {MAX_PARENTHESES} opening parentheses, so its block is skipped"
                    )),
                    Directive::Unknown => {
                        Verdict::NotCarried("this condition is not supported, so its block is skipped".into())
                    }
                };
                notes.push(Note { file, line: number, text: text.to_owned(), verdict });
                continue;
            }
            let unset = RefCell::new(Vec::new());
            let words = split(text, &|name| {
                let value = environment(name);
                unset.borrow_mut().extend(value.is_none().then(|| name.to_owned()));
                value
            });
            if words.is_empty() || !levels.is_active() {
                continue;
            }
            let line = Line { file, number, words, text: text.to_owned(), unset: unset.into_inner() };
            if SECTIONS.contains(&line.word(0)) {
                let (name, from, extra) = match line.words.get(1..).unwrap_or_default() {
                    [keyword, from, extra @ ..] if keyword == "from" => ("", Some(from.clone()), extra),
                    [name, keyword, from, extra @ ..] if keyword == "from" => {
                        (name.as_str(), Some(from.clone()), extra)
                    }
                    [name, extra @ ..] => (name.as_str(), None, extra),
                    [] => ("", None, &[][..]),
                };
                if !extra.is_empty() {
                    let reason = format!("not translated: {}; an address belongs on a bind line", extra.join(" "));
                    notes.push(Note {
                        file,
                        line: number,
                        text: text.to_owned(),
                        verdict: Verdict::NotCarried(reason),
                    });
                }
                blocks.push(Block { kind: line.word(0).to_owned(), name: name.to_owned(), from, lines: Vec::new() });
            } else if let Some(block) = blocks.last_mut() {
                block.lines.push(line);
            }
        }
    }
    blocks.retain(|block| !block.kind.is_empty() || !block.lines.is_empty());
    if blocks.len() > MAX_SECTIONS {
        return Err(ImportError::TooMany { what: "sections", count: blocks.len(), limit: MAX_SECTIONS });
    }
    Ok((blocks, notes))
}

/// Parses a duration into milliseconds: `5s`, `300ms`, `1d`, or a plain number (HAProxy configuration manual, 2.5).
pub(super) fn parse_duration(text: &str) -> Option<u64> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().ok()?;
    match unit {
        "us" => Some(number.div_ceil(1_000)),
        "" | "ms" => Some(number),
        "s" => number.checked_mul(1_000),
        "m" => number.checked_mul(60_000),
        "h" => number.checked_mul(3_600_000),
        "d" => number.checked_mul(86_400_000),
        _ => None,
    }
}

/// Parses a size such as `200k` (HAProxy configuration manual, 2.6).
pub(super) fn size(text: &str) -> Option<u64> {
    let (number, factor) = match text.to_ascii_lowercase() {
        text if text.ends_with('k') => (text.trim_end_matches('k').to_owned(), 1 << 10),
        text if text.ends_with('m') => (text.trim_end_matches('m').to_owned(), 1 << 20),
        text if text.ends_with('g') => (text.trim_end_matches('g').to_owned(), 1 << 30),
        text => (text, 1),
    };
    number.parse::<u64>().ok()?.checked_mul(factor)
}

/// Formats a duration for Roompin's configuration.
pub(super) fn format_duration(millis: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    match units.iter().find(|(unit, _)| millis > 0 && millis.is_multiple_of(*unit)) {
        Some((unit, name)) => format!("{}{name}", millis / unit),
        None => format!("{millis}ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_parsed_into_sections_of_numbered_lines() {
        let text =
            "# top\nstray line\nglobal\n  maxconn 5\n\nbackend web # main\n  server a 10.0.0.1:80 weight 5 check\n";
        let (blocks, _) = read(&[text], &|_| None).unwrap();
        let names: Vec<_> = blocks.iter().map(|block| (block.kind.as_str(), block.name.as_str())).collect();
        assert_eq!(names, [("", ""), ("global", ""), ("backend", "web")]);
        let server = &blocks[2].lines[0];
        assert_eq!((server.number, server.word(1), server.after("weight")), (7, "a", Some("5")));
        assert!(server.has("check") && !server.has("backup") && server.word(99).is_empty());
    }

    #[test]
    fn durations_and_sizes_are_parsed_and_formatted() {
        assert_eq!(
            ["5s", "300", "1d", "1h", "3m", "900us", "x", "5y"].map(parse_duration).map(Option::unwrap_or_default),
            [5_000, 300, 86_400_000, 3_600_000, 180_000, 1, 0, 0]
        );
        assert_eq!(["200k", "2M", "7", "k"].map(size), [Some(204_800), Some(2 << 20), Some(7), None]);
        assert_eq!([5_000, 1_500, 86_400_000].map(format_duration), ["5s", "1500ms", "1d"]);
    }
}
