//! Reads a section of the file field by field. Errors are added to the report, and reading continues.
//!
//! Fields that no reader requested are reported as unknown when the section is dropped, so none is silently ignored.

use std::{cell::OnceCell, net::SocketAddr, path::Path};

use crate::{
    node::{MapEntry, Node, Value},
    report::{At, Report, clip, letter_hint},
    units::parse_switch,
};

/// State shared by all readers of one file.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(crate) report: &'a Report,
    /// Directory of the file, against which relative paths are resolved.
    pub(crate) base: &'a Path,
    pub(crate) file: &'a Path,
    /// The top-level listen addresses, which are read first.
    pub(crate) listen: &'a OnceCell<Vec<SocketAddr>>,
}

impl Context<'_> {
    pub(crate) fn listen_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.listen.get().into_iter().flatten().copied()
    }
}

/// A value and its path in the configuration.
#[derive(Clone)]
pub(crate) struct Field<'a> {
    /// Full path, such as `shards.static[1].weight`.
    pub(crate) path: String,
    /// The path with `[]` for every index.
    pattern: String,
    pub(crate) node: &'a Node,
    pub(crate) context: Context<'a>,
}

impl<'a> Field<'a> {
    pub(crate) fn error(&self, message: impl Into<String>) {
        self.context.report.error(self.node.at, &self.path, message);
    }

    pub(crate) fn warn(&self, message: impl Into<String>) {
        self.context.report.warn(self.node.at, &self.path, message);
    }

    /// Returns the value as a section. An empty value is a section without fields.
    fn section(&self) -> Option<Section<'a>> {
        let entries: &[MapEntry] = match &self.node.value {
            Value::Empty => &[],
            Value::Map(entries) => entries,
            Value::Scalar(text) => {
                self.error(format!("must be a section with fields, not \"{}\"", clip(text)));
                return None;
            }
            Value::List(_) => {
                self.error("must be a section with fields, not a list");
                return None;
            }
        };
        Some(Section::new(self.path.clone(), self.pattern.clone(), self.node.at, entries, self.context))
    }

    /// Returns the items of a list. A single value is treated as a list of one.
    fn items(&self, max: usize) -> Vec<Self> {
        match &self.node.value {
            Value::List(nodes) => {
                if nodes.len() > max {
                    self.error(format!("has {} items, at most {max} are accepted", nodes.len()));
                }
                let item = |(n, node)| Self {
                    path: format!("{}[{n}]", self.path),
                    pattern: format!("{}[]", self.pattern),
                    node,
                    context: self.context,
                };
                nodes.iter().take(max).enumerate().map(item).collect()
            }
            _ => vec![self.clone()],
        }
    }
}

/// A section that can be set to `off`.
pub(crate) enum Switch<'a> {
    /// The section is not in the file.
    Absent,
    Off,
    On(Section<'a>),
}

/// A section being read.
pub(crate) struct Section<'a> {
    path: String,
    pattern: String,
    /// Position where the section starts.
    at: At,
    entries: &'a [MapEntry],
    pub(crate) context: Context<'a>,
    /// Field names that readers have requested so far.
    names: Vec<&'static str>,
    /// Names of the fields whose value was invalid.
    invalid: Vec<&'static str>,
}

impl<'a> Section<'a> {
    /// Returns the top-level section of a file.
    pub(crate) fn root(node: &'a Node, context: Context<'a>) -> Option<Self> {
        Field { path: String::new(), pattern: String::new(), node, context }.section()
    }

    fn new(path: String, pattern: String, at: At, entries: &'a [MapEntry], context: Context<'a>) -> Self {
        let section = Self { path, pattern, at, entries, context, names: Vec::new(), invalid: Vec::new() };
        let mut first = std::collections::HashMap::new();
        for MapEntry { key, key_at, .. } in entries {
            if let Some(line) = first.insert(key, key_at.line) {
                section.context.report.error(
                    *key_at,
                    &section.name(key),
                    format!("duplicate field, first set on line {line}"),
                );
            }
        }
        section
    }

    /// Returns the full path of this section.
    pub(crate) fn full_path(&self) -> &str {
        &self.path
    }

    /// Returns the full path of a field in this section.
    pub(crate) fn name(&self, key: &str) -> String {
        join(&self.path, &clip(key))
    }

