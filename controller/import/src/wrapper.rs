//! Finds Helm values in the documents of deployment tools, such as Argo CD, Flux, helmfile, kustomize, Fleet and k3s.
//!
//! These tools describe a release with a map that holds values, names files with more values, and sets single values.
//! They differ in the names of the keys, and in the map's place in the document.

use base64::Engine;
use common::text::{decode, decode_lossy};
use serde_json::Value;

use crate::{
    parent,
    release::{Layer, NO_VALUES, Release},
    report::{Origin, Report, SettingVerdict},
    setting::{Path, Setting},
    template,
    variables::mentions,
    yaml::{self, Content, Node, Position},
};

#[derive(Clone, Copy, PartialEq)]
enum Role {
    /// The key holds values, as a map or as YAML text. It can also hold a list of such values and of file names.
    Values,
    /// The names of files, ConfigMaps or Secrets with values.
    References,
    /// Single values, as with `helm --set`.
    Parameters,
    /// The key takes values from elsewhere in the document, or changes how values are merged. It is not evaluated.
    Unevaluated,
}

/// The keys with which deployment tools pass values to a release, from the lowest to the highest precedence.
const RELEASE_KEYS: [(Role, &str); 6] = [
    (Role::References, "valuesFrom valueFiles valuesFile values_files"),
    (Role::Values, "values valuesContent valuesInline valuesObject release_values"),
    (Role::References, "valuesFiles secrets valuesSecrets additionalValuesFiles"),
    (Role::Parameters, "parameters set setString set_values"),
    (Role::References, "fileParameters"),
    (Role::Unevaluated, "inherit valuesTemplate setTemplate valuesMerge templateValues"),
];
/// The keys with which a release names its chart.
const CHART_KEYS: [&str; 3] = ["chart", "chartRef", "chart_ref"];
/// The keys with which a release or its document changes the chart's output.
const PATCH_KEYS: &str = "postRenderers postRenderer post_renderer patches patchesStrategicMerge patchesJson6902 \
    strategicMergePatches jsonPatches replacements components";
/// The kinds of Kubernetes objects that cannot affect who can join a meeting. The report does not mention them.
const HARMLESS_KINDS: [&str; 4] = ["Namespace", "HelmRepository", "OCIRepository", "GitRepository"];
/// Words that suggest a Jitsi. A release or a stored set of values is read only if it mentions one of them.
const JITSI_WORDS: &[&str] = &[
    "jitsi",
    "jvb",
    "prosody",
    "jicofo",
    "publicurl",
    "public_url",
    "enableauth",
    "enableguests",
    "extracommonenvs",
    "shard0",
];
/// Maximum number of YAML texts embedded in the strings of one file. The parser's size limits apply to each text
/// separately, so their number must be limited too.
const MAX_EMBEDDED_DOCUMENTS: usize = 32;
/// Maximum number of keys in the name of a parameter.
const MAX_PARAMETER_DEPTH: usize = 32;

const UNEVALUATED: &str = "it can change the chart's values or objects, but is not evaluated; carry its effect over";

/// Returns those releases in a file that may be a Jitsi. A file of plain Helm values counts as one release.
pub(crate) fn releases(file: &str, text: &str, report: &mut Report) -> Result<Vec<Release>, String> {
    Reader { file, report, embedded_documents: 0 }.read_file(text)
}

/// Reads the releases of one file.
struct Reader<'a> {
    file: &'a str,
    report: &'a mut Report,
    embedded_documents: usize,
}

