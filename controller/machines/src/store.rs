//! The state directory. All functions do blocking I/O.
//!
//! | path | content |
//! |---|---|
//! | `lock` | locked while a process uses the directory |
//! | `groups/NAME.json` | one [`StoredGroup`] |
//! | `scopes.json` | the parts of the clouds that are searched for orphans |
//! | `tmp/` | files that are being written |

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs::{self, DirBuilder, File, OpenOptions, TryLockError},
    io::{self, Read},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use common::atomic_file;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::task::JoinError;

use super::{
    cloud::Scope,
    group::{FORMAT, StoredGroup},
};

/// Maximum size of a file that is read. A group with 1000 machines and a full audit log takes less than 1 MiB.
const MAX_FILE_BYTES: u64 = 32 * 1024 * 1024;
/// Maximum length of the percent-encoded group name in a file name. It leaves room for a hash and the extension within
/// the 255 bytes that file systems allow.
const MAX_STEM_LEN: usize = 200;

/// Why the state directory cannot be used. The message is for the operator.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("cannot {action} {}: {source}", .path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("the state directory {} is in use by another process", .0.display())]
    Locked(PathBuf),
    /// The task that writes has panicked or was cancelled.
    #[error(transparent)]
    Task(JoinError),
}

/// Returns a function that adds the failed action and its path to an I/O error.
fn io_error(action: &'static str, path: &Path) -> impl Fn(io::Error) -> StoreError + Copy {
    move |source| StoreError::Io { action, path: path.to_owned(), source }
}

/// A provider's name, and the part of its cloud whose machines one list call returns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Location {
    pub(super) cloud: String,
    pub(super) scope: Scope,
}

/// The groups in a state directory.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) groups: Vec<StoredGroup>,
    /// Error messages by file name.
    pub(super) damaged: BTreeMap<String, String>,
}

/// A locked state directory.
#[derive(Debug)]
pub(super) struct Store {
    root: PathBuf,
    _lock: File,
}

impl Store {
    /// Creates and locks the directory.
    pub(super) fn open(root: &Path) -> Result<Self, StoreError> {
        let failed = io_error("use the state directory", root);
        create_directory(&root.join("groups")).map_err(failed)?;

        let lock = OpenOptions::new().create(true).append(true).mode(0o600).open(root.join("lock")).map_err(failed)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(StoreError::Locked(root.to_owned())),
            Err(TryLockError::Error(error)) => return Err(failed(error)),
        }

