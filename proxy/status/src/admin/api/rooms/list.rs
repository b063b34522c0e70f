//! `GET /v1/rooms`: paginated room list. Filtering and sorting need a single table scan and keep only one page in
//! memory.

use std::{
    cell::Cell,
    collections::{BinaryHeap, HashSet},
    fmt,
    str::FromStr,
};

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use proxy_api::rooms::RoomList;
use router_core::{
    room::{RoomKey, RoomName},
    router::PinView,
};
use serde::Deserialize;

use super::{Room, copied::path_of, room_view};
use crate::admin::{
    AdminState,
    api::{ApiError, shards},
};

/// Maximum number of rooms per page.
const MAX_LIMIT: usize = 1000;
/// Number of rooms per page if the request has no `limit`.
const DEFAULT_LIMIT: usize = 100;
/// Maximum length of the search text in bytes: enough for the longest room name in its longest encoding.
const MAX_SEARCH_BYTES: usize = 2 * router_core::room::MAX_RAW_NAME;

/// Sort order of the room list.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Sort {
    /// By key. The order is arbitrary but stable, so paging never repeats or skips a room that exists while all pages
    /// are fetched.
    #[default]
    Key,
    /// Newest pin first.
    Newest,
    /// Oldest pin first.
    Oldest,
    /// Most recently used first.
    Recent,
    /// Longest idle first.
    Idle,
    /// Rooms with the most tunnels on this replica first.
    Tunnels,
}

impl Sort {
    fn rank(self, view: &PinView) -> u64 {
        match self {
            Self::Key => 0,
            Self::Newest => u64::MAX - view.pin.created.0,
            Self::Oldest => view.pin.created.0,
            Self::Recent => u64::MAX - view.pin.last_seen.0,
            Self::Idle => view.pin.last_seen.0,
            Self::Tunnels => u64::MAX - u64::from(view.tunnels),
        }
    }
}

/// A position in the list: the sort rank, with the key as tie-breaker. Formatted as `KEY` or `RANK-KEY`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
struct PageCursor {
    rank: u64,
    key: RoomKey,
}

impl fmt::Display for PageCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.rank {
            0 => write!(f, "{}", self.key),
            rank => write!(f, "{rank:x}-{}", self.key),
        }
    }
}

impl TryFrom<String> for PageCursor {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let (rank, key) = text.split_once('-').unwrap_or(("0", &text));
        let rank = u64::from_str_radix(rank, 16).ok();
        let cursor = rank.and_then(|rank| Some(Self { rank, key: RoomKey::from_str(key).ok()? }));
        cursor.ok_or("after must be the `next` value of the previous page")
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::admin) struct ListQuery {
    shard: Option<String>,
    search: Option<String>,
    #[serde(default)]
    sort: Sort,
    limit: Option<usize>,
    after: Option<PageCursor>,
}

/// `GET /v1/rooms?shard=&search=&sort=&limit=&after=`
pub(in crate::admin) async fn list(
    State(state): State<AdminState>,
    query: Result<Query<ListQuery>, QueryRejection>,
) -> Result<Json<RoomList>, ApiError> {
    let Query(query) = query?;
    let limit = query.limit.unwrap_or(DEFAULT_LIMIT);
    if !(1..=MAX_LIMIT).contains(&limit) {
        return Err(ApiError::new(StatusCode::BAD_REQUEST, format!("limit must be a number from 1 to {MAX_LIMIT}")));
    }
    if query.search.as_ref().is_some_and(|text| path_of(text).len() > MAX_SEARCH_BYTES) {
        return Err(ApiError::new(StatusCode::BAD_REQUEST, format!("search must not exceed {MAX_SEARCH_BYTES} bytes")));
    }

    let shard = match query.shard {
        Some(name) => Some(shards::find_name(&state.routing.router.shards(), &name, StatusCode::BAD_REQUEST)?),
        None => None,
    };

    let list = state
        .scan(move |state| {
            let search = query.search.map(|text| Search::new(state, text.trim()));
            let filter = |key: RoomKey, view: &PinView| {
                shard.as_ref().is_none_or(|shard| *shard == view.pin.shard)
                    && search.as_ref().is_none_or(|search| search.matches(key))
            };

            // Scanning the whole table for each page would make a complete listing quadratic.
            let router = &state.routing.router;
            let counted = (query.sort == Sort::Key && query.after.is_some() && search.is_none()).then(|| {
                let shards = router.shards();
                let listed = shards.iter().filter(|it| shard.as_ref().is_none_or(|name| *name == it.name));
                listed.map(|it| router.rooms_on(it.id) as usize).sum()
            });
            page(state, filter, query.sort, limit, query.after, counted)
        })
        .await?;
    Ok(Json(list))
}

