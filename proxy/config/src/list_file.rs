//! Files with one entry per line: `front.deny_file` and `rooms.banned_file`.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use ipnet::IpNet;
use router_core::bans::Pattern;

use crate::{section::Field, text, value::parse_network};

/// Maximum size of a list file. A million IPv4 networks take about half of it.
const MAX_BYTES: usize = 32 << 20;
const MAX_ENTRIES: usize = 1_000_000;

/// A list file and the entries that it had when it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListFile<T> {
    /// Path of the file.
    pub path: PathBuf,
    /// Entries in file order.
    pub entries: Arc<[T]>,
}

/// Error in a list file. Line numbers start at 1.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ListFileError {
    #[error("{}: {source}", .path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{}:{line}: at most {MAX_ENTRIES} entries are accepted", .path.display())]
    TooManyEntries { path: PathBuf, line: usize },
    #[error("{}:{line}: {problem}", .path.display())]
    InvalidEntry { path: PathBuf, line: usize, problem: String },
}

/// An entry of a list file.
pub trait Entry: Sized {
    /// Characters that start a comment.
    const COMMENT: &[char];

    /// Parses a line without its comment and surrounding white space.
    fn parse(text: &str) -> Result<Self, String>;
}

impl Entry for IpNet {
    /// Some published block lists use semicolons.
    const COMMENT: &[char] = &['#', ';'];

    fn parse(text: &str) -> Result<Self, String> {
        parse_network(text)
    }
}

impl Entry for Pattern {
    const COMMENT: &[char] = &['#'];

    fn parse(text: &str) -> Result<Self, String> {
        if text.contains(char::is_control) {
            return Err("must not contain control characters".into());
        }
        crate::ban::parse(text)
    }
}

/// Reads a list file. Blank lines and comments are ignored.
///
/// # Errors
/// Fails if the file is unreadable, or at its first invalid line.
pub fn read<T: Entry>(path: &Path) -> Result<ListFile<T>, ListFileError> {
    let text = text::read(path, MAX_BYTES).map_err(|source| ListFileError::Unreadable { path: path.into(), source })?;

    let mut entries = Vec::new();
    for (index, line) in text.replace("\r\n", "\n").split(['\n', '\r']).enumerate() {
        // Concatenated files can have a byte order mark on any line.
        let entry = line.split(T::COMMENT).next().unwrap_or_default().trim_start_matches('\u{feff}').trim();
        if entry.is_empty() {
            continue;
        }

        if entries.len() == MAX_ENTRIES {
            return Err(ListFileError::TooManyEntries { path: path.into(), line: index + 1 });
        }
        let invalid = |problem| ListFileError::InvalidEntry { path: path.into(), line: index + 1, problem };
        entries.push(T::parse(entry).map_err(invalid)?);
    }

    Ok(ListFile { path: path.to_owned(), entries: entries.into() })
}

/// Reads the list file that a field names.
pub(crate) fn from_field<T: Entry>(field: &Field<'_>) -> Result<ListFile<T>, String> {
    read(&field.file()?).map_err(|error| error.to_string())
}
