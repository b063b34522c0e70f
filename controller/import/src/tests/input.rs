//! Tests of the file formats, the limits and the command.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::ExitCode};

use base64::{Engine, prelude::BASE64_STANDARD};
use clap::Parser;

use super::{Docker, JitsiHelm, accept, convert, report};
use crate::{Import, setting::MAX_BYTES};

#[test]
fn env_files_are_read_as_compose_reads_them() {
    for (text, expected) in [
        ("# comment\r\n\r\n  export JWT_APP_ID = a b # comment\r\n", "a b"),
        ("JWT_APP_ID: a=b", "a=b"),
        ("JWT_APP_ID=a#b=c", "a#b=c"),
        (r#"JWT_APP_ID="a # \"b\"\n\$c" # comment"#, "a # \"b\"\n$c"),
        (r"JWT_APP_ID='$a\n'", r"$a\n"),
        ("A=é\nJWT_APP_ID=${A}-$A.$$A$", "é-é.$A$"),
        ("A='a\nb'\nJWT_APP_ID=\"$A\nB=c\" # comment\nC=d", "a\nb\nB=c"),
        ("JWT_APP_ID=a\nJWT_APP_ID=b", "b"),
    ] {
        assert_eq!(convert(Docker, &[text]).unwrap().jitsi["spec"]["variables"]["JWT_APP_ID"], expected, "{text}");
    }
}

#[test]
fn errors_give_the_position_but_not_the_value() {
    let doubling = format!("A=aa\n{}", "A=$A$A\n".repeat(40));
    let aliases = format!("{{a: &a {}, b: [{}]}}", "a".repeat(MAX_BYTES / 10), "*a,".repeat(20));
    for (source, text, expected) in [
        (Docker, "\nhunter2", "1:2: expected NAME=VALUE"),
        (Docker, &doubling, "1:20: A: the file is larger"),
        (JitsiHelm, &aliases, "1:1: too large"),
        (JitsiHelm, "a: b\nc: *hunter2", "1:2: not valid YAML"),
        (JitsiHelm, "a:\n  b: c\n\td: hunter2", "1:3: the indentation has a tab"),
        (JitsiHelm, "a:\n\u{a0}\u{a0}b: hunter2", "1:2: the line has a no-break"),
        (JitsiHelm, "a:\n  b: c\n \u{a0}d:\n    e: hunter2", "1:3: the line has a no-break"),
        (JitsiHelm, "a: b\nc:\u{a0}hunter2\nd: e", "1:2: the line has a no-break"),
        (JitsiHelm, "Our values:\n\n```yaml\na: hunter2\n```", "1:3: this is a Markdown code fence"),
        (JitsiHelm, "A=hunter2", "1:1: expected a YAML map"),
    ] {
        let error = convert(source, &[text]).err().unwrap_or_default();
        assert!(error.starts_with(expected) && !error.contains("hunter2"), "{expected}: {error}");
    }
}

#[test]
fn markdown_fence_around_a_file_is_ignored() {
    for (source, text, name) in [(JitsiHelm, "```yaml\ntz: UTC\n```\n", "tz"), (Docker, "~~~\nTZ=UTC\n~~~", "TZ")] {
        let report = report(&convert(source, &[text]).unwrap());
        let lines: Vec<_> = report.lines().filter(|line| line.starts_with("1:")).collect();

        assert_eq!(lines, [format!("1:2: {name}: carried over: spec.timezone")]);
    }
}

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    import: Import,
}

/// Imports a file to `directory/out`, with a validation that rejects every Jitsi that has a time zone.
fn run(directory: &Path, content: impl AsRef<[u8]>) -> (ExitCode, String) {
    let [input, output] = ["in", "out"].map(|name| directory.join(name).display().to_string());
    fs::write(&input, content).unwrap();

    let mut err = Vec::new();
    let code = Cli::parse_from(["import", &input, "--out", &output]).import.run(
        |jitsi| jitsi["spec"].get("timezone").map_or_else(|| accept(jitsi), |_| Err(vec!["spec: wrong".to_owned()])),
        &mut Vec::new(),
        &mut err,
    );
    (code, String::from_utf8(err).unwrap())
}

