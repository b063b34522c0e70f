//! Parses a YAML file into a tree of nodes with source positions.
//!
//! Scalars keep their original text and are interpreted by the field that reads them. As a result, `off` never becomes
//! a boolean by accident, and a shard can be named `007`.

use std::fmt;

use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, SeqAccess, Visitor},
};
use serde_saphyr::{
    DuplicateKeyPolicy, Error, Location, MergeKeyPolicy, NonFiniteFloatPolicy, Spanned, budget::BudgetBreach,
};

use crate::{
    report::At,
    units::format_size,
    unquoted::{mask, unmask},
};

/// Maximum nesting of maps and lists. The configuration itself needs five levels.
const MAX_DEPTH: usize = 16;
/// Maximum number of keys and values after aliases are expanded. A file with every list at its maximum length and every
/// field set has about 170,000.
const MAX_NODES: usize = 250_000;
/// Maximum size of all keys and values after aliases are expanded.
const MAX_EXPANDED_BYTES: usize = 64 << 20;

/// A YAML value and its position.
#[derive(Debug)]
pub(crate) struct Node {
    /// Position in the file. For an alias, this is where it is used.
    pub(crate) at: At,
    pub(crate) value: Value,
}

/// The content of a node.
#[derive(Debug)]
pub(crate) enum Value {
    /// A missing value, `null` or `~`.
    Empty,
    /// A string, or the original text of a number or boolean.
    Scalar(String),
    List(Vec<Node>),
    /// Entries in file order, including duplicates.
    Map(Vec<MapEntry>),
}

/// One `key: value` entry of a map.
#[derive(Debug)]
pub(crate) struct MapEntry {
    pub(crate) key: String,
    pub(crate) key_at: At,
    pub(crate) node: Node,
}

/// Parses a whole file.
///
/// # Errors
/// Returns a position and a message if the text is not a single YAML document within the limits.
pub(crate) fn parse(source: &str) -> Result<Node, (At, String)> {
    let source = &mask(source);
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: MAX_DEPTH,
            max_nodes: MAX_NODES,
            max_total_scalar_bytes: MAX_EXPANDED_BYTES,
            // The limits on the expanded document already stop an alias bomb, so the number of aliases needs no
            // tighter limit.
            max_aliases: MAX_NODES,
            max_anchors: MAX_NODES,
            enforce_alias_anchor_ratio: false,
            max_documents: 1,
        },
        // Keep duplicate keys and merge keys in the tree, so that they are reported with all other errors.
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        merge_keys: MergeKeyPolicy::AsOrdinary,
        strict_booleans: true,
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        with_snippet: false,
    };

    match serde_saphyr::from_str_with_options::<Spanned<Raw>>(source, options) {
        Ok(raw) => Ok(node(raw, source)),
        Err(error) => {
            let at = error.location().map_or(At::START, At::from);
            Err((at, exceeded_limit(&error).unwrap_or_else(|| describe(&error.to_string(), at, source))))
        }
    }
}

/// Returns a message if the error was caused by one of the limits.
fn exceeded_limit(error: &Error) -> Option<String> {
    let breach = match error {
        Error::AliasError { error, .. } => return exceeded_limit(error),
        Error::Budget { breach, .. } => breach,
        _ => return None,
    };
    Some(match breach {
        BudgetBreach::Documents { .. } => {
            "only one YAML document is allowed; remove the '---' and everything after it".into()
        }
        BudgetBreach::Depth { .. } => format!("nested more than {MAX_DEPTH} levels deep"),
        BudgetBreach::Nodes { .. } | BudgetBreach::Aliases { .. } | BudgetBreach::RecordedAnchorEvents { .. } => {
            format!("has more than {MAX_NODES} keys and values when anchors and aliases are expanded")
        }
        BudgetBreach::ScalarBytes { .. } | BudgetBreach::RecordedAnchorBytes { .. } => {
            format!("larger than {} when anchors and aliases are expanded", format_size(MAX_EXPANDED_BYTES))
        }
        _ => return None,
    })
}

/// Returns the parser's message without its position suffix, and adds a hint for a common error.
fn describe(message: &str, at: At, source: &str) -> String {
    // The YAML scanner looks ahead inside brackets, so deeply nested brackets hit its recursion limit before
    // `MAX_DEPTH` is checked. Both cases get the same message.
    if message.contains("recursion limit") {
        return format!("nested more than {MAX_DEPTH} levels deep");
    }

    let short = message.split(" at line ").next().unwrap_or(message);
    let line = usize::try_from(at.line.saturating_sub(1)).ok().and_then(|n| source.lines().nth(n));
    let hint = match line {
        Some(line) if line.contains("]:") => "; an address in brackets needs quotes: \"[::]:8080\"",
        Some(line) if line.contains('*') => "; a value that starts with * needs quotes",
        _ => "",
    };
    format!("not readable as YAML: {short}{hint}")
}

fn node(spanned: Spanned<Raw>, source: &str) -> Node {
    let at = At::from(spanned.referenced);
    let value = match spanned.value {
        Raw::Empty => Value::Empty,
        Raw::Text(text) => Value::Scalar(unmask(text)),
        Raw::Typed(text) => Value::Scalar(source_text(spanned.defined, source).unwrap_or(text)),
        Raw::List(items) => Value::List(items.into_iter().map(|item| node(item, source)).collect()),
        Raw::Map(entries) => {
            let entry = |(key, value): (Spanned<String>, _)| MapEntry {
                key_at: At::from(key.referenced),
                key: unmask(key.value),
                node: node(value, source),
            };
            Value::Map(entries.into_iter().map(entry).collect())
        }
    };
    Node { at, value }
}

/// Returns the original text of a number or boolean.
fn source_text(location: Location, source: &str) -> Option<String> {
    let span = location.span();
    let start = usize::try_from(span.byte_offset()?).ok()?;
    let end = start.checked_add(usize::try_from(span.byte_len()?).ok()?)?;
    source.get(start..end).filter(|text| !text.is_empty()).map(str::to_owned)
}

/// A node as deserialized by serde.
enum Raw {
    Empty,
    Text(String),
    /// A number or boolean, formatted from its parsed value.
    Typed(String),
    List(Vec<Spanned<Raw>>),
    Map(Vec<(Spanned<String>, Spanned<Raw>)>),
}

impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(RawVisitor)
    }
}

struct RawVisitor;

impl<'de> Visitor<'de> for RawVisitor {
    type Value = Raw;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any YAML value")
    }

    fn visit_unit<E>(self) -> Result<Raw, E> {
        Ok(Raw::Empty)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Raw, E> {
        Ok(Raw::Typed(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Raw, E> {
        Ok(Raw::Typed(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Raw, E> {
        Ok(Raw::Typed(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Raw, E> {
        Ok(Raw::Typed(value.to_string()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Raw, E> {
        Ok(Raw::Text(text.to_owned()))
    }

    fn visit_string<E>(self, text: String) -> Result<Raw, E> {
        Ok(Raw::Text(text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Raw, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = seq.next_element()? {
            items.push(item);
        }
        Ok(Raw::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Raw, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = map.next_entry()? {
            entries.push(entry);
        }
        Ok(Raw::Map(entries))
    }
}
