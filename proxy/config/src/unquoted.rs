//! Lets the addresses `*:443` and `[::]:443`, and the host `*.example.org`, be written without quotes.
//!
//! YAML would read `*` as an alias and `[` as a list. These characters are replaced with private-use characters before
//! parsing, and restored in the parsed text. Lines and columns do not change, and neither does quoted text.

use std::net::Ipv6Addr;

const STAR: char = '\u{10fffa}';
const OPEN: char = '\u{10fffb}';
const CLOSE: char = '\u{10fffc}';
/// Maximum length of an IPv6 address in text form.
const MAX_IPV6: usize = 45;

/// Replaces the YAML indicators in addresses with placeholders.
pub(crate) fn mask(source: &str) -> String {
    let starts_with_port =
        |text: &str| text.strip_prefix(':').is_some_and(|port| port.starts_with(|c: char| c.is_ascii_digit()));
    // If the file may define a YAML anchor such as `&.name`, then `*.name` can be an alias and must not be masked.
    let has_dot_anchor = source.contains("&.");

    let mut close_at = None;
    let mask = |(at, c): (usize, char)| match c {
        '*' if starts_with_port(&source[at + 1..]) => STAR,
        '*' if !has_dot_anchor && source[at + 1..].starts_with('.') => STAR,
        '[' => {
            let rest = &source[at + 1..];
            let end = rest.bytes().take(MAX_IPV6 + 1).position(|byte| byte == b']');
            match end.filter(|end| starts_with_port(&rest[end + 1..]) && rest[..*end].parse::<Ipv6Addr>().is_ok()) {
                Some(end) => {
                    close_at = Some(at + 1 + end);
                    OPEN
                }
                None => c,
            }
        }
        ']' if close_at == Some(at) => CLOSE,
        _ => c,
    };

    source.char_indices().map(mask).collect()
}

/// Restores the characters that [`mask`] replaced.
pub(crate) fn unmask(text: String) -> String {
    if text.is_ascii() { text } else { text.replace(STAR, "*").replace(OPEN, "[").replace(CLOSE, "]") }
}
