//! The `custom` provider, which runs the operator's scripts.

mod process;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use async_trait::async_trait;
use common::text::{self, InvalidText};
use serde::Deserialize;
use serde_json::Value;
use tokio::process::Command;

use self::process::{ProcessError, Tail};
use super::{
    input::{self, excerpt},
    provider::{Capabilities, Cloud, Error, Launch, Machine, Power, Scope, Target},
};

/// Environment variable that passes the installation's name to the scripts.
const OWNER_VARIABLE: &str = "ROOMPIN_OWNER";
/// `EX_TEMPFAIL` of sysexits.h, with which a script states that it changed nothing.
const EXIT_NOT_DONE: i32 = 75;
/// Number of bytes kept from the end of the launch and delete scripts' output.
const MAX_OUTPUT_SIZE: usize = 64 << 10;
const MAX_LIST_SIZE: usize = 16 << 20;
const MAX_ID_LENGTH: usize = 255;
/// An environment variable counts as a credential if its name contains one of these words. Its value is then redacted
/// from error messages.
const SECRET_NAMES: [&str; 5] = ["TOKEN", "SECRET", "PASS", "KEY", "CREDENTIAL"];
/// Minimum length of a value that is redacted. Shorter values are settings such as `true` rather than credentials.
const MIN_SECRET_LENGTH: usize = 8;

pub(super) struct Scripts {
    pub(super) launch: PathBuf,
    pub(super) list: Option<PathBuf>,
    /// Whether the list script follows jitsi-autoscaler's interface, in which each call lists the machines of one
    /// group.
    pub(super) lists_one_group: bool,
    pub(super) delete: Option<PathBuf>,
}

pub(super) struct Custom {
    scripts: Scripts,
    timeout: Duration,
    owner: String,
    /// Credentials in the environment, which the scripts inherit and might print.
    secrets: Vec<String>,
}

/// Returns the values of the variables that probably hold credentials. They are sorted longest first, so that a value
/// that contains another one is redacted as a whole.
fn secrets(variables: impl Iterator<Item = (String, String)>) -> Vec<String> {
    let mut secrets: Vec<_> = variables
        .filter(|(name, _)| SECRET_NAMES.iter().any(|part| name.to_uppercase().contains(part)))
        .flat_map(|(_, value)| value.lines().map(|line| line.trim().to_owned()).collect::<Vec<_>>())
        .filter(|value| value.len() >= MIN_SECRET_LENGTH)
        .collect();
    secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    secrets
}

fn is_valid_id(id: &str) -> bool {
    (1..=MAX_ID_LENGTH).contains(&id.len()) && !id.chars().any(char::is_control)
}

/// Returns the command for a script that acts on one machine. As in jitsi-autoscaler, an option and its value are
/// passed as a single argument, such as `"--type JVB"`.
fn command(script: &Path, target: &Target, machine: String) -> Command {
    let mut command = Command::new(script);
    command.args([
        format!("--type {}", target.instance_type),
        machine,
        format!("--groupName {}", target.group),
        format!("--region {}", target.region),
    ]);
    command.envs([
        ("ROOMPIN_GROUP", &target.group),
        ("ROOMPIN_TYPE", &target.instance_type),
        ("ROOMPIN_REGION", &target.region),
        ("ROOMPIN_COMPARTMENT_ID", &target.compartment_id),
        ("ROOMPIN_INSTANCE_CONFIGURATION_ID", &target.instance_configuration_id),
    ]);
    command
}

