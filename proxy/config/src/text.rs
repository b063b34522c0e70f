//! Reads text files in the encodings that editors commonly save.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use crate::units::format_size;

/// Reads a text file of at most `max` bytes; see [`decode`].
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
    Ok(decode(bytes).0)
}

/// Decodes UTF-8 or UTF-16. Bytes that are invalid UTF-8 are read as Windows-1252 while the rest is still read as
/// UTF-8, because a file that was changed with two editors can mix both encodings. Also returns the number of the first
/// line with such a byte.
pub(crate) fn decode(bytes: Vec<u8>) -> (String, Option<usize>) {
    let bytes = common::text::utf8(bytes);

    let mut text = String::with_capacity(bytes.len());
    let mut first_line = None;
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        if !chunk.invalid().is_empty() {
            first_line.get_or_insert_with(|| text.matches('\n').count() + 1);
            text.push_str(&common::text::windows_1252(chunk.invalid()));
        }
    }
    (text, first_line)
}
