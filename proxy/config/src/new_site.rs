//! Creates a configuration file and its keys: either all of them or none, and never in the place of another file.

use std::{
    fs::{self, File, Permissions},
    io::{self, Write},
    os::unix::fs::{OpenOptionsExt, PermissionsExt, fchown},
    path::{Path, PathBuf},
};

use crate::read::snapshot;

/// The directory from which the systemd units and the image read their configuration.
const SYSTEM_DIRECTORY: &str = "/etc/roompin";
/// The user and group of the systemd units.
pub const SERVICE_ACCOUNT: &str = "roompin";

/// The reason why a file was not created, with advice.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct WriteError(String);

/// A secret that is stored beside the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key {
    /// `rooms.key_file`
    Room,
    /// `shard_module.key_file`
    Module,
    /// `cluster.key_file`
    Mesh,
    /// `tls.acme.account_key`
    AcmeAccount,
}

impl Key {
    /// Returns the name that the configuration uses.
    pub fn file_name(self) -> &'static str {
        match self {
            Self::Room => "room.key",
            Self::Module => "module.key",
            Self::Mesh => "mesh.key",
            Self::AcmeAccount => "acme.key",
        }
    }

    /// Returns the text of a new key.
    pub fn generate(self) -> io::Result<String> {
        if self == Self::AcmeAccount {
            let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(io::Error::other)?;
            return Ok(key.serialize_pem());
        }

        let mut bytes = [0; 32];
        aws_lc_rs::rand::fill(&mut bytes).map_err(io::Error::other)?;
        Ok(bytes.map(|byte| format!("{byte:02x}")).concat() + "\n")
    }
}

/// Returns whether a new configuration in this place gets a room key. A site that has pins or replicas without one keeps
/// the built-in key, because another key would discard its pins.
pub fn gets_room_key(config_file: &Path) -> bool {
    let has = |key: Key| config_file.with_file_name(key.file_name()).exists();
    let has_pins = snapshot::default_paths(config_file).iter().any(|path| path.exists());

    has(Key::Room) || !(has_pins || has(Key::Mesh))
}

/// The files of a new configuration.
pub struct Written {
    /// The configuration.
    pub config_file: PathBuf,
    /// The keys that were created.
    pub new_keys: Vec<PathBuf>,
    /// The keys that were kept.
    pub existing_keys: Vec<PathBuf>,
}

/// The files that have been created so far. They are removed again unless [`Self::finish`] succeeds.
pub struct NewFiles {
    config_file: PathBuf,
    created: Vec<PathBuf>,
    existing_keys: Vec<PathBuf>,
}

impl NewFiles {
    /// Fails if the configuration file exists.
    pub fn beside(config_file: &Path) -> Result<Self, WriteError> {
        if config_file.symlink_metadata().is_ok() {
            let file = config_file.display();
            return Err(WriteError(format!("{file} exists. Move it away, or name another file.")));
        }

        Ok(Self { config_file: config_file.into(), created: Vec::new(), existing_keys: Vec::new() })
    }

    /// Creates the keys that do not exist. An existing key is kept, because shards or replicas may already have it.
    pub fn add_keys(&mut self, keys: &[Key]) -> Result<(), WriteError> {
        let group = service_group(&self.config_file);
        let mode = if group.is_some() { 0o640 } else { 0o600 };

        for key in keys {
            let path = self.config_file.with_file_name(key.file_name());
            if path.symlink_metadata().is_ok() {
                self.existing_keys.push(path);
                continue;
            }

            let content = key.generate().map_err(|error| cannot_write(&path, &error))?;
            self.create(&path, &content, mode, group).map_err(|error| cannot_write(&path, &error))?;
        }
        Ok(())
    }

    /// Creates the configuration file. It has no secrets, and `ctl` reads it as any user.
    pub fn finish(mut self, text: &str) -> Result<Written, WriteError> {
        let config_file = self.config_file.clone();
        let new_keys = self.created.clone();
        self.create(&config_file, text, 0o644, None).map_err(|error| cannot_write(&config_file, &error))?;

        self.created.clear();
        Ok(Written { config_file, new_keys, existing_keys: std::mem::take(&mut self.existing_keys) })
    }

    fn create(&mut self, path: &Path, content: &str, mode: u32, group: Option<u32>) -> io::Result<()> {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
        self.created.push(path.into());

        fchown(&file, None, group)?;
        file.set_permissions(Permissions::from_mode(mode))?;
        file.write_all(content.as_bytes())?;
        file.sync_all()
    }
}

impl Drop for NewFiles {
    fn drop(&mut self) {
        for path in &self.created {
            let _ = fs::remove_file(path);
        }
    }
}

fn cannot_write(path: &Path, error: &io::Error) -> WriteError {
    let advice = match error.kind() {
        io::ErrorKind::PermissionDenied => {
            "\nRun the command with sudo, or name another file. \
             In a container, give the directory to user 65532."
        }
        io::ErrorKind::NotFound => "\nCreate the directory, or name another file.",
        _ => "",
    };
    WriteError(format!("cannot write {}: {error}{advice}", path.display()))
}

/// Returns whether the file is where the systemd units and the image read their configuration.
pub fn is_in_system_directory(config_file: &Path) -> bool {
    std::path::absolute(config_file).is_ok_and(|file| file.parent() == Some(Path::new(SYSTEM_DIRECTORY)))
}

/// Returns the ID of the group that must be able to read the keys, if the file is meant for the systemd units.
fn service_group(config_file: &Path) -> Option<u32> {
    if !is_in_system_directory(config_file) {
        return None;
    }

    let groups = fs::read_to_string("/etc/group").ok()?;
    let entry = groups.lines().find(|line| line.split(':').next() == Some(SERVICE_ACCOUNT))?;
    entry.split(':').nth(2)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_private_and_no_file_is_overwritten_or_left_behind() {
        let directory = tempfile::tempdir().unwrap();
        let [config, module, mesh] = ["roompin.yaml", "module.key", "mesh.key"].map(|name| directory.path().join(name));
        let keys = [Key::Module, Key::Mesh];
        fs::write(&module, "existing").unwrap();

        NewFiles::beside(&config).unwrap().add_keys(&keys).unwrap();
        assert!(!mesh.exists(), "an unfinished run must remove its keys");

        let mut files = NewFiles::beside(&config).unwrap();
        files.add_keys(&keys).unwrap();
        let written = files.finish("text").unwrap();
        assert_eq!((written.new_keys, written.existing_keys), (vec![mesh.clone()], vec![module.clone()]));
        assert_eq!(fs::read_to_string(module).unwrap(), "existing");
        assert_eq!(mesh.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(NewFiles::beside(&config).is_err());
    }

    #[test]
    fn only_a_site_that_has_run_without_a_room_key_gets_none() {
        for (files, expected) in
            [("", true), ("module.key", true), ("mesh.key", false), ("site.pins", false), ("mesh.key room.key", true)]
        {
            let directory = tempfile::tempdir().unwrap();
            files.split_whitespace().for_each(|name| fs::write(directory.path().join(name), "").unwrap());

            assert_eq!(gets_room_key(&directory.path().join("site.yaml")), expected, "{files}");
        }
    }
}
