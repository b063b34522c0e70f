//! Generates a program's section of `cli.md` from its `--help` output.

use std::{
    collections::{BTreeMap, BTreeSet},
    process::Command,
};

use super::page;
use crate::repository::{read, released};

const HEAD: &str = "\
# Command line reference

This page contains the `--help` output of every command of [`roompin-proxy`](#roompin-proxy) and
[`roompin-controller`](#roompin-controller), including their exit codes and environment variables. An option on the
command line takes precedence over its environment variable. Options, examples, signals and exit codes that a
subcommand shares with its parent command are shown only for the parent.";

/// Returns the help of a command, and of all its subcommands after it.
fn help(binary: &str, command: &[&str]) -> Vec<(String, String)> {
    // The help shows the values of environment variables, and wraps at `COLUMNS`.
    let mut process = Command::new(binary);
    let output = process.args(&command[1..]).arg("--help").env_clear().env("COLUMNS", "100").output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    let text = String::from_utf8(output.stdout).unwrap().lines().map(str::trim_end).collect::<Vec<_>>().join("\n");
    let list = text.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    let names = list.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let mut all = vec![(command.join(" "), text.clone())];
    for name in names.filter(|name| !["", "help"].contains(name)) {
        all.extend(help(binary, &[command, &[name]].concat()));
    }
    all
}

/// Returns whether a line starts an option. Descriptions are indented further.
fn starts_option(line: &str) -> bool {
    line.starts_with("  -") || line.starts_with("      --")
}

/// Returns the part of a paragraph that is not in the help texts of the parent commands.
fn own_part(paragraph: &str, inherited: &[&str]) -> Option<String> {
    let Some(options) = paragraph.strip_prefix("Options:\n") else {
        let repeated = inherited.iter().any(|text| text.split("\n\n").any(|other| other == paragraph));
        return (!repeated).then(|| paragraph.to_owned());
    };
    // The same option can be wrapped differently in each command, and only the long help ends its sentences.
    let letters = |text: &str| text.replace(|c: char| !c.is_alphanumeric(), "");
    let is_inherited = |option: &String| {
        inherited.iter().any(|text| option.starts_with("  -h, --help") || letters(text).contains(&letters(option)))
    };

    let lines: Vec<_> = options.lines().collect();
    let options = lines.chunk_by(|_, next| !starts_option(next)).map(|lines| lines.join("\n"));
    let own: Vec<_> = options.filter(|option| !is_inherited(option)).collect();
    (!own.is_empty()).then(|| format!("Options:\n{}", own.join("\n")))
}

/// Returns the environment variables in a help text, each with its option.
fn variables(help: &str) -> Vec<(&str, &str)> {
    let (mut option, mut found) = ("", Vec::new());
    for line in help.lines() {
        if starts_option(line) {
            option = line.split_whitespace().find(|word| word.starts_with("--")).unwrap_or_default();
        }
        let names = line.split_whitespace().filter_map(|word| word.strip_suffix("=]"));
        found.extend(names.map(|name| (name, option)));
    }
    found
}

/// Checks the section of `program`. `other_variables` describes the environment variables that have no visible option.
pub fn check(program: &str, binary: &str, other_variables: &[(&str, &str)]) {
    let commands = help(binary, &[program]);
    assert!(commands.len() > 1 && commands[0].1.contains("Exit codes:"), "{commands:#?}");
    let mut section = String::new();
    for (command, text) in &commands {
        let ancestors = commands.iter().filter(|(other, _)| command.starts_with(&format!("{other} ")));
        let inherited: Vec<_> = ancestors.map(|(_, text)| text.as_str()).collect();
        // The long help has empty lines within its list of options.
        let text = text.replace("\n\n  -", "\n  -").replace("\n\n      ", "\n      ");
        let own: Vec<_> = text.split("\n\n").filter_map(|paragraph| own_part(paragraph, &inherited)).collect();
        if command != program {
            section += &format!("### {command}\n\n");
        }
        section += &format!("```text\n{}\n```\n\n", own.join("\n\n"));
    }
    let options = commands.iter().flat_map(|(_, text)| variables(text));
    let mut uses: BTreeMap<_, _> = options.map(|(name, option)| (name, format!("Sets `{option}`."))).collect();
    uses.extend(other_variables.iter().map(|&(name, effect)| (name, effect.to_owned())));
    for word in section.split(|c: char| !c.is_ascii_uppercase() && c != '_') {
        assert!(!word.starts_with("ROOMPIN_") || uses.contains_key(word), "add {word} to `other_variables`");
    }
    let rows = uses.into_iter().map(|(name, effect)| vec![format!("`{name}`"), effect]);
    section += &format!("### Environment variables of {program}\n\n{}", page::table(&["Variable", "Effect"], rows));
    page::check_section("cli.md", HEAD, program, &section);
}

/// Checks that `program` accepts the commands and options of all releases.
pub fn check_released_options(program: &str, binary: &str) {
    let lists: String = released("options.txt").iter().map(read).collect();
    let lines: BTreeSet<_> = lists.lines().filter_map(|line| line.strip_prefix(program)?.split_once(':')).collect();
    assert!(!lines.is_empty(), "no release has {program}");
    for (command, options) in lines {
        let run = |arguments: &[&str]| {
            Command::new(binary).args(command.split_whitespace()).args(arguments).output().unwrap()
        };
        let help = run(&["--help"]);
        assert!(help.status.success(), "{program}{command}: {help:?}");
        let text = String::from_utf8(help.stdout).unwrap();
        let listed: BTreeSet<_> = text
            .lines()
            .filter(|line| starts_option(line))
            .flat_map(|line| line.split([' ', ',']).filter(|word| !word.is_empty()).take(2))
            .collect();
        // An option may have become a hidden alias. `--help` keeps the command from running.
        for option in options.split_whitespace().filter(|option| !listed.contains(option)) {
            let errors = String::from_utf8(run(&[option, "--help"]).stderr).unwrap();
            assert!(!errors.contains("unexpected argument"), "{program}{command} {option}: {errors}");
        }
    }
}
