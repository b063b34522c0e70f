//! The preStop hook that lets a deleted or evicted bridge finish its calls.
//!
//! The hook drains the bridge and polls its statistics. It requests the graceful shutdown only when the bridge is
//! empty, because a bridge refuses new conferences after that request, and it may be the shard's only bridge. The hook
//! returns when
//!
//! - the bridge reports that it is shutting down, which it does once it is empty and accepts no participants;
//! - the process has exited (curl's exit code 7). A timeout or an error response never ends the wait;
//! - the bridge has had no XMPP connection for 30 s. Its conferences are lost by then, and without this rule the
//!   deletion of a shard or a namespace would wait for the whole grace period.
//!
//! The script is part of the pod template, so any change to it, comments included, replaces all bridges.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Lifecycle, PodTemplateSpec};

use crate::resources::{bare_pod::EXIT_MARGIN_SECONDS, labels::Labels, object::checksum, pod};

pub(super) fn lifecycle() -> Lifecycle {
    Lifecycle { pre_stop: Some(pod::hook(include_str!("stop_hook.sh"))), ..Default::default() }
}

/// Termination grace period of a bridge that waits up to `timeout` for its calls.
pub(super) fn grace_seconds(timeout: Duration) -> i64 {
    i64::try_from(timeout.as_secs()).unwrap_or(i64::MAX).saturating_add(EXIT_MARGIN_SECONDS)
}

/// Returns a checksum annotation for the DaemonSet if a `podTemplate` overlay changes the lifecycle hooks or the grace
/// period. Running DaemonSets have it in their pod template, so removing it would restart their bridges.
pub(super) fn overlay_annotation(base: &PodTemplateSpec, merged: &PodTemplateSpec) -> Option<Labels> {
    let [base, merged] = [base, merged].map(|template| {
        let pod = template.spec.as_ref()?;
        Some((&pod.containers.iter().find(|one| one.name == "jvb")?.lifecycle, pod.termination_grace_period_seconds))
    });
    (base != merged).then(|| [("apps.jit.si/stop-hook-checksum".to_owned(), checksum(&merged))].into())
}
