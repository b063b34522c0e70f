//! Builds the objects that exist once per Jitsi.

use super::objects::JitsiObjects;
use crate::{
    components::{self, media_router},
    model::{Component, JitsiModel},
    resources::{
        input::JitsiInput,
        labels::{Target, with_common},
        monitor::pod_monitor,
        object::{Kinds, Object},
        overlay, policy,
        wiring::Wiring,
    },
};

/// Builds all objects of a Jitsi except its shards.
pub fn jitsi(input: JitsiInput<'_>) -> JitsiObjects {
    let JitsiInput { model, secrets, kinds } = input;
    let mut objects = JitsiObjects { secrets: vec![secrets.copies(model)], ..JitsiObjects::default() };

    for definition in components::ALL {
        let component = definition.descriptor().component;
        let built = match definition.jitsi_wiring(model) {
            Some(wiring) if wiring.is_sidecar => definition.jitsi_objects(&input),
            Some(wiring) => with_derived(model, component, &wiring, definition.jitsi_objects(&input), kinds),
            // A component that runs in the shards can also have objects that all shards share, such as a Service.
            None if definition.shard_wiring(&model.sample).is_some() => definition.jitsi_objects(&input),
            None => continue,
        };

        for object in built {
            let object = with_common(&model.sample, object);
            objects.insert(component, overlay::apply_to_object(&model.overlays, component, object));
        }
    }

    objects
}

/// Builds the objects of the media routers in the order in which they are applied, even if the spec no longer enables
/// the routers.
pub fn routers(model: &JitsiModel, kinds: Kinds) -> Vec<Object> {
    let objects = media_router::objects::all(model).into_iter();
    let objects = objects.map(|object| overlay::apply_to_object(&model.overlays, Component::Media, object)).collect();
    with_derived(model, Component::Media, &media_router::wiring(model), objects, kinds)
}

/// Returns `objects` together with the policies and the PodMonitor that are derived from the component's `wiring`. In
/// the result, the policies precede the workloads that they protect.
fn with_derived(
    model: &JitsiModel,
    component: Component,
    wiring: &Wiring,
    objects: Vec<Object>,
    kinds: Kinds,
) -> Vec<Object> {
    let (workloads, mut all): (Vec<_>, Vec<_>) =
        objects.into_iter().partition(|object| object.pod_template().is_some());
    all.extend(policy::for_jitsi(model, component, wiring));
    all.extend(workloads);
    all.extend(pod_monitor(&model.sample, Target::in_jitsi(model, component), wiring, kinds));
    all
}
