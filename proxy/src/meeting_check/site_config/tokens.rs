//! Splits JavaScript into tokens, precisely enough to skip its comments, strings and regular expressions.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A name, a keyword or a number.
    Word(&'a str),
    /// The content of a string literal. Escape sequences are not decoded.
    Text(&'a str),
    Symbol(char),
    Pattern,
    End,
}

/// Returns the tokens with their offsets.
pub(super) fn split(source: &str) -> Vec<(Token<'_>, usize)> {
    let is_word = |c: char| c.is_alphanumeric() || "_$".contains(c);
    let mut tokens = Vec::new();
    let mut rest = source.trim_start_matches('\u{feff}').trim_start();

    while let Some(first) = rest.chars().next() {
        let follows_value = match tokens.last() {
            Some((Token::Word(word), _)) => *word != "return",
            last => matches!(last, Some((Token::Text(_) | Token::Symbol(')' | ']'), _))),
        };

        let (token, length) = match first {
            _ if rest.starts_with("//") || rest.starts_with("<!--") => {
                (None, memchr::memchr2(b'\n', b'\r', rest.as_bytes()).unwrap_or(rest.len()))
            }
            _ if rest.starts_with("/*") => (None, rest[2..].find("*/").map_or(rest.len(), |end| end + 4)),
            '/' if !follows_value => (Some(Token::Pattern), closing(rest, first) + 1),
            '\'' | '"' | '`' => {
                let end = closing(rest, first);
                (Some(Token::Text(&rest[1..end])), end + 1)
            }
            _ if is_word(first) => {
                let end = rest.find(|c| !is_word(c)).unwrap_or(rest.len());
                (Some(Token::Word(&rest[..end])), end)
            }
            _ => (Some(Token::Symbol(first)), first.len_utf8()),
        };

        tokens.extend(token.map(|token| (token, source.len() - rest.len())));
        rest = rest.get(length..).unwrap_or_default().trim_start();
    }

    tokens
}

/// Returns the offset of the delimiter that ends the literal at the start of `text`.
fn closing(text: &str, delimiter: char) -> usize {
    let mut is_in_class = false;
    let mut characters = text.char_indices().skip(1);

    while let Some((offset, character)) = characters.next() {
        match character {
            '\\' => _ = characters.next(),
            '[' | ']' if delimiter == '/' => is_in_class = character == '[',
            '\n' if delimiter != '`' => return offset,
            _ if character == delimiter && !is_in_class => return offset,
            _ => {}
        }
    }

    text.len()
}
