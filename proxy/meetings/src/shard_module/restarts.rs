//! Detects that a part of a shard restarts, and when meetings can start there again.

use std::time::{Duration, Instant};

use router_core::shard::ShardId;

use super::{Modules, ShardReport, Status, protocol::Page};

/// Time after which a shard counts as operational although its module knows nothing about the bridges. Either they use
/// another XMPP server, or Jicofo has yet to join their room.
const UNKNOWN_BRIDGES_DELAY: Duration = Duration::from_secs(2);

/// For how long meetings have been able to start on a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Uptime {
    /// The shard has no usable module.
    Unknown,
    /// The module cannot be reached, or reports that Jicofo or the bridges are missing.
    InOutage,
    /// The time since the last outage ended. A new connection to the module counts as the end of one.
    Running(Duration),
}

impl Modules {
    pub(crate) fn uptime(&self, shard: ShardId) -> Uptime {
        let shards = self.routing.router.shards();
        let Some(name) = shards.name(shard) else { return Uptime::Unknown };
        if !self.is_enabled() || self.status(name).is_some_and(Status::is_unusable) {
            return Uptime::Unknown;
        }

        let since = self.report(name).and_then(|report| report.operational_since);
        let elapsed = since.and_then(|since| Instant::now().checked_duration_since(since));
        elapsed.map_or(Uptime::InOutage, Uptime::Running)
    }
}

/// Returns the value of [`ShardReport::operational_since`] after a page.
pub(super) fn operational_since(page: &Page, previous: Option<&ShardReport>, now: Instant) -> Option<Instant> {
    let health = page.health.as_ref();
    let bridges = health.and_then(|health| health.bridges.as_ref());

    // A bridge is `recovering` if Jicofo may avoid it, which is only a suspicion.
    let lacks_bridge =
        bridges.is_some_and(|states| !states.contains_key("working") && !states.contains_key("recovering"));
    if lacks_bridge || health.is_some_and(|health| health.jicofo == Some(false)) {
        return None;
    }

    let latest = if bridges.is_some() { now } else { now + UNKNOWN_BRIDGES_DELAY };
    let earlier =
        previous.filter(|previous| previous.boot == page.boot).and_then(|previous| previous.operational_since);
    Some(earlier.map_or(latest, |earlier| earlier.min(latest)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proxy_routing::fixtures::{self, name};
    use serde_json::{Value, json};

    use super::*;

    #[tokio::test]
    async fn uptime_restarts_with_prosody_jicofo_and_the_last_bridge() {
        let modules = Modules::new(&Arc::new(fixtures::routing(&["a"])));
        let receive = |boot: &str, jicofo: bool, bridges: Value| {
            let health = json!({"jicofo": jicofo, "bridges": bridges});
            let page = json!({"version": "", "boot": boot, "cursor": 0, "supported": {}, "records": {}, "lookups": {}, "health": health});
            modules.exchange(&name("a"), serde_json::from_value(page).unwrap()).for_each(drop);
            modules.report(&name("a")).unwrap().operational_since
        };
        let working = || json!({"working": 1, "lost": 1});

        assert!(receive("1", true, Value::Null).unwrap() > Instant::now());
        let first = receive("1", true, working());
        assert!(first.unwrap() <= Instant::now());
        assert_eq!(receive("1", true, json!({"recovering": 1})), first);
        assert!(receive("2", true, working()) > first);

        assert_eq!(receive("2", false, working()), None);
        assert_eq!(receive("2", true, json!({"stopping": 1, "lost": 1})), None);
    }
}
