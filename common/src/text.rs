//! Decodes text files in the encodings that editors commonly save.

/// Converts text to UTF-8 and removes its byte order mark. UTF-16 is recognised by that mark; input without one is
/// returned unchanged.
#[must_use]
pub fn utf8(bytes: Vec<u8>) -> Vec<u8> {
    match bytes.as_slice() {
        [0xef, 0xbb, 0xbf, text @ ..] => text.to_vec(),
        [0xff, 0xfe, text @ ..] => String::from_utf16le_lossy(text).into_bytes(),
        [0xfe, 0xff, text @ ..] => String::from_utf16be_lossy(text).into_bytes(),
        _ => bytes,
    }
}

/// Decodes Windows-1252, the legacy encoding of Western editors. It includes all printable characters of Latin-1.
#[must_use]
pub fn windows_1252(bytes: &[u8]) -> String {
    const FROM_0X80: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";
    let decode = |byte: &u8| {
        let special = byte.checked_sub(0x80).and_then(|index| FROM_0X80.chars().nth(index.into()));
        special.unwrap_or(char::from(*byte))
    };
    bytes.iter().map(decode).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(String::from_utf8(utf8(saved)).unwrap(), "é\r\n");
        }
        assert_eq!(utf8(vec![0xff]), [0xff]);
    }

    #[test]
    fn windows_1252_is_decoded() {
        assert_eq!(windows_1252(b"caf\xe9 \x80\x93\x96\x9f\xa0"), "café €“–Ÿ\u{a0}");
    }
}