/// A room search. It matches the room with exactly this name or URL, rooms whose key starts with the text, and rooms
/// whose name is known to this replica and contains the text.
struct Search {
    keys: HashSet<RoomKey>,
    /// Key prefix and its length in bits.
    prefix: Option<(u128, usize)>,
    match_all: bool,
}

impl Search {
    fn new(state: &AdminState, text: &str) -> Self {
        let normalised = RoomName::new("", text);
        let mut keys: HashSet<_> = match normalised.room() {
            "" => HashSet::new(),
            part => state.routing.tunnels.rooms_named_like(part).into_iter().collect(),
        };
        if let Ok(Some(room)) = Room::resolve(state, text) {
            keys.insert(room.key);
        }

        let digits = text.len();
        let is_hex = (1..=32).contains(&digits) && text.bytes().all(|b| b.is_ascii_hexdigit());
        let prefix = u128::from_str_radix(text, 16).ok().filter(|_| is_hex).map(|prefix| (prefix, 4 * digits));

        Self { keys, prefix, match_all: text.is_empty() }
    }

    fn matches(&self, key: RoomKey) -> bool {
        self.match_all
            || self.prefix.is_some_and(|(prefix, bits)| key.0 >> (128 - bits) == prefix)
            || self.keys.contains(&key)
    }
}

/// Returns the first `limit` matching rooms after the cursor `after`, in one scan that keeps at most `limit` entries.
/// With a `known_total`, the order must be by key, and only the page's own groups of the table are scanned.
fn page(
    state: &AdminState,
    filter: impl Fn(RoomKey, &PinView) -> bool,
    sort: Sort,
    limit: usize,
    after: Option<PageCursor>,
    known_total: Option<usize>,
) -> RoomList {
    let mut first = BinaryHeap::with_capacity(limit);
    let mut total = 0;
    let mut offset = 0;
    let more = Cell::new(false);
    let now = state.routing.clock.now();

    let mut visit = |key: RoomKey, view: PinView| {
        if !filter(key, &view) {
            return;
        }
        total += 1;

        let cursor = PageCursor { rank: sort.rank(&view), key };
        if after.is_some_and(|after| cursor <= after) {
            offset += 1;
            return;
        }
        if first.len() < limit {
            first.push(cursor);
            return;
        }

        more.set(true);
        // In a large table, nearly all rooms sort after the last entry of the page, so they need only this comparison
        // and do not change the heap.
        if let Some(mut last) = first.peek_mut()
            && cursor < *last
        {
            *last = cursor;
        }
    };

    let router = &state.routing.router;
    match known_total.and(after) {
        None => router.for_each_pin(now, visit),
        Some(after) => {
            for group in (after.key.group()..=u8::MAX).take_while(|_| !more.get()) {
                router.for_each_pin_of(group, now, &mut visit);
            }
        }
    }

    let cursors = first.into_sorted_vec();
    let next = if more.get() { cursors.last().map(PageCursor::to_string) } else { None };
    // Look each room up again, and omit pins that were removed since the scan.
    let view = |&PageCursor { key, .. }: &PageCursor| Some(room_view(key, &router.lookup(key, now)?, state));
    RoomList {
        rooms: cursors.iter().filter_map(view).collect(),
        total: known_total.unwrap_or(total),
        offset: known_total.is_none().then_some(offset),
        next,
    }
}
