//! Polls every Jicofo directly every [`POLL_INTERVAL`], to check that it responds and has bridges. This triggers shard
//! reconciles for failures that Kubernetes detects late or never: a lost node, a hung process, or the loss of external
//! bridges.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use controller_plan::shard::JicofoStats;
use futures_util::{Stream, StreamExt, future::join_all, stream};

use super::Context;
use crate::observe;

/// Interval at which every Jicofo is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Polls every Jicofo periodically, and yields the UIDs of the shards to reconcile: those whose Jicofo has changed its
/// health or got its first conference, and those whose cordoned nodes or refusal by the proxies have
/// changed.
pub fn changed_shards(context: Arc<Context>) -> impl Stream<Item = BTreeSet<String>> + Send {
    stream::repeat(()).filter_map(move |()| {
        let context = context.clone();
        async move {
            tokio::time::sleep(POLL_INTERVAL).await;

            let poller = &context.state.jicofo;
            let due = poller.due(context.now());
            let polls = due.iter().map(async |(shard, addresses)| {
                let at = context.now();
                let response = JicofoStats::any(&observe::jicofo_stats(&*context.pod_client, addresses).await);
                poller.record_poll(shard, &response, at).then(|| shard.clone())
            });

            let mut changed: BTreeSet<_> = join_all(polls).await.into_iter().flatten().collect();
            changed.extend(context.state.nodes.take_changed_shards());
            changed.extend(context.state.refused_shards.take_changed());
            (!changed.is_empty()).then_some(changed)
        }
    })
}