    /// Marks the field as known and returns it if it is present.
    pub(crate) fn field(&mut self, name: &'static str) -> Option<Field<'a>> {
        if !self.names.contains(&name) {
            self.names.push(name);
            self.context.report.record_known(join(&self.pattern, name));
        }

        let entry = self.entries.iter().find(|entry| entry.key == name)?;
        Some(Field {
            path: self.name(name),
            pattern: join(&self.pattern, name),
            node: &entry.node,
            context: self.context,
        })
    }

    fn accept<T>(&mut self, name: &'static str, field: &Field<'a>, read: Result<T, String>) -> Option<T> {
        match read {
            Ok(value) => Some(value),
            Err(message) => {
                field.error(message + &field.text().map(letter_hint).unwrap_or_default());
                self.invalid.push(name);
                None
            }
        }
    }

    /// Reads a field that may be absent. An empty value or `null` counts as absent, and causes a warning.
    pub(crate) fn optional<T>(
        &mut self,
        name: &'static str,
        read: impl FnOnce(&Field<'a>) -> Result<T, String>,
    ) -> Option<T> {
        let field = self.field(name)?;
        if matches!(field.node.value, Value::Empty) {
            field.warn("has no value, so it has no effect; set one or remove the line");
            return None;
        }

        self.accept(name, &field, read(&field))
    }

    /// Like [`Self::optional`], but refuses an empty value.
    pub(crate) fn guard<T>(
        &mut self,
        name: &'static str,
        read: impl FnOnce(&Field<'a>) -> Result<T, String>,
    ) -> Option<T> {
        let field = self.field(name)?;
        self.accept(name, &field, read(&field))
    }

    /// Reads a required field.
    pub(crate) fn require<T>(
        &mut self,
        name: &'static str,
        read: impl FnOnce(&Field<'a>) -> Result<T, String>,
    ) -> Option<T> {
        if self.field(name).is_none() {
            self.error(name, "is missing");
        }
        let field = self.field(name)?;
        self.accept(name, &field, read(&field))
    }

    /// Reads a list or a single value, and omits invalid items. Returns `None` if the field is absent.
    pub(crate) fn list<T>(
        &mut self,
        name: &'static str,
        max: usize,
        read: impl Fn(&Field<'a>) -> Result<T, String>,
    ) -> Option<Vec<(Field<'a>, T)>> {
        let items = self.field(name)?.items(max);
        let accepted =
            items.into_iter().filter_map(|item| Some((item.clone(), self.accept(name, &item, read(&item))?)));
        Some(accepted.collect())
    }

    /// Like [`Self::list`], but returns only the values. An absent field has none.
    pub(crate) fn values<T>(
        &mut self,
        name: &'static str,
        max: usize,
        read: impl Fn(&Field<'a>) -> Result<T, String>,
    ) -> Vec<T> {
        self.list(name, max, read).into_iter().flatten().map(|(_, value)| value).collect()
    }

    /// Returns a nested section, which is empty if it is absent.
    pub(crate) fn section(&mut self, name: &'static str) -> Self {
        let found = self.field(name).and_then(|field| field.section());
        found.unwrap_or_else(|| Self::new(self.name(name), join(&self.pattern, name), self.at, &[], self.context))
    }

    /// Returns a nested section that can be set to `off`, or to `on` for its defaults.
    pub(crate) fn switch(&mut self, name: &'static str) -> Switch<'a> {
        let Some(field) = self.field(name) else {
            return Switch::Absent;
        };
        match &field.node.value {
            _ if field.is_off() => Switch::Off,
            Value::Scalar(text) if parse_switch(text) == Some(true) => {
                Switch::On(Self::new(field.path.clone(), field.pattern.clone(), field.node.at, &[], self.context))
            }
            Value::Scalar(text) => {
                field.error(format!("must be a section with fields, on or off, not \"{}\"", clip(text)));
                Switch::Absent
            }
            _ => field.section().map_or(Switch::Absent, Switch::On),
        }
    }

    /// Returns a list of sections, which is empty if the field is absent or `null`.
    pub(crate) fn sections(&mut self, name: &'static str, max: usize) -> Vec<Self> {
        let Some(field) = self.field(name) else {
            return Vec::new();
        };
        match &field.node.value {
            Value::Empty => Vec::new(),
            Value::List(_) => {
                let items = field.items(max);
                let sections: Vec<Self> = items.iter().filter_map(Field::section).collect();
                if sections.len() < items.len() {
                    self.invalid.push(name);
                }
                sections
            }
            _ => {
                field.error("must be a list, each item starting with '- '");
                self.invalid.push(name);
                Vec::new()
            }
        }
    }

    /// Returns the entries of a map with user-defined keys, in file order. Empty if the field is absent or `null`.
    pub(crate) fn entries(&mut self, name: &'static str, max: usize) -> Vec<(&'a str, Field<'a>)> {
        let Some(field) = self.field(name) else {
            return Vec::new();
        };

        let entries: &'a [MapEntry] = match &field.node.value {
            Value::Empty => &[],
            Value::Map(entries) => entries,
            _ => {
                field.error("must be a map, each line with 'name: value'");
                &[]
            }
        };
        if entries.len() > max {
            field.error(format!("has {} entries, at most {max} are accepted", entries.len()));
        }

        let entry = |entry: &'a MapEntry| {
            let path = join(&field.path, &clip(&entry.key));
            let pattern = field.pattern.clone();
            (entry.key.as_str(), Field { path, pattern, node: &entry.node, context: field.context })
        };
        entries.iter().take(max).map(entry).collect()
    }

    /// Returns whether none of these fields was invalid, so that checks across them are meaningful.
    pub(crate) fn all_valid(&self, names: &[&str]) -> bool {
        !names.iter().any(|name| self.invalid.contains(name))
    }

    /// Marks the field as known, and returns whether the file has it, even with an invalid value.
    pub(crate) fn has(&mut self, name: &'static str) -> bool {
        self.field(name).is_some()
    }

    /// Returns the position of a field, or of this section if the field is absent.
    pub(crate) fn position(&self, name: &str) -> At {
        self.entries.iter().find(|entry| entry.key == name).map_or(self.at, |entry| entry.node.at)
    }

    pub(crate) fn error(&self, name: &str, message: impl Into<String>) {
        self.context.report.error(self.position(name), &self.name(name), message);
    }

    /// Adds a warning about the section as a whole.
    pub(crate) fn warn_section(&self, message: impl Into<String>) {
        self.context.report.warn(self.at, &self.path, message);
    }

    pub(crate) fn warn(&self, name: &str, message: impl Into<String>) {
        self.context.report.warn(self.position(name), &self.name(name), message);
    }
}

impl Drop for Section<'_> {
    fn drop(&mut self) {
        for MapEntry { key, key_at, .. } in self.entries {
            if !self.names.contains(&key.as_str()) {
                self.context.report.unknown(*key_at, join(&self.path, ""), key, &self.names);
            }
        }
    }
}

fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}
