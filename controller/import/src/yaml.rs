//! Parses YAML as Helm does, and keeps the line of each key.

use std::{collections::BTreeMap, fmt};

use serde::{
    Deserialize, Deserializer,
    de::{Error, MapAccess, SeqAccess, Visitor},
};
use serde_json::Value;
use serde_saphyr::{DuplicateKeyPolicy, MergeKeyPolicy, Spanned, Tagged};

use crate::{
    report::{OVERRIDDEN, Origin, Report},
    setting::{MAX_BYTES, Path, Setting},
    template,
    variables::mentions,
};

const MAX_DEPTH: usize = 32;
const MAX_NODES: usize = 50_000;
/// Maximum length of a setting's dotted path. Each setting stores its whole path, so long keys would multiply the
/// memory use.
const MAX_PATH_BYTES: usize = 512;

#[derive(Clone, Debug)]
pub(crate) struct Node {
    /// Line of the node's key, or of the list item.
    pub(crate) line: u64,
    pub(crate) content: Content,
    /// Line of an earlier entry with the same key, which Helm ignores.
    replaces: Option<u64>,
    /// The node has a tag such as `!vault`, so another tool supplies its value.
    is_tagged: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Content {
    Scalar(Value),
    List(Vec<Node>),
    Map(BTreeMap<String, Node>),
}

/// The position of a document's text in its file.
#[derive(Clone, Copy)]
pub(crate) enum Position {
    /// The text begins after this many lines.
    After(u64),
    /// The whole text is stored in this one line of the file, for example as base64.
    Within(u64),
}

impl Position {
    fn line(self, line_in_text: u64) -> u64 {
        match self {
            Self::After(lines) => lines + line_in_text,
            Self::Within(line) => line,
        }
    }
}

/// Parses `text` and returns its non-empty documents. If it is not valid YAML, it is parsed again as a template: the
/// directives are removed and added to `report`.
pub(crate) fn parse(file: &str, text: &str, position: Position, report: &mut Report) -> Result<Vec<Node>, String> {
    let invalid = |line, reason: &str| format!("{file}:{}: {reason}", position.line(line));

    let mut documents = match documents(text) {
        Ok(documents) => documents,
        Err(_) => {
            let (masked, directives) = template::mask(text);
            let origins = directives.into_iter().map(|line| Origin::new(file, position.line(line), ""));
            report.extend(origins.map(|origin| (origin, template::directive_verdict())));

            documents(&masked).map_err(|error| {
                let line = error.location().map_or(1, |location| location.line());
                let cause = bad_indentation(&masked, line).map(|(line, reason)| invalid(line, reason));
                cause.unwrap_or_else(|| invalid(line, describe(&error)))
            })?
        }
    };

    // YAML treats a no-break space in the indentation as part of the key, which would silently change the structure.
    if documents.iter().any(Node::has_indented_key) {
        let (line, reason) = bad_indentation(text, u64::MAX).unwrap_or((1, UNUSUAL_SPACE));
        return Err(invalid(line, reason));
    }

    documents.retain(|document| !matches!(document.content, Content::Scalar(Value::Null)));
    documents.iter_mut().for_each(|document| document.move_to(position));
    Ok(documents)
}

fn documents(text: &str) -> Result<Vec<Node>, serde_saphyr::Error> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! { max_depth: MAX_DEPTH, max_nodes: MAX_NODES, max_total_scalar_bytes: MAX_BYTES },
        duplicate_keys: DuplicateKeyPolicy::PassThrough,
        merge_keys: MergeKeyPolicy::AsOrdinary,
        legacy_octal_numbers: true,
        with_snippet: false,
    };
    serde_saphyr::from_str_multiple_with_options(text, options)
}

/// Returns a fixed message for a parse error. The parser's own message is not used, because it can quote a password.
fn describe(error: &serde_saphyr::Error) -> &'static str {
    match error {
        serde_saphyr::Error::AliasError { error, .. } => describe(error),
        serde_saphyr::Error::Budget { .. } => "too large or too deeply nested",
        _ => "not valid YAML; check the indentation, quotes and aliases",
    }
}

const UNUSUAL_SPACE: &str = "the line has a no-break or typographic space; replace it with an ordinary space";

fn is_unusual_space(character: char) -> bool {
    !character.is_ascii() && (character.is_whitespace() || character == '\u{200b}')
}

/// Finds a tab or an unusual space that may have caused an error in `error_line`. The parser may notice an unusual
/// space in the indentation only many lines later.
fn bad_indentation(text: &str, error_line: u64) -> Option<(u64, &'static str)> {
    let lines = (1..).zip(text.lines()).take_while(|(line, _)| *line <= error_line.saturating_add(1));

    let faults = lines.filter_map(|(line, content)| match content.trim_start_matches(' ').chars().next()? {
        '\t' if line + 1 >= error_line => Some((line, "the indentation has a tab; replace it with spaces")),
        first if is_unusual_space(first) => Some((line, UNUSUAL_SPACE)),
        _ if line + 1 >= error_line && content.contains(is_unusual_space) => Some((line, UNUSUAL_SPACE)),
        _ => None,
    });
    faults.min()
}

