//! Checks that the systemd service will be able to read the files that the operator has named.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use proxy_config::{Loaded, new_site::SERVICE_ACCOUNT};

use super::{Init, InitError};

/// The directories that the unit's `ProtectHome` and `PrivateTmp` hide.
const HIDDEN_DIRECTORIES: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

pub(super) fn check(checked: &Loaded, options: &Init) -> Result<(), InitError> {
    // The key may have been found beside the certificate, without an option.
    let certificates = checked.config.tls.iter().flat_map(|tls| &tls.certificates);
    let certificate_files = certificates.flat_map(|files| [files.chain.as_path(), files.key.as_path()]);
    let other_files = [&options.shard_ca, &options.credentials_file].into_iter().flatten().map(Path::new);

    let Some(file) = certificate_files.chain(other_files).find(|file| is_unreadable(file)) else { return Ok(()) };
    Err(InitError::Usage(format!(
        "the service runs as the user {SERVICE_ACCOUNT} and without home directories, so it cannot read {}.\n\
         Copy such files with 'sudo install -g {SERVICE_ACCOUNT} -m 640 FILE /etc/roompin/', and name the copies.",
        file.display()
    )))
}

/// Returns whether the service is known to be unable to read the file.
fn is_unreadable(file: &Path) -> bool {
    let target = file.canonicalize().unwrap_or_else(|_| file.into());
    if HIDDEN_DIRECTORIES.iter().any(|hidden| file.starts_with(hidden) || target.starts_with(hidden)) {
        return true;
    }

    // Only root can run the test. The root directory shows whether it works.
    can_read(Path::new("/")) && !can_read(file)
}

fn can_read(file: &Path) -> bool {
    let mut command = Command::new("runuser");
    command.args(["--user", SERVICE_ACCOUNT, "--", "test", "-r"]).arg(file).stderr(Stdio::null());

    command.status().is_ok_and(|status| status.success())
}
