//! Parses `.env` files as Docker Compose does.

use crate::{
    report::{Origin, Report, SettingVerdict},
    setting::{MAX_BYTES, Setting, Settings, path},
    template,
    variables::{is_confidential, may_restrict_access},
};

/// Returns whether most of the lines that are not comments have the form `NAME=VALUE`.
pub(crate) fn is_env_file(text: &str) -> bool {
    let lines: Vec<_> = text.lines().map(str::trim_end).filter(|line| !is_ignored(line.trim_start())).collect();

    // Two kinds of line do not count, because YAML has them too: `NAME: VALUE`, and indented lines, which can be part
    // of a multi-line YAML string.
    let is_assignment = |line: &str| {
        !line.starts_with(' ') && assignment(line).is_some_and(|(name, _)| !line.starts_with(&format!("{name}:")))
    };
    lines.iter().filter(|line| is_assignment(line)).count() * 2 > lines.len()
}

pub(crate) fn parse(file: &str, text: &str, settings: &mut Settings, report: &mut Report) -> Result<(), String> {
    let mut remaining = MAX_BYTES;
    let mut rest = text;
    let mut next_line = 1;
    let mut has_assignments = false;
    let mut first_unread_line = None;

    while !rest.is_empty() {
        let line = next_line;
        let content = rest.lines().next().unwrap_or_default();
        let mut length = content.len();

        if let Some((name, raw)) = assignment(content) {
            let origin = Origin::new(file, line, name);
            let start = content.len() - raw.len();
            let parsed =
                Parsed::read(&rest[start..], settings, remaining).map_err(|error| format!("{origin}: {error}"))?;

            length = start + parsed.length;
            remaining = remaining.saturating_sub(parsed.text.len());
            has_assignments = true;

            let Parsed { text, has_secret, defect, .. } = parsed;
            settings.insert(path(name), Setting { origin, value: text.into(), has_secret, defect }, report);
        } else if !is_ignored(content.trim()) {
            first_unread_line.get_or_insert(line);
            report.push((Origin::new(file, line, ""), unread_line(content)));
        }

        // Continue at the line after the end of the value, which can span several lines if it is quoted. Only a comment
        // can follow the closing quote, so the rest of that line is skipped.
        let end = rest[length..].find('\n').map_or(rest.len(), |offset| length + offset + 1);
        next_line += rest[..end].matches('\n').count() as u64;
        rest = &rest[end..];
    }

    match first_unread_line {
        Some(line) if !has_assignments => Err(format!("{file}:{line}: expected NAME=VALUE")),
        _ => Ok(()),
    }
}

pub(crate) fn is_ignored(line: &str) -> bool {
    line.is_empty() || line.starts_with('#')
}

fn unread_line(line: &str) -> SettingVerdict {
    if template::is_directive(line) {
        return template::directive_verdict();
    }
    SettingVerdict::decision_about(
        may_restrict_access(line),
        "not imported, because the line is not of the form NAME=VALUE",
    )
}

/// Splits an assignment into the variable's name and the text after the separator. Returns `None` for any other line.
fn assignment(line: &str) -> Option<(&str, &str)> {
    let line = line.trim_start();
    let line = line.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t'])).unwrap_or(line);

    // Docker Compose accepts `NAME: VALUE` as well as `NAME=VALUE`.
    let with_colon =
        line.split_once(": ").filter(|(name, _)| name.chars().all(|c| is_name_character(c) && !c.is_lowercase()));
    let (name, raw) = with_colon.or_else(|| line.split_once('='))?;
    let name = name.trim();

    // The last line of a wrapped base64 secret can end in `=` and so look like an assignment. It is rejected, because
    // the report would otherwise print it as a variable's name.
    let may_be_secret = name.chars().any(char::is_lowercase) && matches!(raw.trim(), "" | "=");
    let is_valid_name = !name.is_empty() && name.chars().all(is_name_character);
    (is_valid_name && !may_be_secret).then_some((name, raw))
}

fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// A variable's value, after its quotes have been removed and its references to other variables have been expanded.
#[derive(Default)]
struct Parsed {
    text: String,
    /// Number of bytes that the value takes in the file.
    length: usize,
    has_secret: bool,
    defect: Option<&'static str>,
}

impl Parsed {
    /// Reads the value at the start of `input`, which is the rest of the file.
    fn read(input: &str, earlier: &Settings, max_bytes: usize) -> Result<Self, &'static str> {
        let line = input.lines().next().unwrap_or_default();
        let quote = line.trim_start().chars().next().filter(|first| ['"', '\''].contains(first));

        let mut rest = match quote {
            Some(_) => &input.trim_start()[1..],
            None => line.trim_start().split(" #").next().unwrap_or_default().trim_end(),
        };
        let mut parsed = Self { length: line.len(), ..Self::default() };

        let defect = Some("not imported, because its closing quote is missing or is followed by text");
        let misquoted = Self { text: line.to_owned(), defect, length: line.len(), has_secret: false };

        while let Some(character) = rest.chars().next() {
            rest = &rest[character.len_utf8()..];

            match (quote, character, rest.chars().next()) {
                _ if quote == Some(character) => {
                    let is_last = is_ignored(rest.lines().next().unwrap_or_default().trim());
                    return Ok(if is_last { Self { length: input.len() - rest.len(), ..parsed } } else { misquoted });
                }
                (Some('"'), '\\', Some(escaped @ ('"' | '\\' | '$' | 'n' | 'r' | 't')))
                | (Some('\''), '\\', Some(escaped @ '\''))
                | (None | Some('"'), '$', Some(escaped @ '$')) => {
                    parsed.text.push(match escaped {
                        'n' => '\n',
                        'r' => '\r',
                        't' => '\t',
                        other => other,
                    });
                    rest = &rest[1..];
                }
                (None | Some('"'), '$', Some('{' | '(' | '_' | 'a'..='z' | 'A'..='Z')) => {
                    rest = parsed.expand(rest, earlier);
                }
                _ => parsed.text.push(character),
            }

            if parsed.text.len() > max_bytes {
                return Err("the file is larger than 1 MiB when its variables are expanded");
            }
        }
        Ok(if quote.is_some() { misquoted } else { parsed })
    }

    /// Expands a reference to a variable. `input` is the text after the `$`. Appends the variable's value from
    /// `earlier`, and returns the text after the reference.
    fn expand<'a>(&mut self, input: &'a str, earlier: &Settings) -> &'a str {
        let start = input.strip_prefix('{').unwrap_or(input);
        let (name, rest) = start.split_at(start.find(|next| !is_name_character(next)).unwrap_or(start.len()));
        let rest = if input.starts_with('{') { rest.strip_prefix('}') } else { Some(rest) };

        // For a variable that the files do not define, Compose would consult its own environment, which is unknown
        // here. Even the default in `${NAME:-default}` would be a guess, so such a value is marked as a placeholder.
        let (Some(found), Some(rest)) = (earlier.0.get(&path(name)), rest) else {
            self.defect = Some(template::PLACEHOLDER);
            self.text.push('$');
            return input;
        };

        let text = found.value.as_str().unwrap_or_default();
        self.has_secret |= found.has_secret || is_confidential(name, text);
        self.defect = self.defect.or(found.defect);
        self.text.push_str(text);
        rest
    }
}
