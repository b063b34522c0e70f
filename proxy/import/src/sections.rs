//! Parses an HAProxy configuration into sections of numbered lines (HAProxy configuration manual, 2.1).

use std::cell::RefCell;

use crate::{
    limits::{ImportError, MAX_IF_DEPTH, MAX_PARENTHESES, MAX_SECTIONS},
    preprocess::{ConditionStack, Directive},
    verdict::{LineVerdict, Note},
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

/// Whether a keyword starts a section.
pub(crate) fn is_section(keyword: &str) -> bool {
    SECTIONS.contains(&keyword)
}

/// Identifies a line by the index of its file and its line number.
pub(crate) type LineId = (usize, usize);

/// A non-empty configuration line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    /// Index of the input file, starting at 0.
    pub(crate) file: usize,
    /// Line number, starting at 1.
    pub(crate) number: usize,
    pub(crate) words: Vec<String>,
    /// Original text, without surrounding whitespace.
    pub(crate) text: String,
    /// The environment variables that the line refers to, and that are not set.
    pub(crate) unset: Vec<String>,
}

impl Line {
    pub(crate) fn id(&self) -> LineId {
        (self.file, self.number)
    }

    /// Returns the word at an index, or an empty string.
    pub(crate) fn word(&self, at: usize) -> &str {
        self.words.get(at).map_or("", String::as_str)
    }

    /// Returns the word that follows `word`.
    pub(crate) fn after(&self, word: &str) -> Option<&str> {
        let at = self.words.iter().position(|other| other == word)?;
        self.words.get(at + 1).map(String::as_str)
    }

    pub(crate) fn has(&self, word: &str) -> bool {
        self.words.iter().any(|other| other == word)
    }

    /// Returns the action of a rule, or else the line's keyword.
    fn action(&self) -> &str {
        match self.word(0) {
            "http-request" | "http-response" | "quic-initial" => self.word(1),
            "tcp-request" | "tcp-response" => self.word(2),
            keyword => keyword,
        }
    }

    /// Whether the line refuses clients, or passes them to a script that can. The keywords that start with `req` and
    /// `rsp`, and `block`, are those of HAProxy 2.0 and earlier.
    pub(crate) fn refuses_clients(&self) -> bool {
        match self.action() {
            "auth" | "deny" | "reject" | "silent-drop" | "tarpit" | "close" | "dgram-drop" | "disabled" => true,
            "block" | "reqdeny" | "reqideny" | "reqtarpit" | "reqitarpit" | "rspdeny" | "rspideny" => true,
            "use-service" => !self.has("prometheus-exporter"),
            action => action.starts_with("lua."),
        }
    }

    /// Whether the line responds with a redirect or a fixed response.
    pub(crate) fn responds(&self) -> bool {
        matches!(self.action(), "redirect" | "return")
    }
}

/// A configuration section, such as a `frontend` or `backend`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) kind: String,
    pub(crate) name: String,
    /// Name of the `defaults` section given with `from`, if any.
    pub(crate) from: Option<String>,
    pub(crate) lines: Vec<Line>,
}

/// Parses the files in order. Lines before the first section form a section with an empty kind. Preprocessor directives
/// get their verdict here, and lines in inactive `.if` branches get no verdict.
pub(crate) fn read(
    texts: &[impl AsRef<str>],
    environment: Environment<'_>,
) -> Result<(Vec<Block>, Vec<Note>), ImportError> {
    let mut blocks = vec![Block { kind: String::new(), name: String::new(), from: None, lines: Vec::new() }];
    let mut notes: Vec<Note> = Vec::new();

    for (file, text) in texts.iter().enumerate() {
        let mut levels = ConditionStack::default();
        // The note and the depth of the open `.if` block whose condition is not supported.
        let mut unsupported: Option<(usize, usize)> = None;

        for (number, text) in (1..).zip(text.as_ref().lines()) {
            let text = text.trim();
            if let Some(directive) = text.starts_with('.').then(|| levels.apply(text, environment)).flatten() {
                if levels.depth() > MAX_IF_DEPTH {
                    return Err(ImportError::IfDepth { file, line: number });
                }

                let verdict = match directive {
                    Directive::BranchStart(true) => {
                        LineVerdict::NotNeeded("the condition is true, so its block is imported".into())
                    }
                    Directive::BranchStart(false) => {
                        LineVerdict::NotNeeded("the condition is false, so its block is skipped".into())
                    }
                    Directive::BlockEnd | Directive::Diagnostic => {
                        LineVerdict::NotNeeded("this directive configures nothing".into())
                    }
                    Directive::TooComplex => LineVerdict::NotCarried(format!(
                        "this condition exceeds the limit of {MAX_PARENTHESES} opening parentheses, so its block is skipped"
                    )),
                    Directive::Unknown => {
                        LineVerdict::NotCarried("this condition is not supported, so its block is skipped".into())
                    }
                };
                if unsupported.is_some_and(|(_, depth)| levels.depth() < depth) {
                    unsupported = None;
                }
                if matches!(directive, Directive::TooComplex | Directive::Unknown) {
                    unsupported.get_or_insert((notes.len(), levels.depth()));
                }

                notes.push(Note::new(file, number, text, verdict));
                continue;
            }

            let unset = RefCell::new(Vec::new());
            let words = split(text, &|name| {
                let value = environment(name);
                unset.borrow_mut().extend(value.is_none().then(|| name.to_owned()));
                value
            });
            if words.is_empty() {
                continue;
            }

            let line = Line { file, number, words, text: text.to_owned(), unset: unset.into_inner() };
            if !levels.is_active() {
                if let Some((index, _)) = unsupported {
                    let requires_certificate = line.word(0) == "bind" && line.after("verify") == Some("required");
                    notes[index].is_lost_restriction |=
                        line.refuses_clients() || line.responds() || requires_certificate;
                }
                continue;
            }

            if is_section(line.word(0)) {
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
                    notes.push(Note::new(file, number, text, LineVerdict::NotCarried(reason)));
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
}
