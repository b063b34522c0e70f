//! Extracts the module declarations, imports and paths from the non-test code of a Rust file.

use std::collections::BTreeMap;

/// The segments of a path such as `super::state::State`.
pub(super) type Segments = Vec<String>;

/// The names that one file declares and uses.
#[derive(Default)]
pub(super) struct Source {
    /// Submodules that have their own file.
    pub(super) modules: Vec<String>,
    /// The target of each name that a `use` declaration introduces.
    pub(super) bindings: BTreeMap<String, Segments>,
    /// All paths in the code, except those in re-exports.
    pub(super) paths: Vec<Segments>,
}

impl Source {
    pub(super) fn parse(text: &str) -> Self {
        let tokens = tokenize(text);
        let (mut source, mut at) = (Self::default(), 0);
        while at < tokens.len() {
            let previous = tokens[..at].last().copied();
            at += match tokens[at..] {
                ["#", "[", "cfg", "(", "test", ")", "]", ..] => item_len(&tokens[at..]),
                ["mod", name, ";", ..] => {
                    source.modules.push(name.to_owned());
                    3
                }
                ["use", next, ..] if next != "<" => {
                    let len = tokens[at..].iter().position(|token| *token == ";").unwrap();
                    source.add_use(&tokens[at + 1..=at + len], matches!(previous, Some("pub" | ")")));
                    len
                }
                [first, ..] if first.starts_with(is_identifier_char) && previous != Some(".") => {
                    let rest = tokens[at + 1..]
                        .as_chunks::<2>()
                        .0
                        .iter()
                        .take_while(|pair| pair[0] == "::")
                        .map(|pair| pair[1]);
                    let path: Segments = [first].into_iter().chain(rest).map(str::to_owned).collect();
                    let len = 2 * path.len() - 1;
                    // A local variable can have the name of a re-exported function.
                    let is_variable =
                        len == 1 && first.starts_with(char::is_lowercase) && tokens.get(at + 1) != Some(&"(");
                    source.paths.extend((!is_variable).then_some(path));
                    len
                }
                _ => 1,
            };
        }
        source
    }

    /// Flattens a `use` tree, given with its final semicolon.
    fn add_use(&mut self, tree: &[&str], is_reexport: bool) {
        let (mut path, mut group_starts, mut name) = (Segments::new(), Vec::new(), None);
        for (at, &token) in tree.iter().enumerate() {
            match token {
                "::" | "as" => {}
                "{" => group_starts.push(path.len()),
                "," | "}" | ";" => {
                    if let Some(name) = name.take() {
                        if !is_reexport || name == "*" {
                            self.paths.push(path.clone());
                        }
                        self.bindings.insert(name, path.clone());
                    }
                    if token == "}" {
                        group_starts.pop();
                    }
                    path.truncate(group_starts.last().copied().unwrap_or(0));
                }
                "self" if !path.is_empty() => name = path.last().cloned(),
                _ => {
                    if !tree[..at].ends_with(&["as"]) {
                        path.push(token.to_owned());
                    }
                    name = Some(token.to_owned());
                }
            }
        }
    }
}

fn is_identifier_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the number of tokens in the item at the start of `tokens`.
fn item_len(tokens: &[&str]) -> usize {
    let mut depth = 0;
    let end = tokens.iter().position(|&token| {
        match token {
            "{" | "(" | "[" => depth += 1,
            "}" | ")" | "]" => depth -= 1,
            _ => {}
        }
        depth < 0 || (depth == 0 && matches!(token, ";" | "}"))
    });
    end.unwrap() + 1
}

/// Splits code into identifiers and punctuation. Comments and string and character literals are dropped.
fn tokenize(mut text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        let len = comment_or_literal_len(text).unwrap_or_else(|| {
            let len = match text.find(|c| !is_identifier_char(c)).unwrap_or(text.len()) {
                0 if text.starts_with("::") || text.starts_with("..") => 2,
                0 => first.len_utf8(),
                len => len,
            };
            tokens.push(&text[..len]);
            len
        });
        text = text[len..].trim_start();
    }
    tokens
}

/// Returns the length of the comment, string or character literal at the start of `text`, if there is one.
fn comment_or_literal_len(text: &str) -> Option<usize> {
    let through = |from: usize, end: &str| Some(text[from..].find(end).map_or(text.len(), |at| from + at + end.len()));
    match text.as_bytes() {
        [b'/', b'/', ..] => through(2, "\n"),
        [b'/', b'*', ..] => through(2, "*/"),
        [b'\'', b'\\', ..] => through(3, "'"),
        [b'\'', ..] if text.chars().nth(2) == Some('\'') => through(1, "'"),
        [b'"', rest @ ..] => {
            let mut escaped = false;
            let end = rest.iter().position(|&byte| {
                let is_end = byte == b'"' && !escaped;
                escaped = byte == b'\\' && !escaped;
                is_end
            });
            Some(end? + 2)
        }
        [b'r', ..] | [b'b', b'r', ..] => {
            let start = text.find('r')? + 1;
            let hashes = text[start..].find(|c| c != '#')?;
            text[start + hashes..].strip_prefix('"')?;
            through(start + hashes + 1, &format!("\"{}", "#".repeat(hashes)))
        }
        _ => None,
    }
}