impl Node {
    fn new(content: Content) -> Self {
        Self { line: 1, content, replaces: None, is_tagged: false }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        match &self.content {
            Content::Map(entries) => entries.get(key),
            _ => None,
        }
    }

    /// Returns the entries of a map, and nothing for another node.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&str, &Self)> {
        let entries = if let Content::Map(entries) = &self.content { Some(entries) } else { None };
        entries.into_iter().flatten().map(|(key, node)| (key.as_str(), node))
    }

    /// Returns the items of a list. For any other node, returns a slice that contains just that node.
    pub(crate) fn items(&self) -> &[Self] {
        match &self.content {
            Content::List(items) => items,
            _ => std::slice::from_ref(self),
        }
    }

    pub(crate) fn children(&self) -> impl Iterator<Item = &Self> {
        let items = if let Content::List(items) = &self.content { items.as_slice() } else { &[] };
        items.iter().chain(self.entries().map(|(_, node)| node))
    }

    pub(crate) fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Scalar(value) => value.as_str(),
            _ => None,
        }
    }

    /// Returns whether a key or a string in this node contains one of the lower-case words.
    pub(crate) fn mentions(&self, words: &[&str]) -> bool {
        self.text().is_some_and(|text| mentions(text, words))
            || self.entries().any(|(key, _)| mentions(key, words))
            || self.children().any(|child| child.mentions(words))
    }

    pub(crate) fn value(&self) -> Value {
        match &self.content {
            Content::Scalar(value) => value.clone(),
            Content::List(items) => items.iter().map(Self::value).collect(),
            Content::Map(entries) => entries.iter().map(|(key, node)| (key.clone(), node.value())).collect(),
        }
    }

    fn has_tag(&self) -> bool {
        self.is_tagged || self.children().any(Self::has_tag)
    }

    fn has_indented_key(&self) -> bool {
        self.entries().any(|(key, _)| key.starts_with(is_unusual_space)) || self.children().any(Self::has_indented_key)
    }

    fn move_to(&mut self, position: Position) {
        self.line = position.line(self.line);
        self.replaces = self.replaces.map(|line| position.line(line));

        match &mut self.content {
            Content::Scalar(_) => {}
            Content::List(items) => items.iter_mut().for_each(|item| item.move_to(position)),
            Content::Map(entries) => entries.values_mut().for_each(|node| node.move_to(position)),
        }
    }

    /// Returns the settings of a map whose own path is `parent`.
    pub(crate) fn flatten(
        &self,
        file: &str,
        parent: &[String],
        report: &mut Report,
    ) -> Result<Vec<(Path, Setting)>, String> {
        let mut settings = Vec::new();

        for (key, node) in self.entries() {
            let path = [parent, &[key.to_owned()]].concat();
            let origin = Origin::new(file, node.line, &path.join("."));
            if origin.name.len() > MAX_PATH_BYTES {
                return Err(format!("{file}:{}: the key's path is longer than {MAX_PATH_BYTES} bytes", node.line));
            }

            report.extend(node.replaces.map(|line| (Origin { line, ..origin.clone() }, OVERRIDDEN)));

            if node.entries().next().is_some() {
                settings.extend(node.flatten(file, &path, report)?);
            } else {
                let defect = node.has_tag().then_some(template::PLACEHOLDER);
                settings.push((path, Setting { defect, ..Setting::new(origin, node.value()) }));
            }
        }
        Ok(settings)
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Tagged(content, tag) = Tagged::deserialize(deserializer)?;
        let is_tagged = tag.is_some_and(|tag| tag.len() > 1 && tag.starts_with('!'));

        Ok(Self { is_tagged, ..Self::new(content) })
    }
}

impl<'de> Deserialize<'de> for Content {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ContentVisitor)
    }
}

struct ContentVisitor;

macro_rules! visit_scalars {
    ($($method:ident: $type:ty),*) => {
        $(fn $method<E>(self, value: $type) -> Result<Content, E> {
            Ok(Content::Scalar(value.into()))
        })*
    };
}

impl<'de> Visitor<'de> for ContentVisitor {
    type Value = Content;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any YAML value")
    }

    visit_scalars!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str);

    fn visit_unit<E>(self) -> Result<Content, E> {
        Ok(Content::Scalar(Value::Null))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Content, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = sequence.next_element::<Spanned<Node>>()? {
            items.push(Node { line: item.defined.line(), ..item.value });
        }
        Ok(Content::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Content, A::Error> {
        let mut entries = BTreeMap::<String, Node>::new();

        while let Some((key, node)) = map.next_entry::<Spanned<String>, Node>()? {
            if key.value != "<<" {
                let replaces = entries.get(&key.value).map(|earlier| earlier.line);
                entries.insert(key.value, Node { line: key.defined.line(), replaces, ..node });
                continue;
            }

            // In Helm, unlike in the YAML specification, the entries merged with `<<` override the keys before it.
            for merged in node.items().iter().rev() {
                let Content::Map(merged) = &merged.content else {
                    return Err(A::Error::custom("only maps can be merged"));
                };
                entries.extend(merged.clone());
            }
        }
        Ok(Content::Map(entries))
    }
}
