//! The messages of the module's feed, and their encryption.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    hmac,
};
use proxy_routing::joining::BridgeCounters;
use router_core::room::RoomKey;
use serde::{Deserialize, Serialize, de::IgnoredAny};

use super::Attendance;

/// Total size of the answers in one poll, beyond which further answers wait for the next poll. It keeps the request
/// below nginx's default body limit of 1 MiB.
const MAX_ANSWER_BYTES: usize = 256 * 1024;
/// Bytes that a stored record occupies in addition to its strings.
const RECORD_OVERHEAD: usize = 768;

/// A set of protection names, such as `password`. It is encoded as a map whose values are all true, because Lua cannot
/// distinguish an empty list from an empty map.
pub(super) type Protections = BTreeMap<String, bool>;

/// Identifies a meeting without storing its name. It includes a hash of the JID, because several JIDs can have the same
/// room key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(super) struct MeetingId {
    pub(super) room: RoomKey,
    pub(super) jid: [u8; 32],
}

/// A shard's report about a meeting. It has no `Debug` implementation, because it contains the room's password.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Record {
    /// Increases whenever the meeting starts or is restored.
    pub(super) generation: u64,
    /// Increases with each change within a generation.
    pub(super) revision: u64,
    /// A random ID that changes with the rules. The module also sends it to the clients.
    pub(super) rules: String,
    pub(super) protections: Protections,
    /// Whether a participant is connected.
    pub(super) occupied: bool,
    /// The meeting's rules and each participant's rights (seats), as JSON. The proxy reads only the IDs of the seats.
    /// It is empty if the meeting has ended.
    pub(super) state: String,
    /// The polls and the names of the breakout rooms, as JSON. A meeting can be restored without them.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) extras: String,
    /// It is not passed on, because it plays no part in restoring the meeting.
    #[serde(skip_serializing)]
    pub(super) attendance: Option<Attendance>,
}

impl Record {
    pub(super) fn seats(&self) -> Option<BTreeSet<String>> {
        #[derive(Deserialize)]
        struct State {
            seats: BTreeMap<String, IgnoredAny>,
        }

        let state: State = serde_json::from_str(&self.state).ok()?;
        Some(state.seats.into_keys().collect())
    }

    pub(super) fn bytes(&self) -> usize {
        let protections: usize = self.protections.keys().map(|name| name.len() + size_of::<String>()).sum();
        let sessions = self.attendance.as_ref().map_or(0, |attendance| attendance.sessions.len());
        RECORD_OVERHEAD + self.rules.len() + protections + self.state.len() + self.extras.len() + sessions
    }
}

/// The response to a poll.
#[derive(Deserialize)]
pub(super) struct Page {
    /// An ID that changes whenever the module restarts. `cursor` is only valid together with this ID.
    pub(super) boot: String,
    pub(super) cursor: u64,
    /// The module's release.
    pub(super) version: String,
    /// The protections that the shard can restore.
    pub(super) supported: Protections,
    /// The shard's health. It is present if the poll has requested it and the module has already determined it.
    pub(super) health: Option<Health>,
    /// The number of processes that follow the feed and place rooms.
    #[serde(default)]
    pub(super) proxies: usize,
    /// The telephone calls that the module has refused since it started.
    #[serde(default)]
    pub(super) refused_calls: u32,
    #[serde(default)]
    pub(super) misrouted_rooms: u32,
    #[serde(default)]
    pub(super) rooms_without_bridge: u32,
    /// The JIDs of the rooms that get no bridge while the bridges have a fault.
    #[serde(default)]
    pub(super) failed_rooms: BTreeMap<String, bool>,
    /// The parts of the web application that the page script has not found, as the latest page has reported them.
    #[serde(default)]
    pub(super) missing_internals: BTreeMap<String, bool>,
    /// The changed records, by JID.
    pub(super) records: BTreeMap<String, Record>,
    /// The IDs of the lookups that this replica has not answered, by JID.
    pub(super) lookups: BTreeMap<String, String>,
}

/// The health and configuration of a shard, as its module reports them.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct Health {
    /// Whether Jicofo responds, or `None` if the module cannot find its address.
    pub(crate) jicofo: Option<bool>,
    /// The number of bridges in each state, or `None` if they use another XMPP server.
    pub(crate) bridges: Option<BTreeMap<String, u32>>,
    /// The number of connected recorders, including the busy ones.
    pub recorders: Option<u32>,
    /// The counters of each bridge that publishes them, by its nickname.
    pub media: BTreeMap<String, BridgeCounters>,
    /// The domain of the MUC component on which the module is enabled.
    pub muc: String,
    /// The main domain's authentication provider.
    pub authentication: String,
    /// The names of the features that the shard's configuration enables, such as `guests`.
    flags: Protections,
    /// Hashes of the settings that must be equal on all shards, by their names.
    pub settings: BTreeMap<String, String>,
    /// The configured modules that Prosody has loaded, as words of the form `NAME:HASH`. Empty before 0.4.0.
    pub modules: String,
}