/// Parses the output of jitsi-autoscaler's list script for one group. That format does not name a machine's owner.
fn parse_group_list(output: &[u8], group: &str) -> Result<Vec<Machine>, String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Entry {
        instance_id: String,
        display_name: Option<String>,
        cloud_status: String,
    }

    if output.trim_ascii().is_empty() {
        return Ok(Vec::new());
    }

    let entries: Vec<Entry> = serde_json::from_slice(output).map_err(|error| format!("invalid list: {error}"))?;
    if !entries.iter().all(|entry| is_valid_id(&entry.instance_id)) {
        return Err(format!("instanceId: expected 1 to {MAX_ID_LENGTH} printable characters"));
    }

    let machine = |Entry { instance_id: id, display_name, cloud_status }| {
        let power = match cloud_status.to_uppercase().as_str() {
            "TERMINATED" | "SHUTDOWN" => return None,
            "TERMINATING" => Power::Terminating,
            "PROVISIONING" => Power::Starting,
            "STOPPED" => Power::Stopped,
            _ => Power::Running,
        };
        let name = display_name.unwrap_or_else(|| id.clone());
        Some(Machine { id, name, group: Some(group.to_owned()), ours: false, power })
    };

    Ok(entries.into_iter().filter_map(machine).collect())
}

/// Parses the list script's output: a sequence of JSON objects or arrays of objects.
fn parse_list(output: &[u8], owner: &str) -> Result<Vec<Machine>, String> {
    let mut machines = BTreeMap::new();
    let mut values = serde_json::Deserializer::from_slice(output).into_iter::<Value>().peekable();

    // Reject empty output instead of treating it as an empty list, because a script also prints nothing if it ignores
    // the failure of one of its commands.
    if values.peek().is_none() {
        return Err("there is no output; print [] if there are no machines".to_owned());
    }

    let mut number = 0;
    for value in values {
        let entries = match value.map_err(|error| format!("invalid JSON: {error}"))? {
            Value::Array(entries) => entries,
            entry => vec![entry],
        };
        for entry in entries {
            number += 1;
            let machine = parse_machine(&entry, owner).map_err(|error| format!("machine {number}: {error}"))?;
            machines.extend(machine.map(|machine| (machine.id.clone(), machine)));
        }
    }

    Ok(machines.into_values().collect())
}

fn parse_machine(entry: &Value, owner: &str) -> Result<Option<Machine>, String> {
    let text = |field: &str| match &entry[field] {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text.clone()).filter(|text| !text.is_empty())),
        Value::Number(number) if number.is_u64() => Ok(Some(number.to_string())),
        _ => Err(format!("{field}: expected a string")),
    };

    let id = text("id")?.filter(|id| is_valid_id(id));
    let id = id.ok_or_else(|| format!("id: expected 1 to {MAX_ID_LENGTH} printable characters"))?;
    let name = text("name")?.ok_or("name: expected the name that the launch script received")?;
    if entry.get("group").is_none() {
        return Err("group: expected the group's name, or null".to_owned());
    }

    let group = text("group")?;
    let ours = text("owner")?.is_some_and(|name| name == owner);
    let power = match text("state")?.map(|state| state.to_lowercase()).as_deref() {
        Some("starting") => Power::Starting,
        Some("running") | None => Power::Running,
        Some("stopped") => Power::Stopped,
        Some("terminating") => Power::Terminating,
        Some("terminated") => return Ok(None),
        Some(_) => return Err("state: expected starting, running, stopped, terminating or terminated".to_owned()),
    };

    Ok((ours || group.is_some()).then_some(Machine { id, name, group, ours, power }))
}

impl Custom {
    pub(super) fn new(scripts: Scripts, timeout: Duration, owner: &str) -> Self {
        let variables = std::env::vars_os();
        let variables = variables.map(|(name, value)| (name.to_string_lossy().into(), value.to_string_lossy().into()));
        Self { scripts, timeout, owner: owner.to_owned(), secrets: secrets(variables) }
    }

    /// Runs the list script, for one group or for all.
    async fn run_list(&self, script: &Path, group: Option<&str>, regions: &[String]) -> Result<Vec<Machine>, Error> {
        let mut command = Command::new(script);
        command.args(group.map(|group| format!("--groupName {group}"))).env("ROOMPIN_REGIONS", regions.join("\n"));
        let output =
            self.run(script, command, MAX_LIST_SIZE).await.map_err(|error| Error::NotDone(error.to_string()))?;

        let machines = match (output.into_complete().map(|bytes| text::decode(&bytes)), group) {
            (Some(Ok(output)), Some(group)) => parse_group_list(output.as_bytes(), group),
            (Some(Ok(output)), None) => parse_list(output.as_bytes(), &self.owner),
            (Some(Err(InvalidText::Bytes(line) | InvalidText::Appended(line))), _) => {
                Err(format!("line {line} of the output is not UTF-8 text; print UTF-8"))
            }
            (None, _) => Err(format!("the output is larger than {} MiB", MAX_LIST_SIZE >> 20)),
        };
        machines.map_err(|error| Error::NotDone(format!("{}: {error}", script.display())))
    }

