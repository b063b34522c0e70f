//! Translates rules that deny rooms into `rooms.banned`.
//!
//! Only conditions on the room name are understood: the room parameter, or a header derived from it, compared with
//! literals or a file, or looked up in a map. One plain list of names can become `rooms.banned_file`. For other files,
//! the verdict explains how to convert their entries.

mod sample;

use std::collections::{BTreeMap, BTreeSet};

use self::sample::{Sample, Subject, form, pattern};
use super::input::Input;
use crate::{
    context::ImportContext,
    draft::{Draft, quoted},
    report::Report,
    sections::{Block, Line},
    tokens::Tokens,
    verdict::{LineVerdict, carried, not_carried},
};

/// Translates the rules of a section that deny rooms.
pub(super) fn read(input: &Input<'_>, at: usize, draft: &mut Draft, report: &mut Report) {
    let conditions = Conditions::of(&input.blocks[at]);
    for line in input.lines(at) {
        report.offer(line, |tokens| conditions.read(tokens, input.context, draft));
    }
}

/// The meaning of an ACL with respect to the request's room.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Test {
    /// The room matches one of these `rooms.banned` patterns.
    Names(Vec<String>),
    /// The room or its tenant is listed in a file.
    Listed { file: String, subject: Subject, method: String, is_map: bool },
    /// The request has a room.
    Any,
    /// Any other condition.
    Other,
}

impl Test {
    fn matches_names(&self) -> bool {
        matches!(self, Self::Names(_) | Self::Listed { .. })
    }

    /// Combines two ACL lines with the same name, which HAProxy joins with a logical OR.
    fn or(self, other: Self) -> Self {
        match (self, other) {
            (Self::Names(mut names), Self::Names(more)) => {
                names.extend(more);
                Self::Names(names)
            }
            (Self::Any, Self::Any) => Self::Any,
            _ => Self::Other,
        }
    }
}

/// The named ACLs of a section, and its variables that hold the result of a map lookup.
#[derive(Debug, Default)]
struct Conditions {
    acls: BTreeMap<String, Test>,
    variables: BTreeMap<String, Test>,
    /// The conditions of the ACLs that deny rules refer to.
    refusing_tests: BTreeSet<Test>,
}

impl Conditions {
    /// Collects the ACLs and variables of a section.
    fn of(block: &Block) -> Self {
        let mut this = Self::default();
        for line in &block.lines {
            if let Some(name) = variable(line)
                && let Some(Sample { map: Some((file, method)), subject: Some(subject), .. }) = Sample::of(line.word(2))
            {
                this.variables.insert(name, Test::Listed { file, subject, method, is_map: true });
            }
        }

        for line in block.lines.iter().filter(|line| line.word(0) == "acl") {
            let test = this.test(line.words.get(2..).unwrap_or_default());
            let test = match this.acls.remove(line.word(1)) {
                Some(before) => before.or(test),
                None => test,
            };
            this.acls.insert(line.word(1).to_owned(), test);
        }

        let refusing = block.lines.iter().filter(|line| is_deny_rule(line)).filter_map(condition).flatten();
        this.refusing_tests = refusing.filter_map(|name| this.acls.get(name)).cloned().collect();
        this
    }

    /// Returns the verdict for a line that denies rooms, or that sets a variable for such a rule.
    fn read(&self, tokens: &mut Tokens<'_>, context: &ImportContext<'_>, draft: &mut Draft) -> Option<LineVerdict> {
        let line = tokens.line;
        if !is_deny_rule(line) {
            // A map can have any purpose. It is a ban list only if a deny rule tests its result.
            self.variables.get(&variable(line)?).filter(|test| self.refusing_tests.contains(test))?;
            return Some(tokens.not_needed("see the rule that tests this variable"));
        }

        let alternatives = self.alternatives(condition(line)?);
        if !alternatives.iter().flatten().any(|(_, test)| test.matches_names()) {
            return None;
        }

        let mut tests = Vec::new();
        for terms in alternatives {
            // Roompin bans a room whether or not the request has the room parameter, so `Test::Any` is redundant.
            let mut others = terms.into_iter().filter(|(_, test)| *test != Test::Any);
            match (others.next(), others.next()) {
                (Some((true, test)), None) if test.matches_names() => tests.push(test),
                _ => {
                    return Some(not_carried(
                        "this rule has additional conditions; to ban these rooms unconditionally, add them to \
                         rooms.banned manually",
                    ));
                }
            }
        }

        let mut manual = Vec::new();
        let count = tests.len();
        for test in tests {
            match test {
                Test::Names(names) => draft.ban(names),
                Test::Listed { file, subject, method, is_map } => {
                    let is_plain = !is_map && subject == Subject::Room && method == "str";
                    if !(is_plain && set_banned_file(&file, context, draft)) {
                        let form = form(&method, subject);
                        manual.push(format!("add the names in {file} to rooms.banned_file manually, {form}"));
                    }
                }
                Test::Any | Test::Other => {}
            }
        }

        if manual.len() == count {
            return Some(not_carried(manual.join("\n")));
        }
        manual.into_iter().for_each(|advice| tokens.weaken(advice));

        // The difference reported below also covers the rule's action and status, so the remaining words are consumed.
        tokens.rest();
        tokens.decide("a banned room always gets 403, on every listener, in every spelling, and also for its page");
        Some(carried("rooms.banned or rooms.banned_file"))
    }

