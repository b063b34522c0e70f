//! Works around slow memory copies on AMD processors.
//!
//! glibc before 2.39, as in Debian 12, copies more than 4 KiB with `rep movsb`, which is slow on Zen 3 and later unless
//! both buffers are aligned. Large responses over TLS then take 1.6 times as long. glibc reads the tunable that avoids
//! the instruction only at program start, so the process has to re-execute itself.

use std::{env, fs, os::unix::process::CommandExt};

use crate::upgrade::new_process::own_command;

const TUNABLES_VARIABLE: &str = "GLIBC_TUNABLES";
/// Makes glibc use `rep movsb` only for copies of 1 GiB or more.
const TUNABLES: &str = "glibc.cpu.x86_rep_movsb_threshold=1073741824";
/// Marks a process as already re-executed. This prevents a loop, because glibc may remove the tunables from the
/// environment of a privileged program.
const APPLIED_VARIABLE: &str = "ROOMPIN_COPIES";

/// Re-executes the `run` command with the tunable, unless the operator has set tunables. On failure, the process
/// continues without the tunable.
pub(super) fn apply() {
    let is_set = [TUNABLES_VARIABLE, APPLIED_VARIABLE].iter().any(|name| env::var_os(name).is_some());
    let is_run = env::args_os().nth(1).is_some_and(|command| command == "run");
    if is_run && !is_set && is_amd() {
        re_execute();
    }
}

/// Replaces the process with a copy that has the tunable set. Returns only on failure.
fn re_execute() {
    if let Ok(mut command) = own_command() {
        let _ = command.env(TUNABLES_VARIABLE, TUNABLES).env(APPLIED_VARIABLE, "1").exec();
    }
}

fn is_amd() -> bool {
    fs::read_to_string("/proc/cpuinfo").is_ok_and(|text| text.contains("AuthenticAMD"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// The test runs itself in a child process, which re-executes regardless of the processor vendor.
    // Uses real processes.
    #[test]
    fn re_execution_keeps_the_program_and_its_arguments() {
        const CHILD: &str = "ROOMPIN_TEST_CHILD";
        if env::var_os(CHILD).is_some() {
            if env::var_os(APPLIED_VARIABLE).is_none() {
                re_execute();
            }
            println!("{:?} {:?}", env::var(TUNABLES_VARIABLE), env::args().skip(1).collect::<Vec<_>>());
            return;
        }
        let maps = fs::read_to_string("/proc/self/maps").unwrap();
        let loader = maps.split_whitespace().find(|word| word.contains("/ld-")).expect("a dynamic loader");
        let program = env::current_exe().unwrap();
        let program = program.to_str().unwrap();
        let name = "cli::glibc_tunables::tests::re_execution_keeps_the_program_and_its_arguments";
        let arguments = ["--exact", "--nocapture", name, "two words", ""];
        for start in [&[program][..], &[loader, program], &[loader, "--library-path", "/nonexistent", program]] {
            let mut child = Command::new(start[0]);
            child.args(&start[1..]).args(arguments).env(CHILD, "1");
            let output = child.env_remove(TUNABLES_VARIABLE).env_remove(APPLIED_VARIABLE).output().unwrap();
            let expected = format!("Ok({TUNABLES:?}) {arguments:?}");
            assert!(String::from_utf8_lossy(&output.stdout).contains(&expected), "{start:?}: {output:?}");
        }
    }
}
