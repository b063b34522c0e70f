//! The descriptions of all settings, from which `make reference` generates the reference page, the JSON Schema and the
//! full example.

use crate::{Config, read};

/// The descriptions of a section's settings, in the order of the reference page.
#[derive(Clone, Debug, Default)]
pub struct Manual(pub Vec<Entry>);

/// The description of one setting. Its texts are Markdown, with links relative to `docs/reference`.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    /// Name in the configuration file.
    pub name: &'static str,
    /// The YAML that the reader accepts.
    pub shape: Shape,
    /// Meaning of the setting. Editors show it as a tooltip.
    pub about: &'static str,
    /// The accepted values.
    pub values: String,
    /// The default, or an empty string if there is none.
    pub default: String,
    /// The equivalent in HAProxy, or an empty string if there is none.
    pub haproxy: &'static str,
    /// Keywords that editors offer.
    pub keywords: Vec<&'static str>,
    /// Whether the setting is listed apart, because hardly any site should set it.
    pub is_rare: bool,
    /// Value in the full example, as YAML. If it is empty, the example shows the children.
    pub example: String,
    /// How the full example shows the setting.
    pub in_example: InExample,
    /// The settings of a section.
    pub children: Manual,
}

/// The YAML that a setting accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Shape {
    /// A single value.
    #[default]
    Scalar,
    /// A scalar, or a list of scalars.
    List,
    /// A map of scalars, whose keys the user defines.
    Map,
    /// A section with settings of its own.
    Section,
    /// A section, or a scalar such as `off`.
    Switch,
    /// A list of sections.
    Sections,
}

/// How the full example shows a setting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum InExample {
    /// In effect, unless its section is commented out.
    #[default]
    Active,
    /// Commented out, so that removing the `#` in the first column enables it.
    CommentedOut,
    /// Commented out in a second item of its list, because it cannot be combined with the settings of the first.
    SecondItem,
    /// As a comment that stays one when all other settings are enabled. The example is the text of that comment.
    Comment,
}

impl Manual {
    /// Returns the descriptions of the top-level settings.
    pub fn of_file() -> Self {
        Config::manual().and(read::ImportMarker::manual())
    }

    /// Returns the settings of all levels with their paths, in which `[]` stands for each item of a list.
    pub fn paths(&self) -> Vec<(String, &Entry)> {
        let mut paths = Vec::new();
        for entry in &self.0 {
            let Entry { name, shape, children, .. } = entry;
            let separator = if *shape == Shape::Sections { "[]." } else { "." };
            paths.push(((*name).to_owned(), entry));
            paths.extend(children.paths().into_iter().map(|(path, child)| (format!("{name}{separator}{path}"), child)));
        }
        paths
    }

    /// Appends the settings of another type that belong to the same section.
    pub(crate) fn and(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    /// Replaces the meaning of a setting, for a type that several sections share.
    pub(crate) fn about(mut self, name: &str, text: &'static str) -> Self {
        self.0.iter_mut().filter(|entry| entry.name == name).for_each(|entry| entry.about = text);
        self
    }

    /// Replaces HAProxy's equivalent of a setting, for a type that several sections share.
    pub(crate) fn haproxy(mut self, name: &str, text: &'static str) -> Self {
        self.0.iter_mut().filter(|entry| entry.name == name).for_each(|entry| entry.haproxy = text);
        self
    }

    /// Lists the setting `name` directly before the setting `next`.
    pub(crate) fn move_before(mut self, name: &str, next: &str) -> Self {
        let moved: Vec<_> = self.0.extract_if(.., |entry| entry.name == name).collect();
        let at = self.0.iter().take_while(|entry| entry.name != next).count();
        self.0.splice(at..at, moved);
        self
    }
}
