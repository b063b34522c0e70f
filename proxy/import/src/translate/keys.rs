//! Finds the query parameters that stickiness rules use, either directly or through headers and variables derived from
//! them.

use std::collections::{BTreeMap, BTreeSet};

use proxy_config::Rooms;

use super::super::sections::{Block, Line};

/// The query parameters that serve as stickiness keys.
#[derive(Debug, Default)]
pub(super) struct Keys {
    /// Expressions assigned to each header and variable, by lowercase name.
    assignments: BTreeMap<String, Vec<String>>,
    /// Value of `rooms.parameter`.
    pub(super) room: String,
    /// Value of `rooms.other_parameters`.
    pub(super) others: Vec<String>,
    /// The headers and variables from which the key of a room is computed, in lower case.
    parts: BTreeSet<String>,
    /// The expressions that select a server by the room.
    expressions: BTreeSet<String>,
}

impl Keys {
    pub(super) fn of(blocks: &[&Block]) -> Self {
        let mut keys = Self::default();
        let lines = || blocks.iter().flat_map(|block| &block.lines);

        // Skip constants and duplicates: they add no parameter, and would be scanned for every rule that uses the
        // header or variable.
        let mut seen = BTreeSet::new();
        for (name, value) in lines()
            .filter_map(assignment)
            .filter(|assignment| assignment.1.contains('(') && seen.insert(assignment.clone()))
        {
            keys.assignments.entry(name).or_default().push(value);
        }

        let mut seen = BTreeSet::new();
        let found = lines().filter_map(key).flat_map(|key| keys.parameters(&key));
        let mut found: Vec<String> = found.filter(|name| seen.insert(name.clone())).collect();

        // Prefer the parameter named `room`, then one whose name contains `room`, and otherwise take the first.
        let rank = |name: &String| match name.to_ascii_lowercase() {
            name if name == "room" => 0,
            name if name.contains("room") => 1,
            _ => 2,
        };
        let best = (0..found.len()).min_by_key(|at| rank(&found[*at]));
        keys.room = best.map_or_else(|| Rooms::default().parameter, |at| found.remove(at));
        keys.others = found;

        keys.expressions = lines().filter(|line| keys.uses_room(line)).filter_map(key).collect();
        keys.parts = keys.expressions.iter().flat_map(|key| keys.dependencies(key).1).collect();
        keys
    }

    /// Returns the query parameters that an expression depends on.
    pub(super) fn parameters(&self, expression: &str) -> Vec<String> {
        self.dependencies(expression).0
    }

    /// Returns the query parameters, and the headers and variables, that an expression depends on.
    fn dependencies(&self, expression: &str) -> (Vec<String>, BTreeSet<String>) {
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        let mut pending = vec![expression];

        while let Some(expression) = pending.pop() {
            for (function, argument) in calls(expression) {
                // The second argument of `concat` is a variable.
                let name = argument.split(',').nth(usize::from(function == "concat")).unwrap_or_default().trim();
                match function {
                    "urlp" | "url_param" if !name.is_empty() => found.push(name.to_owned()),
                    // Headers and variables can refer to each other, so each is visited only once.
                    "hdr" | "req.hdr" | "req.fhdr" | "fhdr" | "var" | "concat"
                        if seen.insert(name.to_ascii_lowercase()) =>
                    {
                        let parts = self.assignments.get(&name.to_ascii_lowercase());
                        pending.extend(parts.into_iter().flatten().map(String::as_str));
                    }
                    _ => {}
                }
            }
        }

        (found, seen)
    }

    /// Whether an expression depends on the `Host` header.
    pub(super) fn depends_on_host(&self, expression: &str) -> bool {
        self.dependencies(expression).1.contains("host")
    }

    /// Whether a line selects a server by the room parameter.
    pub(super) fn uses_room(&self, line: &Line) -> bool {
        key(line).is_some_and(|key| self.parameters(&key).contains(&self.room))
    }

    /// Like [`Self::uses_room`], but the parameter's name must also contain `room`, which indicates a Jitsi backend.
    pub(super) fn is_room_key(&self, line: &Line) -> bool {
        self.room.to_ascii_lowercase().contains("room") && self.uses_room(line)
    }

