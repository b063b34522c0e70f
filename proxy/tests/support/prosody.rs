//! Runs a real Prosody as the signalling server of a shard.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    fs,
    net::SocketAddr,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use aws_lc_rs::hmac;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use super::{Port, Process, http_status, require};

/// The XMPP domain of every shard, as in a real deployment: shards differ only in name and address.
pub(crate) const DOMAIN: &str = "meet.test";

/// The MUC domain.
pub(crate) const CONFERENCE: &str = "conference.meet.test";

/// Returns the files of Jitsi's and jitsi-contrib's plugins by their names, if `make test-jitsi` has provided them.
pub(crate) fn real_plugins() -> BTreeMap<OsString, PathBuf> {
    let Some(directory) = env::var_os("ROOMPIN_REAL_PLUGINS") else { return BTreeMap::new() };
    let files = fs::read_dir(directory).unwrap().map(Result::unwrap);

    // Keep the stand-in for this plugin, because it also simulates Jicofo.
    let files = files.filter(|file| file.file_name() != "mod_client_proxy.lua");
    files.map(|file| (file.file_name(), file.path())).collect()
}

/// Returns a token for a room. `more` adds claims, or replaces the defaults.
pub(crate) fn token(secret: &str, room: &str, more: &Value) -> String {
    let mut claims = json!({"iss": "test", "aud": "test", "sub": DOMAIN, "room": room, "exp": u32::MAX});
    for (name, value) in more.as_object().unwrap() {
        claims[name] = value.clone();
    }

    let parts = [json!({"alg": "HS256", "typ": "JWT"}), claims];
    let text = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");

    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), text.as_bytes());
    format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature))
}

/// A running Prosody: anonymous login, a MUC, BOSH at `/http-bind` and WebSocket at `/xmpp-websocket`.
pub(crate) struct Prosody {
    /// The server process, for reading its log, killing it and restarting it.
    pub(crate) process: Process,
    name: String,
    port: Port,
    key_file: PathBuf,
}

impl Prosody {
    /// The directory of the current shard module.
    pub(crate) const MODULE: &str = "deploy/shard";

    /// Starts a Prosody that identifies itself as shard `name`, and waits until its HTTP server responds.
    pub(crate) async fn start(name: &str) -> Self {
        Self::start_with(name, "anonymous").await
    }

    /// Like [`Prosody::start`], but with authentication that treats every user name as an existing account.
    pub(crate) async fn with_accounts(name: &str) -> Self {
        Self::start_with(name, "anybody").await
    }

    /// Starts Prosody with the given authentication provider. The controller's provider, `roompin`, reads the
    /// `accounts` directory.
    pub(crate) async fn start_with(name: &str, authentication: &str) -> Self {
        Self::with_jicofo(name, authentication, Port::reserve().address()).await
    }

    /// Like [`Prosody::start_with`], and sets the Jicofo address that the controller's module on `internal.meet.test`
    /// calls.
    pub(crate) async fn with_jicofo(name: &str, authentication: &str, jicofo: SocketAddr) -> Self {
        Self::launch(name, authentication, jicofo, |_| {}).await
    }

    /// Starts Prosody with stand-ins for Jitsi's parts, and with the shard module in the directory `module` if it has a
    /// `key`. `edit` can change the configuration.
    pub(crate) async fn as_jitsi(
        name: &str,
        module: &str,
        key: Option<&str>,
        edit: impl FnOnce(String) -> String,
    ) -> Self {
        let prepare = |directory: &Path| {
            let sources = ["proxy/tests/support/prosody"].into_iter().chain(key.map(|_| module));
            let entries = sources.flat_map(|path| fs::read_dir(testkit::repository::root().join(path)).unwrap());
            for file in entries.flatten().filter(|entry| entry.path().is_file()) {
                fs::copy(file.path(), directory.join("modules").join(file.file_name())).unwrap();
            }
            for (name, path) in real_plugins() {
                let link = directory.join("modules").join(name);
                let _ = fs::remove_file(&link);
                symlink(path, link).unwrap();
            }
            fs::write(directory.join("shard.key"), key.unwrap_or_default()).unwrap();

            let path = directory.join("prosody.cfg.lua");
            let main_muc = format!("Component \"{CONFERENCE}\" \"muc\"");
            let configuration =
                fs::read_to_string(&path).unwrap().replace(&main_muc, include_str!("prosody/jitsi.cfg.lua"));
            fs::write(path, edit(configuration)).unwrap();
            fs::write(directory.join("faults"), "").unwrap();
        };
        Self::launch(name, "anybody", Port::reserve().address(), prepare).await
    }

    async fn launch(name: &str, authentication: &str, jicofo: SocketAddr, prepare: impl FnOnce(&Path)) -> Self {
        let port = Port::reserve();
        let directory = tempfile::tempdir().expect("create a directory for Prosody");
        let root = directory.path().to_str().expect("the temporary path is valid UTF-8");
        let configuration = include_str!("prosody/prosody.cfg.lua")
            .replace("@NAME@", name)
            .replace("@ROOT@", root)
            .replace("@PORT@", &port.address().port().to_string())
            .replace("@AUTHENTICATION@", authentication);
        for part in ["accounts", "data", "certs", "modules"] {
            fs::create_dir(directory.path().join(part)).expect("create a directory for Prosody");
        }
        for (file, text) in [
            ("modules/mod_shard_identity.lua", include_str!("prosody/mod_shard_identity.lua")),
            ("modules/mod_auth_anybody.lua", include_str!("prosody/mod_auth_anybody.lua")),
            (
                "modules/mod_auth_roompin.lua",
                include_str!("../../../controller/objects/src/components/prosody/mod_auth_roompin.lua"),
            ),
            (
                "modules/mod_roompin_brewery.lua",
                include_str!("../../../controller/objects/src/components/prosody/mod_roompin_brewery.lua"),
            ),
            ("modules/mod_room_metadata_features.lua", include_str!("prosody/mod_room_metadata_features.lua")),
            (
                "modules/mod_roompin_subtitles.lua",
                include_str!("../../../controller/objects/src/components/subtitles/mod_roompin_subtitles.lua"),
            ),
            ("prosody.cfg.lua", &configuration),
        ] {
            fs::write(directory.path().join(file), text).expect("write Prosody's files");
        }
        prepare(directory.path());

        let key_file = directory.path().join("shard.key");
        let mut command = Command::new(require("prosody", "prosody"));
        command.arg("-F").arg("--config").arg(directory.path().join("prosody.cfg.lua"));
        command.env("ROOMPIN_JICOFO_URL", format!("http://{jicofo}"));
        let process = Process::start(&format!("prosody {name}"), directory, command);
        let mut prosody = Self { process, name: name.to_owned(), port, key_file };
        prosody.ready().await;
        prosody
    }

    /// Waits until Prosody responds to HTTP requests. Call this after `process.restart()`.
    pub(crate) async fn ready(&mut self) {
        let url = format!("{}/http-bind", self.base());
        self.process.ready(async || http_status(&url).await == Some(200)).await;
    }

    /// The shard module's key file.
    pub(crate) fn key_file(&self) -> &Path {
        &self.key_file
    }

    /// The shard's name.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the address of Prosody's HTTP server.
    pub(crate) fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// Base URL that bypasses every proxy, without a trailing slash.
    pub(crate) fn base(&self) -> String {
        format!("http://{}", self.address())
    }
}
