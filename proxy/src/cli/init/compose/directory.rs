//! Writes Roompin's files into the project's directory.
//!
//! The files belong to that directory's owner, who edits and copies them. Only that user can enter `roompin`, so a
//! file in it can be readable by any user of the container that mounts it.

use std::{
    fs::{self, File, Permissions},
    io::{self, Write},
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    path::{Path, PathBuf},
};

use common::{atomic_file::replace, text};
use proxy_config::new_site::{self, Key};

use super::CREDENTIALS_FILE;
use crate::cli::init::InitError;

pub(super) const CONFIGURATION: &str = "roompin/proxy/roompin.yaml";
const OVERRIDE: &str = "roompin.yml";
/// The group of the image's user.
const PROXY_GROUP: u32 = 65532;

/// The files that Compose reads by itself, in its order of preference.
const MAIN_FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_FILES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

pub(super) struct Directory {
    path: PathBuf,
    owner: u32,
    group: u32,
    /// The lines that `.env` still lacks.
    activation: String,
}

impl Directory {
    pub(super) fn open(path: &Path) -> Result<Self, InitError> {
        let metadata = path.metadata().map_err(|error| failure(path, &error))?;
        let mut this =
            Self { path: path.into(), owner: metadata.uid(), group: metadata.gid(), activation: String::new() };

        let existing = |names: [&'static str; 4]| names.into_iter().find(|name| path.join(name).exists());
        let files: Vec<_> = [existing(MAIN_FILES), existing(OVERRIDE_FILES)].into_iter().flatten().collect();
        let env = this.read(".env")?.unwrap_or_default();

        this.activation = activation(&env, &files).ok_or_else(|| {
            InitError::Usage(format!(
                "{} has no docker-compose.yml. Mount Jitsi's directory there, or name its files with COMPOSE_FILE in .env.",
                path.display()
            ))
        })?;
        Ok(this)
    }

    /// Makes [`Self::write`] append these lines to `.env`, unless they are there already.
    pub(super) fn add_variables(&mut self, lines: &str) -> Result<(), InitError> {
        if !self.read(".env")?.is_some_and(|env| env.contains(lines)) {
            self.activation += lines;
        }
        Ok(())
    }

    pub(super) fn configuration(&self) -> Result<Option<String>, InitError> {
        self.read(CONFIGURATION)
    }

    pub(super) fn gets_room_key(&self) -> bool {
        new_site::gets_room_key(&self.path.join(CONFIGURATION))
    }

    /// Keeps the existing keys. Compose takes no notice of the files until the last step.
    pub(super) fn write(
        &self,
        configuration: &str,
        services: &str,
        credentials: Option<&str>,
    ) -> Result<(), InitError> {
        for (name, mode) in
            [("roompin", 0o700), ("roompin/proxy", 0o755), ("roompin/shard", 0o755), ("roompin/nginx", 0o755)]
        {
            let path = self.path.join(name);
            fs::create_dir_all(&path)
                .and_then(|()| self.set_access(&path, mode))
                .map_err(|error| failure(&path, &error))?;
        }

        // This comes first, because a mesh key without a room key marks a site that has the built-in one.
        if self.gets_room_key() {
            self.key(Key::Room)?;
        }
        let module_key = self.key(Key::Module)?;
        self.key(Key::Mesh)?;
        let shard_key = self.read_bytes("roompin/shard/shard.key")?.unwrap_or(module_key);
        self.put("roompin/shard/shard.key", &shard_key, 0o644)?;

        if let Some(file) = credentials {
            let content = fs::read(file).and_then(|bytes| Ok(text::decode(&bytes)?));
            let content = content.map_err(|error| failure(Path::new(file), &error))?;
            self.put(&format!("roompin/proxy/{CREDENTIALS_FILE}"), &content, 0o640)?;
        }

        for name in ["site", "http"] {
            let include =
                format!("# The container's entry point writes this file.\ninclude /tmp/roompin-{name}*.conf;\n");
            self.put(&format!("roompin/nginx/{name}.conf"), &include, 0o644)?;
        }
        self.put("roompin/.gitignore", "*.key\ncredentials\n", 0o644)?;
        self.put(CONFIGURATION, configuration, 0o644)?;
        self.put(OVERRIDE, services, 0o644)?;

        let env = self.path.join(".env");
        if !env.exists() && !env.is_symlink() {
            self.put(".env", "", 0o644)?;
        }
        let appended =
            File::options().append(true).open(&env).and_then(|mut it| it.write_all(self.activation.as_bytes()));
        appended.map_err(|error| failure(&env, &error))
    }

    /// Creates the key if it does not exist, and returns it. An existing key need not be text.
    fn key(&self, key: Key) -> Result<Vec<u8>, InitError> {
        let name = format!("roompin/proxy/{}", key.file_name());
        let path = self.path.join(&name);

        // A copy from the other host can have lost its group.
        if let Some(existing) = self.read_bytes(&name)? {
            self.set_access(&path, 0o640).map_err(|error| failure(&path, &error))?;
            return Ok(existing);
        }

        let content = key.generate().map_err(|error| failure(&path, &error))?;
        self.put(&name, &content, 0o640)?;
        Ok(content.into())
    }

    fn read(&self, name: &str) -> Result<Option<String>, InitError> {
        let text = self.read_bytes(name)?.map(|bytes| text::decode(&bytes)).transpose();
        text.map_err(|error| failure(&self.path.join(name), &error.into()))
    }

    fn read_bytes(&self, name: &str) -> Result<Option<Vec<u8>>, InitError> {
        let path = self.path.join(name);
        match fs::read(&path) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failure(&path, &error)),
        }
    }

    fn put(&self, name: &str, content: impl AsRef<[u8]>, mode: u32) -> Result<(), InitError> {
        let path = self.path.join(name);
        let written = replace(&path, self.path.join("roompin/.new"), content.as_ref());
        written.and_then(|()| self.set_access(&path, mode)).map_err(|error| failure(&path, &error))
    }

    /// Gives the proxy's group those files that others cannot read.
    fn set_access(&self, path: &Path, mode: u32) -> io::Result<()> {
        chown(path, Some(self.owner), Some(if mode == 0o640 { PROXY_GROUP } else { self.group }))?;
        fs::set_permissions(path, Permissions::from_mode(mode))
    }
}

/// Returns the lines with which `.env` makes Compose read the override last. `files` are those that it reads by itself.
pub(super) fn activation(env: &str, files: &[&str]) -> Option<String> {
    let is_list = |line: &&str| {
        let name = line.split(['=', ':']).next().unwrap_or_default();
        name.split_whitespace().last() == Some("COMPOSE_FILE") && !name.contains('#')
    };

    let list = match env.lines().rfind(is_list) {
        Some(line) if line.contains(OVERRIDE) => return Some(String::new()),
        Some(_) if env.contains("COMPOSE_PATH_SEPARATOR") => "${COMPOSE_FILE}${COMPOSE_PATH_SEPARATOR:-:}".into(),
        Some(_) => "${COMPOSE_FILE}:".into(),
        None if files.is_empty() => return None,
        None => files.join(":") + ":",
    };
    Some(format!("\n# Compose reads only these files. Keep {OVERRIDE} last.\nCOMPOSE_FILE={list}{OVERRIDE}\n"))
}

fn failure(path: &Path, error: &io::Error) -> InitError {
    let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
    let advice = if is_denied { "\nStart the container with '--user 0'." } else { "" };
    InitError::File(format!("{}: {error}{advice}", path.display()))
}
