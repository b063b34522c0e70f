//! Settings, and the way in which later files override earlier ones.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::report::{EMPTY, OVERRIDDEN, Origin, Report};

/// Maximum size of a file, and of its contents after aliases or variables have been expanded.
pub(crate) const MAX_BYTES: usize = 1 << 20;

/// One value from the input: a scalar, a list or an empty map. Other maps are split into one setting for each entry,
/// because Helm merges maps but replaces a list as a whole.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    pub(crate) origin: Origin,
    pub(crate) value: Value,
    /// Whether a confidential variable was expanded into the value.
    pub(crate) has_secret: bool,
    /// The reason why `value` cannot be imported, if the parser found that the old installation uses a different value.
    /// For example, `value` may be a placeholder.
    pub(crate) defect: Option<&'static str>,
}

impl Setting {
    pub(crate) fn new(origin: Origin, value: Value) -> Self {
        Self { origin, value, has_secret: false, defect: None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        match &self.value {
            Value::Null | Value::Object(_) => true,
            Value::Array(items) => items.is_empty(),
            value => value == "",
        }
    }

    pub(crate) fn text(&self) -> Result<String, String> {
        match &self.value {
            Value::String(text) => Ok(text.clone()),
            Value::Bool(_) | Value::Number(_) => Ok(self.value.to_string()),
            _ => Err("not imported, because it is not a string".to_owned()),
        }
    }

    /// Returns the items of a list, or of a comma-separated string.
    pub(crate) fn list(&self) -> Result<Vec<String>, String> {
        if self.value.is_array() {
            let items = serde_json::from_value(self.value.clone());
            return items.map_err(|_| "not imported, because it is not a list of strings".to_owned());
        }
        Ok(self.text()?.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect())
    }

    /// Returns a Boolean. The string "false" is rejected, because a Helm template treats it as true.
    pub(crate) fn switch(&self) -> Result<bool, String> {
        let switch = self.value.as_bool().or((self.value == "true").then_some(true));
        switch.ok_or_else(|| "not imported, because it is not true or false, without quotes".to_owned())
    }
}

pub(crate) type Path = Vec<String>;

pub(crate) fn path(dotted: &str) -> Path {
    dotted.split('.').map(str::to_owned).collect()
}

/// Settings by path. No path is a prefix of another.
#[derive(Default)]
pub(crate) struct Settings(pub(crate) BTreeMap<Path, Setting>);

impl Settings {
    /// Adds a setting, and reports the earlier settings that it replaces. An empty map is only reported, not added.
    pub(crate) fn insert(&mut self, path: Path, setting: Setting, report: &mut Report) {
        if setting.value.is_object() {
            report.push((setting.origin, EMPTY));
            return;
        }

        for replaced in self.overlapping(&path) {
            report.extend(self.0.remove(&replaced).map(|old| (old.origin, OVERRIDDEN)));
        }
        self.0.insert(path, setting);
    }

    /// Returns the paths of the settings above, at and below `path`.
    pub(crate) fn overlapping(&self, path: &[String]) -> Vec<Path> {
        let above = (1..path.len()).map(|length| path[..length].to_vec()).filter(|key| self.0.contains_key(key));
        let below = self.0.range(path.to_vec()..).map(|(key, _)| key).take_while(|key| key.starts_with(path));
        above.chain(below.cloned()).collect()
    }

    /// Returns whether a Helm template treats the setting at `dotted` as true, or `None` if it is missing or empty.
    pub(crate) fn is_on(&self, dotted: &str) -> Option<bool> {
        let setting = self.0.get(&path(dotted)).filter(|setting| !setting.is_empty())?;
        Some(setting.value != false && setting.value != 0)
    }
}
