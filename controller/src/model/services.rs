//! Desired state of the services that all shards share.

/// Desired state of the whiteboard, Etherpad and the subtitles service.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServicesModel {}

/// Desired state of subtitles.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SubtitlesModel {}
