//! Writes a Jitsi's status together with `status.version`, which the released type of the status cannot gain.

use std::collections::BTreeSet;

use controller_api::{JitsiShard, JitsiStatus};
use serde::Serialize;

use super::reconciler::JitsiReconciler;
use crate::reconcile::{
    Error,
    status::{self, WithCounts},
};

#[derive(PartialEq, Serialize)]
struct VersionedStatus<'a> {
    #[serde(flatten)]
    status: JitsiStatus,
    #[serde(skip_serializing_if = "str::is_empty")]
    version: &'a str,
}

impl WithCounts for VersionedStatus<'_> {
    fn without_counts(&self) -> Self {
        Self { status: self.status.without_counts(), version: self.version }
    }
}

impl JitsiReconciler<'_> {
    pub(super) async fn write_status(&self, status: &JitsiStatus) -> Result<(), Error> {
        let announced = self.own_shards().filter(|shard| shard.status.as_ref().is_some_and(|one| one.state.is_some()));
        let version = Vec::from_iter(announced.filter_map(web_tag).collect::<BTreeSet<_>>()).join(",");

        // The version changes only with a shard's phase or its `upToDate`, so it never needs a write of its own.
        let versioned = |status: &JitsiStatus| VersionedStatus { status: status.clone(), version: &version };
        let old = self.jitsi.status.as_ref().map(versioned);

        status::write(self.context, self.jitsi, old.as_ref(), &versioned(status)).await.map(drop)
    }
}

fn web_tag(shard: &JitsiShard) -> Option<&str> {
    let template = &shard.spec.template;

    match template.web.as_ref().and_then(|web| web.pod.image.as_deref()).filter(|image| !image.is_empty()) {
        Some(image) => image.split('@').next()?.rsplit('/').next()?.split_once(':').map(|(_, tag)| tag),
        None => template.image.as_ref()?.tag.as_deref(),
    }
}
