//! Asks systemd why the proxy on this machine does not respond.

use std::{path::Path, process::Command, thread::sleep, time::Duration};

/// A service that keeps failing has no status text for a moment at each attempt to start.
const ATTEMPTS: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Explains the state of the service that reads the configuration `file`, unless it runs or does not exist.
#[expect(clippy::disallowed_methods, reason = "the command has finished, so no task is waiting")]
pub(super) fn explain(file: &Path) -> Option<String> {
    let unit = unit_of(file)?;

    let mut properties = show(&unit)?;
    for _ in 1..ATTEMPTS {
        if property(&properties, "ActiveState") == "activating" && property(&properties, "StatusText").is_empty() {
            sleep(RETRY_DELAY);
            properties = show(&unit)?;
        }
    }

    describe(&unit, &properties)
}

fn unit_of(file: &Path) -> Option<String> {
    match file.to_str()?.strip_prefix("/etc/roompin/")?.strip_suffix(".yaml")? {
        "roompin" => Some("roompin-proxy".into()),
        name => Some(format!("roompin-proxy@{name}")),
    }
}

fn show(unit: &str) -> Option<String> {
    let properties = "--property=LoadState,ActiveState,StatusText,Result";
    let output = Command::new("systemctl").args(["show", properties, unit]).output().ok()?;
    String::from_utf8(output.stdout).ok()
}

fn property<'a>(properties: &'a str, name: &str) -> &'a str {
    properties.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
}

fn describe(unit: &str, properties: &str) -> Option<String> {
    let get = |name| property(properties, name);
    if get("LoadState") != "loaded" {
        return None;
    }

    let log = format!("See 'sudo journalctl --unit {unit}'.");
    match (get("ActiveState"), get("StatusText").strip_prefix(crate::app::FAILURE_PREFIX)) {
        ("active" | "reloading", _) => None,
        ("inactive" | "deactivating", _) => {
            Some(format!("The service is stopped. Start it with 'sudo systemctl start {unit}'."))
        }
        (_, Some(cause)) => Some(format!("The service cannot start: {cause}\nIt starts once you correct this. {log}")),
        (_, None) if get("Result") == "success" => Some(format!("The service is still starting. {log}")),
        (_, None) => Some(format!("The service has failed ({}). {log}", get("Result"))),
    }
}
