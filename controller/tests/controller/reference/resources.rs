//! Generates `jitsi.md` from the schemas of the CRDs.

use controller_api::{HostName, Jitsi, JitsiShard, ObjectName, PodSettings, RegionName, TimeText};
use kube::CustomResourceExt;
use schemars::schema_for;
use serde_json::{Map, Value};
use testkit::reference::page;

const HEAD: &str = "\
# Jitsi resource reference

This page lists every field of the resources `Jitsi` and `JitsiShard` in the API group `apps.jit.si/v1alpha1`.
`kubectl explain jitsi.spec` shows the same descriptions, and the [controller reference](controller.md) explains the
controller's behaviour. Only `domain` is required:

```yaml
apiVersion: apps.jit.si/v1alpha1
kind: Jitsi
metadata:
  name: meet
spec:
  domain: meet.example.org
```

The name of a Jitsi consists of at most 40 lower-case letters, digits and `-`, and starts with a letter. The name of a
JitsiShard follows the same rules, but may be up to 44 characters long.

Unless a field has a lower limit, a string has at most 131,072 characters, and a list or map at most 5,000 entries. A
spec of more than 768 KiB is [invalid](controller.md#validation).

Contents: [Jitsi spec](#jitsi-spec), [pod settings](#pod-settings), [Jitsi status](#jitsi-status),
[JitsiShard spec](#jitsishard-spec), [JitsiShard status](#jitsishard-status).

| Type | Format |
|---|---|
| duration | Whole numbers with the units `s`, `m`, `h` and `d`, such as `90s` or `1h30m`, from `1s` to `30d`. |
| host name | A lower-case DNS name, without scheme, port or path. |
| object name | The name of a Kubernetes object. |
| region name | At most 63 letters, digits, `-`, `_` and `.`, such as `eu-west-1`. |
| other types, such as Toleration | The type with the same name in the [Kubernetes API](https://kubernetes.io/docs/reference/kubernetes-api/). |";

/// Longest default that is moved from a description to its own column.
const MAX_DEFAULT_LEN: usize = 20;

type Fields = Map<String, Value>;

/// Returns the name of the embedded Kubernetes type of a field, or of its items. The CRDs do not record these names.
fn kubernetes_type(field: &str, schema: &Value) -> Option<&'static str> {
    let fields: Vec<_> = schema["properties"].as_object().into_iter().flat_map(Map::keys).collect();
    Some(match field {
        _ if schema["type"] != "object" => return None,
        "affinity" => "Affinity",
        "ca" => "ConfigMapKeySelector",
        "conditions" => "Condition",
        "controllerFrom" | "metricsFrom" | "webFrom" => "NetworkPolicyPeer",
        "env" => "EnvVar",
        "envFrom" => "EnvFromSource",
        "initContainers" => "Container",
        "podTemplate" => "partial PodTemplateSpec",
        "resources" => "ResourceRequirements",
        "tolerations" => "Toleration",
        "topologySpreadConstraints" => "TopologySpreadConstraint",
        "volumeMounts" => "VolumeMount",
        "volumes" => "Volume",
        _ if fields == ["name"] => "LocalObjectReference",
        _ if fields == ["key", "name", "optional"] => "SecretKeySelector",
        _ => return None,
    })
}

/// Returns the name of a validated string type.
fn string_type(schema: &Value) -> Option<&'static str> {
    let types = [
        ("duration", schema_for!(TimeText)),
        ("host name", schema_for!(HostName)),
        ("object name", schema_for!(ObjectName)),
        ("region name", schema_for!(RegionName)),
    ];
    let rules = "x-kubernetes-validations";
    types.into_iter().find(|(_, known)| known.as_value()[rules] == schema[rules]).map(|(name, _)| name)
}

/// Returns the allowed values of a scalar, from its enumeration or its validation rule.
fn allowed_values(schema: &Value) -> Option<String> {
    if let Some(values) = schema["enum"].as_array() {
        return Some(page::code_list(values.iter().filter_map(Value::as_str)));
    }
    let rule = schema["x-kubernetes-validations"][0]["rule"].as_str().unwrap_or_default();
    if let Some(list) = rule.strip_prefix("self in ") {
        return Some(page::code_list(list.split('\'').skip(1).step_by(2)));
    }
    let range = rule.strip_prefix("self >= ").and_then(|rest| rest.split_once(" && self <= "));
    let length = || schema.get("maxLength").map(|max| format!("at most {max} characters"));
    range.map(|(min, max)| format!("{min} to {max}")).or_else(length)
}

/// Splits the sentence "Defaults to X." off a description, and returns the default and the remaining description.
fn split_default(description: &str) -> (String, String) {
    let Some((before, rest)) = description.split_once(" Defaults to ") else {
        return (String::new(), description.to_owned());
    };
    let (default, after) = rest.split_once(". ").unwrap_or((rest.trim_end_matches('.'), ""));
    if default.len() > MAX_DEFAULT_LEN {
        return ("see description".to_owned(), description.to_owned());
    }
    let is_literal = !default.contains([' ', '`']);
    let default = if is_literal { format!("`{default}`") } else { default.to_owned() };
    (default, format!("{before} {after}").trim_end().to_owned())
}

/// Renders objects as tables. Objects with identical fields share one table.
#[derive(Default)]
struct Renderer {
    /// The path and fields of every object that has a table.
    objects: Vec<(String, Value)>,
    /// Fields that all components have. They are omitted from the components' tables.
    pod_settings: Fields,
}

impl Renderer {
    /// Returns the type of a field, and the sections of the objects that it introduces.
    fn field_type(&mut self, path: &str, schema: &Value) -> (String, String) {
        if let Some(items) = schema.get("items") {
            let (item, sections) = self.field_type(&format!("{path}[]"), items);
            let limit = schema.get("maxItems").map(|max| format!(" (at most {max})")).unwrap_or_default();
            return (format!("list of {item}{limit}"), sections);
        }
        let field = path.rsplit('.').next().unwrap().trim_end_matches("[]");
        let name = if let Some(name) = kubernetes_type(field, schema).or_else(|| string_type(schema)) {
            name.to_owned()
        } else if let Some(fields) = schema.get("properties") {
            return self.object(path, schema, fields);
        } else if let Some(values) = schema["additionalProperties"]["type"].as_str() {
            format!("map of {values}")
        } else if schema["x-kubernetes-int-or-string"] == true {
            "integer or percentage".to_owned()
        } else if schema["format"] == "date-time" {
            "timestamp".to_owned()
        } else {
            let name = schema["type"].as_str().unwrap();
            allowed_values(schema).map_or_else(|| name.to_owned(), |values| format!("{name}: {values}"))
        };
        (name, String::new())
    }

    fn object(&mut self, path: &str, schema: &Value, fields: &Value) -> (String, String) {
        let anchor = |path: &str| path.replace(['.', '[', ']'], "").to_lowercase();
        if let Some((first, _)) = self.objects.iter().find(|(_, known)| known == fields) {
            return (format!("[object](#{}), like `{first}`", anchor(first)), String::new());
        }
        self.objects.push((path.to_owned(), fields.clone()));
        let mut own = fields.as_object().unwrap().clone();
        let mut section = format!("### `{path}`\n\n");
        if self.pod_settings.iter().all(|(name, field)| own.get(name) == Some(field)) {
            own.retain(|name, _| !self.pod_settings.contains_key(name));
            let more = if own.is_empty() { "" } else { " and these fields" };
            section += &format!("This component accepts the [pod settings](#pod-settings){more}.\n\n");
        }
        if !own.is_empty() {
            section += &self.table(path, &own, &schema["required"]);
        }
        (format!("[object](#{})", anchor(path)), section)
    }

    /// Returns the table of `fields`, followed by the sections of the objects among them.
    fn table(&mut self, path: &str, fields: &Fields, required: &Value) -> String {
        let is_required = |name: &str| required.as_array().is_some_and(|names| names.iter().any(|one| one == name));
        let is_status = path.starts_with("status");
        // The bridges come first, so that the objects that they share with other components are named after them.
        let mut names: Vec<_> = fields.keys().collect();
        names.sort_by_key(|name| *name != "jvb");
        let (mut rows, mut sections) = (Vec::new(), String::new());
        for name in names {
            let (path, schema) = (format!("{path}.{name}"), &fields[name]);
            let description = page::prose(&path, schema["description"].as_str().unwrap_or_default());
            let (field_type, nested) = self.field_type(&path, schema);
            sections += &nested;
            let (default, description) = split_default(&description);
            let default = if is_required(name) { "required".to_owned() } else { default };
            // This also detects an enum without `schema::optional_enum`, which loses the field's description.
            let needs_default = !is_status && (schema["type"] == "boolean" || schema.get("enum").is_some());
            assert!(!needs_default || !default.is_empty(), "{path}: add \"Defaults to …\" to its description");
            let cells =
                [Some(format!("`{name}`")), Some(field_type), (!is_status).then_some(default), Some(description)];
            rows.push(((!is_required(name), name), cells.into_iter().flatten().collect::<Vec<_>>()));
        }
        rows.sort();
        let columns = ["Field", "Type", "Default", "Description"];
        let columns: Vec<_> = columns.into_iter().filter(|column| !is_status || *column != "Default").collect();
        page::table(&columns, rows.into_iter().map(|(_, cells)| cells)) + &sections
    }
}

#[test]
fn resource_page_is_current() {
    // The installed definitions omit repeated descriptions.
    let [jitsi, shard] = [Jitsi::crd(), JitsiShard::crd()]
        .map(|crd| serde_json::to_value(crd).unwrap()["spec"]["versions"][0]["schema"]["openAPIV3Schema"].take());
    let fields = |resource: &Value, part: &str| resource["properties"][part]["properties"].as_object().unwrap().clone();
    let (jitsi_spec, mut shard_spec) = (fields(&jitsi, "spec"), fields(&shard, "spec"));
    let only_jitsi = page::code_list(jitsi_spec.keys().filter(|name| !shard_spec.contains_key(*name)));
    shard_spec.retain(|name, field| jitsi_spec.get(name) != Some(&*field));
    let mut pod_settings = jitsi_spec["jvb"]["properties"].as_object().unwrap().clone();
    let pod_schema = schema_for!(PodSettings).to_value();
    pod_settings.retain(|name, _| pod_schema["properties"].get(name).is_some());

    let mut renderer = Renderer { pod_settings: pod_settings.clone(), ..Renderer::default() };
    let sections = [
        "## Jitsi spec\n\n".to_owned(),
        renderer.table("spec", &jitsi_spec, &jitsi["properties"]["spec"]["required"]),
        "## Pod settings\n\nEvery component accepts these fields, as in `spec.jvb.nodeSelector`.\n\n".to_owned(),
        renderer.table("pod", &pod_settings, &Value::Null),
        "## Jitsi status\n\n".to_owned(),
        renderer.table("status", &fields(&jitsi, "status"), &Value::Null),
        "## JitsiShard spec\n\nA JitsiShard has the fields of the [Jitsi spec](#jitsi-spec), except for these:\n"
            .to_owned(),
        format!("{only_jitsi}. It adds the following fields.\n\n"),
        renderer.table("spec", &shard_spec, &Value::Null),
        "## JitsiShard status\n\n".to_owned(),
        renderer.table("status", &fields(&shard, "status"), &Value::Null),
    ];
    page::check("jitsi.md", HEAD, &sections.concat());
}
