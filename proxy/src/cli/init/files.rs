//! Creates the files of `init`: either all of them or none, and never in the place of another.

use std::{
    fs::{self, File, Permissions},
    io::{self, Write},
    os::unix::fs::{OpenOptionsExt, PermissionsExt, fchown},
    path::{Path, PathBuf},
};

use super::InitError;

/// The directory from which the systemd units and the image read their configuration.
const SYSTEM_DIRECTORY: &str = "/etc/roompin";
/// The user and group of the systemd units.
pub(super) const SERVICE_ACCOUNT: &str = "roompin";

/// How the proxy will be run, which determines where it keeps its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Host {
    Systemd,
    /// From the system directory, but without systemd.
    Container,
    /// From a directory of the operator's choice, which also holds the state.
    Directory,
}

impl Host {
    pub(super) fn of(config_file: &Path) -> Self {
        if !is_in_system_directory(config_file) {
            Self::Directory
        } else if Path::new("/run/systemd/system").is_dir() {
            Self::Systemd
        } else {
            Self::Container
        }
    }

    /// Returns the start of the paths for state, or `None` if systemd provides the directory.
    pub(super) fn state_directory(self) -> Option<&'static str> {
        match self {
            Self::Systemd => None,
            Self::Container => Some("/var/lib/roompin/"),
            Self::Directory => Some(""),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Module,
    Mesh,
    AcmeAccount,
}

impl Key {
    pub(super) fn file_name(self) -> &'static str {
        match self {
            Self::Module => "module.key",
            Self::Mesh => "mesh.key",
            Self::AcmeAccount => "acme.key",
        }
    }

    pub(super) fn generate(self) -> io::Result<String> {
        if self == Self::AcmeAccount {
            let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(io::Error::other)?;
            return Ok(key.serialize_pem());
        }

        let digits = rand::random::<[u8; 32]>().map(|byte| format!("{byte:02x}"));
        Ok(digits.concat() + "\n")
    }
}

/// The outcome of a successful `init`.
pub(super) struct Written {
    pub(super) config_file: PathBuf,
    pub(super) new_keys: Vec<PathBuf>,
    pub(super) existing_keys: Vec<PathBuf>,
}

/// The files that have been created so far. They are removed again unless [`Self::finish`] succeeds.
pub(super) struct NewFiles {
    config_file: PathBuf,
    created: Vec<PathBuf>,
    existing_keys: Vec<PathBuf>,
}

impl NewFiles {
    pub(super) fn beside(config_file: &Path) -> Result<Self, InitError> {
        if config_file.symlink_metadata().is_ok() {
            let file = config_file.display();
            return Err(InitError::File(format!("{file} exists. Move it away, or name another file with --config.")));
        }

        Ok(Self { config_file: config_file.into(), created: Vec::new(), existing_keys: Vec::new() })
    }

    /// Creates the keys that do not exist. An existing key is kept, because shards or replicas may already have it.
    pub(super) fn add_keys(&mut self, keys: &[Key]) -> Result<(), InitError> {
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
    pub(super) fn finish(mut self, text: &str) -> Result<Written, InitError> {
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

fn cannot_write(path: &Path, error: &io::Error) -> InitError {
    let advice = match error.kind() {
        io::ErrorKind::PermissionDenied => {
            "\nRun the command with sudo, or name another file with --config. \
             In a container, give the directory to user 65532."
        }
        io::ErrorKind::NotFound => "\nCreate the directory, or name another file with --config.",
        _ => "",
    };
    InitError::File(format!("cannot write {}: {error}{advice}", path.display()))
}

fn is_in_system_directory(config_file: &Path) -> bool {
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
