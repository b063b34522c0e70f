//! Validation of configuration fields that contain file paths.

use std::path::{Path, PathBuf};

use crate::{
    secret,
    secret::SecretError,
    section::{Field, Section},
    setting::{Setting, kinds::scalar},
};

/// Secrets shorter than this cause a warning, because they can be guessed.
const MIN_SECRET_BYTES: usize = 16;

/// Declares the optional path of a secret file. `read` validates the file, and returns the secret's length.
pub(crate) fn secret_file(read: fn(&Path) -> Result<usize, SecretError>) -> Setting<Option<PathBuf>> {
    scalar().read_with(move |s, name| s.secret(name, read)).values("file")
}

impl Section<'_> {
    /// Reads the path of a secret file and validates the file with `read`, which returns the secret's length.
    pub(crate) fn secret(
        &mut self,
        name: &'static str,
        read: impl Fn(&Path) -> Result<usize, SecretError>,
    ) -> Option<PathBuf> {
        self.optional(name, |field| {
            let path = field.file()?;
            let len = read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
            warn_if_insecure(field, &path, len);
            Ok(path)
        })
    }

    /// Reads the path of an output file, and warns if its directory does not exist. Returns `None` for `off`.
    pub(crate) fn output(&mut self, name: &'static str) -> Option<PathBuf> {
        if self.field(name).is_some_and(|field| field.is_off()) {
            return None;
        }

        self.require(name, |field| {
            let path = field.file()?;
            if path.is_dir() {
                return Err(format!("{} is a directory, not a file", path.display()));
            }

            let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
            if let Some(dir) = dir.filter(|dir| !dir.is_dir()) {
                field.warn(format!("the directory {} does not exist, so the file cannot be written", dir.display()));
            }
            Ok(path)
        })
    }
}

fn warn_if_insecure(field: &Field<'_>, path: &Path, len: usize) {
    if secret::is_world_readable(path) {
        field.warn(format!("{} is world-readable; restrict it with chmod o-r", path.display()));
    }
    if len < MIN_SECRET_BYTES {
        field.warn(format!("{} has only {len} bytes; use at least {MIN_SECRET_BYTES}", path.display()));
    }
}
