//! Runs kustomize and Helm on the files in deploy/.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};
use testkit::{NoCluster, repository::root};

pub(crate) fn documents(yaml: &str) -> Vec<Value> {
    let all: Vec<Value> = serde_saphyr::from_multiple(yaml).unwrap_or_else(|error| panic!("{error}\n{yaml}"));
    all.into_iter().filter(|document| !document.is_null()).collect()
}

/// Returns the output of `kubectl kustomize deploy/kustomize/DIRECTORY`.
pub(crate) fn kustomize(directory: &str) -> Vec<Value> {
    let path = root().join("deploy/kustomize").join(directory);
    let output = NoCluster::default().command("kubectl").arg("kustomize").arg(&path).output();
    let output = output.unwrap_or_else(|error| panic!("kubectl is needed ({error}): make test-tools installs it"));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "kubectl kustomize {}: {stderr}\nkubectl has to be 1.24 or later. Debian 12 has 1.20, which cannot read these files; \
         a current one comes from the Kubernetes project, or with Debian 13 (package kubernetes-client).",
        path.display()
    );
    assert!(stderr.is_empty(), "kubectl kustomize {directory} warns: {stderr}");
    documents(&String::from_utf8(output.stdout).unwrap())
}

/// Values to render the chart with.
pub(crate) struct Case {
    pub(crate) case: &'static str,
    pub(crate) name: &'static str,
    pub(crate) values: Value,
}

/// Helm's output: lint errors, and for each case the rendered text of each template.
pub(crate) struct Chart {
    pub(crate) lint_errors: Vec<String>,
    pub(crate) cases: BTreeMap<String, Value>,
}

impl Chart {
    pub(crate) fn objects(&self, case: &str) -> Vec<Value> {
        let files = self.cases[case].as_object().unwrap();
        assert!(!files.contains_key("error"), "{case}: {}", files["error"]);
        let yaml = files.iter().filter(|(path, _)| path.ends_with(".yaml"));
        yaml.flat_map(|(_, text)| documents(text.as_str().unwrap())).collect()
    }
}

/// Returns the Python interpreter that has Helm's library installed.
pub(crate) fn python() -> PathBuf {
    let python = root().join("target/helm-venv/bin/python");
    assert!(python.exists(), "{} is missing: make test-tools creates it", python.display());
    python
}

/// Lints the chart and renders it like `helm template`, using the Python package that wraps Helm's library.
pub(crate) fn helm(cases: &[Case]) -> Chart {
    helm_in(cases, None)
}

/// Like [`helm`], but templates can look up objects in the kubeconfig's cluster.
pub(crate) fn helm_in(cases: &[Case], kubeconfig: Option<&Path>) -> Chart {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("cases.json");
    let inputs: BTreeMap<&str, Value> = cases
        .iter()
        .map(|case| (case.case, json!({"name": case.name, "namespace": "jitsi", "values": case.values})))
        .collect();
    fs::write(&file, serde_json::to_string(&inputs).unwrap()).unwrap();
    let chart = root().join("deploy/helm/roompin");
    let no_cluster = NoCluster::default();
    let mut command = no_cluster.command(python());
    command.arg(root().join("deploy/render.py")).arg(chart).arg(&file).args(kubeconfig);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    // Severity 1 is informational; 2 and above are warnings or errors.
    let messages = result["lint"]["messages"].as_array().unwrap().iter();
    let mut lint_errors: Vec<String> =
        messages.filter(|one| one["severity"].as_i64().unwrap_or(9) > 1).map(ToString::to_string).collect();
    lint_errors.extend(result["lint"]["errors"].as_array().unwrap().iter().map(ToString::to_string));
    Chart { lint_errors, cases: serde_json::from_value(result["cases"].clone()).unwrap() }
}
