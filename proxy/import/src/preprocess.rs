//! Conditional blocks: `.if`, `.elif`, `.else` and `.endif` (HAProxy configuration manual, 2.4).

use crate::{limits::MAX_PARENTHESES, words::Environment};

/// HAProxy version assumed in conditions. All features are assumed to be built in.
const VERSION: [u32; 2] = [3, 2];

/// A preprocessor directive: a line that starts with a dot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Directive {
    /// Start of a branch, and whether the branch is active.
    BranchStart(bool),
    BlockEnd,
    /// A diagnostic message that HAProxy prints at startup.
    Diagnostic,
    /// An unsupported condition. It is treated as false.
    Unknown,
    /// A condition with more than [`MAX_PARENTHESES`] parentheses. It is treated as false.
    TooComplex,
}

/// Stack of open `.if` blocks, outermost first.
#[derive(Debug, Default)]
pub(crate) struct ConditionStack(Vec<Level>);

#[derive(Debug)]
struct Level {
    active: bool,
    /// Whether one of the block's branches has been taken.
    taken: bool,
}

impl ConditionStack {
    /// Whether the next line is in an active branch.
    pub(crate) fn is_active(&self) -> bool {
        self.0.iter().all(|level| level.active)
    }

    /// The number of open `.if` blocks.
    pub(crate) fn depth(&self) -> usize {
        self.0.len()
    }

    /// Applies the line if it is a directive. Returns `None` for any other line.
    pub(crate) fn apply(&mut self, line: &str, environment: Environment<'_>) -> Option<Directive> {
        let (word, condition) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let condition = condition.split('#').next().unwrap_or_default().trim();

        let too_complex = condition.matches('(').count() > MAX_PARENTHESES;
        let unsupported = if too_complex { Directive::TooComplex } else { Directive::Unknown };
        let holds = || if too_complex { None } else { holds(condition, environment) };

        Some(match word {
            ".if" => {
                let holds = if self.is_active() { holds() } else { Some(false) };
                self.0.push(Level { active: holds == Some(true), taken: holds == Some(true) });
                holds.map_or(unsupported, Directive::BranchStart)
            }
            ".elif" | ".else" => {
                let level = self.0.last_mut()?;
                let open = !level.taken;
                let holds = if open && word == ".elif" { holds() } else { Some(open) };
                level.active = holds == Some(true);
                level.taken |= level.active;
                holds.map_or(unsupported, Directive::BranchStart)
            }
            ".endif" => {
                self.0.pop()?;
                Directive::BlockEnd
            }
            ".diag" | ".notice" | ".warning" | ".alert" => Directive::Diagnostic,
            _ => return None,
        })
    }
}

/// Evaluates a condition. Returns `None` if it cannot be parsed.
fn holds(text: &str, environment: Environment<'_>) -> Option<bool> {
    let mut rest = text.trim();
    let value = parse_or(&mut rest, environment)?;
    rest.trim().is_empty().then_some(value)
}

/// Evaluates `a || b`.
fn parse_or(rest: &mut &str, environment: Environment<'_>) -> Option<bool> {
    let mut value = parse_and(rest, environment)?;
    while skip(rest, "||") {
        value |= parse_and(rest, environment)?;
    }
    Some(value)
}

/// Evaluates `a && b`.
fn parse_and(rest: &mut &str, environment: Environment<'_>) -> Option<bool> {
    let mut value = parse_term(rest, environment)?;
    while skip(rest, "&&") {
        value &= parse_term(rest, environment)?;
    }
    Some(value)
}

fn skip(rest: &mut &str, word: &str) -> bool {
    let found = rest.trim_start().strip_prefix(word);
    *rest = found.unwrap_or(rest);
    found.is_some()
}

fn parse_term(rest: &mut &str, environment: Environment<'_>) -> Option<bool> {
    let mut negated = false;
    while skip(rest, "!") {
        negated = !negated;
    }

    if skip(rest, "(") {
        let value = parse_or(rest, environment)?;
        return skip(rest, ")").then_some(value != negated);
    }

    let text = rest.trim_start();
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
    let (name, remainder) = text.split_at(end);
    *rest = remainder;
    if name.chars().all(|c| c.is_ascii_digit()) {
        // An empty condition is false.
        return Some(name.parse::<u64>().is_ok_and(|number| number != 0) != negated);
    }

    let inside = remainder.strip_prefix('(')?;
    let end = closing_parenthesis(inside)?;
    *rest = &inside[end + 1..];
    let arguments: Vec<String> = arguments(&inside[..end]).map(|argument| value(argument, environment)).collect();

    let first = arguments.first()?.as_str();
    let second = arguments.get(1).map_or("", String::as_str);
    let value = match name {
        "defined" => environment(first).is_some(),
        "streq" => first == second,
        "strneq" => first != second,
        "strstr" => first.contains(second),
        "version_atleast" => VERSION >= version(first)?,
        "version_before" => VERSION < version(first)?,
        "feature" | "enabled" => true,
        _ => return None,
    };
    Some(value != negated)
}

/// Returns the position of the first unquoted closing parenthesis.
fn closing_parenthesis(text: &str) -> Option<usize> {
    let mut quote = None;
    text.char_indices().find_map(|(at, c)| {
        match (quote, c) {
            (None, ')') => return Some(at),
            (None, '"' | '\'') => quote = Some(c),
            (Some(open), c) if open == c => quote = None,
            _ => {}
        }
        None
    })
}

fn arguments(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim)
}

/// Removes the quotes of an argument and expands its variables.
fn value(text: &str, environment: Environment<'_>) -> String {
    // In conditions, variables are expanded even without quotes.
    let quoted = if text.starts_with(['"', '\'']) { text.to_owned() } else { format!("\"{text}\"") };
    super::words::split(&quoted, environment).into_iter().next().unwrap_or_default()
}

fn version(text: &str) -> Option<[u32; 2]> {
    let mut parts = text.split(['.', '-']).map(str::parse::<u32>);
    Some([parts.next()?.ok()?, parts.next().and_then(Result::ok).unwrap_or_default()])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(name: &str) -> Option<String> {
        (name == "SITE").then(|| "berlin".to_owned())
    }

    #[test]
    fn conditions_are_evaluated_as_documented() {
        for (text, expected) in [
            ("", Some(false)),
            ("0", Some(false)),
            ("1", Some(true)),
            ("defined(SITE)", Some(true)),
            ("!defined(SITE)", Some(false)),
            ("streq(\"$SITE\",berlin)", Some(true)),
            ("streq($SITE, \"paris\") || strstr(\"$SITE\",lin)", Some(true)),
            ("strneq(\"${NONE-a,b}\",x) && 0", Some(false)),
            ("version_atleast(2.4-dev19) && version_before(9)", Some(true)),
            ("!(1 && 0) && feature(OPENSSL)", Some(true)),
            ("magic(1)", None),
            ("streq(a", None),
            ("1 1", None),
        ] {
            assert_eq!(holds(text, &environment), expected, "{text}");
        }
    }

    #[test]
    fn only_one_branch_is_active() {
        let text = ".if 0\na\n.elif 1\nb\n.if 0\nc\n.else\nd\n.endif\n.elif 1\ne\n.else\nf\n.endif\ng\n.if magic(1)\nh\n.endif\n";
        let mut levels = ConditionStack::default();
        let active = text.lines().filter(|line| levels.apply(line, &environment).is_none() && levels.is_active());
        assert_eq!(active.collect::<String>(), "bdg");
        assert_eq!(levels.apply(".endif", &environment), None, "no block is open");
    }
}