#[test]
fn invalid_input_or_result_writes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    for (content, expected) in [
        ("PUBLIC_URL=a.org\nTZ=a", "would reject the Jitsi:\nspec: wrong"),
        (&"#".repeat(MAX_BYTES + 1), "in: larger than 1 MiB"),
        ("", "in: the file is empty"),
        ("\u{feff}# PUBLIC_URL=a.org\r\n\r\n", "in: the file is empty, or has only comments"),
        ("A\0=\0", "in: line 1 is not UTF-8 text"),
    ] {
        let (code, report) = run(directory.path(), content);
        assert!(code == ExitCode::from(78) && report.contains(expected), "{report}");
        assert!(!directory.path().join("out").exists());
    }
}

#[test]
fn byte_order_mark_selects_the_encoding() {
    let text = "\u{feff}PUBLIC_URL=a.org\r\nJWT_APP_ID=café";

    for content in [text.into(), text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()] {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(run(directory.path(), content).0, ExitCode::SUCCESS);
        assert!(fs::read_to_string(directory.path().join("out")).unwrap().contains("JWT_APP_ID: café"));
    }
}

#[test]
fn legacy_encoding_is_refused_with_its_line() {
    let values = BASE64_STANDARD.encode(b"publicURL: a.org\ntz: \xe9\n");
    let secret = format!("apiVersion: v1\nkind: Secret\ndata: {{values.yaml: {values}}}");

    for (content, expected) in [
        (&b"PUBLIC_URL=a.org\nJWT_APP_ID=\xe7\xe0\xeb"[..], "in: line 2"),
        (b"PUBLIC_URL=a.org\nJWT_APP_ID=caf\xc3\xa9\n# \x96", "in: line 3"),
        (secret.as_bytes(), "in:3: values.yaml: line 2"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let (code, report) = run(directory.path(), content);

        assert!(report.contains(&format!("{expected} is not UTF-8 text; save the file as UTF-8")), "{report}");
        assert!(code == ExitCode::from(78) && !directory.path().join("out").exists());
    }
}

#[test]
fn settings_that_need_the_same_decision_count_once() {
    let directory = tempfile::tempdir().unwrap();
    let (_, report) =
        run(directory.path(), "PUBLIC_URL=a.org\nHTTP_PORT=80\nENABLE_LETSENCRYPT=1\nJITSI_IMAGE_VERSION=stable-9955");

    assert_eq!(report.matches("DECIDE").count(), 1, "{report}");
    assert!(report.contains("in:3: ENABLE_LETSENCRYPT\n") && report.contains(" 1 to decide"), "{report}");
}

#[test]
fn note_names_only_features_that_stay_on() {
    for (variable, is_named) in [("ENABLE_XMPP_WEBSOCKET=1", true), ("ENABLE_XMPP_WEBSOCKET=0", false)] {
        let directory = tempfile::tempdir().unwrap();
        let (_, report) = run(directory.path(), format!("PUBLIC_URL=a.org\n{variable}"));
        assert_eq!(report.contains("silent rejoin"), is_named, "{report}");
        assert!(!report.contains("region"), "{report}");
    }
}

#[test]
fn output_file_is_private_and_never_overwritten() {
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(run(directory.path(), "PUBLIC_URL=a.org").0, ExitCode::SUCCESS);
    assert_eq!(run(directory.path(), "PUBLIC_URL=b.org").0, ExitCode::from(73));
    let output = directory.path().join("out");
    assert!(fs::read_to_string(&output).unwrap().contains("a.org"));
    assert_eq!(fs::metadata(output).unwrap().permissions().mode() & 0o777, 0o600);
}
