//! The components of a deployment. Each has a module that implements [`Definition`]; `validate` and `build` loop over
//! [`ALL`]. `CONTRIBUTING.md` describes how to add one.

pub(crate) mod definition;
pub mod etherpad;
pub mod jibri;
pub(crate) mod jicofo;
pub(crate) mod jigasi;
pub(crate) mod jvb;
pub(crate) mod media_router;
mod outside;
pub mod prosody;
pub mod proxy;
pub mod services;
mod subtitles;
pub(crate) mod turn;
mod visitors;
pub(crate) mod web;
mod whiteboard;

use self::definition::Definition;
use crate::{model::ShardModel, resources::shard::WiredShard};

/// The variable with the addresses that a bridge advertises to clients.
pub(crate) const ADVERTISED: &str = "JVB_ADVERTISE_IPS";

/// The variable for JVM system properties. The controller configures bridges with these properties, which override the
/// configuration files, so that `custom-jvb.conf` remains free for the user's settings.
pub(crate) const JAVA_OPTIONS: &str = "JDK_JAVA_OPTIONS";

pub(crate) const XMPP_PORT: i32 = 5222;

/// All components. Add new ones at the end: this list determines the order of Prosody's variables, and reordering those
/// variables restarts Prosody.
pub(crate) const ALL: &[&dyn Definition] = &[
    &proxy::Proxy,
    &media_router::MediaRouter,
    &prosody::Prosody,
    &jicofo::Jicofo,
    &web::Web,
    &jvb::Jvb,
    &jibri::Jibri::Recorder,
    &jibri::Jibri::Sip,
    &jigasi::Jigasi,
    &turn::Turn,
    &visitors::Visitors,
    &whiteboard::Whiteboard,
    &etherpad::Etherpad,
    &subtitles::Subtitles,
    &outside::Outside,
];

/// Collects the wiring of all components of a shard: their ports, permitted clients and shared variables.
pub(crate) fn wire(model: &ShardModel) -> WiredShard<'_> {
    WiredShard::new(
        model,
        ALL.iter().map(|component| (component.descriptor(), component.shard_wiring(model))).collect(),
    )
}

/// Returns the components that have pods in a shard.
pub(crate) fn in_shard(model: &ShardModel) -> impl Iterator<Item = &'static dyn Definition> {
    ALL.iter().copied().filter(|component| component.shard_wiring(model).is_some())
}
