//! Labels that group shards by release and region.

use std::{fmt, sync::Arc};

use serde::{Deserialize, Serialize};

/// The name of a release or a region.
///
/// Its length is limited because replicas send it in messages, but the limit allows any non-empty Kubernetes label
/// value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Label(Arc<str>);

/// Error for an invalid [`Label`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be 1 to {max} letters, digits, '.', '_' or '-'", max = Label::MAX_LEN)]
pub struct LabelError;

impl Label {
    /// Maximum length in bytes, the same as for a Kubernetes label value.
    pub(crate) const MAX_LEN: usize = 63;

    /// Validates a label.
    ///
    /// # Errors
    /// Fails if the text is empty or too long, or has a character outside `A–Z a–z 0–9 . _ -`.
    pub fn new(text: &str) -> Result<Self, LabelError> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        let has_valid_length = !text.is_empty() && text.len() <= Self::MAX_LEN;
        if !has_valid_length || !text.chars().all(is_allowed) {
            return Err(LabelError);
        }
        Ok(Self(text.into()))
    }

    /// Returns the label as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TryFrom<String> for Label {
    type Error = LabelError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::new(&text)
    }
}

impl From<Label> for String {
    fn from(label: Label) -> Self {
        label.0.as_ref().into()
    }
}

/// The labels of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Labels {
    /// The release that the shard runs.
    pub release: Option<Label>,
    /// The region in which the shard runs.
    pub region: Option<Label>,
    /// Whether the controller will replace the shard, so that a room that moves there may have to move again.
    pub awaits_replacement: bool,
}
