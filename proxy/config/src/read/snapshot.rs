//! Reader for the `snapshot` section, and the place of the pins if the file names none.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use rustix::{fs::Access, process::geteuid};

use super::systemd::systemd_default;
use crate::{
    Snapshot,
    section::{Section, Switch},
};

const FILE_NAME: &str = "pins";
/// The state directory of the image and of the Debian package.
const SYSTEM_STATE_DIRECTORY: &str = "/var/lib/roompin";

pub(super) fn read(root: &mut Section<'_>, has_shards: bool) -> Option<Snapshot> {
    let mut s = match root.switch("snapshot") {
        Switch::On(section) => section,
        Switch::Off => return None,
        Switch::Absent => {
            // A configuration from a pipe or from memory has no directory.
            let is_needed = has_shards && root.context.file.is_file();
            let path = match systemd_default(root, "snapshot", "STATE_DIRECTORY") {
                Some(directory) => directory.join(FILE_NAME),
                None => choose(default_paths(root.context.file)).filter(|_| is_needed)?,
            };
            return Some(Snapshot { path, ..Snapshot::default() });
        }
    };

    let snapshot = Snapshot::read_fields(&mut s);
    if s.field("path").is_some() {
        return Some(Snapshot { path: s.output("path")?, ..snapshot });
    }

    // The same configuration must work with and without systemd. Under systemd, the snapshot goes into the state
    // directory, because the sandbox makes the configuration's directory read-only.
    let directory = systemd_default(&s, "snapshot.path", "STATE_DIRECTORY").unwrap_or_else(|| s.context.base.into());
    Some(Snapshot { path: directory.join(FILE_NAME), ..snapshot })
}

/// Returns the possible places of the snapshot outside systemd, in order of preference. Its name follows from that of
/// the configuration, so that two proxies in one directory do not share a snapshot.
pub(crate) fn default_paths(config_file: &Path) -> [PathBuf; 2] {
    let name = match config_file.file_stem() {
        Some(stem) if stem != "roompin" => Path::new(stem).with_added_extension(FILE_NAME),
        _ => FILE_NAME.into(),
    };

    let (beside, system) = (config_file.with_file_name(&name), Path::new(SYSTEM_STATE_DIRECTORY).join(&name));
    let is_in_etc = std::path::absolute(config_file).is_ok_and(|file| file.starts_with("/etc"));
    if is_in_etc { [system, beside] } else { [beside, system] }
}

/// Returns the first writable place, and prefers one that has a snapshot.
fn choose(paths: [PathBuf; 2]) -> Option<PathBuf> {
    paths.into_iter().filter(|path| can_create(path)).min_by_key(|path| !path.exists())
}

/// Returns whether this process can create the file. Root keeps out of the service's directory, because the service
/// does not start if it cannot read its snapshot.
fn can_create(file: &Path) -> bool {
    let directory = file.with_file_name(".");
    let is_for_service = directory.starts_with(SYSTEM_STATE_DIRECTORY)
        && geteuid().is_root()
        && directory.metadata().is_ok_and(|metadata| metadata.uid() != 0);

    !is_for_service && rustix::fs::access(&directory, Access::WRITE_OK | Access::EXEC_OK).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_snapshot_stays_in_use() {
        let directory = tempfile::tempdir().unwrap();
        let [missing, first, second] = ["missing/pins", "first", "second"].map(|name| directory.path().join(name));
        assert_eq!(choose([missing, first.clone()]), Some(first.clone()));
        assert_eq!(choose([first.clone(), second.clone()]), Some(first.clone()));

        std::fs::write(&second, "").unwrap();
        assert_eq!(choose([first, second.clone()]), Some(second));
    }

    #[test]
    fn state_stays_out_of_etc_and_each_configuration_has_its_own_snapshot() {
        for (file, expected) in [
            ("/etc/roompin/roompin.yaml", ["/var/lib/roompin/pins", "/etc/roompin/pins"]),
            ("/srv/roompin.yml", ["/srv/pins", "/var/lib/roompin/pins"]),
            ("/srv/a.example.yaml", ["/srv/a.example.pins", "/var/lib/roompin/a.example.pins"]),
        ] {
            assert_eq!(default_paths(Path::new(file)), expected.map(PathBuf::from));
        }
    }
}
