//! Settings of the services that all shards share.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// Settings of the whiteboard.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct WhiteboardSpec {}

/// Settings of Etherpad.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct EtherpadSpec {}

/// Settings of subtitles.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct SubtitlesSpec {}