    /// Whether any line selects a server by the room parameter.
    pub(super) fn is_used(&self) -> bool {
        !self.expressions.is_empty()
    }

    /// Whether a line sets a header or variable that is part of the key of a room.
    pub(super) fn computes_key(&self, line: &Line) -> bool {
        assignment(line).is_some_and(|(name, _)| name != "host" && self.parts.contains(&name))
    }

    /// Whether an ACL expression holds for every request with a room. `present` lists the headers and variables that
    /// all these requests have.
    pub(super) fn holds_for_rooms(&self, test: &[String], present: &BTreeSet<String>) -> bool {
        let [sample, flag, method] = test else { return false };
        let call = sample.trim_end_matches(",lower").strip_suffix(')').and_then(|call| call.split_once('('));
        let exists = match call {
            Some(("urlp" | "url_param", name)) => name == self.room,
            Some(("hdr" | "req.hdr" | "req.fhdr" | "var", name)) => present.contains(&name.to_ascii_lowercase()),
            _ => false,
        };
        exists && flag == "-m" && method == "found"
    }

    /// Whether the stickiness key of a room is built from several values, which are assumed to be tenant and room.
    pub(super) fn includes_tenant(&self) -> bool {
        let assigned = self.parts.iter().filter_map(|name| self.assignments.get(name)).flatten();
        assigned.chain(&self.expressions).any(|text| text.matches("%[").count() > 1 || text.contains("concat("))
    }
}

/// Returns the expression that a line uses to select a server.
pub(super) fn key(line: &Line) -> Option<String> {
    match (line.word(0), line.word(1)) {
        ("stick", "on" | "match" | "store-request") => Some(line.word(2).to_owned()),
        ("balance", "url_param") => Some(format!("url_param({})", line.word(2))),
        ("balance", "hash") => Some(line.word(2).to_owned()),
        ("balance", header) if header.starts_with("hdr(") => Some(header.to_owned()),
        _ => None,
    }
}

/// Returns the header or variable that a line sets, and the assigned expression.
pub(super) fn assignment(line: &Line) -> Option<(String, String)> {
    if line.word(0) != "http-request" {
        return None;
    }

    let action = line.word(1);
    let variable = action.strip_prefix("set-var(").or_else(|| action.strip_prefix("set-var-fmt("));
    match variable {
        Some(name) => Some((name.trim_end_matches(')').to_ascii_lowercase(), line.word(2).to_owned())),
        None => matches!(action, "set-header" | "add-header")
            .then(|| (line.word(2).to_ascii_lowercase(), line.word(3).to_owned())),
    }
}

/// Iterates over every `name(argument)` in the text.
fn calls(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.match_indices('(').filter_map(move |(at, _)| {
        let before = &text[..at];
        let start =
            before.rfind(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '.')).map_or(0, |at| at + 1);
        let argument = text[at + 1..].split(['(', ')']).next()?;
        Some((before.get(start..)?, argument))
    })
}

#[cfg(test)]
mod tests {
    use super::{super::super::sections::read, *};

    #[test]
    fn room_parameter_is_traced_through_headers_and_variables() {
        for (text, room, others) in [
            ("stick on url_param(room)", "room", vec![]),
            ("balance url_param roomId check_post", "roomId", vec![]),
            ("stick on url_param(padId)\n stick on urlp(room),lower", "room", vec!["padId"]),
            (
                "http-request set-header X-Room %[urlp(room),lower]\n http-request set-var(txn.Key) req.hdr(x-room)\n \
                 balance hash var(txn.key)",
                "room",
                vec![],
            ),
            ("http-request set-header A %[hdr(A)]\n stick on hdr(a)", "room", vec![]),
            ("stick on src\n balance roundrobin", "room", vec![]),
        ] {
            let (blocks, _) = read(&[&format!("backend b\n {text}\n")], &|_| None).unwrap();
            let keys = Keys::of(&blocks.iter().collect::<Vec<_>>());
            assert_eq!(
                (keys.room.as_str(), keys.others.clone()),
                (room, others.into_iter().map(String::from).collect()),
                "{text}"
            );
            assert_eq!(keys.is_used(), text.contains("url"), "{text}");
        }
    }
}
