//! Reader for the `upgrade` section.

use super::systemd::{systemd_default, systemd_dir};
use crate::{
    Upgrade,
    section::{Section, Switch},
};

/// Maximum length of a Unix socket path on Linux (`sun_path` without the terminating NUL).
const MAX_PATH: usize = 107;
/// Name of the socket in systemd's runtime directory.
const SOCKET_FILE: &str = "upgrade.sock";

pub(super) fn read(root: &mut Section<'_>) -> Option<Upgrade> {
    let mut s = match root.switch("upgrade") {
        Switch::On(section) => section,
        Switch::Off => return None,
        Switch::Absent => {
            let socket = systemd_default(root, "upgrade", "RUNTIME_DIRECTORY")?.join(SOCKET_FILE);
            return Some(Upgrade { socket, ..Upgrade::default() });
        }
    };

    let upgrade = Upgrade::read_fields(&mut s);
    let default = if s.field("socket").is_none() { systemd_dir("RUNTIME_DIRECTORY") } else { None };
    let socket = default.map(|directory| directory.join(SOCKET_FILE)).or_else(|| s.output("socket"))?;

    let length = socket.as_os_str().len();
    if length > MAX_PATH {
        s.error("socket", format!("is {length} bytes long; the limit for a Unix socket path is {MAX_PATH}"));
        return None;
    }
    Some(Upgrade { socket, ..upgrade })
}
