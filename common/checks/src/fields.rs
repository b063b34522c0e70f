//! Validates configurations against the JSON Schema, which `make reference` generates.

use std::{
    io::Write,
    process::{Command, Stdio},
};

use serde_json::Value;
use testkit::repository::{examples, file, find, read, released, uncommented};

const SCHEMA: &str = "deploy/roompin.schema.json";

/// Returns the validator's errors for a configuration, or `None` if the schema accepts it.
fn validate(configuration: &str) -> Option<String> {
    let instance: Value = serde_saphyr::from_str(configuration).unwrap();
    let mut command = Command::new("/usr/bin/python3");
    command.args(["-W", "ignore", "-m", "jsonschema"]).arg(file(SCHEMA));

    let mut validator = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    write!(validator.stdin.take().unwrap(), "{instance}").unwrap();
    let output = validator.wait_with_output().unwrap();
    (!output.status.success()).then(|| String::from_utf8(output.stderr).unwrap())
}

#[test]
#[ignore = "needs python3-jsonschema: make test-all"]
fn schema_accepts_all_examples_and_released_configurations_but_no_misspelt_field() {
    let is_top_level = |path: &std::path::PathBuf| path.parent().unwrap().ends_with("examples");
    let shipped = find("deploy/examples", "yaml").into_iter().filter(is_top_level);
    let files = shipped.chain(released("roompin.yaml")).chain(released("full.yaml"));
    let complete = released("full.yaml").into_iter().chain([file("deploy/examples/full.yaml")]);

    let as_written = files.map(|path| (read(&path), path));
    let with_all_fields = complete.map(|path| (uncommented(&read(&path)), path));
    for (configuration, path) in as_written.chain(with_all_fields).chain(examples("proxy")) {
        assert_eq!(validate(&configuration), None, "{}", path.display());
    }

    for (configuration, field) in [
        ("shard: {}", "shard"),
        ("rooms: {max_pin: 5}", "max_pin"),
        ("cluster: {peer: [a]}", "peer"),
        ("shards: {static: [{name: a, adress: b}]}", "adress"),
    ] {
        assert!(validate(configuration).is_some_and(|errors| errors.contains(field)), "{configuration}");
    }
}
