//! Reads the objects that concern the controller from YAML, JSON, or the output of Helm.

use controller_api::GROUP;
use serde_json::Value;

use super::Error;

/// The Jitsis, Secrets, ConfigMaps and the controller's Deployment among the objects that are about to be applied.
#[derive(Default)]
pub struct Manifest {
    objects: Vec<Value>,
    /// The namespace of the objects that name none.
    pub namespace: Option<String>,
}

impl Manifest {
    /// Parses a file.
    ///
    /// # Errors
    /// Fails if the file is not YAML, or has no object that concerns the controller.
    pub fn parse(bytes: &[u8]) -> Result<Self, Error> {
        let text = common::text::decode(bytes).map_err(|error| Error::Invalid(error.to_string()))?;
        let mut manifest = Self::default();
        manifest.add_text(&common::text::plain_lines(&text))?;

        if manifest.objects.is_empty() {
            let advice = "found no object of the kind Jitsi; for Helm values, pipe `helm upgrade --dry-run=server` into this command";
            return Err(Error::Invalid(advice.to_owned()));
        }
        Ok(manifest)
    }

    fn add_text(&mut self, text: &str) -> Result<(), Error> {
        // `helm upgrade --dry-run` surrounds the manifest with other text. Emptying those lines keeps the line numbers.
        let mut lines: Vec<_> = text.lines().collect();
        if let Some(start) = lines.iter().position(|line| *line == "MANIFEST:") {
            self.namespace = lines[..start].iter().find_map(|line| line.strip_prefix("NAMESPACE: ")).map(str::to_owned);
            lines[..=start].fill("");
            lines.truncate(lines.iter().position(|line| *line == "NOTES:").unwrap_or(lines.len()));
        }

        // The parser's own message is not used, because it can quote a password.
        let options = serde_saphyr::options! { legacy_octal_numbers: true, with_snippet: false };
        let parsed = serde_saphyr::from_str_multiple_with_options::<Value, Vec<_>>(&(lines.join("\n") + "\n"), options);
        let documents = parsed.map_err(|error| {
            let line = error.location().map_or(1, |location| location.line());
            Error::Invalid(format!("line {line}: not valid YAML; check the indentation, quotes and repeated keys"))
        })?;
        documents.iter().try_for_each(|document| self.add(document))
    }

    fn add(&mut self, object: &Value) -> Result<(), Error> {
        // A release, as `helm --output json` prints it and as Helm stores it.
        if let Some(text) = object["manifest"].as_str() {
            self.namespace = object["namespace"].as_str().map(str::to_owned);
            return self.add_text(text);
        }
        if let Some(items) = object["items"].as_array() {
            return items.iter().try_for_each(|item| self.add(item));
        }

        let kind = object["kind"].as_str().unwrap_or_default();
        let is_relevant = match kind {
            "Jitsi" | "Secret" | "ConfigMap" => true,
            "Deployment" => super::settings::is_controller(object),
            _ => false,
        };
        if is_relevant && object["metadata"]["name"].as_str().is_none_or(str::is_empty) {
            return Err(Error::Invalid(format!("a {kind} has no metadata.name")));
        }

        let has_group = object["apiVersion"].as_str().is_some_and(|version| version.starts_with(GROUP));
        if kind == "Jitsi" && !(has_group && object["spec"].is_object()) {
            return Err(Error::Invalid(format!("a Jitsi needs a spec, and an apiVersion of the group {GROUP}")));
        }

        self.objects.extend(is_relevant.then(|| object.clone()));
        Ok(())
    }

    pub(super) fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Value> {
        self.objects.iter().filter(move |object| object["kind"] == kind)
    }

    pub(super) fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or("default")
    }

    pub(super) fn namespace_of<'a>(&'a self, object: &'a Value) -> &'a str {
        object["metadata"]["namespace"].as_str().unwrap_or(self.namespace())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const JITSI: &str = "apiVersion: apps.jit.si/v1alpha1\nkind: Jitsi\nmetadata: {name: meet}\nspec:\n  shards: 2\n";

    #[test]
    fn jitsi_is_found_in_files_as_people_and_tools_write_them() {
        let jitsi = Manifest::parse(JITSI.as_bytes()).unwrap().objects;
        let utf16 = format!("\u{feff}{JITSI}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let helm = format!("Happy Helming!\nNAMESPACE: a\nMANIFEST:\n---\n# x\n---\n{JITSI}\nNOTES:\n1. a: b: c\n");

        for (bytes, namespace) in [
            (JITSI.replace('\n', "\r\n").into_bytes(), "default"),
            (utf16, "default"),
            (format!("```yaml\n{JITSI}```").into_bytes(), "default"),
            (format!("kind: Service\n---\n{JITSI}---\n").into_bytes(), "default"),
            (json!({"kind": "List", "items": jitsi}).to_string().into_bytes(), "default"),
            (helm.into_bytes(), "a"),
            (json!({"namespace": "b", "manifest": JITSI}).to_string().into_bytes(), "b"),
        ] {
            let manifest = Manifest::parse(&bytes).unwrap();
            assert_eq!((&manifest.objects, manifest.namespace()), (&jitsi, namespace));
        }
    }

    #[test]
    fn error_names_the_cause_and_quotes_no_value() {
        for (text, expected) in [
            (String::new(), "found no object"),
            ("jitsi: {spec: {shards: 2}}".to_owned(), "for Helm values"),
            (format!("{JITSI}  hunter2: a: b"), "line 6: not valid YAML"),
            (JITSI.replace("name", "nmae"), "no metadata.name"),
            (JITSI.replace("spec", "specs"), "needs a spec"),
        ] {
            let error = Manifest::parse(text.as_bytes()).err().unwrap().to_string();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
        }
    }
}
