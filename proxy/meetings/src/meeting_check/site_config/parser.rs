//! Follows the uses of `config` in a file's tokens.
//!
//! Only plain assignments at the top level give a setting a value. Any use that is not known to be harmless makes the
//! affected settings unknown for good, because an alias or a function can change them after any later assignment.

use super::{
    settings::{SETTINGS, SiteConfig},
    tokens::{
        self, DIRECTIVE,
        Token::{self, End, Symbol, Text, Word},
    },
};

const MAX_DEPTH: usize = 8;
const MAX_VALUE_BYTES: usize = 300;
/// Jitsi's `config.js` puts the tenant into these variables. Both are empty without a tenant.
const TENANT_VARIABLES: [&str; 2] = ["subdir", "subdomain"];

/// Tokens with their offsets. Their brackets are balanced.
type Tokens<'a> = &'a [(Token<'a>, usize)];

/// When a piece of code runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Runs {
    Always,
    /// In its place, or not at all.
    Maybe,
    AnyTime,
}

/// Follows the object with this `name`, which is `config` except in `interface_config.js`.
pub(super) fn read<'a>(name: &str, source: &'a str, tokens: Tokens<'a>) -> SiteConfig {
    let mut parser = Parser {
        source,
        tokens,
        last_offset: 0,
        runs: Runs::Always,
        empty_variables: TENANT_VARIABLES.into_iter().filter(|name| stays_empty(name, tokens)).collect(),
        unknown: Vec::new(),
        site: SiteConfig::default(),
    };
    let mut depth = 0_usize;

    for (index, (token, _)) in tokens.iter().enumerate() {
        match token {
            Symbol('{' | '(' | '[') => depth += 1,
            Symbol('}' | ')' | ']') => depth = depth.saturating_sub(1),
            Word(word) if *word == name => {
                parser.tokens = &tokens[index + 1..];
                parser.runs = if depth == 0 { runs_after(&tokens[..index]) } else { Runs::AnyTime };
                parser.reference(matches!(tokens[..index], [.., (Word("delete"), _)]));
            }
            // These can reach the object without its identifier.
            Text(text) if *text == name => parser.forget(""),
            Word("eval" | "Function" | "this" | "__proto__") => parser.forget(""),
            _ => {}
        }
    }

    parser.site
}

/// Returns when the top-level code that follows `before` runs.
fn runs_after(before: Tokens<'_>) -> Runs {
    let mut tokens = before.iter().rev().map(|(token, _)| *token);

    match tokens.find(|token| !matches!(token, Word("var" | "let" | "const" | "delete"))).unwrap_or(End) {
        Word("else") | Symbol(')') => Runs::Maybe,
        Symbol(';' | '}' | ']') => Runs::Always,
        Word(word) if tokens::is_operator(word) => Runs::AnyTime,
        Symbol(_) => Runs::AnyTime,
        _ => Runs::Always,
    }
}

/// Returns whether a tenant's variable gets no other values than in Jitsi's own file.
fn stays_empty(name: &str, tokens: Tokens<'_>) -> bool {
    let mut uses = (0..tokens.len()).filter(|index| tokens[*index].0 == Word(name));

    uses.all(|index| match peek(&tokens[index + 1..]) {
        [Symbol('='), Text(text), next, _] => {
            let is_directive = text.starts_with(DIRECTIVE) && text.ends_with("default=\"\" -->");
            (text.is_empty() || is_directive) && ends_value(next)
        }
        [Symbol('='), Word("subdomain"), Symbol('.'), Word("substr" | "substring")] => name == "subdomain",
        [Symbol('+'), next, ..] => next != Symbol('='),
        [next, ..] => matches!(next, Symbol('.' | ')' | ';')),
    })
}

fn peek<'a, const N: usize>(tokens: Tokens<'a>) -> [Token<'a>; N] {
    std::array::from_fn(|index| tokens.get(index).map_or(End, |(token, _)| *token))
}

/// Returns whether this token cannot continue the expression before it.
fn ends_value(token: Token<'_>) -> bool {
    matches!(token, Symbol(',' | ';' | '}') | Word(_) | End) && !matches!(token, Word("in" | "instanceof"))
}

struct Parser<'a> {
    source: &'a str,
    /// The tokens that follow the part of the current statement that has been read.
    tokens: Tokens<'a>,
    /// The offset of the last token that has been read.
    last_offset: usize,
    runs: Runs,
    empty_variables: Vec<&'static str>,
    /// The settings that no later assignment can make known.
    unknown: Vec<&'static str>,
    site: SiteConfig,
}

impl<'a> Parser<'a> {
    fn peek<const N: usize>(&self) -> [Token<'a>; N] {
        peek(self.tokens)
    }

    fn skip(&mut self, count: usize) {
        if let Some(&(_, offset)) = self.tokens.iter().take(count).next_back() {
            self.last_offset = offset;
        }
        self.tokens = self.tokens.get(count..).unwrap_or_default();
    }

