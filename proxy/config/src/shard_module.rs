//! The `shard_module` section: the connection to Roompin's Prosody module on the shards.

use std::{
    io,
    path::{Path, PathBuf},
};

use crate::{
    files::secret_file,
    secret::{self, SecretError},
    section::{Section, Switch},
    setting::{kinds::size, settings},
    units::MIB,
};

/// Minimum length of a key in `key_file`. The Prosody module enforces the same minimum.
const MIN_KEY_BYTES: usize = 32;

settings! {
    /// The `shard_module` section.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct ShardModule {
        /// [Keys](shard-module.md#keys) that the proxy shares with the shards. A change to the file needs no reload.
        pub key_file: PathBuf = secret_file(|path| ShardModule::read_keys(path).map(|_| MIN_KEY_BYTES))
            .unwrap_or_default()
            .default_text("required")
            .example("shard.key"),
        /// Maximum memory for the records of meetings.
        // The default is enough for about 20,000 rooms of ten participants.
        pub memory: usize = size(32 * MIB, MIB..=1024 * MIB).rare(),
    }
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

        Some(Self::read_fields(&mut section)).filter(|module| !module.key_file.as_os_str().is_empty())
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