        create_directory(&root.join("tmp")).map_err(failed)?;
        atomic_file::sync_directory(root).map_err(failed)?;
        Ok(Self { root: root.to_owned(), _lock: lock })
    }

    /// Reads all groups. Files whose names do not end in `.json` are ignored.
    pub(super) fn load(&self) -> Result<Contents, StoreError> {
        let directory = self.root.join("groups");
        let failed = io_error("read", &directory);

        let mut contents = Contents::default();
        for entry in fs::read_dir(&directory).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if !name.ends_with(".json") || name.starts_with('.') {
                continue;
            }

            match read_group(&entry.path(), &name) {
                Ok(group) => contents.groups.push(group),
                Err(error) => drop(contents.damaged.insert(name, format!("{}: {error}", entry.path().display()))),
            }
        }
        Ok(contents)
    }

    /// Replaces a group's file atomically.
    pub(super) fn save(&self, group: &StoredGroup) -> Result<(), StoreError> {
        self.replace(&self.path(&group.definition.name), group)
    }

    /// Writes the groups from the groups file into a directory that has none, atomically. The groups file is loaded at
    /// startup only if there are no groups, so after a crash during a partial write the remaining groups would never be
    /// loaded.
    pub(super) fn import(&self, groups: &[StoredGroup]) -> Result<(), StoreError> {
        let staging = self.root.join("tmp/groups");
        let directory = self.root.join("groups");

        let import = || {
            if staging.exists() {
                fs::remove_dir_all(&staging)?;
            }
            create_directory(&staging)?;
            for group in groups {
                self.write_file(&staging.join(file_name(&group.definition.name)), group)?;
            }

            // A rename can replace only an empty directory. If `groups` contains other files, such as backups, move it
            // to `groups.N` first.
            if fs::read_dir(&directory)?.next().is_some() {
                let unused = (1..).map(|number| self.root.join(format!("groups.{number}"))).find(|path| !path.exists());
                fs::rename(&directory, unused.unwrap_or_default())?;
            }
            fs::rename(&staging, &directory)?;
            atomic_file::sync_directory(&self.root)
        };

        import().map_err(io_error("write", &directory))
    }

    /// Deletes a group's file.
    pub(super) fn remove(&self, name: &str) -> Result<(), StoreError> {
        let path = self.path(name);
        let removed = match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => atomic_file::sync_directory(&self.root.join("groups")),
        };
        removed.map_err(io_error("delete", &path))
    }

    pub(super) fn load_locations(&self) -> Result<Vec<Location>, String> {
        let path = self.root.join("scopes.json");
        if !path.exists() {
            return Ok(Vec::new());
        }

        let locations = read_text(&path).and_then(|text| parse(text.as_bytes()));
        locations.map_err(|error| format!("{}: {error}", path.display()))
    }

    pub(super) fn save_locations(&self, locations: &[Location]) -> Result<(), StoreError> {
        self.replace(&self.root.join("scopes.json"), &locations)
    }

    /// Checks that a file can be written.
    pub(super) fn probe(&self) -> Result<(), StoreError> {
        self.replace(&self.root.join("tmp/probe"), &FORMAT)
    }

    fn path(&self, group: &str) -> PathBuf {
        self.root.join("groups").join(file_name(group))
    }

    /// Replaces a file atomically. The caller must prevent concurrent calls.
    fn replace(&self, path: &Path, content: &impl Serialize) -> Result<(), StoreError> {
        self.write_file(path, content).map_err(io_error("write", path))
    }

    fn write_file(&self, path: &Path, content: &impl Serialize) -> io::Result<()> {
        let mut bytes = serde_json::to_vec_pretty(content)?;
        bytes.push(b'\n');

        atomic_file::replace(path, self.root.join("tmp/file"), &bytes)
    }
}

/// Returns the name of a group's file. Different groups get different names, and unsafe characters are percent-encoded,
/// so that a name such as `../x` cannot point outside the directory.
pub(super) fn file_name(group: &str) -> String {
    let mut stem = String::new();
    for (index, byte) in group.bytes().enumerate() {
        let is_safe = byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_') || (byte == b'.' && index > 0);
        if is_safe {
            stem.push(char::from(byte));
        } else {
            let _ = write!(stem, "%{byte:02X}");
        }
    }

    if stem.len() > MAX_STEM_LEN {
        stem.truncate(MAX_STEM_LEN);
        let _ = write!(stem, "~{}", &blake3::hash(group.as_bytes()).to_hex()[..32]);
    }
    stem + ".json"
}

/// Reads a file of limited size.
pub(super) fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let result = File::open(path).and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes));
    if result.map_err(|error| error.to_string())? as u64 > MAX_FILE_BYTES {
        return Err(format!("the file is larger than {} MiB", MAX_FILE_BYTES >> 20));
    }
    Ok(bytes)
}

fn read_text(path: &Path) -> Result<String, String> {
    common::text::decode(&read(path)?).map_err(|error| error.to_string())
}

fn read_group(path: &Path, name: &str) -> Result<StoredGroup, String> {
    #[derive(Deserialize)]
    struct Header {
        format: u32,
    }

    let bytes = read_text(path)?.into_bytes();
    // Check the format version first. A later format may have other fields, and errors about those would be misleading.
    if let Ok(Header { format }) = serde_json::from_slice(&bytes)
        && format != FORMAT
    {
        return Err(format!("format: this release reads format {FORMAT}, but the file has format {format}"));
    }

    let group: StoredGroup = parse(&bytes)?;
    let expected = file_name(&group.definition.name);
    if expected != name {
        return Err(format!("definition.name: the file of group {:?} must be named {expected}", group.definition.name));
    }
    Ok(group)
}

/// Parses JSON. The error names the field, the line and the column.
fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let value = serde_path_to_error::deserialize(&mut deserializer).map_err(|error| error.to_string())?;
    deserializer.end().map_err(|error| error.to_string())?;
    Ok(value)
}

fn create_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

#[cfg(test)]
mod tests;
