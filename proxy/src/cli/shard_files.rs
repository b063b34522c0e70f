//! `roompin-proxy shard-files`: writes the files that Jitsi's containers need, so that they match this program.

use std::{fs::Permissions, io, io::Write, os::unix::fs::PermissionsExt, path::Path};

use common::atomic_file::Staged;

const MODULE: &[(&str, &str)] = include!("../../../deploy/shard/module_files.rs");
const SCRIPTS: &[(&str, &str)] = &[
    ("rejoin.js", include_str!("../../../deploy/shard/rejoin.js")),
    ("forwarding.conf", include_str!("../../../deploy/shard/package/forwarding.conf")),
    ("forwarding-http.conf", include_str!("../../../deploy/shard/package/forwarding-http.conf")),
    ("start", include_str!("../../../deploy/compose/start")),
];

/// Replaces each file atomically, because running containers read them.
pub(super) fn write(directory: &Path) -> io::Result<()> {
    for (name, content) in MODULE.iter().chain(SCRIPTS) {
        let (staged, ()) = Staged::write(&directory.join(name), directory.join(".new"), |mut file| {
            file.set_permissions(Permissions::from_mode(0o644))?;
            file.write_all(content.as_bytes())
        })?;
        staged.commit()?;
    }
    Ok(())
}