    /// Runs a script, and returns the last `limit` bytes of its output if it succeeds.
    async fn run(&self, script: &Path, mut command: Command, limit: usize) -> Result<Tail, Error> {
        command.env(OWNER_VARIABLE, &self.owner);
        let script = script.display();
        let output = process::run(command, self.timeout, limit).await.map_err(|error| match error {
            ProcessError::Start(error) if error.kind() == std::io::ErrorKind::NotFound => Error::NotDone(format!(
                "cannot start {script}: the file or the interpreter in its first line does not exist, or that line \
                 ends with CRLF"
            )),
            ProcessError::Start(error) => Error::NotDone(format!("cannot start {script}: {error}")),
            ProcessError::Wait(error) => Error::Uncertain(format!("cannot wait for {script}: {error}")),
            ProcessError::Timeout => Error::Uncertain(format!("{script} was killed after {:?}", self.timeout)),
        })?;

        if output.status.success() {
            return Ok(output.stdout);
        }

        let reason = output.stderr.last_line().map(|line| format!(": {}", excerpt(&line, &self.secrets)));
        let message = format!("{script} failed ({}){}", output.status, reason.unwrap_or_default());
        Err(if output.status.code() == Some(EXIT_NOT_DONE) {
            Error::NotDone(message)
        } else {
            Error::Uncertain(message)
        })
    }
}

#[async_trait]
impl Cloud for Custom {
    fn capabilities(&self) -> Capabilities {
        Capabilities { list: self.scripts.list.is_some(), delete: self.scripts.delete.is_some(), repeat_launch: false }
    }

    fn check(&self, target: &Target, _groups: &[String]) -> Result<(), String> {
        input::check_text("name", &target.group)?;
        input::check_text("type", &target.instance_type)?;
        input::check_text("region", &target.region)
    }

    async fn launch(&self, launch: &Launch) -> Result<String, Error> {
        let script = &self.scripts.launch;
        let mut command = command(script, &launch.target, format!("--name {}", launch.name));
        command.envs([("ROOMPIN_MACHINE_NAME", &launch.name), ("ROOMPIN_LAUNCH_TOKEN", &launch.token)]);

        let output = self.run(script, command, MAX_OUTPUT_SIZE).await?;
        output.last_line().filter(|id| is_valid_id(id)).ok_or_else(|| {
            Error::Uncertain(format!(
                "{} succeeded, but its last line is not an ID of 1 to {MAX_ID_LENGTH} printable characters",
                script.display()
            ))
        })
    }

    async fn list(&self, _scope: &Scope, groups: &[String], regions: &[String]) -> Result<Vec<Machine>, Error> {
        let script = self.scripts.list.as_ref().ok_or_else(|| Error::NotDone("--list-script is not set".into()))?;
        if !self.scripts.lists_one_group {
            return self.run_list(script, None, regions).await;
        }

        let mut machines = Vec::new();
        for group in groups {
            machines.extend(self.run_list(script, Some(group), regions).await?);
        }
        Ok(machines)
    }

    async fn delete(&self, target: &Target, id: &str) -> Result<(), Error> {
        let script = self.scripts.delete.as_ref().ok_or_else(|| Error::NotDone("--delete-script is not set".into()))?;
        if !is_valid_id(id) {
            return Err(Error::NotDone(format!("{:?} is not the ID of a machine", excerpt(id, &[]))));
        }

        let mut command = command(script, target, format!("--id {id}"));
        command.env("ROOMPIN_MACHINE_ID", id);
        self.run(script, command, MAX_OUTPUT_SIZE).await.map(drop)
    }
}

#[cfg(test)]
mod tests;
