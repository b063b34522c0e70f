//! Writes Roompin's files into the project's directory.
//!
//! The files belong to that directory's owner, who edits and copies them. Only that user can enter `roompin`, so a
//! file in it can be readable by any user of the container that mounts it.

use std::{
    fs::{self, File, Permissions},
    io::{self, Write},
    net::Ipv4Addr,
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    path::{Path, PathBuf},
};

use common::{atomic_file::replace, text};
use proxy_config::new_site::{self, Key};
use serde::{Deserialize, Serialize};

use super::{CREDENTIALS_FILE, Pair, Project, activation};
use crate::cli::init::InitError;

pub(super) const CONFIGURATION: &str = "roompin/proxy/roompin.yaml";
pub(super) const OVERRIDE: &str = "roompin.yml";
pub(super) const PEER: &str = "roompin/shard/peer.json";
/// The Compose files that the operator can add to `COMPOSE_FILE`.
const OPTIONAL_FILES: [(&str, &str); 2] = [
    ("roompin/turn.yml", include_str!("../../../../../deploy/compose/turn.yml")),
    ("roompin/xmpp.yml", include_str!("../../../../../deploy/compose/xmpp.yml")),
];
/// The group of the image's user.
const PROXY_GROUP: u32 = 65532;

/// Describes one of two hosts. The shard module reads it, and exchanges the accounts while it exists.
#[derive(Deserialize, Serialize)]
struct PeerFile {
    /// The other host's Prosody.
    url: String,
    is_first: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    credentials: Option<String>,
    /// This host's address and Jitsi's `CONFIG`, which a copy of the directory takes to the other host.
    address: Ipv4Addr,
    config: Option<String>,
}

pub(super) struct Directory {
    path: PathBuf,
    owner: u32,
    group: u32,
    /// The lines that `.env` still lacks, or `None` if that file is not Jitsi's.
    activation: Option<String>,
}

impl Directory {
    pub(super) fn open(path: &Path, project: &Project) -> Result<Self, InitError> {
        let metadata = path.metadata().map_err(|error| failure(path, &error))?;
        let mut this = Self { path: path.into(), owner: metadata.uid(), group: metadata.gid(), activation: None };

        let env = this.read(".env")?.unwrap_or_default();
        let read = |name: &str| Some(String::from_utf8_lossy(&fs::read(path.join(name)).ok()?).into_owned());
        this.activation = activation::lines(&env, [&project.web, &project.prosody], read);

        let mut entries = fs::read_dir(path).map_err(|error| failure(path, &error))?.flatten();
        let has_files = entries.any(|entry| entry.path().extension().is_some_and(|it| it == "yml" || it == "yaml"));
        if this.activation.is_none() && !has_files {
            let text = format!("{} has no Compose file. Mount Jitsi's directory there.", path.display());
            return Err(InitError::Usage(text));
        }
        Ok(this)
    }

    /// Returns whether Compose will read the override file without options.
    pub(super) fn has_own_env(&self) -> bool {
        self.activation.is_some()
    }

    /// Makes [`Self::write`] append these lines to Jitsi's `.env`, unless they are there already.
    pub(super) fn add_variables(&mut self, lines: &str) -> Result<(), InitError> {
        let env = self.read(".env")?.unwrap_or_default();
        if let Some(activation) = self.activation.as_mut().filter(|_| !env.contains(lines)) {
            *activation += lines;
        }
        Ok(())
    }

    /// Returns the other host's `CONFIG`, if this directory is a fresh copy from there.
    pub(super) fn copied_config(&self, pair: Pair) -> Result<Option<String>, InitError> {
        let host = self.read(PEER)?.and_then(|text| serde_json::from_str::<PeerFile>(&text).ok());
        Ok(host.filter(|host| host.address == pair.other).and_then(|host| host.config))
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
        project: &Project,
        pair: Option<Pair>,
        configuration: &str,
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
        for (name, text) in OPTIONAL_FILES {
            self.put(name, text, 0o644)?;
        }
        self.put("roompin/.gitignore", "*.key\ncredentials\npeer.json\n", 0o644)?;
        self.write_peer(project, pair)?;
        self.put(CONFIGURATION, configuration, 0o644)?;
        self.put(OVERRIDE, super::text::override_file(project, pair), 0o644)?;

        let Some(activation) = &self.activation else { return Ok(()) };
        let env = self.path.join(".env");
        if !env.exists() && !env.is_symlink() {
            self.put(".env", "", 0o644)?;
        }
        let appended = File::options().append(true).open(&env).and_then(|mut it| it.write_all(activation.as_bytes()));
        appended.map_err(|error| failure(&env, &error))
    }

    fn write_peer(&self, project: &Project, pair: Option<Pair>) -> Result<(), InitError> {
        let path = self.path.join(PEER);
        let Some(Pair { own, other, is_first }) = pair else {
            return if path.exists() { fs::remove_file(&path).map_err(|error| failure(&path, &error)) } else { Ok(()) };
        };

        let file = PeerFile {
            url: format!("http://{other}:8481/http-bind"),
            is_first,
            credentials: self.read(&format!("roompin/proxy/{CREDENTIALS_FILE}"))?.map(|text| text.trim().into()),
            address: own,
            config: project.config_directory().map(String::from),
        };
        self.put(PEER, serde_json::to_vec(&file).map_err(|error| failure(&path, &error.into()))?, 0o644)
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

fn failure(path: &Path, error: &io::Error) -> InitError {
    let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
    let advice = if is_denied { "\nStart the container with '--user 0'." } else { "" };
    InitError::File(format!("{}: {error}{advice}", path.display()))
}
