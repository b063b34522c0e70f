//! Splits JavaScript into tokens. It gives up wherever only a complete parser could tell what a character means, so the
//! tokens that it returns are those that a browser sees.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A name, a keyword or a number.
    Word(&'a str),
    /// The content of a string literal without escape sequences.
    Text(&'a str),
    /// A punctuation character. A template literal with substitutions appears as a list of them in parentheses.
    Symbol(char),
    /// A regular expression, or a string literal with escape sequences.
    Opaque,
    End,
}

/// The start of a directive of nginx's server-side includes (SSI).
pub(super) const DIRECTIVE: &str = "<!--#";
const LINE_ENDS: [char; 4] = ['\n', '\r', '\u{2028}', '\u{2029}'];
/// The keywords that an expression can follow.
const OPERATORS: [&str; 15] = [
    "await",
    "case",
    "delete",
    "do",
    "else",
    "extends",
    "in",
    "instanceof",
    "new",
    "of",
    "return",
    "throw",
    "typeof",
    "void",
    "yield",
];

pub(super) fn is_operator(word: &str) -> bool {
    OPERATORS.contains(&word)
}

/// Returns the tokens with their offsets, or `None` if the source is ambiguous or malformed.
pub(super) fn split(source: &str) -> Option<Vec<(Token<'_>, usize)>> {
    // The page may get more code than this file shows, if nginx expands the directives only there.
    if source.split(DIRECTIVE).skip(1).any(|directive| !directive.trim_start().starts_with("echo ")) {
        return None;
    }

    let mut tokens = Vec::new();
    let mut closers = Vec::new();
    let mut rest = skip_blanks(source)?;

    while !rest.is_empty() {
        let previous = tokens.last().map_or(Token::End, |(token, _)| *token);
        let (token, length) = next(rest, previous, &mut closers)?;

        tokens.push((token, source.len() - rest.len()));
        rest = skip_blanks(&rest[length..])?;
    }

    closers.is_empty().then_some(tokens)
}

/// Skips white space and comments.
fn skip_blanks(mut text: &str) -> Option<&str> {
    loop {
        text = text.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');

        if text.starts_with("//") {
            text = text.trim_start_matches(|c| !LINE_ENDS.contains(&c));
        } else if let Some(comment) = text.strip_prefix("/*") {
            (_, text) = comment.split_once("*/")?;
        } else {
            return Some(text);
        }
    }
}

/// Returns the token at the start of `text`, and its length. `closers` holds the characters that will close the open
/// brackets, with a backtick for a template's substitution.
fn next<'a>(text: &'a str, previous: Token<'_>, closers: &mut Vec<char>) -> Option<(Token<'a>, usize)> {
    let is_word = |c: char| c.is_alphanumeric() || "_$".contains(c);
    if text.starts_with("<!--") || text.starts_with("-->") {
        return None;
    }

    let first = text.chars().next()?;
    if is_word(first) {
        let end = text.find(|c| !is_word(c)).unwrap_or(text.len());
        return Some((Token::Word(&text[..end]), end));
    }

    match first {
        '\'' | '"' => return literal(text, first).map(|length| (string(&text[..length]), length)),
        '/' if starts_pattern(previous)? => return literal(text, first).map(|length| (Token::Opaque, length)),
        '`' => return template(text, closers),
        '}' if closers.pop_if(|closer| *closer == '`').is_some() => return template(text, closers),
        '(' => closers.push(')'),
        '[' => closers.push(']'),
        '{' => closers.push('}'),
        ')' | ']' | '}' => _ = closers.pop_if(|closer| *closer == first)?,
        '!' | '%' | '&' | '*'..='/' | ':'..='?' | '^' | '|' | '~' => {}
        _ => return None,
    }
    Some((Token::Symbol(first), 1))
}

/// Returns whether a slash after this token starts a regular expression, or `None` if that depends on the grammar.
fn starts_pattern(previous: Token<'_>) -> Option<bool> {
    match previous {
        Token::Symbol(')' | '}' | '+' | '-' | '.') => None,
        Token::Word(word) if is_operator(word) => None,
        Token::Word(_) | Token::Text(_) | Token::Opaque | Token::Symbol(']') => Some(false),
        Token::Symbol(_) | Token::End => Some(true),
    }
}

fn string(literal: &str) -> Token<'_> {
    if literal.contains('\\') { Token::Opaque } else { Token::Text(&literal[1..literal.len() - 1]) }
}

/// Reads the part of a template literal that precedes its next substitution or its end.
fn template<'a>(text: &'a str, closers: &mut Vec<char>) -> Option<(Token<'a>, usize)> {
    let length = literal(text, '`')?;
    let is_last = text[..length].ends_with('`');
    if !is_last {
        closers.push('`');
    }

    let token = match (text.starts_with('`'), is_last) {
        (true, true) => string(&text[..length]),
        (true, false) => Token::Symbol('('),
        (false, false) => Token::Symbol(','),
        (false, true) => Token::Symbol(')'),
    };
    Some((token, length))
}

/// Returns the length of the literal at the start of `text`, including `delimiter` or a template's `${`.
fn literal(text: &str, delimiter: char) -> Option<usize> {
    let mut is_in_class = false;
    let mut rest = &text[1..];

    loop {
        // nginx replaces a directive before a browser sees the quotes in it.
        while rest.starts_with(DIRECTIVE) {
            (_, rest) = rest.split_once("-->")?;
        }

        let character = rest.chars().next()?;
        rest = &rest[character.len_utf8()..];

        match character {
            '\\' => rest = rest.strip_prefix("\r\n").or_else(|| rest.strip_prefix(|_| true))?,
            '$' if delimiter == '`' && rest.starts_with('{') => return Some(text.len() - rest.len() + 1),
            '[' | ']' if delimiter == '/' => is_in_class = character == '[',
            '\n' | '\r' if delimiter != '`' => return None,
            _ if character == delimiter && !is_in_class => return Some(text.len() - rest.len()),
            _ => {}
        }
    }
}
