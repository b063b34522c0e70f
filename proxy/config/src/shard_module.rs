//! The `shard_module` section: the connection to Roompin's Prosody module on the shards.

use std::{
    io,
    path::{Path, PathBuf},
};

use crate::{
    secret::{self, SecretError},
    section::{Section, Switch},
};

/// Default memory for the rooms' records, which is enough for about 20,000 rooms of ten participants.
const DEFAULT_MEMORY: usize = 32 << 20;
/// Minimum length of a key in `key_file`. The Prosody module enforces the same minimum.
const MIN_KEY_BYTES: usize = 32;

/// The `shard_module` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardModule {
    /// File with the keys that the proxies share with the shards.
    pub key_file: PathBuf,
    /// Maximum memory for the rooms' records, in bytes.
    pub memory: usize,
}

impl ShardModule {
    pub(crate) fn read(root: &mut Section<'_>) -> Option<Self> {
        let Switch::On(mut section) = root.switch("shard_module") else { return None };
        if root.field("shards").is_none() {
            root.error("shard_module", "has no effect without shards: add the shards section or remove this one");
        }
        if section.field("key_file").is_none() {
            section.error("key_file", "is required; create a key with: openssl rand -hex 32");
        }

        let key_file = section.secret("key_file", |path| Self::read_keys(path).map(|_| MIN_KEY_BYTES));
        let memory = section.read("memory", DEFAULT_MEMORY, |field| field.size(1 << 20, 1 << 30));
        Some(Self { key_file: key_file?, memory })
    }

    /// Reads a file that has one key on each line.
    ///
    /// # Errors
    /// Fails if the file is unreadable, or has no key or an invalid one.
    pub fn read_keys(path: &Path) -> Result<Vec<Vec<u8>>, SecretError> {
        let text = secret::read_text(path)?.into_bytes();
        let lines = text.split(|byte| b"\r\n".contains(byte)).map(<[u8]>::trim_ascii);
        let keys: Vec<_> = lines.filter(|line| !line.is_empty() && !line.starts_with(b"#")).map(Vec::from).collect();

        let is_invalid = |key: &Vec<u8>| key.len() < MIN_KEY_BYTES || !key.iter().all(u8::is_ascii_graphic);
        if let Some(index) = keys.iter().position(is_invalid) {
            let problem = format!(
                "key {} must have at least {MIN_KEY_BYTES} visible ASCII characters and no spaces; create one with: \
                 openssl rand -hex 32",
                index + 1
            );
            return Err(io::Error::other(problem).into());
        }

        if keys.is_empty() { Err(SecretError::Empty) } else { Ok(keys) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weak_or_missing_keys_are_refused_without_being_printed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let good = "k".repeat(32);

        for (text, expected) in [
            ("# only a comment\n".to_owned(), "is empty"),
            (format!("{good}\nkkk\n"), "key 2 must have"),
            (format!("{good} {good}"), "key 1 must have"),
        ] {
            std::fs::write(&file, text).unwrap();
            let error = ShardModule::read_keys(file.path()).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("kkk"), "{error}");
        }
    }
}
