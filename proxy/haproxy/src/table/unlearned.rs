//! Tracks the stick table entries that did not become pins. If traffic were switched from HAProxy to Roompin, their
//! rooms would be placed anew, possibly on other shards.

use std::collections::BTreeMap;

use router_core::time::Timestamp;

use crate::session::Server;

/// Maximum number of unknown servers that are tracked.
const MAX_SERVERS: usize = 100;

/// The reason why an entry did not become a pin.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    Truncated,
    Full,
    UnknownServer(Server),
}

/// Maps each reason why entries did not become pins to the time at which the last such entry expires in HAProxy.
#[derive(Default)]
pub(super) struct Unlearned(BTreeMap<Cause, Timestamp>);

impl Unlearned {
    pub(super) fn record(&mut self, cause: Cause, expires: Timestamp) {
        if let Cause::UnknownServer(server) = &cause {
            // An entry without a server does not assign its room to a shard. HAProxy only keeps counters in it.
            let is_placement = *server != Server::default();
            let has_room = self.0.len() < MAX_SERVERS || self.0.contains_key(&cause);
            if !is_placement || !has_room {
                return;
            }
        }

        let latest = self.0.entry(cause).or_insert(expires);
        *latest = expires.max(*latest);
    }

    /// Stops reporting `server` as unknown, because it now maps to a shard. Its earlier entries are not lost: a change
    /// of the shards triggers a resync, in which HAProxy sends them again.
    pub(super) fn resolve(&mut self, server: &Server) {
        if !self.0.is_empty() {
            self.0.remove(&Cause::UnknownServer(server.clone()));
        }
    }

    /// Removes the causes whose entries have all expired. Returns a message for each remaining cause that tells the
    /// operator how to fix it.
    pub(super) fn describe(&mut self, now: Timestamp) -> Vec<String> {
        self.0.retain(|_, expires| *expires > now);
        self.0.keys().map(Cause::describe).collect()
    }
}

impl Cause {
    fn describe(&self) -> String {
        match self {
            Self::Truncated => {
                "HAProxy has truncated the names of rooms, which the log lists. Switch when these rooms \
                are empty, or add a second stick table: docs/migrate-haproxy.md#long-room-names. Do not change len, \
                because HAProxy would lose its table."
                    .into()
            }
            Self::Full => "The stick table has more rooms than haproxy.max_rooms. Raise that limit.".into(),
            Self::UnknownServer(Server { id, text }) => {
                let name = text.as_deref().map_or_else(|| id.unwrap_or(0).to_string(), str::to_owned);
                format!("HAProxy has rooms on the server {name}, which matches no shard. Add it to haproxy.servers.")
            }
        }
    }
}
