//! Determines the objects that the API server would store if the manifest were applied.
//!
//! The controller may not change a Jitsi, even in a dry run, and the preview often runs with its permissions. So the
//! spec is merged here, by the rules of the tool that has applied it so far.

use std::io::{BufReader, Read};

use base64::{Engine, prelude::BASE64_STANDARD};
use flate2::read::GzDecoder;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use super::{Error, Manifest, jitsis};
use crate::{
    apply::{
        merge_patch::{between, patched},
        read,
    },
    crds,
    kube_client::reader::Reader,
};

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// Maximum size of an unpacked Helm release, which includes its chart.
const MAX_RELEASE_BYTES: u64 = 32 << 20;

/// The part of a Helm release that is not its chart.
#[derive(serde::Deserialize)]
struct Release {
    manifest: String,
}

/// Returns the Jitsi as it would be stored.
pub(super) async fn jitsi(
    client: &Client,
    namespace: &str,
    live: Option<&Value>,
    new: &Value,
    notes: &mut Vec<String>,
) -> Result<Value, Error> {
    let name = new["metadata"]["name"].as_str().unwrap_or_default();
    let spec = match live {
        // An object that comes from the API server is already complete.
        Some(live) if new["metadata"]["resourceVersion"].is_null() => merged(client, live, &new["spec"]).await?,
        _ => patched(&Value::Null, &new["spec"]),
    };

    let crd = json!(crds::definitions()[0]);
    if let Some(path) =
        unknown_field(&spec, &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"])
    {
        return Err(Error::Invalid(format!("spec{path}: unknown field; check its spelling and indentation")));
    }

    let mut stored = live.cloned().unwrap_or_else(|| {
        json!({"apiVersion": new["apiVersion"], "kind": "Jitsi", "metadata": {"name": name, "namespace": namespace}})
    });
    let changes = json!({"spec": between(&stored["spec"], &spec)});
    stored["spec"] = spec;

    let api = jitsis(client, namespace);
    let result = if live.is_some() {
        read("test the Jitsi", api.patch(name, &PatchParams::default().dry_run(), &Patch::Merge(changes))).await
    } else {
        let object = serde_json::from_value(stored.clone()).map_err(|error| Error::Invalid(error.to_string()))?;
        read("test the Jitsi", api.create(&PostParams { dry_run: true, field_manager: None }, &object)).await
    };
    let error = match result {
        Ok(admitted) => return Ok(json!(admitted)),
        Err(error) => error,
    };

    let why = match error.answer() {
        Some(status) if status.code == 403 && status.message.contains(" cannot ") => "this user may not change it",
        Some(status) if status.code == 404 => "its namespace does not exist",
        Some(status) if status.code == 403 => return Err(Error::Invalid(status.message.clone())),
        _ => return Err(error.into()),
    };
    notes.push(format!("The API server has not validated the Jitsi, because {why}."));
    if live.is_none() {
        stored["metadata"]["uid"] = json!("preview");
    }
    Ok(stored)
}

async fn merged(client: &Client, live: &Value, new: &Value) -> Result<Value, Error> {
    let spec = &live["spec"];
    let managers = live["metadata"]["managedFields"].as_array().map_or(&[][..], Vec::as_slice);
    let owned_by = |manager: &Value| owned(spec, &manager["fieldsV1"]["f:spec"]);

    // A server-side apply removes the fields that only its manager owns. Every complete spec has a domain.
    let applies =
        |manager: &&Value| manager["operation"] == "Apply" && manager["fieldsV1"]["f:spec"]["f:domain"].is_object();
    if let Some(tool) = managers.iter().find(applies) {
        let others = managers.iter().filter(|other| *other != tool && other["fieldsV1"]["f:spec"].is_object());
        let without_removed = patched(spec, &between(&owned_by(tool), new));
        return Ok(patched(&others.fold(without_removed, |spec, other| patched(&spec, &owned_by(other))), new));
    }

    // Helm 3 sends only the difference between its two manifests, so a change with kubectl can outlast it.
    if let Some(released) = released_spec(client, live).await? {
        return Ok(patched(spec, &between(&released, new)));
    }

    let last_applied = live["metadata"]["annotations"][LAST_APPLIED].as_str().unwrap_or_default();
    let last_applied: Value = serde_json::from_str(last_applied).unwrap_or_default();
    Ok(patched(&patched(spec, &between(&last_applied["spec"], new)), new))
}

/// Returns the part of `value` that an entry of `managedFields` lists. A list counts as one field.
fn owned(value: &Value, fields: &Value) -> Value {
    let Some(fields) = fields.as_object().filter(|fields| value.is_object() && !fields.is_empty()) else {
        return value.clone();
    };

    let named = fields.iter().filter_map(|(key, inner)| Some((key.strip_prefix("f:")?, inner)));
    named.map(|(name, inner)| (name, owned(&value[name], inner))).collect()
}

/// Returns the spec in the manifest of the Helm release to which the Jitsi belongs.
async fn released_spec(client: &Client, live: &Value) -> Result<Option<Value>, Error> {
    let annotation = |name: &str| live["metadata"]["annotations"][format!("meta.helm.sh/release-{name}")].as_str();
    let Some((release, namespace)) = annotation("name").zip(annotation("namespace")) else { return Ok(None) };

    let params = ListParams::default().labels(&format!("owner=helm,status=deployed,name={release}"));
    let secrets =
        read("read the Helm release", Api::<Secret>::namespaced(client.clone(), namespace).list(&params)).await?;

    let unpack = |secret: &Secret| {
        let packed = BASE64_STANDARD.decode(&secret.data.as_ref()?.get("release")?.0).ok()?;
        let unpacked = BufReader::new(GzDecoder::new(&packed[..]).take(MAX_RELEASE_BYTES));
        let release: Release = serde_json::from_reader(unpacked).ok()?;

        let manifest = Manifest::parse(release.manifest.as_bytes()).ok()?;
        let jitsi = manifest.of_kind("Jitsi").find(|jitsi| jitsi["metadata"]["name"] == live["metadata"]["name"]);
        jitsi.map(|jitsi| jitsi["spec"].clone())
    };
    let unknown = || Error::Unavailable(format!("found no manifest of the Helm release {release} in its Secrets"));
    match secrets.iter().find_map(unpack) {
        // Helm leaves the Jitsi behind when its release is uninstalled.
        None if secrets.items.is_empty() => Ok(None),
        spec => spec.ok_or_else(unknown).map(Some),
    }
}

/// Returns the path of a field that the schema does not have. The controller would ignore it.
fn unknown_field(value: &Value, schema: &Value) -> Option<String> {
    if let Some(items) = value.as_array() {
        let mut items = items.iter().enumerate();
        return items.find_map(|(index, item)| Some(format!("[{index}]{}", unknown_field(item, &schema["items"])?)));
    }

    let known = schema["properties"].as_object().filter(|_| schema["x-kubernetes-preserve-unknown-fields"] != true)?;
    value.as_object()?.iter().find_map(|(name, value)| match known.get(name) {
        Some(schema) => Some(format!(".{name}{}", unknown_field(value, schema)?)),
        None => Some(format!(".{name}")),
    })
}

/// Makes the reader assume the manifest's Secrets and ConfigMaps. Returns the existing ones whose data changes.
pub(super) async fn assume_data(reader: &Reader, manifest: &Manifest, namespace: &str) -> Result<Vec<String>, Error> {
    let mut changed = Vec::new();
    for resource in [ApiResource::erase::<Secret>(&()), ApiResource::erase::<ConfigMap>(&())] {
        let api = Api::<DynamicObject>::namespaced_with(reader.client.clone(), namespace, &resource);

        for new in manifest.of_kind(&resource.kind).filter(|new| manifest.namespace_of(new) == namespace) {
            let name = new["metadata"]["name"].as_str().unwrap_or_default();
            let live = json!(reader.get(&api, name).await?);

            let plain = new["stringData"].as_object().into_iter().flatten();
            let encode = |text: &Value| json!(text.as_str().map(|text| BASE64_STANDARD.encode(text)));
            let encoded: Value = plain.map(|(key, text)| (key.clone(), encode(text))).collect();
            // Data replaces the existing data. An object without any may be filled by another program.
            let has_data = ["data", "stringData", "binaryData"].iter().any(|field| !new[field].is_null());
            let kept = if has_data { patched(&live, &json!({"data": null, "binaryData": null})) } else { live.clone() };
            let stored = patched(&patched(&kept, new), &json!({"data": encoded}));

            let is_valid = match resource.kind.as_str() {
                "Secret" => serde_json::from_value::<Secret>(stored.clone()).is_ok(),
                _ => serde_json::from_value::<ConfigMap>(stored.clone()).is_ok(),
            };
            if !is_valid || encoded.as_object().into_iter().flatten().any(|(_, text)| text.is_null()) {
                return Err(Error::Invalid(format!("the {} {name} has a value of the wrong type", resource.kind)));
            }

            if !live.is_null() && !super::fields::changed(&live["data"], &stored["data"]).is_empty() {
                changed.push(format!("the {} {name}", resource.kind));
            }
            reader.assume(&resource.plural, stored);
        }
    }
    Ok(changed)
}
