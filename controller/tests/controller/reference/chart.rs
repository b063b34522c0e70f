//! Generates `chart.md` from the chart's `values.yaml`, in which the comment above a key is its description.

use std::{fs, mem};

use serde_json::Value;
use testkit::reference::page;

const HEAD: &str = "\
# Helm chart reference

This page lists every value of the chart `deploy/helm/roompin`. The chart has four parts, which you can enable
independently: the controller, a `Jitsi` resource, proxies for shards that you manage yourself, and the autoscaler for
machines. See [Install on Kubernetes](../install-kubernetes.md) for the installation and upgrade steps.

An unknown value fails the rendering, and so does an unknown field in `jitsi.spec`. In `proxy.config`, Helm checks the
fields' names and shapes, required fields, and the form of durations, sizes, numbers and keywords. Only the proxy checks
ranges, addresses, files and combinations of fields. The chart does not check the content of free-form values, such as
`affinity`. At the top level, it ignores `global`, `enabled`, `tags`, `exports`, `crds` and `sops`, and keys that start
with `x-` or a dot, which can hold YAML anchors.

Logins and all other fields of the resource belong below `jitsi.spec`. Check your values with `helm template`, because
`helm lint` does not fail for an unknown field there.";

#[test]
fn chart_page_is_current() {
    let text = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/helm/roompin/values.yaml")).unwrap();
    let values: Value = serde_saphyr::from_str(&text).unwrap();
    // Each top-level key starts a section, which has an introduction if the key is a map.
    let mut sections: Vec<(&str, String, Vec<Vec<String>>)> = Vec::new();
    let (mut keys, mut comment) = (Vec::new(), String::new());
    for line in text.lines() {
        let content = line.trim_start();
        if let Some(words) = content.strip_prefix('#') {
            comment += words;
            continue;
        }
        let description = mem::take(&mut comment);
        if content.is_empty() {
            continue;
        }
        let (key, default) = content.split_once(':').unwrap_or_else(|| panic!("use flow style for lists: {line}"));
        keys.truncate((line.len() - content.len()) / 2);
        keys.push(key);
        let (name, default) = (keys.join("."), default.trim());
        assert!(values.pointer(&format!("/{}", keys.join("/"))).is_some(), "{name}: indent by two spaces");
        if keys.len() == 1 {
            let introduction = if default.is_empty() { page::prose(key, &description) + "\n\n" } else { String::new() };
            sections.push((key, introduction, Vec::new()));
        }
        if !default.is_empty() || keys.len() > 1 {
            let default = if default.is_empty() { String::new() } else { format!("`{default}`") };
            sections.last_mut().unwrap().2.push(vec![format!("`{name}`"), default, page::prose(&name, &description)]);
        }
    }
    let sections = sections.into_iter().map(|(key, introduction, rows)| {
        format!("## {key}\n\n{introduction}{}", page::table(&["Value", "Default", "Description"], rows))
    });
    page::check("chart.md", HEAD, &sections.collect::<String>());
}
