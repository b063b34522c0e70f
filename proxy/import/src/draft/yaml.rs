//! Quotes values for YAML. All text from the input passes through [`quoted`].

use std::fmt::Display;

/// Formats a YAML list of strings.
pub(crate) fn quoted_list<T: Display>(items: &[T]) -> String {
    format!("[{}]", items.iter().map(quoted).collect::<Vec<_>>().join(", "))
}

/// Formats a YAML string, with quotes if it could be parsed as anything else.
pub(crate) fn quoted(text: &impl Display) -> String {
    let text = text.to_string();
    let plain = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '/'));
    let keywords = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"];
    if plain && !keywords.iter().any(|word| text.eq_ignore_ascii_case(word)) {
        return text;
    }

    // A JSON string is valid YAML, except for some characters that YAML requires to be escaped.
    let json = serde_json::Value::from(text).to_string();
    let escaped = |c: char| match c {
        c if c.is_ascii_graphic() || c == ' ' || c.is_alphanumeric() => c.to_string(),
        c => format!("\\U{:08X}", u32::from(c)),
    };
    json.chars().map(escaped).collect()
}
