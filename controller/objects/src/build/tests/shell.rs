//! Runs the scripts of pods in a real shell, with a fake `curl` and `sleep`.

use std::{fs, path::PathBuf, process::Command};

use tempfile::TempDir;

/// A fake curl that records its arguments. POST requests and status reports succeed. Any other call exits with the next
/// code from a list, whose last entry repeats. A successful upload copies the file to `arrived`. An entry from 300
/// is an HTTP status that curl counts as a success.
const CURL: &str = r#"echo "$*" >> "$HERE/calls"
case "$*" in *POST*|*/v1/status*) exit 0 ;; esac
read answer < "$HERE/answers"
[ "$(wc -l < "$HERE/answers")" -eq 1 ] || sed -i 1d "$HERE/answers"
[ "$answer" -lt 300 ] || { echo "$answer"; exit 0; }
[ "$answer" -ne 0 ] || echo 200
while [ "$answer" -eq 0 ] && [ $# -gt 0 ]; do
    [ "$1" != -T ] || cp "$2" "$HERE/arrived/"
    shift
done
exit "$answer"
"#;

/// The fakes are shell functions, because a newly written file cannot be executed while a process that another test has
/// forked still has it open.
const FAKE_COMMANDS: &str = r#"
curl() { sh "$HERE/curl" "$@"; }
sleep() { sh "$HERE/sleep" "$@"; }
"#;

/// A temporary directory with the fakes, a directory for a recording and one for uploads.
pub(crate) struct Shell {
    pub(crate) directory: TempDir,
}

impl Shell {
    pub(crate) fn new(exit_codes: &str) -> Self {
        let shell = Self { directory: tempfile::tempdir().unwrap() };
        for directory in ["arrived", "session"] {
            fs::create_dir(shell.path(directory)).unwrap();
        }
        fs::write(shell.path("curl"), CURL).unwrap();
        fs::write(shell.path("sleep"), "echo x >> \"$HERE/slept\"\n").unwrap();
        fs::write(shell.path("answers"), exit_codes.replace(' ', "\n") + "\n").unwrap();
        shell
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Runs a script and returns whether it succeeded.
    pub(crate) fn run(&self, script: &str, env: &[(&str, &str)]) -> bool {
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(format!("{FAKE_COMMANDS}{script}")).arg("finalize").arg(self.path("session"));
        let _ = fs::remove_dir_all(self.path("state"));
        shell.env("ROOMPIN_STATE", self.path("state")).env("HERE", self.directory.path()).envs(env.iter().copied());
        shell.output().unwrap().status.success()
    }

    pub(crate) fn lines(&self, file: &str) -> Vec<String> {
        fs::read_to_string(self.path(file)).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    pub(crate) fn files(&self, directory: &str) -> Vec<String> {
        let name = |entry: std::io::Result<fs::DirEntry>| entry.unwrap().file_name().into_string().unwrap();
        let mut all: Vec<_> = fs::read_dir(self.path(directory)).unwrap().map(name).collect();
        all.sort();
        all
    }

    /// Returns how often the script reported this `recordingWaits` status to the controller.
    pub(crate) fn report_count(&self, status: &str) -> usize {
        let status = format!("\"recordingWaits\":\"{status}\"");
        self.lines("calls").iter().filter(|call| call.starts_with("-s -m 5") && call.contains(&status)).count()
    }
}
