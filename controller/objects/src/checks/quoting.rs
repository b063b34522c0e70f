//! Escapes and checks the values that the official images paste, unescaped, between quotes into Lua, JavaScript, HOCON
//! and nginx files.

use std::collections::BTreeMap;

use super::{problems::Problems, syntax};

/// For each quote character, the variables that the templates of `stable-11146-2` enclose in it.
const QUOTED_VARIABLES: [(char, &str); 2] =
    [('"', include_str!("quoting/double_quoted.txt")), ('\'', include_str!("quoting/single_quoted.txt"))];

/// Escapes a value for a Lua string in double quotes.
pub(crate) fn lua(value: &str) -> String {
    escape(value, '"', "\\\"'")
}

/// Escapes a value for a JavaScript string in single quotes. `</` is escaped too, because the web server inlines
/// config.js into a `<script>` element, which `</script>` would end.
pub(crate) fn javascript(value: &str) -> String {
    escape(value, '\'', "\\\"'/").replace("</", "<\\/")
}

/// Escapes a value for a string in `quote` characters. A backslash before one of `escapable` is kept as an escape
/// sequence, so a value that the user has already escaped is unchanged and restarts no pods.
fn escape(value: &str, quote: char, escapable: &str) -> String {
    let mut escaped = String::new();
    let mut characters = value.chars().peekable();

    while let Some(character) = characters.next() {
        match character {
            '\\' => escaped.extend(['\\', characters.next_if(|next| escapable.contains(*next)).unwrap_or('\\')]),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            _ if character == quote => escaped.extend(['\\', quote]),
            _ => escaped.push(character),
        }
    }

    escaped
}

/// Returns whether a value, if pasted unescaped, would end the quoted string early or leave it unterminated.
fn breaks_string(value: &str, quote: char) -> bool {
    let mut characters = value.chars();
    while let Some(character) = characters.next() {
        if [quote, '\n', '\r'].contains(&character) || (character == '\\' && characters.next().is_none()) {
            return true;
        }
    }
    false
}

/// Warns about entries of `spec.variables` that would break a configuration file or be expanded by Kubernetes.
pub(crate) fn check(variables: &BTreeMap<String, String>, problems: &mut Problems) {
    // These values are neither escaped nor rejected. Variables have the same meaning as in docker-jitsi-meet's `.env`,
    // where users may include a quote deliberately to inject additional configuration.
    for (name, value) in variables {
        let path = format!("spec.variables.{name}");
        for (quote, names) in QUOTED_VARIABLES {
            if breaks_string(value, quote) && names.split_whitespace().any(|quoted| quoted == name) {
                let advice = format!(
                    "this value breaks a configuration file into which the images paste it between {quote} characters; \
                     write \\{quote} for {quote} and \\\\ for \\, and remove line breaks"
                );
                problems.warn(&path, advice);
            }
        }

        let mut references = value.split("$(").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
        if let Some(reference) = references.find(|name| syntax::variable(name)) {
            let advice = format!(
                "Kubernetes expands $({reference}) only in some variables; move this variable to the component's \
                 'env', where $({reference}) is a reference and $$({reference}) is text"
            );
            problems.warn(&path, advice);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_are_escaped_once() {
        for (value, in_lua, in_javascript) in [
            ("https://a.org/{room}?b=%20&ü", "https://a.org/{room}?b=%20&ü", "https://a.org/{room}?b=%20&ü"),
            (r#"Bob's "app""#, r#"Bob's \"app\""#, r#"Bob\'s "app""#),
            (r"CORP\app\", r"CORP\\app\\", r"CORP\\app\\"),
            (r#"\\"'"#, r#"\\\"'"#, r#"\\"\'"#),
            ("a\r\n", r"a\r\n", r"a\r\n"),
            ("</script>", "</script>", r"<\/script>"),
            (r#"already \"escaped\' \\"#, r#"already \"escaped\' \\"#, r#"already \"escaped\' \\"#),
        ] {
            assert_eq!((&*lua(value), &*javascript(value)), (in_lua, in_javascript));
            assert!(!breaks_string(in_lua, '"') && !breaks_string(in_javascript, '\''), "{value}");
        }
    }
}
