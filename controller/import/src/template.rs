//! Recognises text that another tool replaces before a file is used. The importer evaluates none of it.

use crate::report::SettingVerdict;

pub(crate) const PLACEHOLDER: &str =
    "not imported, because it is a placeholder or encrypted; carry its real value over";

/// The beginnings of encrypted values and of references to secret stores.
const REFERENCES: [&str; 6] = ["ENC[", "ref+", "vault:", "op://", "encrypted:", "@Microsoft.KeyVault("];
/// The delimiters between which CI systems and scripts replace an upper-case name.
const DELIMITERS: [(&str, &str); 5] = [("__", "__"), ("%", "%"), ("@", "@"), ("$(", ")"), ("[[", "]]")];
/// The openings of statements and expressions in Go, Jinja and Terraform templates.
const DIRECTIVES: [&str; 5] = ["{{", "{%", "{#", "%{", "${"];

/// Returns the verdict on a template directive: a line that a template engine expands, or that controls which other
/// lines it outputs.
pub(crate) fn directive_verdict() -> SettingVerdict {
    SettingVerdict::blocking("this line of a template was not evaluated; import the rendered file instead")
}

pub(crate) fn is_directive(line: &str) -> bool {
    DIRECTIVES.iter().any(|opening| line.trim_start().starts_with(opening))
}

/// Returns whether a text contains a placeholder, other than a shell variable.
pub(crate) fn has_placeholder(text: &str) -> bool {
    // A nested Lua table such as `{{a = 1}}` also has double braces. Its `=` distinguishes it from a template.
    let is_expression = |inner: &str| inner.contains(":=") || !inner.contains('=');
    let has_expression = text.starts_with("{{") || between(text, "{{", "}}").any(is_expression);

    // `<name>` counts as a placeholder only in a single line without a closing tag, because other text may be HTML.
    let is_name =
        |inner: &str| !inner.is_empty() && inner.chars().all(|c| c.is_alphanumeric() || "_-.:/# ".contains(c));
    let has_name = !text.contains('\n') && !text.contains("</") && between(text, "<", ">").any(is_name);

    let has_token = text.contains("#{") && text.contains("}#")
        || DELIMITERS.iter().any(|(opening, closing)| between(text, opening, closing).any(is_upper_case_name));

    has_expression
        || has_name
        || has_token
        || text.contains("{%")
        || REFERENCES.iter().any(|start| text.starts_with(start))
}

/// Returns whether a text contains a variable for `envsubst`, Flux or Terraform.
pub(crate) fn has_shell_variable(text: &str) -> bool {
    let starts_with_capitals = |name: &str| name.chars().take(2).filter(char::is_ascii_uppercase).count() == 2;

    // Multi-line text may be JavaScript or nginx configuration, which have lower-case `${name}` variables of their own.
    // In such text, only names that start with capitals count.
    let is_short = !text.contains('\n');
    let has_braces = between(text, "${", "}").any(|name| is_short || starts_with_capitals(name));

    let first_word = text.strip_prefix('$').and_then(|rest| rest.split([';', '.', '/']).next());
    has_braces || first_word.is_some_and(is_upper_case_name)
}

fn is_upper_case_name(text: &str) -> bool {
    let is_name_character = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_';
    let starts_with_capital = text.starts_with(|first: char| first.is_ascii_uppercase());
    text.len() >= 3 && starts_with_capital && text.chars().all(is_name_character)
}

fn between<'a>(text: &'a str, opening: &'a str, closing: &'a str) -> impl Iterator<Item = &'a str> {
    const MAX_BYTES: usize = 1024;

    text.match_indices(opening).filter_map(move |(start, _)| {
        let rest = &text[start + opening.len()..];
        Some(rest[..rest.floor_char_boundary(MAX_BYTES)].split_once(closing)?.0)
    })
}

/// Turns a template into valid YAML with the same line numbers, by blanking its directives and quoting its expressions.
/// Returns the YAML and the numbers of the blanked lines.
pub(crate) fn mask(text: &str) -> (String, Vec<u64>) {
    let mut masked = String::new();
    let mut directives = Vec::new();

    for (line, content) in (1..).zip(text.lines()) {
        if is_directive(content) {
            directives.push(line);
        } else {
            masked += &quote_expression(content).unwrap_or_else(|| content.to_owned());
        }
        masked.push('\n');
    }
    (masked, directives)
}

/// If the value in a YAML line contains a template expression, returns the line with a quoted placeholder as its value.
/// The expression itself may not be valid YAML.
fn quote_expression(line: &str) -> Option<String> {
    let expression = DIRECTIVES.iter().filter_map(|opening| line.find(opening)).min()?;
    let before = &line[..expression];

    // Leave the line unchanged if the expression may be in a flow collection, which would lose its closing bracket, or
    // in a comment, which is valid anyway.
    if before.contains(['[', '{', '#']) {
        return None;
    }

    let separator = before.find(": ").or_else(|| before.find("- "))?;
    Some(format!("{} '{{{{ }}}}'", &line[..=separator]))
}

/// Extracts Helm values from the `helm_release` resources for Jitsi in a Terraform file. Returns their here-documents
/// as YAML with the same line numbers, and the numbers of the lines that set values in another way. Returns `None` if
/// the text has no `helm_release` resource.
pub(crate) fn terraform(text: &str) -> Option<(String, Vec<u64>)> {
    const OTHER_VALUES: [&str; 5] = ["set", "dynamic", "postrender", "file(", "yamlencode("];

    let lines: Vec<_> = text.lines().collect();
    let start_of_release = |line: &str| line.starts_with("resource \"helm_release\"");
    lines.iter().find(|line| start_of_release(line))?;

    let mut yaml = vec![""; lines.len()];
    let mut other_values = Vec::new();

    let mut next = 0;
    while let Some(start) = (next..lines.len()).find(|&index| start_of_release(lines[index])) {
        next = (start..lines.len()).find(|&index| lines[index].trim_end() == "}").unwrap_or(lines.len());
        if !lines[start..next].iter().any(|line| line.contains("jitsi")) {
            continue;
        }

        let mut terminator = None;
        for index in start..next {
            let content = lines[index].trim();

            if let Some(word) = terminator {
                terminator = Some(word).filter(|word| content != *word);
                yaml[index] = if terminator.is_some() { lines[index] } else { "" };
            } else if let Some((_, word)) = content.split_once("<<") {
                terminator = Some(word.trim_start_matches('-'));
                yaml[index] = "---";
            } else {
                let names_values = content.starts_with("values") && !content.ends_with('[');
                let sets_values =
                    |word: &&str| content.starts_with(word) || word.ends_with('(') && content.contains(word);
                other_values.extend((names_values || OTHER_VALUES.iter().any(sets_values)).then_some(index as u64 + 1));
            }
        }
    }
    Some((yaml.join("\n"), other_values))
}
