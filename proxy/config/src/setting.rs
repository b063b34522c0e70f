//! The declaration of a setting: its default, its parser and its description.
//!
//! The macro [`settings`] declares a section as a struct. Each field has a [`Setting`], which starts with a function in
//! [`kinds`], and continues with the methods in this file. Rules that concern several settings are in [`crate::read`].

pub(crate) mod kinds;

use std::fmt::Display;

use crate::{
    manual::{Entry, InExample, Manual, Shape},
    section::{Field, Section},
};

/// Declares a struct whose fields are settings, each written as `name: Type = setting`.
///
/// The doc comment of a field is its text in the manual, so notes for developers are ordinary comments. The struct gets
/// the settings' defaults as its `Default`, and the functions `read_fields` and `manual`.
macro_rules! settings {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $section:ident {
            $($(#[doc = $doc:literal])+ $field_visibility:vis $field:ident: $type:ty = $setting:expr,)+
        }
    ) => {
        $(#[$attribute])*
        $visibility struct $section {
            $($(#[doc = $doc])+ $field_visibility $field: $type,)+
        }

        impl Default for $section {
            fn default() -> Self {
                use $crate::setting::Setting;
                Self { $($field: Setting::<$type>::into_default($setting),)+ }
            }
        }

        impl $section {
            /// Reads each setting by itself. An absent or invalid setting gets its default.
            pub(crate) fn read_fields(section: &mut $crate::section::Section<'_>) -> Self {
                use $crate::setting::Setting;
                Self { $($field: Setting::<$type>::read($setting, section, stringify!($field)),)+ }
            }

            /// Returns the descriptions of the settings.
            pub(crate) fn manual() -> $crate::manual::Manual {
                use $crate::{manual::Manual, setting::Setting};
                Manual::default()$(.and(Setting::<$type>::describe($setting, stringify!($field), concat!($($doc),+))))+
            }
        }
    };
}
pub(crate) use settings;

/// Reads the setting with the given name. Returns `None` to keep its default.
type Reader<T> = Box<dyn FnOnce(&mut Section<'_>, &'static str) -> Option<T>>;

/// The declaration of a setting whose value has the type `T`.
pub(crate) struct Setting<T> {
    default: T,
    /// `None` if the value depends on other settings, so that the section's reader in [`crate::read`] sets it.
    reader: Option<Reader<T>>,
    entry: Entry,
    /// The limits of the value, or of the length of a list, as the manual writes them.
    min: String,
    max: String,
    /// Describes nested settings. Only the manual needs them, so they are built on demand.
    children: fn() -> Manual,
    /// Whether the children belong to the enclosing section, and the setting itself is not in the file.
    is_flattened: bool,
}

impl<T: 'static> Setting<T> {
    fn new(shape: Shape, default: T) -> Self {
        Self {
            default,
            reader: None,
            entry: Entry { shape, ..Entry::default() },
            min: String::new(),
            max: String::new(),
            children: Manual::default,
            is_flattened: false,
        }
    }

    pub(crate) fn into_default(self) -> T {
        self.default
    }

    pub(crate) fn read(self, section: &mut Section<'_>, field: &'static str) -> T {
        let name = self.name(field);
        self.reader.and_then(|read| read(section, name)).unwrap_or(self.default)
    }

    pub(crate) fn describe(self, field: &'static str, doc: &'static str) -> Manual {
        let children = (self.children)();
        if self.is_flattened {
            return children;
        }
        Manual(vec![Entry { name: self.name(field), about: doc.trim(), children, ..self.entry }])
    }

    fn name(&self, field: &'static str) -> &'static str {
        if self.entry.name.is_empty() { field } else { self.entry.name }
    }

    /// Sets the name in the file, if it differs from that of the field.
    pub(crate) fn named(mut self, name: &'static str) -> Self {
        self.entry.name = name;
        self
    }

    /// Replaces the default. [`Self::written_as`] or [`Self::default_text`] describes it.
    pub(crate) fn with_default(self, default: T) -> Self {
        Self { default, ..self }
    }

    /// Replaces the parser of a single value.
    pub(crate) fn parse_with(mut self, parse: impl FnOnce(&Field<'_>) -> Result<T, String> + 'static) -> Self {
        self.reader = Some(Box::new(|s, name| s.guard(name, parse)));
        self
    }

    /// Replaces the reader with a function of the enclosing section and the setting's name.
    pub(crate) fn read_with(mut self, read: impl FnOnce(&mut Section<'_>, &'static str) -> T + 'static) -> Self {
        self.reader = Some(Box::new(|s, name| Some(read(s, name))));
        self
    }

    /// Sets the spelling of the default in a file, which the reference and the full example show.
    pub(crate) fn written_as(mut self, text: &str) -> Self {
        self.entry.default = format!("`{text}`");
        // Without quotes, YAML reads an IPv6 address as a list.
        self.entry.example = if text.starts_with('[') { format!("\"{text}\"") } else { text.to_owned() };
        self
    }

    /// Describes the default in words. `{}` stands for the declared default.
    pub(crate) fn default_text(mut self, text: &str) -> Self {
        self.entry.default = text.replace("{}", &self.entry.default);
        self
    }

    /// Describes the accepted values. `{min}` and `{max}` stand for the declared limits, and `{}` for the keywords.
    pub(crate) fn values(mut self, text: &str) -> Self {
        self.entry.values =
            text.replace("{min}", &self.min).replace("{max}", &self.max).replace("{}", &self.entry.values);
        self
    }

    /// Sets the keywords that the reference lists and that editors offer.
    pub(crate) fn keywords(mut self, keywords: &[&'static str]) -> Self {
        self.entry.values = code_list(keywords);
        self.entry.keywords = keywords.to_vec();
        self
    }

    /// Names the equivalent in HAProxy.
    pub(crate) fn haproxy(mut self, text: &'static str) -> Self {
        self.entry.haproxy = text;
        self
    }

    /// Lists the setting apart, because hardly any site should set it.
    pub(crate) fn rare(mut self) -> Self {
        self.entry.is_rare = true;
        self
    }

    /// Shows this YAML in the full example, commented out, instead of the default. A block starts with a line break.
    pub(crate) fn example(mut self, yaml: &str) -> Self {
        self.entry.example = yaml.to_owned();
        self.in_example(InExample::CommentedOut)
    }

    /// Sets how the full example shows the setting.
    pub(crate) fn in_example(mut self, how: InExample) -> Self {
        self.entry.in_example = how;
        self
    }

    fn limited(self, min: String, max: String) -> Self {
        Self { min, max, ..self }
    }
}

impl<T: Default + 'static> Setting<Option<T>> {
    /// Gives a setting an empty value if it is absent or invalid, so that reading can continue.
    pub(crate) fn unwrap_or_default(self) -> Setting<T> {
        let Self { reader, entry, min, max, children, is_flattened, .. } = self;
        let reader: Reader<T> = Box::new(|s, name| reader?(s, name).flatten());
        Setting { default: T::default(), reader: Some(reader), entry, min, max, children, is_flattened }
    }
}

fn code_list(items: &[impl Display]) -> String {
    items.iter().map(|item| format!("`{item}`")).collect::<Vec<_>>().join(", ")
}
