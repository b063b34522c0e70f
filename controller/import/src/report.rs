//! The verdicts of the import report. They name settings and never show their values, which may be passwords.

use std::fmt;

/// The position and name of a setting.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin {
    pub(crate) file: String,
    /// Line number, or 0 for a default.
    pub(crate) line: u64,
    /// Name of the setting, or empty for a line that has none.
    pub(crate) name: String,
}

impl Origin {
    pub(crate) fn new(file: &str, line: u64, name: &str) -> Self {
        Self { file: file.to_owned(), line, name: name.to_owned() }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;

        if self.line != 0 {
            write!(f, ":{}", self.line)?;
        }
        if !self.name.is_empty() {
            write!(f, ": {}", self.name.escape_debug())?;
        }
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SettingVerdict {
    /// The setting became the field with this path.
    Carried(String),
    Unneeded(&'static str),
    /// An input whose content the importer does not see. The end of the report lists it.
    Unread(&'static str),
    Decision(String),
    /// A decision about a setting that may restrict access. The Jitsi is written with no shards, so that nobody can
    /// join until the operator has decided.
    Blocking(String),
    /// A decision that the operator must make before any meeting can start. The Jitsi is written with no shards, so
    /// that it does not appear to work.
    Required(&'static str),
}

pub(crate) const OVERRIDDEN: SettingVerdict = SettingVerdict::Unneeded("another setting overrides it");
pub(crate) const EMPTY: SettingVerdict = SettingVerdict::Unneeded("it is empty");

impl SettingVerdict {
    pub(crate) fn decision(advice: &str) -> Self {
        Self::Decision(advice.to_owned())
    }

    pub(crate) fn blocking(advice: &str) -> Self {
        Self::Blocking(advice.to_owned())
    }

    /// Returns a decision that is blocking if its setting may restrict access.
    pub(crate) fn decision_about(may_restrict_access: bool, advice: &str) -> Self {
        if may_restrict_access { Self::blocking(advice) } else { Self::decision(advice) }
    }

    pub(crate) fn needs_decision(&self) -> bool {
        matches!(self, Self::Decision(_)) || self.withholds_shards()
    }

    pub(crate) fn withholds_shards(&self) -> bool {
        matches!(self, Self::Blocking(_) | Self::Required(_))
    }
}

impl fmt::Display for SettingVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Carried(field) => write!(f, "carried over: {}", field.escape_debug()),
            Self::Unneeded(reason) => write!(f, "not needed: {reason}"),
            Self::Unread(reason) => write!(f, "not read: {reason}"),
            Self::Decision(advice) => write!(f, "DECIDE: {advice}"),
            Self::Blocking(advice) => write!(f, "DECIDE (may restrict access): {advice}"),
            Self::Required(advice) => write!(f, "DECIDE (required): {advice}"),
        }
    }
}

pub(crate) type Report = Vec<(Origin, SettingVerdict)>;
