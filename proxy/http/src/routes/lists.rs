//! Lists whose entries come from the configuration and from a file that is reloaded when it changes.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use arc_swap::ArcSwap;
use ipnet::IpNet;
use parking_lot::Mutex;
use proxy_config::{
    ListFile,
    list_file::{self, Entry, ListFileError},
};
use router_core::bans::{Bans, Pattern};

use super::networks::Networks;

/// A set that can be built from the entries of a list file.
pub(crate) trait EntrySet: FromIterator<Self::Entry> {
    type Entry: Entry + Clone + PartialEq + std::fmt::Debug;

    fn has_entries(&self) -> bool;
}

impl EntrySet for Networks {
    type Entry = IpNet;

    fn has_entries(&self) -> bool {
        !self.is_empty()
    }
}

impl EntrySet for Bans {
    type Entry = Pattern;

    fn has_entries(&self) -> bool {
        !self.is_empty()
    }
}

/// The entries of a field such as `front.deny`, and those of its file.
#[derive(Debug)]
pub(crate) struct List<S: EntrySet> {
    /// The entries in the configuration, if there are any.
    fixed: Option<S>,
    file: Option<WatchedFile<S>>,
}

#[derive(Debug)]
struct WatchedFile<S: EntrySet> {
    field: &'static str,
    path: PathBuf,
    set: ArcSwap<S>,
    /// Used only by [`List::refresh`], so requests never wait for file I/O.
    state: Mutex<FileState<S::Entry>>,
}

#[derive(Debug)]
struct FileState<E> {
    /// The entries from which `set` was built.
    entries: Arc<[E]>,
    /// The file's version at the previous check.
    seen: Option<Version>,
    /// The version that was last read, successfully or not.
    read: Option<Version>,
    /// The error of the latest attempt to read it.
    error: Option<String>,
}

/// Device, inode, size and change time of a file. All are zero if the file is missing.
type Version = (u64, u64, u64, i64, i64);

fn version(path: &Path) -> Version {
    path.metadata().map_or_else(
        |_| Version::default(),
        |data| (data.dev(), data.ino(), data.size(), data.ctime(), data.ctime_nsec()),
    )
}

/// The result of reading a changed file.
#[derive(Debug)]
pub(crate) struct Refreshed {
    /// The field that names the file.
    pub(crate) field: &'static str,
    /// The new number of entries, or an error that names the file and the line.
    pub(crate) result: Result<usize, ListFileError>,
}

impl<S: EntrySet> List<S> {
    /// Creates a list. `field` is the name of the setting for `file`.
    pub(crate) fn new(field: &'static str, fixed: S, file: Option<&ListFile<S::Entry>>) -> Self {
        let file = file.map(|ListFile { path, entries }| WatchedFile {
            field,
            path: path.clone(),
            set: ArcSwap::from_pointee(entries.iter().cloned().collect()),
            state: Mutex::new(FileState { entries: Arc::clone(entries), seen: None, read: None, error: None }),
        });
        Self { fixed: fixed.has_entries().then_some(fixed), file }
    }

    /// Returns whether `is_match` holds for the configured entries or for those of the file.
    pub(crate) fn matches(&self, is_match: impl Fn(&S) -> bool) -> bool {
        self.fixed.as_ref().is_some_and(&is_match) || self.file.as_ref().is_some_and(|file| is_match(&file.set.load()))
    }

    pub(crate) fn has_file(&self) -> bool {
        self.file.is_some()
    }

    /// Returns the setting and the error, while the file is unusable.
    pub(crate) fn error(&self) -> Option<(&'static str, String)> {
        let file = self.file.as_ref()?;
        Some((file.field, file.state.lock().error.clone()?))
    }

    /// Reads the file if it has changed. An unusable file leaves the previous entries in force. Returns `None` if there
    /// is nothing to report. Blocks on file I/O.
    pub(crate) fn refresh(&self) -> Option<Refreshed> {
        let WatchedFile { field, path, set, state } = self.file.as_ref()?;
        let mut state = state.lock();

        // A file that is rewritten in place is briefly incomplete, so it must be the same at two consecutive checks.
        let current = version(path);
        if state.seen.replace(current) != Some(current) || state.read == Some(current) {
            return None;
        }

        let file = list_file::read::<S::Entry>(path);
        if version(path) != current {
            return None;
        }

        state.read = Some(current);
        let had_failed = std::mem::replace(&mut state.error, file.as_ref().err().map(ToString::to_string)).is_some();
        let result = match file {
            Ok(file) if file.entries == state.entries && !had_failed => return None,
            Ok(file) => {
                set.store(Arc::new(file.entries.iter().cloned().collect()));
                state.entries = file.entries;
                Ok(state.entries.len())
            }
            Err(error) => Err(error),
        };

        Some(Refreshed { field, result })
    }
}
