//! Fixtures for the tests of the state directory and the control loop.

use std::{path::Path, time::Duration};

use controller_plan::machines::Timeouts;
use serde_json::{Value, json};

use super::{
    definition::{Definition, GroupDefaults},
    groups::Settings,
};

/// Returns a group of bridges with a fixed desired count, in jitsi-autoscaler's format.
pub(super) fn group(name: &str, cloud: &str, desired: i32) -> Value {
    json!({
        "name": name, "type": "JVB", "region": "fra1", "cloud": cloud, "enableLaunch": true,
        "scalingOptions": {"minDesired": 0, "maxDesired": 20, "desiredCount": desired},
    })
}

pub(super) fn definition(name: &str, cloud: &str, desired: i32) -> Definition {
    Definition::parse(&group(name, cloud, desired), &GroupDefaults::default()).unwrap()
}

/// Returns the default settings, with the groups file and the state in `directory`.
pub(super) fn settings(directory: &Path) -> Settings {
    Settings {
        state_directory: directory.join("state"),
        groups_file: Some(directory.join("groups.json")),
        defaults: GroupDefaults::default(),
        timeouts: Timeouts::default(),
        interval: Duration::from_secs(10),
        list_interval: Duration::from_secs(240),
        max_machines: 200,
        max_untracked: 40,
        allows_unused_shards: false,
        scheduled_scaling: true,
        dry_run: false,
    }
}
