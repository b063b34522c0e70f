//! Files with one entry per line: `front.deny_file` and `rooms.banned_file`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use ipnet::IpNet;
use router_core::bans::Pattern;

use crate::{text, value::parse_network};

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
/// Returns a message that names the file and the first invalid line.
pub fn read<T: Entry>(path: &Path) -> Result<ListFile<T>, String> {
    let file = path.display();
    let text = text::read(path, MAX_BYTES).map_err(|error| format!("{file}: {error}"))?;

    let mut entries = Vec::new();
    for (index, line) in text.replace("\r\n", "\n").split(['\n', '\r']).enumerate() {
        // Concatenated files can have a byte order mark on any line.
        let entry = line.split(T::COMMENT).next().unwrap_or_default().trim_start_matches('\u{feff}').trim();
        if entry.is_empty() {
            continue;
        }

        if entries.len() == MAX_ENTRIES {
            return Err(format!("{file}:{}: at most {MAX_ENTRIES} entries are accepted", index + 1));
        }
        entries.push(T::parse(entry).map_err(|error| format!("{file}:{}: {error}", index + 1))?);
    }

    Ok(ListFile { path: path.to_owned(), entries: entries.into() })
}