    /// Parses a rule's condition into its OR alternatives. Each is a list of terms, with `false` marking a negated
    /// term.
    fn alternatives(&self, words: &[String]) -> Vec<Vec<(bool, Test)>> {
        let mut found = vec![Vec::new()];
        let mut words = words.iter();
        let mut positive = true;
        while let Some(word) = words.next() {
            let term = match word.as_str() {
                "or" | "||" => {
                    found.push(Vec::new());
                    continue;
                }
                "!" => {
                    positive = false;
                    continue;
                }
                "{" | "!{" => {
                    positive &= word == "{";
                    let inside: Vec<_> = words.by_ref().take_while(|word| *word != "}").cloned().collect();
                    self.test(&inside)
                }
                name => {
                    positive &= !name.starts_with('!');
                    self.acls.get(name.trim_start_matches('!')).cloned().unwrap_or(Test::Other)
                }
            };
            if let Some(terms) = found.last_mut() {
                terms.push((positive, term));
            }
            positive = true;
        }
        found
    }

    /// Parses the expression after `acl NAME` or between braces (HAProxy configuration manual, 7.1).
    fn test(&self, words: &[String]) -> Test {
        let Some((first, rest)) = words.split_first() else { return Test::Other };

        let mut method = None;
        let mut file = None;
        let mut names = Vec::new();
        let mut rest = rest.iter();
        while let Some(word) = rest.next() {
            match word.as_str() {
                "-m" => method = rest.next().cloned(),
                "-f" => file = rest.next().cloned(),
                "-i" | "-n" | "-M" | "--" => {}
                _ => names.push(word.as_str()),
            }
        }

        if first == "url_reg" && names.iter().any(|name| name.contains("room=")) {
            return Test::Any;
        }
        let Some(sample) = Sample::of(first) else { return Test::Other };
        if let Some(stored) = sample.variable.and_then(|name| self.variables.get(&name)) {
            return stored.clone();
        }

        let Some(subject) = sample.subject else { return Test::Other };
        let method = method.unwrap_or(sample.method);
        let is_map = sample.map.is_some();
        if let Some((file, method)) = sample.map.or_else(|| Some((file?, method.clone()))) {
            return Test::Listed { file, subject, method, is_map };
        }

        let matches_any_value = method == "found" || method == "reg" && names == [".+"];
        if subject == Subject::Room && matches_any_value {
            return Test::Any;
        }
        let patterns: Option<Vec<_>> = names.into_iter().map(|name| pattern(name, &method, subject)).collect();
        patterns.filter(|patterns| !patterns.is_empty()).map_or(Test::Other, Test::Names)
    }
}

/// The variable that a line sets, in lower case.
fn variable(line: &Line) -> Option<String> {
    let set = (line.word(0) == "http-request").then(|| line.word(1)).and_then(|word| word.strip_prefix("set-var("));
    set.map(|name| name.trim_end_matches(')').to_ascii_lowercase())
}

fn is_deny_rule(line: &Line) -> bool {
    let action = if line.word(0) == "http-request" { line.word(1) } else { line.word(0) };
    matches!(action, "deny" | "reject" | "silent-drop" | "tarpit" | "redirect" | "block")
}

/// Returns the words after `if`.
fn condition(line: &Line) -> Option<&[String]> {
    let at = line.words.iter().position(|word| word == "if")?;
    line.words.get(at + 1..)
}

/// Sets `rooms.banned_file` to `file`, a list of room names. Returns `false` if the file is missing or fails
/// validation, or if the field already names another file.
fn set_banned_file(file: &str, context: &ImportContext<'_>, draft: &mut Draft) -> bool {
    let path = (context.locate)(file).map(|path| quoted(&path.display()));
    let path = path.filter(|path| context.check(&format!("rooms: {{ banned_file: {path} }}")).is_ok());
    path.is_some_and(|path| *draft.fields.entry(("rooms", "banned_file")).or_insert_with(|| path.clone()) == path)
}
