//! Child processes and a temporary directory that do not outlive the test process.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::{fs::PermissionsExt, process::CommandExt},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// Shell script that reads process IDs until its input is closed, then kills those processes and deletes the temporary
/// directory. The deletion is retried once, because a process that is being killed can still create a file.
const CLEANUP: &str = r#"kill -KILL $(cat); rm -rf "$1" || { sleep 1; rm -rf "$1"; }"#;
/// Number of log lines that an error includes.
const LOG_TAIL: usize = 20;

/// Programs that run in one temporary directory, each with a log file there.
///
/// A separate process cleans up when its pipe from this process closes. `Drop` alone would not do: it runs neither for a
/// `static` nor after a signal.
pub(super) struct Processes {
    programs: PathBuf,
    directory: PathBuf,
    children: Vec<(&'static str, Child)>,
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
    pub(super) fn spawn(&mut self, name: &'static str, arguments: &str) -> io::Result<()> {
        let log = File::create(self.log(name))?;
        let child = Command::new(self.programs.join(name))
            .args(arguments.split_whitespace())
            // With the default of 100, garbage collection takes a quarter of the API server's CPU time.
            .env("GOGC", "400")
            .current_dir(&self.directory)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .map_err(|error| io::Error::new(error.kind(), format!("{name}: {error}")))?;
        let id = child.id();
        self.children.push((name, child));
        self.cleanup.stdin.as_mut().map_or(Ok(()), |pipe| writeln!(pipe, "{id}"))
    }

    /// Returns an error if a program has exited. The error includes the end of that program's log.
    pub(super) fn check(&mut self) -> io::Result<()> {
        for index in 0..self.children.len() {
            let (name, child) = &mut self.children[index];
            let name = *name;
            if let Some(status) = child.try_wait()? {
                return Err(io::Error::other(format!("{name} exited ({status}):\n{}", self.log_tail(name))));
            }
        }
        Ok(())
    }

    /// The last lines of a program's log.
    pub(super) fn log_tail(&self, name: &str) -> String {
        let log = fs::read_to_string(self.log(name)).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_TAIL)..].join("\n")
    }

    fn log(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}.log"))
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        // `wait` first closes the pipe to the cleanup process, which triggers the cleanup.
        let _ = self.cleanup.wait();
        for (_, child) in &mut self.children {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
