//! Reads secret files: the admin token, the key for hashing room names, and the mesh key.
//!
//! `check`, startup and reload all use these functions, so validation and use cannot diverge.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use crate::mesh_key::{KeyError, MeshKey};

/// Maximum size of a secret. A larger file is almost certainly the wrong file.
const MAX_BYTES: u64 = 4096;

/// Error in reading a secret file.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// The file cannot be opened or read.
    #[error("cannot be read: {0}")]
    Unreadable(#[from] io::Error),
    /// The file is empty or contains only whitespace.
    #[error("is empty")]
    Empty,
    /// The file is larger than 4 KiB.
    #[error("is larger than the limit of 4KiB")]
    TooLarge,
    /// The token is not valid in an HTTP header.
    #[error("must contain one line of visible ASCII characters without spaces")]
    NotAToken,
    /// The mesh key is weak or has an unknown format.
    #[error("{0}")]
    NotAKey(#[from] KeyError),
}

/// Reads a file and trims trailing whitespace, because editors add newlines. The content is not decoded: the key for
/// hashing room names may consist of any bytes, as long as all replicas use the same key.
///
/// # Errors
/// Fails if the file is unreadable, too large, or empty after trimming.
pub fn read(path: &Path) -> Result<Vec<u8>, SecretError> {
    let mut content = read_raw(path)?;
    content.truncate(content.trim_ascii_end().len());
    if content.is_empty() { Err(SecretError::Empty) } else { Ok(content) }
}

/// Reads the key that replicas share; see [`MeshKey::parse`].
///
/// # Errors
/// Fails like [`read`], or with [`SecretError::NotAKey`].
pub fn read_mesh_key(path: &Path) -> Result<MeshKey, SecretError> {
    // The file holds either ASCII text or the key's raw bytes.
    let content = read_raw(path)?;
    let text = common::text::decode(&content).ok().filter(|text| text.is_ascii());

    match text.map_or(content, String::into_bytes).as_slice() {
        [] => Err(SecretError::Empty),
        content => Ok(MeshKey::parse(content)?),
    }
}

/// Reads a text file.
pub(crate) fn read_text(path: &Path) -> Result<String, SecretError> {
    Ok(common::text::decode(&read_raw(path)?).map_err(io::Error::from)?)
}

/// Reads a file without changing its content.
fn read_raw(path: &Path) -> Result<Vec<u8>, SecretError> {
    // Check the type first, because opening a FIFO blocks until it has a writer.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("not a file").into());
    }

    let file = File::open(path)?;
    let mut content = Vec::new();
    file.take(MAX_BYTES + 1).read_to_end(&mut content)?;
    if content.len() as u64 > MAX_BYTES {
        return Err(SecretError::TooLarge);
    }
    Ok(content)
}

/// Reads a bearer token and trims surrounding whitespace. The token must be valid in an `Authorization` header.
///
/// # Errors
/// Fails like [`read`], or with [`SecretError::NotAToken`].
pub fn read_token(path: &Path) -> Result<String, SecretError> {
    match read_text(path)?.trim_ascii() {
        "" => Err(SecretError::Empty),
        token if token.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(token.to_owned()),
        _ => Err(SecretError::NotAToken),
    }
}

/// Returns whether the file is world-readable. Always `false` on systems without Unix permissions.
#[must_use]
pub(crate) fn is_world_readable(path: &Path) -> bool {
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        path.metadata().is_ok_and(|metadata| metadata.permissions().mode() & 0o004 != 0)
    }
    #[cfg(not(unix))]
    {
        let _ = path;
        false
    }
}
