//! Parses the groups file, and locates its errors. No I/O.

use std::collections::BTreeMap;

use common::text;
use controller_rest::refusal::{Problem, Refusal};
use serde_json::{Value, value::RawValue};

use super::{Definition, GroupDefaults, MAX_GROUPS, MAX_NAME_LEN};

/// Maximum number of errors in one message.
const MAX_ERRORS: usize = 20;

/// Parses a groups file, which contains either `{"groupEntries": […]}` or the response of `GET /groups`. The error
/// lists the line, group and field of each problem. The caller should prefix it with the file's name.
pub(crate) fn parse_file(bytes: &[u8], defaults: &GroupDefaults) -> Result<Vec<Definition>, String> {
    let text = text::decode(bytes).map_err(|error| error.to_string())?;
    let document: Value = serde_json::from_str(&text).map_err(|error| format!("invalid JSON: {error}"))?;

    let list = ["groupEntries", "instanceGroups"].into_iter().find_map(|key| Some((key, document[key].as_array()?)));
    let (key, entries) = list.ok_or(r#"the list of groups is missing; write {"groupEntries": [...]}"#)?;
    if entries.len() > MAX_GROUPS {
        return Err(format!("{key} has {} groups, but at most {MAX_GROUPS} are supported", entries.len()));
    }

    let mut groups = Vec::<Definition>::new();
    let mut problems = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        match Definition::parse(&with_count_in_bounds(entry), defaults) {
            Ok(group) if groups.iter().any(|other| other.name == group.name) => {
                problems.push((index, Problem::body("name", "another group has the same name", None)));
            }
            Ok(group) => groups.push(group),
            Err(Refusal::Invalid(found)) => problems.extend(found.into_iter().map(|problem| (index, problem))),
            Err(other) => problems.push((index, Problem::body("", other.to_string(), None))),
        }
    }

    if problems.is_empty() {
        return Ok(groups);
    }

    let describe = |(index, problem): &(usize, Problem)| {
        let line = line_of(&text, &format!("{key}[{index}].{}", problem.path));
        let name = entries[*index]["name"].as_str().filter(|name| name.len() <= MAX_NAME_LEN);
        let group = name.map_or_else(|| format!("{key}[{index}]"), |name| format!("group {name:?}"));
        let field = if problem.path.is_empty() { String::new() } else { format!("{}: ", problem.path) };
        format!("line {line}: {group}: {field}{}", problem.msg)
    };

    let mut errors: Vec<_> = problems.iter().take(MAX_ERRORS).map(describe).collect();
    errors.extend((problems.len() > MAX_ERRORS).then(|| format!("and {} more", problems.len() - MAX_ERRORS)));
    Err(errors.join("; "))
}

/// Returns a group with its desired count clamped to its bounds. jitsi-autoscaler can leave the count outside of them,
/// so a file that was exported from it would otherwise be rejected.
fn with_count_in_bounds(group: &Value) -> Value {
    let mut group = group.clone();
    for section in ["scalingOptions", "scheduledScalingBaseOptions"] {
        let numbers = ["minDesired", "maxDesired", "desiredCount"].map(|field| group[section][field].as_u64());
        if let [Some(min), Some(max), Some(count)] = numbers {
            group[section]["desiredCount"] = count.max(min).min(max).into();
        }
    }
    group
}

/// Returns the line of the value at a path such as `a[1].b`. For a missing value, returns the line of its parent.
fn line_of(text: &str, path: &str) -> usize {
    let mut value = text;
    for step in path.split(['.', '[', ']']).filter(|step| !step.is_empty()) {
        let child = match step.parse::<usize>() {
            Ok(index) => serde_json::from_str::<Vec<&RawValue>>(value).ok().and_then(|list| list.get(index).copied()),
            Err(_) => {
                serde_json::from_str::<BTreeMap<String, &RawValue>>(value).ok().and_then(|mut map| map.remove(step))
            }
        };
        let Some(child) = child else { break };
        value = child.get();
    }

    // `value` is a slice of `text`, so the difference of their addresses is its byte offset.
    let offset = value.as_ptr().addr() - text.as_ptr().addr();
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}
