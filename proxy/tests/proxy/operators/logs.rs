//! Checks that the fields used by the pipelines and README in `deploy/logs` exist in real access log lines.

use std::{collections::BTreeSet, fs};

use serde_json::Value;
use testkit::repository::file;

use crate::support::{TestProxy, fixed, stub};

/// Returns the identifier that follows each occurrence of `mark`.
fn names_after(text: &str, mark: &str) -> BTreeSet<String> {
    let names = text.match_indices(mark).map(|(at, _)| {
        let rest = &text[at + mark.len()..];
        rest[..rest.find(|c: char| !c.is_ascii_lowercase() && c != '_').unwrap_or(rest.len())].to_owned()
    });
    names.filter(|name| !name.is_empty()).collect()
}

fn fields(line: &Value) -> BTreeSet<String> {
    line.as_object().unwrap().keys().cloned().collect()
}

#[tokio::test]
async fn log_pipelines_use_existing_fields() {
    let a = stub("a").await;
    let proxy = TestProxy::start(&format!("{}log: {{format: json}}\n", fixed([&a]))).await;
    proxy.visit("x").await;
    let tunnel = proxy.tunnel("x").await;
    tunnel.leave().await;
    let line = async |message: &str| -> Value {
        let line = proxy.until_logged(&["roompin_access", &format!("\"message\":\"{message}\"")]).await;
        serde_json::from_str(&line).unwrap()
    };
    let (request, tunnel) = (line("request").await, line("tunnel").await);

    let read = |name: &str| fs::read_to_string(file(format!("deploy/logs/{name}"))).unwrap();
    let vector = read("vector.yaml");
    let templates: BTreeSet<String> = ["{{ ", "field: "].iter().flat_map(|mark| names_after(&vector, mark)).collect();
    assert!(templates.len() >= 6, "{templates:?}");
    assert!(templates.is_subset(&fields(&request)), "{templates:?} are not all in {request}");
    let fluent = names_after(&read("fluent-bit.yaml"), "=$");
    assert!(fluent.len() == 2 && fluent.is_subset(&fields(&request)), "{fluent:?}");
    for key in ["timestamp", "level", "target", "message"] {
        assert!(request[key].is_string() && tunnel[key].is_string(), "{key}: {request} {tunnel}");
    }
    // The pipelines parse the timestamp as `%Y-%m-%dT%H:%M:%S.%LZ`.
    let time = request["timestamp"].as_str().unwrap();
    assert!(time.len() == 27 && time.ends_with('Z') && &time[10..11] == "T" && &time[19..20] == ".", "{time}");

    // The README lists exactly the fields that are logged.
    for (message, line) in [("request", &request), ("websocket", &line("websocket").await), ("tunnel", &tunnel)] {
        let page = read("README.md");
        let row = page.lines().find(|row| row.starts_with(&format!("| `{message}`"))).unwrap();
        let documented: BTreeSet<String> = row.split('`').skip(3).step_by(2).map(str::to_owned).collect();
        let common = ["timestamp", "level", "target", "message"].map(str::to_owned).into();
        let own: BTreeSet<String> = fields(line).difference(&common).cloned().collect();
        assert_eq!(documented, own, "{message}");
    }
    // Both files are valid YAML.
    for name in ["vector.yaml", "fluent-bit.yaml"] {
        let parsed: Value = serde_saphyr::from_str(&read(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert!(parsed.is_object(), "{name}");
    }
}
