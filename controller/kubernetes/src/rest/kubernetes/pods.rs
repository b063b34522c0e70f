//! Implements the routes' [`Backend`] with JitsiShards and pods.

mod sidecar;

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use controller_api::{GroupSpec, JitsiShard, RECONFIGURE_REQUESTED, SHARD_LABEL};
use controller_rest::{
    audit::{Entry, Item},
    auth::{Caller, Guard},
    backend::{Backend, Edit, InstanceState, Pending, Platform, SidecarMessage, SidecarReply},
    edit,
    group::ScalingGroup,
    metrics::RestMetrics,
    refusal::{Problem, Refusal},
    report::iso,
};
use futures_util::future::BoxFuture;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    find::{self, Found},
    write,
};
use crate::{
    apply::{ownership::is_left_over, read, scoped},
    audit,
    observe::PodView,
    rest::{Rest, instance::Instance},
};

/// Time for which the result of `/health?deep` is cached. The endpoint is unauthenticated, so without the cache any
/// client could flood the API server through it.
const DEEP_HEALTH_TTL: Duration = Duration::from_secs(5);

impl Backend for Rest {
    fn platform(&self) -> Platform {
        Platform::Pods
    }

    fn now(&self) -> Timestamp {
        Self::now(self)
    }

    fn metrics(&self) -> &RestMetrics {
        &self.metrics.rest
    }

    fn guard(&self) -> &Guard {
        &self.guard
    }

    fn is_shutting_down(&self) -> bool {
        self.shutting_down.load(Relaxed)
    }

    fn in_sync(&self) -> Result<(), Refusal> {
        Self::in_sync(self)
    }

    fn is_healthy(&self) -> BoxFuture<'_, bool> {
        Box::pin(async {
            if let Some((at, reachable)) = *self.deep_health.lock()
                && at.elapsed() < DEEP_HEALTH_TTL
            {
                return reachable;
            }

            let shards: Api<JitsiShard> = scoped(&self.client, self.namespace.as_deref());
            let reachable =
                read("list JitsiShards", shards.list_metadata(&ListParams::default().limit(1))).await.is_ok();
            *self.deep_health.lock() = Some((Instant::now(), reachable));
            reachable
        })
    }

    fn groups(&self) -> Pending<'_, Vec<ScalingGroup>> {
        Box::pin(async { Ok(find::all(self).await?.iter().map(Found::scaling_group).collect()) })
    }

    fn group<'a>(&'a self, name: &'a str) -> Pending<'a, ScalingGroup> {
        Box::pin(async { Ok(find::group(self, name).await?.scaling_group()) })
    }

    fn instances<'a>(&'a self, name: &'a str) -> Pending<'a, (ScalingGroup, Vec<InstanceState>)> {
        Box::pin(async {
            let found = find::group(self, name).await?;
            let pods = pods(self, &found).await?;
            let now = self.now();
            Ok((found.scaling_group(), pods.iter().map(|pod| Instance(pod).state(now)).collect()))
        })
    }

    fn audit<'a>(&'a self, name: &'a str) -> Pending<'a, Vec<Item>> {
        Box::pin(async {
            let found = find::group(self, name).await?;
            Ok(audit::items(&self.client, &found.shard, found.kind).await?)
        })
    }

    fn write<'a>(&'a self, name: &'a str, edit: Edit<'a>) -> Pending<'a, ()> {
        Box::pin(
            async move { write::change(self, name, |found, own| edit(&found.scaling_group(), own)).await.map(drop) },
        )
    }

    fn put<'a>(&'a self, name: &'a str, body: &'a Value) -> Pending<'a, ()> {
        Box::pin(async move {
            let now = self.now();
            match self.write(name, &|group, own| edit::whole(group, &own, body, now)).await {
                Err(Refusal::NotFound(why)) => Err(Refusal::invalid(Problem::name(format!(
                    "{why}. Groups are defined by JitsiShards and cannot be created through this API."
                )))),
                result => result,
            }
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> Pending<'a, ()> {
        Box::pin(async {
            let found = find::group(self, name).await?;
            let active = pods(self, &found).await?.iter().any(|pod| !Instance(pod).ended());

            let why = if active { "This group has active instances. It" } else { "The group" };
            Err(Refusal::invalid(Problem::name(format!(
                "{why} is part of the JitsiShard '{}' and exists while that shard has {}; disable it there. \
                 POST /groups/actions/reset reverts changes made through this API.",
                found.shard.name_any(),
                found.kind.as_str()
            ))))
        })
    }

    fn reset(&self) -> Pending<'_, ()> {
        Box::pin(async {
            let mut shards: Vec<_> = find::all(self).await?.into_iter().map(|found| found.shard).collect();
            shards.dedup_by_key(|shard| shard.uid());

            let only_count =
                |group: GroupSpec| GroupSpec { kind: group.kind, desired: group.desired, ..Default::default() };
            for shard in &shards {
                write::change_shard(self, shard, |own| own.into_iter().map(only_count).collect()).await?;
            }
            Ok(())
        })
    }

    fn reconfigure<'a>(&'a self, name: &'a str) -> Pending<'a, Vec<InstanceState>> {
        Box::pin(reconfigure(self, name))
    }

    fn sidecar<'a>(&'a self, message: &'a SidecarMessage, caller: &'a Caller) -> Pending<'a, SidecarReply> {
        Box::pin(sidecar::receive(self, message, caller))
    }
}

/// Lists all pods of a group.
async fn pods(rest: &Rest, found: &Found) -> Result<Vec<Pod>, Refusal> {
    let api: Api<Pod> = Api::namespaced(rest.client.clone(), &found.namespace());
    let selector =
        format!("{SHARD_LABEL}={},app.kubernetes.io/component={}", found.shard.name_any(), found.kind.as_str());

    let mut pods = read("list pods", api.list(&ListParams::default().labels(&selector))).await?.items;
    pods.retain(|pod| !is_left_over(pod, &found.shard.metadata));
    Ok(pods)
}

async fn reconfigure(rest: &Rest, name: &str) -> Result<Vec<InstanceState>, Refusal> {
    let found = find::group(rest, name).await?;
    let now = rest.now();

    let mut notified = Vec::new();
    let mut failed = None;
    for pod in pods(rest, &found).await? {
        if Instance(&pod).ended() || PodView(&pod).is_deleting() {
            continue;
        }
        match sidecar::annotate(rest, &pod, json!({ RECONFIGURE_REQUESTED: iso(now) })).await {
            Ok(()) => notified.push(InstanceState { reconfigure: Some(iso(now)), ..Instance(&pod).state(now) }),
            Err(error) => failed = Some(error),
        }
    }

    if !notified.is_empty() {
        let instances = notified.iter().map(|instance| instance.id.clone()).collect();
        let item = Item { at: now, entry: Entry::ReconfigureAsked { instances } };
        if let Err(error) = audit::append(&rest.client, None, &found.shard, found.kind, &[item]).await {
            tracing::warn!(%error, "cannot write the audit log");
        }
    }

    match failed {
        Some(error) => Err(Refusal::Failed(format!("Failed to trigger reconfiguration: {error}"))),
        None => Ok(notified),
    }
}
