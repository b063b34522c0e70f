//! Carries state to the next process in an in-place upgrade.
//!
//! Each owner of state has a section: a list of items, encoded as lines of JSON. A process ignores the sections and the
//! items that it does not understand, so any two releases can hand over. `upgrade::state` lists the owners.

use std::collections::BTreeMap;

use serde::{Serialize, de::DeserializeOwned};

use crate::clock::Clock;

/// An owner of state that influences decisions.
pub trait Carry {
    /// The name of the section. Like the encoding of the items, it must not change after a release.
    const SECTION: &'static str;

    type Item: Serialize + DeserializeOwned;

    /// Returns the state. Destructure `self` without `..`, so that a new field compiles only once it is either carried
    /// or left out with a reason. Convert timestamps with [`Clock::to_wall`], and instants to durations.
    fn export(&self, clock: Clock) -> Vec<Self::Item>;

    /// Continues with the previous process's state, as if only the configuration had been reloaded.
    fn import(&self, items: Vec<Self::Item>, clock: Clock);
}

/// A [`Carry`] whose items are encoded, so that different owners fit into one list.
pub trait Owner: Sync {
    fn section(&self) -> &'static str;

    fn write(&self, clock: Clock) -> Vec<u8>;

    /// Removes this owner's section from `sections` and imports it. Does nothing if the section is missing.
    fn read(&self, sections: &mut Sections, clock: Clock);
}

impl<T: Carry + Sync> Owner for T {
    fn section(&self) -> &'static str {
        T::SECTION
    }

    fn write(&self, clock: Clock) -> Vec<u8> {
        encode(&self.export(clock))
    }

    fn read(&self, sections: &mut Sections, clock: Clock) {
        let Some(lines) = sections.0.remove(T::SECTION) else { return };

        let mut items = Vec::new();
        let mut ignored = 0;
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            // The error is not logged, because it may quote a room's password.
            match serde_json::from_slice(line) {
                Ok(item) => items.push(item),
                Err(_) => ignored += 1,
            }
        }

        if ignored > 0 {
            tracing::warn!(section = T::SECTION, ignored, "ignored state that this release does not understand");
        }
        tracing::debug!(section = T::SECTION, items = items.len(), "received state from the old process");
        self.import(items, clock);
    }
}

/// The sections that have been received, by name.
#[derive(Default)]
pub struct Sections(BTreeMap<String, Vec<u8>>);

impl Sections {
    pub fn append(&mut self, section: &str, bytes: &[u8]) {
        self.0.entry(section.into()).or_default().extend_from_slice(bytes);
    }
}

pub(crate) fn encode(items: &[impl Serialize]) -> Vec<u8> {
    let mut lines = Vec::new();

    for item in items {
        if let Err(error) = serde_json::to_writer(&mut lines, item) {
            tracing::error!(%error, "cannot encode state for the next process");
        }
        lines.push(b'\n');
    }
    lines
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;

    #[derive(Default)]
    struct Texts(Mutex<Vec<String>>);

    impl Carry for Texts {
        const SECTION: &'static str = "texts";
        type Item = String;

        fn export(&self, _: Clock) -> Vec<String> {
            self.0.lock().clone()
        }

        fn import(&self, items: Vec<String>, _: Clock) {
            *self.0.lock() = items;
        }
    }

    #[test]
    fn unknown_sections_and_items_are_ignored() {
        let clock = Clock::system();
        let old = Texts(Mutex::new(vec!["two\nlines".into(), "last".into()]));

        let mut sections = Sections::default();
        sections.append("later", b"1\n");
        sections.append("texts", b"{\"later\":1}\n");
        old.write(clock).chunks(3).for_each(|part| sections.append("texts", part));

        let new = Texts::default();
        new.read(&mut sections, clock);
        assert_eq!(*new.0.lock(), *old.0.lock());
    }
}
