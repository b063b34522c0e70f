//! Persists the history of moves, in `<snapshot.path>.moves`.

use std::{fs, io, path::Path};

use super::file;
use crate::moves::{Move, Moves, Serial};

const SUFFIX: &str = "moves";

/// Writes the file if the history has changed since the version `saved`, and updates `saved`. This function blocks.
pub(super) fn save(snapshot: &Path, moves: &Moves, saved: &mut Serial) -> io::Result<()> {
    let version = moves.version();
    if version == *saved {
        return Ok(());
    }

    let (_, all) = moves.after(0, usize::MAX).unwrap_or_default();
    file::replace(&file::with_suffix(snapshot, SUFFIX), &serde_json::to_vec(&all)?)?;
    *saved = version;
    Ok(())
}

/// Adds the file's moves to the history. A missing or damaged file counts as empty. This function blocks.
pub fn restore(snapshot: &Path, moves: &Moves) {
    let content = fs::read(file::with_suffix(snapshot, SUFFIX)).unwrap_or_default();
    moves.merge(Move::read_all(serde_json::from_slice(&content).unwrap_or_default()));
}