impl Health {
    pub fn has(&self, flag: &str) -> bool {
        self.flags.contains_key(flag)
    }

    /// Returns the host and the port of each server that Prosody advertises for TURN over TLS.
    pub(crate) fn turn_servers(&self) -> impl Iterator<Item = (&str, u16)> {
        let servers = self.flags.keys().filter_map(|flag| flag.strip_prefix("turns ")?.split_once(' '));
        servers.filter_map(|(host, port)| Some((host, port.parse().ok()?)))
    }
}

/// A replica's response to a lookup, which the module makes before a participant enters a room.
#[derive(Serialize)]
pub(super) struct Answer {
    /// Whether the room is pinned to the shard that made the lookup.
    pub(super) pinned: bool,
    /// Seconds since the room moved to that shard. Set only if the move was recent and this replica may have missed the
    /// record of the room's meeting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) moved: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) record: Option<Record>,
}

/// A request for the next page of the feed. It also carries the answers to the previous page's lookups.
#[derive(Default, Serialize)]
pub(super) struct Poll {
    /// Identifies this process.
    pub(super) follower: String,
    pub(super) boot: String,
    pub(super) cursor: u64,
    /// Whether this process places rooms, which it does not after a hand-over or while its peers reject it.
    pub(super) active: bool,
    /// Whether the module should report the shard's health.
    pub(super) health: bool,
    /// Whether this is the last poll of a process whose exit interrupts no client.
    pub(super) exits: bool,
    /// The answers by the ID of their lookup.
    pub(super) answers: BTreeMap<String, Answer>,
}

impl Poll {
    /// Sets as many answers as fit into `MAX_ANSWER_BYTES`. The module repeats the lookups that remain unanswered.
    pub(super) fn set_answers(&mut self, answers: impl Iterator<Item = (String, Answer)>) {
        let mut bytes = 0;
        let fits = |(_, answer): &(String, Answer)| {
            let has_space = bytes < MAX_ANSWER_BYTES;
            bytes += answer.record.as_ref().map_or(0, Record::bytes);
            has_space
        };

        self.answers = answers.take_while(fits).collect();
    }

    /// Returns the encrypted request, and the key that opens only the response to it.
    pub(super) fn seal(&self, key: &[u8]) -> Option<(Vec<u8>, ResponseKey)> {
        let nonce: [u8; 12] = rand::random();
        let request_key = derive(key, b"roompin request")?;
        let response_key = derive(key, &[&b"roompin response"[..], &nonce].concat())?;

        let mut data = serde_json::to_vec(self).ok()?;
        request_key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut data).ok()?;

        Some(([nonce.as_slice(), &data].concat(), ResponseKey(response_key)))
    }
}

pub(super) struct ResponseKey(LessSafeKey);

impl ResponseKey {
    /// Returns `None` if the response is not authentic or not a page.
    pub(super) fn open(&self, response: &mut [u8]) -> Option<Page> {
        let (nonce, data) = response.split_first_chunk_mut()?;
        let text = self.0.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), data).ok()?;

        // Lua strings may contain invalid UTF-8. Decode lossily, so that one room's text cannot invalidate the page.
        serde_json::from_str(&String::from_utf8_lossy(text)).ok()
    }
}

fn derive(key: &[u8], purpose: &[u8]) -> Option<LessSafeKey> {
    let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), purpose);
    UnboundKey::new(&AES_256_GCM, derived.as_ref()).ok().map(LessSafeKey::new)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use testkit::repository::{read, released};

    use super::*;

    #[test]
    fn records_of_earlier_releases_are_passed_on_whole() {
        for path in released("module-page.json") {
            let mut original: Value = serde_json::from_str(&read(&path)).unwrap();
            original["version"] = "".into();
            let page: Page = serde_json::from_value(original.clone()).unwrap();

            assert!(!page.records.is_empty() && page.health.is_some_and(|health| !health.muc.is_empty()));
            assert_eq!(serde_json::to_value(page.records).unwrap(), original["records"]);
        }
    }

    #[test]
    fn response_is_valid_only_unchanged_and_for_its_own_request() {
        let (_, first) = Poll::default().seal(b"key").unwrap();
        let (_, second) = Poll::default().seal(b"key").unwrap();

        let mut page = br#"{"version":"","boot":"b","cursor":1,"supported":{},"records":{},"lookups":{}}"#.to_vec();
        first.0.seal_in_place_append_tag(Nonce::assume_unique_for_key([0; 12]), Aad::empty(), &mut page).unwrap();
        let response = [&[0; 12][..], &page].concat();

        assert!(first.open(&mut response.clone()).is_some());
        assert!(second.open(&mut response.clone()).is_none());
        for position in 0..response.len() {
            let mut changed = response.clone();
            assert!(first.open(&mut changed.clone()[..position]).is_none());

            changed[position] ^= 1;
            assert!(first.open(&mut changed).is_none());
        }
    }
}
