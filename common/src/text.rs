//! Decodes text files, normalises their lines, and makes untrusted text safe to print.

use std::{borrow::Cow, io};

use encoding_rs::UTF_8;

/// The error for bytes that are not text. The message is meant to follow the file's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidText {
    /// The first line with an invalid byte, starting at 1.
    #[error("line {0} is not UTF-8 text; save the file as UTF-8")]
    Bytes(usize),
    /// The last line of a UTF-16 file, to which a command such as `echo >>` has appended.
    #[error("line {0} was appended as UTF-8 to UTF-16 text; save the file as UTF-8, and type that line again")]
    Appended(usize),
}

impl From<InvalidText> for io::Error {
    fn from(error: InvalidText) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes UTF-8, or the UTF-16 that a byte order mark announces, and removes that mark.
///
/// # Errors
/// Fails on an invalid byte, on NUL, which UTF-16 without its mark would otherwise leave in the text, and on a line of
/// UTF-8 at the end of UTF-16.
pub fn decode(bytes: &[u8]) -> Result<String, InvalidText> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    let count_lines = |text: &str| text.replace("\r\n", "\n").split(['\n', '\r']).count();

    // Any two bytes of UTF-8 are a valid character in UTF-16, so only the lost line feed reveals the mixture.
    if bytes.ends_with(b"\n") && !text.ends_with('\n') {
        return Err(InvalidText::Appended(count_lines(&text)));
    }
    match text.find(|c| c == '\0' || (is_malformed && c == char::REPLACEMENT_CHARACTER)) {
        Some(at) => Err(InvalidText::Bytes(count_lines(&text[..at]))),
        None => Ok(text.into_owned()),
    }
}

/// Like [`decode`], but replaces invalid bytes with U+FFFD. Use it only where they cannot become part of a value: for
/// messages, and for PEM, which ignores whatever is outside its blocks (RFC 7468 §2) and allows only ASCII in them.
#[must_use]
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// Ends every line with a line feed, and empties the two lines of a Markdown code fence that encloses the whole text.
/// All lines keep their numbers.
#[must_use]
pub fn plain_lines(text: &str) -> String {
    let mut lines: Vec<&str> = text.lines().flat_map(|line| line.trim_end_matches('\r').split('\r')).collect();

    let has_text = |line: &&str| !line.trim().is_empty();
    if let (Some(first), Some(last)) = (lines.iter().position(has_text), lines.iter().rposition(has_text))
        && is_markdown_fence(lines[first])
        && is_markdown_fence(lines[last])
    {
        lines[first] = "";
        lines[last] = "";
    }

    lines.into_iter().flat_map(|line| [line, "\n"]).collect()
}

/// Whether a line opens or closes a Markdown code block.
#[must_use]
pub fn is_markdown_fence(line: &str) -> bool {
    line.starts_with("```") || line.starts_with("~~~")
}

/// Percent-encodes the characters with which text could control a terminal, start a line, or reverse its surroundings
/// (Unicode's `Bidi_Control`). An encoded room name still names the same room.
#[must_use]
pub fn printable(text: &str) -> String {
    let mut printable = String::with_capacity(text.len());

    for c in text.chars() {
        let is_layout =
            matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if c.is_control() || is_layout {
            printable.extend(c.encode_utf8(&mut [0; 4]).bytes().map(|byte| format!("%{byte:02X}")));
        } else {
            printable.push(c);
        }
    }
    printable
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_and_bidirectional_characters_are_encoded() {
        assert_eq!(printable("abc\u{202e}fed\u{2067}\u{61c}"), "abc%E2%80%AEfed%E2%81%A7%D8%9C");
        assert_eq!(printable("\x1b[2J\u{9b}\r\n"), "%1B[2J%C2%9B%0D%0A");
        assert_eq!(printable("café 100% שלום 会议"), "café 100% שלום 会议");
    }

    #[test]
    fn plain_lines_keep_their_numbers() {
        for (text, expected) in [
            ("a\r\rb\r", "a\n\nb\n"),
            ("a\r\nb\r\r\nc", "a\nb\nc\n"),
            ("\n```yaml\r\na\r\n```\r\n\r\n", "\n\na\n\n\n"),
            ("a\n```\nb\n```\n", "a\n```\nb\n```\n"),
        ] {
            assert_eq!(plain_lines(text), expected, "{text:?}");
        }
    }

    #[test]
    fn utf8_and_utf16_decode_to_same_text() {
        let units = || "\u{feff}é\r\n".encode_utf16();
        for saved in [
            "é\r\n".into(),
            "\u{feff}é\r\n".into(),
            units().flat_map(u16::to_le_bytes).collect(),
            units().flat_map(u16::to_be_bytes).collect::<Vec<u8>>(),
        ] {
            assert_eq!(decode(&saved).unwrap(), "é\r\n");
        }
        assert_eq!(decode("\u{fffd}".as_bytes()).unwrap(), "\u{fffd}", "this character is valid text");
    }

    #[test]
    fn invalid_text_is_refused_with_its_line() {
        for (what, bytes, line) in [
            ("Windows-1252", &b"a\r\ncaf\xe9\r\n"[..], 2),
            ("Windows-1251", b"a\r\r\xe7\xe0\xeb", 3),
            ("a stray byte in a comment", b"caf\xc3\xa9\n# \x96\n", 2),
            ("a truncated character", b"\xef\xbb\xbfa\ncaf\xc3", 2),
            ("half a surrogate pair", b"\xff\xfea\0\n\0\x3d\xd8a\0", 2),
            ("UTF-16 without its mark", b"a\0\n\0", 1),
            ("UTF-32", b"\xff\xfe\0\0a\0\0\0", 1),
        ] {
            assert_eq!(decode(bytes), Err(InvalidText::Bytes(line)), "{what}");
        }
    }

    #[test]
    fn utf8_line_appended_to_utf16_is_refused() {
        for appended in ["ENABLE_AUTH=1\n", "192.0.2.10\n", "café\r\n"] {
            for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
                let saved: Vec<u8> =
                    "\u{feff}a\r\n".encode_utf16().flat_map(to_bytes).chain(appended.bytes()).collect();
                assert_eq!(decode(&saved), Err(InvalidText::Appended(2)), "{appended:?}");
            }
        }
    }
}
