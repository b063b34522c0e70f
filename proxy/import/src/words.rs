//! Splits a line of an HAProxy configuration into words (HAProxy configuration manual, 2.2 "Quoting and escaping" and
//! 2.3 "Environment variables").

/// Looks up an environment variable.
pub(crate) type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Splits a line into words. An unclosed quote, which HAProxy rejects, extends to the end of the line. Escaped
/// bytes that are not UTF-8 become U+FFFD, for which the report asks for a decision.
pub(crate) fn split(line: &str, environment: Environment<'_>) -> Vec<String> {
    let mut words = Words { done: Vec::new(), word: None };
    let mut chars = line.chars().peekable();
    let mut quoted = false;

    while let Some(c) = chars.next() {
        match c {
            '"' => {
                quoted = !quoted;
                words.begin();
            }
            '\'' if !quoted => {
                words.begin();
                for c in chars.by_ref().take_while(|c| *c != '\'') {
                    words.push(c);
                }
            }
            '\\' => words.escape(&mut chars, quoted),
            '$' if quoted => words.variable(&mut chars, environment),
            '#' if !quoted => break,
            c if c.is_ascii_whitespace() && !quoted => words.end(),
            c => words.push(c),
        }
    }

    words.end();
    words.done
}

type Chars<'a> = std::iter::Peekable<std::str::Chars<'a>>;

struct Words {
    done: Vec<String>,
    /// The bytes of the current word, because each `\xNN` is one byte of a character.
    word: Option<Vec<u8>>,
}

impl Words {
    fn begin(&mut self) {
        self.word.get_or_insert_default();
    }

    fn push(&mut self, c: char) {
        self.push_bytes(c.encode_utf8(&mut [0; 4]).as_bytes());
    }

    fn push_bytes(&mut self, bytes: &[u8]) {
        self.word.get_or_insert_default().extend_from_slice(bytes);
    }

    fn end(&mut self) {
        self.done.extend(self.word.take().map(|bytes| String::from_utf8_lossy(&bytes).into_owned()));
    }

    fn escape(&mut self, chars: &mut Chars<'_>, quoted: bool) {
        let Some(c) = chars.next() else { return };
        match c {
            'r' => self.push('\r'),
            'n' => self.push('\n'),
            't' => self.push('\t'),
            'x' => {
                let digits: String = chars.by_ref().take(2).collect();
                match u8::from_str_radix(&digits, 16) {
                    Ok(byte) => self.push_bytes(&[byte]),
                    Err(_) => self.push_bytes(digits.as_bytes()),
                }
            }
            // Only these characters are escaped. Before any other, the backslash is kept.
            c if matches!(c, '\\' | '"' | ' ' | '#' | '\'') || quoted && c == '$' => self.push(c),
            c => {
                self.push('\\');
                self.push(c);
            }
        }
    }

    /// Expands `$NAME`, `${NAME}` or `${NAME-default}`.
    fn variable(&mut self, chars: &mut Chars<'_>, environment: Environment<'_>) {
        let braced = chars.next_if_eq(&'{').is_some();
        let mut name = String::new();
        while let Some(c) = chars.next_if(|c| c.is_ascii_alphanumeric() || *c == '_') {
            name.push(c);
        }

        let mut fallback = None;
        if braced {
            let rest: String = chars.by_ref().take_while(|c| *c != '}').collect();
            fallback = rest.strip_prefix('-').map(str::to_owned);
        }

        if let Some(value) = environment(&name).or(fallback) {
            self.push_bytes(value.as_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        split(line, &|name| (name == "POD").then(|| "haproxy-0".to_owned()))
    }

    #[test]
    fn words_are_split_as_documented() {
        assert_eq!(words("  bind\t*:80   # all"), ["bind", "*:80"]);
        assert_eq!(words(r#"log-format "%{+Q}o\ %t = %s" # x"#), ["log-format", "%{+Q}o %t = %s"]);
        assert_eq!(words(r"a\ b a\#b a\\b \x41\n"), ["a b", "a#b", r"a\b", "A\n"]);
        assert_eq!(words(r#"'a "b" #c $POD' "it's #""#), [r#"a "b" #c $POD"#, "it's #"]);
        assert_eq!(words(r#"mode"ht"'tp' "" ''"#), ["modehttp", "", ""]);
        assert_eq!(words(r"^/a\.b/(.*) /\1"), [r"^/a\.b/(.*)", r"/\1"]);
        assert_eq!(words(r#""caf\xc3\xa9\t" '\x41'"#), ["café\t", r"\x41"]);
        assert_eq!(words("10\u{a0}€ 東京\u{3000}本社"), ["10\u{a0}€", "東京\u{3000}本社"]);
        assert_eq!(words("# nothing"), [""; 0]);
        assert_eq!(words(r#"regsub(\"%25\",%,g)"#), [r#"regsub("%25",%,g)"#]);
    }

    #[test]
    fn environment_variables_are_expanded() {
        assert_eq!(words(r#"peer "${POD}" "$POD:1024""#), ["peer", "haproxy-0", "haproxy-0:1024"]);
        assert_eq!(words(r#""${NONE}x" "${NONE-y z}" "\$POD" '$POD' $POD"#), ["x", "y z", "$POD", "$POD", "$POD"]);
        assert_eq!(words(r#"maxconn "${N"#), ["maxconn", ""]);
    }
}
