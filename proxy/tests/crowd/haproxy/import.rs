//! `roompin-proxy import` against configurations that HAProxy itself accepts.

use std::{fs, process::Command};

use crate::support::require;

#[test]
fn valid_haproxy_config_imports_as_valid_roompin_config() {
    let directory = tempfile::tempdir().unwrap();
    let variables = [
        ("HOSTNAME", "haproxy-0"),
        ("MY_POD_IP", "127.0.0.1"),
        ("OTHER_HOSTNAME", "haproxy-1"),
        ("OTHER_IP", "127.0.0.2"),
    ];
    for name in ["kubernetes", "service"] {
        let source = format!("{}/import/src/tests/{name}.cfg", env!("CARGO_MANIFEST_DIR"));
        // Check that HAProxy accepts the syntax too. Lines that depend on map files are removed, because those files do
        // not exist here.
        let text = fs::read_to_string(&source).unwrap();
        let text: Vec<_> =
            text.lines().filter(|line| !line.contains("/etc/haproxy/maps") && !line.contains("use_backend")).collect();
        let config = directory.path().join(format!("{name}.cfg"));
        fs::write(&config, text.join("\n") + "\n").unwrap();
        let mut haproxy = Command::new(require("haproxy", "haproxy"));
        let checked = haproxy.args(["-c", "-L", "haproxy-0", "-f"]).arg(&config).envs(variables).output().unwrap();
        let stderr = String::from_utf8_lossy(&checked.stderr).into_owned();
        assert!(!stderr.contains("[ALERT]"), "{stderr}");

        let program = env!("CARGO_BIN_EXE_roompin-proxy");
        let out = directory.path().join(format!("{name}.yaml"));
        let mut import = Command::new(program);
        import.arg("import").arg(&source).args(["--join", "roompin-1", "--out"]).arg(&out).envs(variables);
        let imported = import.output().unwrap();
        let stderr = String::from_utf8_lossy(&imported.stderr).into_owned();
        assert!(imported.status.success(), "{stderr}");
        assert!(stderr.contains("NOT carried over: ") && stderr.contains("lines need a decision"), "{stderr}");
        let opened = fs::read_to_string(&out).unwrap().replace("unconverted_access_rules", "#");
        fs::write(&out, opened).unwrap();
        let check = Command::new(program).arg("check").arg("--config").arg(&out).output().unwrap();
        assert!(check.status.success(), "{}", String::from_utf8_lossy(&check.stderr));
        // A second import refuses to overwrite the output file.
        assert_eq!(import.output().unwrap().status.code(), Some(73));
    }
}