    /// Parses the property path after the identifier `config`, and records the effect of this use of it.
    fn reference(&mut self, is_deleted: bool) {
        let mut path = String::new();
        loop {
            let (name, length) = match self.peek() {
                [Symbol('.'), Word(name), _] => (name, 2),
                [Symbol('['), Text(name), Symbol(']')] => (name, 3),
                _ => break,
            };
            path = child(&path, name);
            self.skip(length);
        }

        let is_statement = self.runs != Runs::AnyTime;
        match self.peek() {
            [next, _] if is_deleted && is_statement && ends_value(next) && !path.is_empty() => self.set(&path, ""),
            // A comparison or a concatenation only reads the value.
            [Symbol('=' | '!'), Symbol('=')] => {}
            [Symbol('+'), Word(_) | Text(_)] => {}
            [Symbol(';'), _] if !is_deleted && SETTINGS.contains(&path.as_str()) => {}
            [Symbol('='), _] if is_statement => {
                self.skip(1);
                self.value(&path, 0);
            }
            _ => self.forget(&path),
        }
    }

    /// Parses the value that is assigned to `path`. Object literals and concatenations of literals are recorded; any
    /// other expression makes the setting unknown.
    fn value(&mut self, path: &str, depth: usize) {
        if self.peek() == [Symbol('{')] && depth < MAX_DEPTH && !SETTINGS.contains(&path) {
            self.set(path, "");
            self.skip(1);
            self.properties(path, depth);
        } else if let Some(text) = self.scalar(path) {
            self.set(path, &text);
        } else {
            self.forget(path);
        }

        let [next] = self.peek();
        if !ends_value(next) {
            self.forget(path);
        }
    }

    /// Parses a value other than an object. Returns an empty string for one that leaves the setting unset.
    fn scalar(&mut self, path: &str) -> Option<String> {
        let text = match self.peek() {
            [Word(flag @ ("true" | "false"))] if path == "prejoinConfig.enabled" => flag,
            [Word("undefined" | "null" | "false")] => "",
            _ if SETTINGS.contains(&path) => return self.concatenation(),
            _ => return None,
        };

        self.skip(1);
        Some(text.into())
    }

    fn concatenation(&mut self) -> Option<String> {
        let mut text = String::new();

        loop {
            match self.peek() {
                [Text(part)] => text.push_str(part),
                [Word(name)] if self.empty_variables.contains(&name) => {}
                _ => return None,
            }

            self.skip(1);
            if self.peek() != [Symbol('+')] {
                break;
            }
            self.skip(1);
        }

        let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-._:/[]".contains(c));
        (is_plain && text.len() <= MAX_VALUE_BYTES).then_some(text)
    }

    /// Parses the properties of an object literal, from after its opening brace up to and including its closing one.
    fn properties(&mut self, path: &str, depth: usize) {
        loop {
            match self.peek() {
                [Symbol('}') | End, _] => return self.skip(1),
                [Symbol(','), _] => self.skip(1),
                [Word(name) | Text(name), Symbol(':')] => {
                    self.skip(2);
                    self.value(&child(path, name), depth + 1);
                    self.skip_expression(false);
                }
                _ => {
                    self.forget(path);
                    self.skip_expression(true);
                }
            }
        }
    }

    /// Skips the rest of a property. Outside of brackets, a value can have a colon only after a question mark, so any
    /// other colon belongs to a property that begins without a comma.
    fn skip_expression(&mut self, mut allows_colon: bool) {
        let mut depth = 0_usize;

        while !self.tokens.is_empty() {
            match self.peek() {
                [Symbol(',' | '}'), _] if depth == 0 => return,
                [Word(_) | Text(_), Symbol(':')] if depth == 0 && !allows_colon => {
                    let before = &self.source[..self.last_offset];
                    self.site.missing_comma.get_or_insert_with(|| before.matches('\n').count() + 1);
                    return;
                }
                [Symbol('?'), _] => allows_colon = true,
                [Symbol('{' | '(' | '['), _] => depth += 1,
                [Symbol('}' | ')' | ']'), _] => depth = depth.saturating_sub(1),
                _ => {}
            }
            self.skip(1);
        }
    }

    /// Assigns `value` to the settings at and below `path`. If the statement might not run, a setting stays known only
    /// if it has that value already.
    fn set(&mut self, path: &str, value: &str) {
        for name in settings_at(path).filter(|name| !self.unknown.contains(name)) {
            if self.runs == Runs::Always {
                self.site.values.insert(name.into(), value.into());
            } else if self.site.values.get(name).is_some_and(|known| known != value) {
                self.site.values.remove(name);
            }
        }
    }

    /// Makes the settings at and below `path` unknown for good.
    fn forget(&mut self, path: &str) {
        for name in settings_at(path) {
            self.site.values.remove(name);
            if !self.unknown.contains(&name) {
                self.unknown.push(name);
            }
        }
    }
}

/// Returns the settings at and below `path`. The empty path is `config` itself.
fn settings_at(path: &str) -> impl Iterator<Item = &'static str> {
    let is_below = move |rest: &str| path.is_empty() || rest.is_empty() || rest.starts_with('.');
    SETTINGS.into_iter().filter(move |name| name.strip_prefix(path).is_some_and(is_below))
}

/// Appends `name` to `path`. Both are cut to 40 characters, which no setting's path exceeds.
fn child(path: &str, name: &str) -> String {
    // Such a name must not be mistaken for a path.
    let name = if name.is_empty() || name.contains('.') { "?" } else { name };
    if path.is_empty() { format!("{name:.40}") } else { format!("{path:.40}.{name:.40}") }
}
