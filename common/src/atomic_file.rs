//! Replaces files atomically and durably. The new files are readable only by their owner. All functions do blocking
//! I/O.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

/// The new content of a file, held in a temporary file until `commit` moves it into place.
#[derive(Debug)]
pub struct Staged {
    temporary: PathBuf,
    path: PathBuf,
}

impl Staged {
    /// Stages new content for `path`: calls `write` to fill the file `temporary`, and then syncs that file. An existing
    /// file at `temporary`, such as one left by a killed process, is overwritten. Two concurrent writers must therefore
    /// use different temporary paths.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write<T>(
        path: &Path,
        temporary: PathBuf,
        write: impl FnOnce(&File) -> io::Result<T>,
    ) -> io::Result<(Self, T)> {
        let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
        let staged = Self { temporary, path: path.into() };

        match write(&file).and_then(|written| file.sync_all().map(|()| written)) {
            Ok(written) => Ok((staged, written)),
            Err(error) => {
                staged.abandon();
                Err(error)
            }
        }
    }

    /// Discards the new content. The temporary file is deleted to free its space, since the disk may be full.
    pub fn abandon(self) {
        drop(fs::remove_file(&self.temporary));
    }

    /// Renames the temporary file to the target path, so that readers see either the old or the new content in full.
    ///
    /// # Errors
    /// Fails if the file cannot be renamed, or its directory cannot be synced.
    pub fn commit(self) -> io::Result<()> {
        fs::rename(&self.temporary, &self.path)?;
        sync_parent(&self.path)
    }
}

/// Replaces the file at `path` with `content`. `temporary` must be on the same file system.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn replace(path: &Path, temporary: PathBuf, content: &[u8]) -> io::Result<()> {
    let (staged, ()) = Staged::write(path, temporary, |mut file| file.write_all(content))?;
    staged.commit()
}

/// Removes a file, so that it stays removed after a power failure.
///
/// # Errors
/// Fails if the file cannot be removed, or its directory cannot be synced.
pub fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path)?;
    sync_parent(path)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    sync_directory(parent.unwrap_or(Path::new(".")))
}

/// Syncs a directory, so that a rename in it survives a power failure.
///
/// # Errors
/// Fails if the directory cannot be opened or synced.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
