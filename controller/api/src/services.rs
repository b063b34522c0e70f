//! Specs of the services that all shards share: the whiteboard, Etherpad and subtitles.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    PodSettings,
    schema::{self, ObjectName},
};

/// Settings for the whiteboard server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WhiteboardSpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,

    /// Runs the whiteboard server (excalidraw-backend) and offers the whiteboard in conferences. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub enabled: bool,
}

/// Settings for the Etherpad server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct EtherpadSpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,

    /// Runs Etherpad and offers a shared document (a pad) in conferences. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub enabled: bool,

    /// Name of an existing PersistentVolumeClaim that stores the pads. The controller never changes or deletes the
    /// claim. If unset, the controller creates the claim `NAME-pads`, unless `env` selects a database server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim_name: Option<ObjectName>,

    /// Naming scheme for pads. With `random`, each conference gets a new pad whose name cannot be guessed. With `room`,
    /// a room keeps its pad between conferences, and anyone who knows the room name can read and edit the pad without
    /// logging in. Changing this field replaces the shards. Defaults to `random`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_enum::<PadNames>")]
    pub names: Option<PadNames>,
}

/// Naming scheme for pads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PadNames {
    /// Each conference gets a pad with a random name.
    #[default]
    Random,
    /// A pad has the name of its room, without the tenant.
    Room,
}

/// Settings for live subtitles.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.enabled) || !self.enabled || has(self.secretName) != has(self.url)").message(
    "write either 'secretName' (a Secret with the API key of a speech provider) or 'url' (your own transcription service)"
))]
pub struct SubtitlesSpec {
    /// Pod settings.
    #[serde(flatten)]
    pub pod: PodSettings,

    /// Offers subtitles in conferences. Requires either `secretName` or `url`. Changing this field replaces the shards.
    /// Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub enabled: bool,

    /// Name of a Secret with the API key of a speech provider, such as `OPENAI_API_KEY` or `DEEPGRAM_API_KEY`. The
    /// controller runs opus-transcriber-proxy with the Secret's keys as its environment. That server sends the
    /// participants' speech to the provider, who charges for it. Not available in a JitsiShard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<ObjectName>,

    /// WebSocket URL of your own transcription service, such as
    /// `wss://speech.example.org/transcribe?sessionId={{MEETING_ID}}&sendBack=true`. Jicofo replaces `{{MEETING_ID}}`
    /// with the ID of the conference. The controller runs no pod in this case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    #[x_kube(validation = Rule::new(r#"self.matches(r"^wss?://[^/?#]") && self.matches(r"^[-A-Za-z0-9._~:/?#@!$&'()*+,;=%{}\[\]]+$")"#).message(
        "write a URL that begins with ws:// or wss://, and percent-encode spaces, double quotes and other special characters"
    ))]
    #[x_kube(validation = Rule::new("self.contains('{{MEETING_ID}}')").message(
        "write {{MEETING_ID}} where the ID of the conference belongs, such as '?sessionId={{MEETING_ID}}'"
    ))]
    pub url: Option<String>,
}
