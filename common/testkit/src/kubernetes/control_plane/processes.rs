//! Child processes and a temporary directory that do not outlive the test process.

use std::{
    fs,
    io::{self, Write},
    os::unix::{fs::PermissionsExt, process::CommandExt},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use crate::Process;

/// Shell script that reads process IDs until its input is closed, then kills those processes and deletes the temporary
/// directory. The deletion is retried once, because a process that is being killed can still create a file.
const CLEANUP: &str = r#"kill -KILL $(cat); rm -rf "$1" || { sleep 1; rm -rf "$1"; }"#;

/// Programs that run in one temporary directory.
///
/// A separate process cleans up when its pipe from this process closes. `Drop` alone would not do: it runs neither for a
/// `static` nor after a signal.
pub(super) struct Processes {
    programs: PathBuf,
    directory: PathBuf,
    children: Vec<Process>,
    cleanup: Child,
}

impl Processes {
    /// Prepares to run programs from the directory `programs`.
    pub(super) fn new(programs: &Path) -> io::Result<Self> {
        let programs = programs.canonicalize()?;
        let private = fs::Permissions::from_mode(0o700);
        let directory = tempfile::Builder::new().prefix("control-plane-").permissions(private).tempdir()?.keep();
        let cleanup = Command::new("sh")
            .args(["-c", CLEANUP, "cleanup"])
            .arg(&directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // Use a separate process group, because Ctrl-C signals the test's whole group and would kill the cleanup
            // process too.
            .process_group(0)
            .spawn()?;
        Ok(Self { programs, directory, children: Vec::new(), cleanup })
    }

    /// The working directory of the programs.
    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Starts a program. `arguments` are separated by white space.
    pub(super) fn spawn(&mut self, name: &str, arguments: &str) -> io::Result<()> {
        let mut command = Command::new(self.programs.join(name));
        command.args(arguments.split_whitespace()).current_dir(&self.directory);
        // With the default of 100, garbage collection takes a quarter of the API server's CPU time.
        command.env("GOGC", "400");

        let child = self.children.push_mut(Process::spawn(name, command)?);
        self.cleanup.stdin.as_mut().map_or(Ok(()), |pipe| writeln!(pipe, "{}", child.id()))
    }

    /// Returns an error if a program has exited. The error includes the end of that program's log.
    pub(super) async fn check(&mut self) -> io::Result<()> {
        for child in &mut self.children {
            child.ensure_running().await?;
        }
        Ok(())
    }

    /// The ends of the programs' logs.
    pub(super) fn logs(&self) -> String {
        self.children.iter().map(Process::log).collect()
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        // `wait` first closes the pipe to the cleanup process, which triggers the cleanup.
        let _ = self.cleanup.wait();
    }
}

#[tokio::test]
async fn exit_is_reported_and_drop_removes_directory() {
    let mut processes = Processes::new(Path::new("/bin")).unwrap();
    processes.spawn("sleep", "60").unwrap();
    processes.check().await.unwrap();

    processes.spawn("ls", "no-such-file").unwrap();
    let exited = async || processes.check().await.err();
    let error = crate::eventually("ls has exited", std::time::Duration::from_secs(10), exited).await.to_string();
    assert!(error.starts_with("ls: exited") && error.contains("no-such-file"), "{error}");

    let directory = processes.directory().to_owned();
    drop(processes);
    assert!(!directory.exists());
}
