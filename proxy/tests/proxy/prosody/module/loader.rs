//! The settings that the Debian package gives to Prosody.

use std::{fs, process::Command};

use crate::support::require;

/// Prints the settings that are in effect. Lua 5.4 rounds those of the garbage collector down to a multiple of 4.
const REPORT: &str = r#"module:hook_global("server-started", function()
    local _, files = require "util.pposix".getrlimit("NOFILE");
    local threshold, speed = collectgarbage("setpause", 200), collectgarbage("setstepmul", 200);
    print(("threshold %d, speed %d, files %d;"):format(threshold - threshold % 4, speed - speed % 4, files));

    local muc, rooms = prosody.hosts["conference.localhost"].modules.muc, 0;
    for n = 1, 200 do muc.create_room(n .. "@conference.localhost"); end
    for _ in muc.live_rooms() do rooms = rooms + 1; end
    print(rooms .. " rooms in memory");
    os.exit(0);
end, -1);"#;
const DEFAULT_FILE_LIMITS: &str = "1024:4096";

/// Runs Prosody with configuration files before and after the package's, and returns its output.
fn run(before: &str, after: &str, file_limits: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    let (root, package) = (directory.path(), concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/shard/package"));
    let main = format!(
        "run_as_root = true
        data_path = {root:?}
        plugin_paths = {{ {root:?}, {package:?} }}
        log = {{ warn = '*console' }}
        modules_enabled = {{ 'report' }}
        modules_disabled = {{ 'c2s', 's2s' }}
        VirtualHost 'localhost'
        Component 'conference.localhost' 'muc'
        storage = 'memory'
        Include 'before.lua'
        Include '{package}/roompin.cfg.lua'
        Include 'after.lua'"
    );
    let files = [("main.lua", &*main), ("before.lua", before), ("after.lua", after), ("mod_report.lua", REPORT)];
    for (name, text) in files {
        fs::write(root.join(name), text).unwrap();
    }

    let mut command = Command::new("timeout");
    command.args(["60", "prlimit", &format!("--nofile={file_limits}")]).arg(require("prosody", "prosody"));
    let output = command.args(["-F", "--config"]).arg(root.join("main.lua")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "needs Prosody: make test-all"]
fn defaults_of_garbage_collector_and_file_limit_are_replaced() {
    let output = run("", "", DEFAULT_FILE_LIMITS);
    assert!(output.contains("threshold 400, speed 248, files 4096;"), "{output}");
}

#[test]
#[ignore = "needs Prosody: make test-all"]
fn settings_of_the_operator_are_kept() {
    let own = "gc = { threshold = 120 }";

    for (before, after) in [(own, ""), ("", own)] {
        let output = run(before, after, "2000:4096");
        assert!(output.contains("threshold 120, speed 500, files 2000;") && !output.contains("no effect"), "{output}");
    }
}

#[test]
#[ignore = "needs Prosody: make test-all"]
fn gc_option_in_a_host_section_is_reported() {
    let output = run("", "VirtualHost 'meet.test'\ngc = { threshold = 120 }", DEFAULT_FILE_LIMITS);
    assert!(output.contains("gc has no effect on meet.test") && output.contains("threshold 104,"), "{output}");
}

#[test]
#[ignore = "needs Prosody: make test-all"]
fn all_rooms_stay_in_memory_unless_the_component_has_a_limit() {
    for (before, rooms) in [("", 200), ("Component 'conference.localhost' 'muc'\nmuc_room_cache_size = 150", 150)] {
        let output = run(before, "", DEFAULT_FILE_LIMITS);
        assert!(output.contains(&format!("{rooms} rooms in memory")), "{output}");
    }
}
