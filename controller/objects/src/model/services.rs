//! Desired state of the services that all shards share.

use super::PodModel;

/// Desired state of the servers for the whiteboard, Etherpad and subtitles.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServicesModel {
    /// Pod settings of the whiteboard server, if it is enabled.
    pub whiteboard: Option<PodModel>,
    /// Etherpad, if it is enabled.
    pub etherpad: Option<EtherpadModel>,
    /// The subtitles server, unless subtitles are disabled or use an external service.
    pub subtitles: Option<SubtitlesServerModel>,
}

/// Desired state of Etherpad.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EtherpadModel {
    /// Pod settings.
    pub pod: PodModel,
    /// Name of the PersistentVolumeClaim that stores the pads.
    pub claim: Option<String>,
}

/// Desired state of the subtitles server.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SubtitlesServerModel {
    /// Pod settings.
    pub pod: PodModel,
    /// Name of the Secret with the server's environment.
    pub secret: String,
}

/// Desired state of subtitles in a shard.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SubtitlesModel {
    /// Template of the URL to which the bridges send audio.
    pub url: String,
}
