//! Spawns the new process for an upgrade, with the same command line and whichever binary is now at that path.

use std::{
    env,
    ffi::OsString,
    fs, io,
    os::unix::process::CommandExt,
    os::unix::{ffi::OsStringExt, fs::MetadataExt},
    path::Path,
    process::ExitStatus,
    time::Duration,
};

use tokio::{
    process::{Child, Command},
    time::Instant,
};

/// Timeout for the new process to take over. It exceeds the sum of the timeouts of the individual steps.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(60);

/// Command-line flag that makes a process take over.
pub(super) const FLAG: &str = "--upgrade";

/// A spawned child process that is expected to take over.
#[derive(Debug)]
pub(crate) struct NewProcess {
    child: Child,
    deadline: Instant,
}

/// Reason why the new process did not take over.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NewProcessError {
    #[error("the new process exited before completing the upgrade ({0}); see its log output for the cause")]
    Exited(ExitStatus),
    #[error("the new process did not take over within {} s and was killed", TAKEOVER_TIMEOUT.as_secs())]
    TimedOut,
    #[error("failed to wait for the new process: {0}")]
    Io(#[from] io::Error),
}

impl NewProcess {
    /// Spawns the new process. Uses `argv[0]` rather than the running executable, because the file may have been
    /// replaced, or the path may be a symlink that now points to another release.
    pub(crate) fn start() -> io::Result<Self> {
        let command_line = original_command_line().unwrap_or_else(|| env::args_os().collect());
        let (program, arguments) = command(command_line.into_iter());
        let child = Command::new(&program).args(arguments).kill_on_drop(false).spawn()?;
        tracing::info!(pid = child.id(), program = %program.display(), "started a new process for the upgrade");
        Ok(Self { child, deadline: Instant::now() + TAKEOVER_TIMEOUT })
    }

    /// Returns whether a new process would certainly run the same file as this one.
    pub(crate) fn has_same_binary() -> bool {
        let identity = |path: &Path| path.metadata().ok().map(|file| (file.dev(), file.ino()));
        let program = env::args_os().next().unwrap_or_default();
        let installed = match program.as_encoded_bytes().contains(&b'/') {
            true => identity(program.as_ref()),
            false => {
                env::split_paths(&env::var_os("PATH").unwrap_or_default()).find_map(|dir| identity(&dir.join(&program)))
            }
        };

        installed.is_some() && installed == identity("/proc/self/exe".as_ref())
    }

    /// Kills the new process, unless it has already exited.
    pub(crate) fn kill(mut self) {
        let _ = self.child.start_kill();
    }

    /// Resolves when the new process exits or times out. A timeout kills the process, so this future must not be polled
    /// after the process has taken over.
    pub(crate) async fn failed(&mut self) -> NewProcessError {
        match tokio::time::timeout_at(self.deadline, self.child.wait()).await {
            Ok(Ok(status)) => NewProcessError::Exited(status),
            Ok(Err(error)) => error.into(),
            Err(_) => {
                // The error is ignored, because the process may have just exited.
                let _ = self.child.kill().await;
                NewProcessError::TimedOut
            }
        }
    }
}

/// The command line that was passed to the kernel, or `None` if /proc does not provide it.
///
/// It differs from [`env::args_os`] after `ld.so [OPTION]... roompin-proxy run`, where the dynamic loader hides itself
/// and its options from the program.
fn original_command_line() -> Option<Vec<OsString>> {
    let bytes = fs::read("/proc/self/cmdline").ok()?;
    let words = bytes.strip_suffix(b"\0")?.split(|byte| *byte == 0);
    let words: Vec<_> = words.map(|word| OsString::from_vec(word.to_vec())).collect();

    // Old kernels and some sandboxes truncate the file, so it is only used if it ends with all of the arguments.
    words.ends_with(&env::args_os().skip(1).collect::<Vec<_>>()).then_some(words)
}

/// Returns the command that has started this process.
pub(crate) fn own_command() -> io::Result<std::process::Command> {
    let command_line = original_command_line().unwrap_or_default();
    let (name, arguments) = command_line.split_first().ok_or(io::ErrorKind::NotFound)?;

    // Executing the real path instead of /proc/self/exe preserves the process name for `ps` and `pkill`. If the process
    // was started through the dynamic loader, that path points to the loader, and only the original command line names
    // the program.
    let mut command = std::process::Command::new(env::current_exe()?);
    command.arg0(name).args(arguments);
    Ok(command)
}

/// Returns this process's program and arguments, with `--upgrade` added if it is missing.
fn command(mut arguments: impl Iterator<Item = OsString>) -> (OsString, Vec<OsString>) {
    let program = arguments.next().unwrap_or_else(|| "roompin-proxy".into());
    let mut arguments: Vec<_> = arguments.collect();
    if !arguments.iter().any(|argument| argument == FLAG) {
        arguments.push(FLAG.into());
    }
    (program, arguments)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_adds_upgrade_flag_only_once() {
        let words = |text: &str| text.split(' ').map(OsString::from).collect::<Vec<_>>();
        let (program, first) = command(words("/opt/roompin-proxy run -c a.yaml").into_iter());
        assert_eq!((program.clone(), first.clone()), ("/opt/roompin-proxy".into(), words("run -c a.yaml --upgrade")));
        let again = std::iter::once(program).chain(first.clone());
        assert_eq!(command(again).1, first);
    }
}
