//! Finds invisible and look-alike characters, which text copied from a web page or a word processor often contains.

use crate::report::{At, Finding};

/// If `c` is an invisible or look-alike character, returns its description and its ASCII replacement. The replacement
/// is `None` for a character that should be removed.
fn classify(c: char) -> Option<(&'static str, Option<char>)> {
    Some(match c {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", Some(' ')),
        '\u{1680}' | '\u{2000}'..='\u{200a}' | '\u{205f}' | '\u{3000}' => ("a typographic space", Some(' ')),
        '\u{200b}'..='\u{200d}' | '\u{2060}' => ("a zero-width character", None),
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => ("a text direction mark", None),
        '\u{85}' | '\u{2028}' | '\u{2029}' => ("a Unicode line separator", None),
        '\u{ad}' => ("a soft hyphen", None),
        '\u{feff}' => ("a byte order mark", None),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", Some('-')),
        '\u{2018}'..='\u{201b}' => ("a typographic quote", Some('\'')),
        '\u{201c}'..='\u{201f}' => ("a typographic quote", Some('"')),
        '\u{ff01}'..='\u{ff5e}' => ("a full-width character", char::from_u32(u32::from(c) - 0xfee0)),
        '\t' | '\n' | '\r' => return None,
        _ if c.is_control() => ("a control character", None),
        _ => return None,
    })
}

/// The confusable characters of a file, except those in comments.
#[derive(Default)]
pub(crate) struct Lookalikes {
    /// Findings for characters that look like a space or cannot be seen.
    pub(crate) invisible: Vec<Finding>,
    /// Findings for dashes, quotes and full-width characters.
    pub(crate) visible: Vec<Finding>,
    /// The file's text with every invisible or look-alike character replaced or removed.
    pub(crate) corrected: String,
}

/// Scans a file. A character that occurs several times in a line is reported once.
pub(crate) fn scan(source: &str) -> Lookalikes {
    let mut found = Lookalikes::default();
    for (line, text) in (1..).zip(source.strip_prefix('\u{feff}').unwrap_or(source).split_inclusive('\n')) {
        let mut marks = text.match_indices('#').map(|(at, _)| at);
        let comment = marks.find(|at| *at == 0 || text[..*at].ends_with([' ', '\t']));
        let (content, comment) = text.split_at(comment.unwrap_or(text.len()));

        let mut reported = Vec::new();
        for (column, c) in (1..).zip(content.chars()) {
            let Some((name, replacement)) = classify(c) else {
                found.corrected.push(c);
                continue;
            };
            found.corrected.extend(replacement);

            if reported.contains(&c) {
                continue;
            }
            reported.push(c);

            let (findings, advice) = match replacement {
                None => (&mut found.invisible, "remove it".into()),
                Some(' ') => (&mut found.invisible, "replace it with an ordinary space".into()),
                Some(ascii) => (&mut found.visible, format!("replace it with {ascii}")),
            };
            let message = format!("contains {name} (U+{:04X}); {advice}", u32::from(c));
            findings.push(Finding { at: Some(At { line, column }), field: String::new(), message });
        }

        found.corrected.push_str(comment);
    }
    found
}
