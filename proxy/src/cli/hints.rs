//! Helps to find the right command: shell completions, and suggestions after a mistake.

use clap::{
    Command, Error,
    error::{ContextKind, ContextValue},
};
use clap_complete::Shell;

pub(super) fn completions(shell: Shell, program: &mut Command) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, program, "roompin-proxy", &mut script);

    // For Bash, clap_complete 4.6 takes the hyphen in the program's name for a subcommand in half of the places.
    String::from_utf8_lossy(&script).replace("roompin__subcmd__proxy", "roompin__proxy")
}

/// Suggests `ctl status` for `status`, and likewise for the other commands of `ctl`.
pub(super) fn suggest_ctl(program: &Command, error: &mut Error) {
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) else { return };
    let Some(command) = program.find_subcommand("ctl").and_then(|ctl| ctl.find_subcommand(typed)) else { return };

    let suggestion = ContextValue::Strings(vec![format!("ctl {}", command.get_name())]);
    error.insert(ContextKind::SuggestedSubcommand, suggestion);
}
