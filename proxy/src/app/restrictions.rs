//! Records whether the configuration restricts access, as the empty file `restricted` in the state directory.
//!
//! While the proxy is down, nginx on a single Debian or Compose host serves Jitsi directly, unless this file exists.

use std::{fs, io, path::Path};

use proxy_base::liveness::TASKS;
use proxy_config::{Config, Route, RouteAction};

const FILE: &str = "restricted";

/// Creates or deletes the file for a configuration that has taken effect.
pub(super) async fn record(config: &Config) {
    let Some(directory) = super::state_directory() else { return };

    let path = directory.join(FILE);
    let is_restricted = is_restricted(config);
    let written = TASKS.file_io("restrictions", move || write(&path, is_restricted)).await;
    if let Err(error) = written.unwrap_or_else(Err) {
        tracing::error!(directory = %directory.display(), %error, "failed to record whether access is restricted");
    }
}

/// A list file counts even while it is empty, because it changes without a reload.
fn is_restricted(Config { front, rooms, routes, .. }: &Config) -> bool {
    let refuses = |route: &Route| {
        route.allow.is_some() || matches!(&route.action, RouteAction::Respond(response) if response.status >= 400)
    };

    let denies_clients = !front.deny.is_empty() || front.deny_file.is_some();
    let bans_rooms = !rooms.banned.is_empty() || rooms.banned_file.is_some();
    denies_clients || bans_rooms || routes.iter().any(refuses)
}

fn write(path: &Path, is_restricted: bool) -> io::Result<()> {
    match (path.try_exists()?, is_restricted) {
        (false, true) => fs::File::create(path)?.sync_all(),
        (true, false) => fs::remove_file(path),
        _ => Ok(()),
    }
}
