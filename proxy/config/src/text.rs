//! Reads the text files that the configuration names.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use crate::units::format_size;

/// Reads a text file of at most `max` bytes.
pub(crate) fn read(path: &Path, max: usize) -> io::Result<String> {
    // Check the type first, because opening a FIFO blocks until it has a writer.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("not a file"));
    }

    let mut bytes = Vec::new();
    File::open(path)?.take(max as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > max {
        return Err(io::Error::other(format!("larger than {}", format_size(max))));
    }
    Ok(common::text::decode(&bytes)?)
}