impl Reader<'_> {
    fn origin(&self, line: u64, name: &str) -> Origin {
        Origin::new(self.file, line, name)
    }

    fn read_file(&mut self, text: &str) -> Result<Vec<Release>, String> {
        let terraform = template::terraform(text);
        for line in terraform.iter().flat_map(|(_, other_values)| other_values) {
            let advice = "only here-documents are read; import the output of 'helm get values --all RELEASE' instead";
            self.report.push((self.origin(*line, ""), SettingVerdict::blocking(advice)));
        }

        let text = terraform.as_ref().map_or(text, |(yaml, _)| yaml);
        let documents = yaml::parse(self.file, text, Position::After(0), self.report).map_err(|error| {
            let is_program = [".tf", ".nix", ".jsonnet", ".ts", ".py"].iter().any(|suffix| self.file.ends_with(suffix));
            if is_program && terraform.is_none() { format!("{}: {NO_VALUES}", self.file) } else { error }
        })?;

        let mut releases = Vec::new();
        for document in &documents {
            releases.extend(self.read_document(document)?);
        }
        Ok(releases)
    }

    fn read_document(&mut self, document: &Node) -> Result<Vec<Release>, String> {
        let kind = document.get("apiVersion").and(document.get("kind")).and_then(Node::text);
        let line = document.children().map(|child| child.line).min().unwrap_or(document.line);

        let mut releases = Vec::new();
        match kind {
            Some(kind @ ("ConfigMap" | "Secret")) => releases.extend(self.read_stored_values(document, kind)?),
            None if holds_values(document) => {}
            _ => self.search(document, &[], &mut releases)?,
        }
        if !releases.is_empty() {
            return Ok(releases);
        }

        // A kustomization can patch a release that is in another file, so its patches are reported even though it
        // contains no release.
        let lists_resources = document.get("resources").is_some_and(|list| matches!(list.content, Content::List(_)));
        let kind = kind.or(lists_resources.then_some("Kustomization").filter(|_| !holds_values(document)));
        if kind == Some("Kustomization") {
            self.report_patches(document);
            document.get("spec").into_iter().for_each(|spec| self.report_patches(spec));
        }

        let is_compose_file =
            document.get("services").is_some_and(|all| all.children().any(|one| one.get("image").is_some()));
        let problem = match (kind, &document.content) {
            (Some(kind), _) => {
                let unread = (self.origin(line, kind), SettingVerdict::Unread("it is no release of a Jitsi chart"));
                self.report.extend((!HARMLESS_KINDS.contains(&kind)).then_some(unread));
                return Ok(releases);
            }
            _ if is_compose_file && !holds_values(document) => "Compose files are not read; import the .env file",
            (None, Content::Map(_)) => {
                let layers = vec![Layer::Values(document.flatten(self.file, &[], self.report)?)];
                return Ok(vec![Release { origin: self.origin(line, ""), name: self.file.to_owned(), layers }]);
            }
            (None, _) => "expected a YAML map of Helm values, or lines of the form NAME=VALUE",
        };
        Err(format!("{}:{line}: {problem}", self.file))
    }

    /// Reads the entries of a ConfigMap or Secret that contain values.
    fn read_stored_values(&mut self, object: &Node, kind: &str) -> Result<Vec<Release>, String> {
        let name = object.get("metadata").and_then(|metadata| metadata.get("name")?.text()).unwrap_or_default();
        let mut releases = Vec::new();

        for field in ["data", "stringData"] {
            for (key, node) in object.get(field).into_iter().flat_map(Node::entries) {
                let is_yaml = key.ends_with(".yaml") || key.ends_with(".yml") || key == "values";
                if !is_yaml {
                    continue;
                }

                let Some(text) = node.text() else { continue };

                let (bytes, position) = if kind == "Secret" && field == "data" {
                    let bytes = base64::engine::general_purpose::STANDARD.decode(text).unwrap_or_default();
                    (bytes, Position::Within(node.line))
                } else {
                    (text.into(), Position::After(node.line))
                };

                // The entries of other applications need not be text.
                if mentions(&decode_lossy(&bytes), JITSI_WORDS) {
                    let text = decode(&bytes).map_err(|error| format!("{}: {error}", self.origin(node.line, key)))?;
                    let layers = self.read_embedded(&text, position)?;
                    releases.push(Release {
                        origin: self.origin(node.line, key),
                        name: format!("{name}/{key}"),
                        layers,
                    });
                }
            }
        }
        Ok(releases)
    }

    /// Adds the releases for Jitsi in and below `node`. `ancestors` are the nodes around it, outermost first.
    fn search(&mut self, node: &Node, ancestors: &[&Node], releases: &mut Vec<Release>) -> Result<(), String> {
        let lineage = [ancestors, &[node]].concat();

        if let Some(release) = self.read_release(&lineage)? {
            releases.push(release);
            return Ok(());
        }

        for child in node.children().filter(|child| !holds_values(child)) {
            self.search(child, &lineage, releases)?;
        }
        Ok(())
    }

    /// Reads the last node of `lineage`, if it describes a release that may be a Jitsi.
    fn read_release(&mut self, lineage: &[&Node]) -> Result<Option<Release>, String> {
        let Some((node, ancestors)) = lineage.split_last() else { return Ok(None) };

        let keys = RELEASE_KEYS.iter().flat_map(|(role, keys)| keys.split(' ').map(move |key| (*role, key)));
        let fields: Vec<_> = keys.filter_map(|(role, key)| Some((role, key, node.get(key)?))).collect();
        let Some((_, first_key, first_field)) = fields.first() else { return Ok(None) };

        // Documents that are not releases can also have keys such as `values` and `secrets`, so further evidence is
        // required.
        let names_chart = CHART_KEYS.iter().any(|key| node.get(key).is_some());
        let has_specific_key = fields.iter().any(|(_, key, _)| *key != "values" && key.contains("alue"));
        let has_chart_values = node.get("values").is_some_and(holds_values);

        // Argo CD and Flux name the chart in the parent map, so that map is examined too. A parent that is a list is
        // not, because its other items are other releases.
        let surroundings = ancestors.last().filter(|parent| matches!(parent.content, Content::Map(_))).unwrap_or(node);
        let is_helm_section = surroundings.get("helm").is_some_and(|helm| std::ptr::eq(helm, *node));
        let is_helm_object = surroundings.get("kind").and_then(Node::text).is_some_and(|kind| kind.starts_with("Helm"));

        let is_release = names_chart || has_specific_key || has_chart_values || is_helm_section || is_helm_object;
        if !is_release || !surroundings.mentions(JITSI_WORDS) {
            return Ok(None);
        }

        let mut layers = Vec::new();
        let mut single_values = Vec::new();

        for (role, key, field) in &fields {
            if *key == "values" && node.get("valuesObject").is_some() {
                let reason = "Argo CD ignores it if 'valuesObject' is set";
                self.report.push((self.origin(field.line, key), SettingVerdict::Unneeded(reason)));
                continue;
            }

            for item in field.items() {
                match (role, self.read_single_value(key, item)) {
                    (Role::Values, _) => layers.extend(self.read_values(key, item)?),
                    (Role::References, Some(layer)) => single_values.push(layer),
                    (Role::References, None) => layers.extend(self.read_reference(key, item)),
                    (Role::Parameters, _) => layers.extend(self.read_parameters(key, item)),
                    (Role::Unevaluated, _) if item.text() == Some("override") => {}
                    (Role::Unevaluated, _) => {
                        self.report.push((self.origin(field.line, key), SettingVerdict::blocking(UNEVALUATED)));
                    }
                }
            }
        }
        layers.append(&mut single_values);

        for node in lineage {
            self.report_patches(node);
        }
        Ok(Some(Release { origin: self.origin(first_field.line, first_key), name: String::new(), layers }))
    }

    fn report_patches(&mut self, node: &Node) {
        for key in PATCH_KEYS.split(' ') {
            if let Some(patches) = node.get(key).filter(|patches| !patches.items().is_empty()) {
                self.report.push((self.origin(patches.line, key), SettingVerdict::blocking(UNEVALUATED)));
            }
        }
    }

    fn read_values(&mut self, key: &str, item: &Node) -> Result<Vec<Layer>, String> {
        match item.text() {
            None => Ok(vec![Layer::Values(item.flatten(self.file, &[], self.report)?)]),
            Some(text) if text.contains('\n') => self.read_embedded(text, Position::After(item.line)),
            Some(text) if text.contains(": ") => self.read_embedded(text, Position::Within(item.line)),
            Some(_) => Ok(self.read_reference(key, item).into_iter().collect()),
        }
    }

    fn read_embedded(&mut self, text: &str, position: Position) -> Result<Vec<Layer>, String> {
        self.embedded_documents += 1;
        if self.embedded_documents > MAX_EMBEDDED_DOCUMENTS {
            return Err(format!(
                "{}: more than {MAX_EMBEDDED_DOCUMENTS} sets of values; keep that of Jitsi",
                self.file
            ));
        }

        let documents = yaml::parse(self.file, text, position, self.report)?;
        documents.iter().map(|document| document.flatten(self.file, &[], self.report).map(Layer::Values)).collect()
    }

    fn read_reference(&self, key: &str, item: &Node) -> Option<Layer> {
        if matches!(item.value(), Value::Null) || item.text() == Some("") {
            return None;
        }

        // An entry of Flux's `valuesFrom` names a ConfigMap or Secret, and the key in it that holds the values.
        let object = if key == "valuesFrom" { item.get("name").and_then(Node::text) } else { None };
        let object_key = item.get("valuesKey").and_then(Node::text).unwrap_or("values.yaml");
        let name = object.map(|object| format!("{object}/{object_key}")).or(item.text().map(str::to_owned));

        Some(Layer::Reference { origin: self.origin(item.line, key), name })
    }

    /// Reads a reference with which Flux or Argo CD overrides one value with the content of an object or a file.
    fn read_single_value(&self, key: &str, item: &Node) -> Option<Layer> {
        let target = item.get("targetPath").or(item.get("name").filter(|_| key == "fileParameters"));
        let path = parameter_path(target?.text()?)?;

        let origin = self.origin(item.line, &path.join("."));
        let defect = Some("not imported, because another object or file has its value");
        Some(Layer::Values(vec![(path, Setting { defect, ..Setting::new(origin, true.into()) })]))
    }

    /// Reads a map of parameters, or one parameter with `name` and `value`.
    fn read_parameters(&mut self, key: &str, item: &Node) -> Vec<Layer> {
        let is_single = item.get("name").is_some() || item.get("value").is_some();
        let keeps_strings = key == "setString" || item.get("forceString").is_some_and(|force| force.value() == true);

        let parameters: Vec<_> = if is_single {
            vec![(item.get("name").and_then(Node::text).unwrap_or_default(), item.get("value"), item.line)]
        } else {
            item.entries().map(|(name, value)| (name, Some(value), value.line)).collect()
        };

        let mut layers = Vec::new();
        for (name, value, line) in parameters {
            let (Some(path), Some(value)) = (parameter_path(name), value) else {
                let advice = "this form of parameter is not imported; carry it over";
                self.report.push((self.origin(line, key), SettingVerdict::blocking(advice)));
                continue;
            };

            let value = if keeps_strings { value.value() } else { typed(value.value()) };
            let setting = Setting::new(self.origin(line, &path.join(".")), value);
            layers.push(Layer::Values(vec![(path, setting)]));
        }
        layers
    }
}

/// Returns whether a node is a map with a key that is characteristic of the Jitsi charts.
fn holds_values(node: &Node) -> bool {
    node.entries().any(|(key, _)| parent::weight(key) > 0)
}

/// Splits the name of a parameter at the dots that are not escaped. Returns `None` if it names an item of a list.
fn parameter_path(name: &str) -> Option<Path> {
    let path: Path = name.replace("\\.", "\0").split('.').map(|key| key.replace('\0', ".")).collect();
    let is_supported = !name.is_empty() && !name.contains('[') && path.len() <= MAX_PARAMETER_DEPTH;
    is_supported.then_some(path)
}

/// Converts the text of a parameter as `helm --set` does.
fn typed(value: Value) -> Value {
    let Some(text) = value.as_str() else { return value };

    match text.to_ascii_lowercase().as_str() {
        "true" => true.into(),
        "false" => false.into(),
        "null" => Value::Null,
        _ => match text.strip_prefix('{').and_then(|list| list.strip_suffix('}')) {
            Some(items) if !items.starts_with('{') => items.split(',').collect(),
            _ => value,
        },
    }
}
