//! Keeps a Jitsi's shard on the images that it was created with.
//!
//! A Jitsi writes the registry and the tag into the spec of each shard, so that a controller with other defaults does not
//! change them. Earlier releases did not, so the images of their shards are read from the workloads.

use controller_objects::build::{Component, name};
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use kube::{
    Api,
    api::{ApiResource, DynamicObject},
};
use serde_json::{Value, json};

use crate::{apply::Error, kube_client::reader::Reader};

/// Completes `image.registry` and `image.tag` in the `spec` of a shard from the workloads that it has.
pub(crate) async fn complete(reader: &Reader, namespace: &str, shard: &str, spec: &mut Value) -> Result<(), Error> {
    for (component, resource) in [
        (Component::Prosody, ApiResource::erase::<StatefulSet>(&())),
        (Component::Jicofo, ApiResource::erase::<Deployment>(&())),
        (Component::Web, ApiResource::erase::<Deployment>(&())),
    ] {
        let is_complete = spec["image"]["registry"].is_string() && spec["image"]["tag"].is_string();
        let has_custom_image = spec[component.as_str()]["image"].as_str().is_some_and(|image| !image.is_empty());
        if is_complete || has_custom_image {
            continue;
        }

        let api: Api<DynamicObject> = Api::namespaced_with(reader.client.clone(), namespace, &resource);
        let Some(workload) = reader.get(&api, &name(shard, component)).await? else { continue };

        let containers = workload.data["spec"]["template"]["spec"]["containers"].as_array().into_iter().flatten();
        let mut images = containers.filter_map(|container| container["image"].as_str());
        let Some((registry, tag)) = images.find_map(|image| split(image, component)) else { continue };

        for (field, value) in [("registry", registry), ("tag", tag)] {
            if spec["image"][field].is_null() {
                spec["image"][field] = json!(value);
            }
        }
    }
    Ok(())
}

/// Returns the registry and the tag of a component's image. A digest, which admission may have added, is left out.
fn split(image: &str, component: Component) -> Option<(&str, &str)> {
    image.split('@').next()?.rsplit_once(&format!("/{}:", component.as_str()))
}
