//! Snapshot file handling: atomic replacement, verification, and setting corrupt files aside.

use std::{
    fs::{self, File},
    io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
};

use common::atomic_file::{self, Staged};
use router_core::time::Timestamp;

use super::format::{Decoder, FormatError, Header, Sealing, max_len};

const BUFFER: usize = 64 * 1024;

/// Writes the chunks and their checksum to `<path>.tmp`. Also returns the size of that file.
pub(super) fn stage(path: &Path, chunks: impl IntoIterator<Item = Vec<u8>>) -> io::Result<(Staged, u64)> {
    Staged::write(path, with_suffix(path, "tmp"), |file| {
        let mut to = Sealing::new(BufWriter::with_capacity(BUFFER, file));
        for chunk in chunks {
            to.write_all(&chunk)?;
        }

        let (mut writer, bytes) = to.seal()?;
        writer.flush()?;
        Ok(bytes)
    })
}

/// Atomically and durably replaces the file at `path` with `content`.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    atomic_file::replace(path, with_suffix(path, "tmp"), content)
}

pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(suffix);
    name.into()
}

/// Reason why the snapshot file is unusable.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The path is a directory, a pipe or another special file. It is left untouched.
    #[error("it is not a regular file")]
    NotAFile,
    /// The file exceeds the maximum size of a valid snapshot.
    #[error("its size of {0} bytes exceeds the maximum for a snapshot")]
    TooLarge(u64),
    /// The room keys were hashed with a different `rooms.key_file`, so no request would match the pins.
    #[error("its rooms were hashed with a different key (rooms.key_file)")]
    ForeignKey,
    /// The file is corrupt or is not a snapshot.
    #[error(transparent)]
    Format(#[from] FormatError),
}

impl From<io::Error> for LoadError {
    fn from(error: io::Error) -> Self {
        Self::Format(error.into())
    }
}

/// An open snapshot file that has been fully verified.
pub(super) struct Verified {
    file: File,
    pub(super) written_at: Timestamp,
    pub(super) pins: u64,
}

/// Opens and verifies the file. Returns `None` if it does not exist.
///
/// The file is read twice, to verify it and to load the pins, rather than held in memory: a million pins take 41 MB
/// encoded, and more when decoded.
pub(super) fn verify(path: &Path, fingerprint: u64, max_pins: usize) -> Result<Option<Verified>, LoadError> {
    // Check the file type first, because opening a pipe would block until it has a writer.
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
        Ok(metadata) if !metadata.is_file() => return Err(LoadError::NotAFile),
        Ok(_) => {}
    }

    let file = File::open(path)?;
    let len = file.metadata()?.len();
    let bound = max_len(max_pins);
    if len > bound {
        return Err(LoadError::TooLarge(len));
    }

    let (header, pins) = check(&file, bound)?;
    // Check this after the checksum, so that a corrupt fingerprint is reported as corruption.
    if header.fingerprint != fingerprint {
        return Err(LoadError::ForeignKey);
    }

    Ok(Some(Verified { file, written_at: header.written_at, pins }))
}

fn check(file: &File, bound: u64) -> Result<(Header, u64), FormatError> {
    let mut decoder = Decoder::new(reader(file, bound))?;
    let mut pins = 0;
    for record in &mut decoder {
        record?;
        pins += 1;
    }
    Ok((decoder.header(), pins))
}

impl Verified {
    /// Returns a decoder that reads the pins again from the same open file.
    pub(super) fn pins(&mut self) -> Result<Decoder<impl Read>, FormatError> {
        self.file.seek(SeekFrom::Start(0))?;
        Decoder::new(reader(&self.file, u64::MAX))
    }
}

fn reader(file: &File, bound: u64) -> impl Read {
    BufReader::with_capacity(BUFFER, file).take(bound)
}

/// Renames an unusable file to `<path>.damaged-<milliseconds>` for later inspection.
pub(super) fn set_aside(path: &Path, now: Timestamp) -> io::Result<PathBuf> {
    // Find an unused name, because a rename silently replaces an existing file.
    let candidates = (0_u64..100).map(|n| with_suffix(path, &format!("damaged-{}", now.0.saturating_add(n))));
    let aside = candidates
        .into_iter()
        .find(|aside| !aside.exists())
        .ok_or_else(|| io::Error::from(io::ErrorKind::AlreadyExists))?;

    fs::rename(path, &aside)?;
    Ok(aside)
}
