//! Finds the room that an operator means by a name, a link or a key.

use std::collections::BTreeSet;

use axum::http::{StatusCode, Uri};
use proxy_routing::routing::Routing;
use router_core::room::{MAX_RAW_NAME, RoomKey, RoomName};

use super::copied::{self, path_of};
use crate::admin::{AdminState, api::ApiError};

/// A room identified by a request path or query parameter.
pub(in crate::admin::api) struct Room {
    pub(in crate::admin::api) key: RoomKey,
    /// The normalised room name, or the key if the name is unknown.
    pub(in crate::admin::api) text: String,
    /// The room name, or `None` if only the key is known.
    pub(in crate::admin::api) name: Option<RoomName>,
}

impl Room {
    /// Parses the room from the path `/v1/rooms/ROOM`.
    pub(super) fn from_uri(state: &AdminState, uri: &Uri) -> Result<Self, ApiError> {
        // Use the raw path: in `a%2Fb` the slash is part of the room name, while in `a/b` it separates tenant and room.
        let text = uri.path().strip_prefix("/v1/rooms/").unwrap_or_default();
        Self::resolve(state, text)?
            .ok_or_else(|| ApiError::new(StatusCode::BAD_REQUEST, "the room name is missing at the end of the path"))
    }

    /// Resolves a room's path, URL or key. Returns `None` if the name is empty after normalisation.
    ///
    /// Some applications use MD5 sums or numbers as room names, so a name can look like a key. A room that is in use or
    /// has a history decides which is meant. Without one, 32 digits are a key, and 8 digits are a name.
    pub(in crate::admin::api) fn resolve(state: &AdminState, text: &str) -> Result<Option<Self>, ApiError> {
        let routing = &state.routing;
        let path = path_of(text);
        if path.len() > 2 * MAX_RAW_NAME {
            let message = format!("a room name must not exceed {MAX_RAW_NAME} bytes");
            return Err(ApiError::new(StatusCode::URI_TOO_LONG, message));
        }

        let name = name_in(state, path);
        if name.room().is_empty() {
            return Ok(None);
        }

        let known = known_key(routing, &name);
        let keys = match text.parse() {
            Ok(key) if known.is_none() || is_pinned(routing, key) => vec![key],
            Err(_) if known.is_none() => with_short_key(routing, text),
            _ => Vec::new(),
        };

        match keys[..] {
            [] => {
                let key = known.unwrap_or_else(|| routing.likeliest_key(&name));
                Ok(Some(Self { key, text: name.to_string(), name: Some(name) }))
            }
            [key] => Ok(Some(Self { key, text: key.to_string(), name: None })),
            _ => Err(ApiError::new(StatusCode::CONFLICT, format!("several keys start with {text}; use the whole key"))),
        }
    }

    /// Explains that the room has no pin.
    pub(in crate::admin::api) fn absence(&self) -> String {
        let Self { key, text, name } = self;
        match name {
            Some(_) => format!("room {text:?} (key {key}) is not pinned here; it has had no recent requests"),
            None => format!("the room has ended: the key {key} is not pinned"),
        }
    }

    pub(in crate::admin::api) fn not_pinned(&self) -> ApiError {
        ApiError::new(StatusCode::NOT_FOUND, self.absence())
    }
}

fn is_pinned(routing: &Routing, key: RoomKey) -> bool {
    routing.router.lookup(key, routing.clock.now()).is_some()
}

/// Returns the key under which a room is pinned, or else has a history.
fn known_key(routing: &Routing, name: &RoomName) -> Option<RoomKey> {
    let keys = routing.keys_of_jid(name);
    let pinned = keys.iter().find(|key| is_pinned(routing, **key));
    pinned.or_else(|| keys.iter().find(|key| !routing.moves.of(**key).is_empty())).copied()
}

/// Takes `text` literally if such a room is known, and otherwise also accepts a link without its scheme, or a JID.
fn name_in(state: &AdminState, text: &str) -> RoomName {
    let parse = |path: &str| {
        let (tenant, room) = path.rsplit_once('/').unwrap_or(("", path));
        RoomName::new(tenant, room)
    };

    let literal = parse(text);
    if known_key(&state.routing, &literal).is_some() {
        return literal;
    }

    let settings = state.settings.load();
    let domain = settings.jitsi.as_ref().map(|jitsi| jitsi.domain.as_str());
    copied::room_path(text, domain).as_deref().map_or(literal, parse)
}

/// Returns the known keys that start with `text`, if it has the 8 digits that the status page and the events show.
fn with_short_key(routing: &Routing, text: &str) -> Vec<RoomKey> {
    let Ok(first) = format!("{text}{:024}", 0).parse::<RoomKey>() else { return Vec::new() };
    let last = RoomKey(first.0 | (u128::MAX >> 32));

    let mut keys = BTreeSet::from_iter(routing.moves.rooms_between(first, last));
    routing.router.for_each_pin_of(first.group(), routing.clock.now(), |key, _| {
        keys.extend((first..=last).contains(&key).then_some(key));
    });
    keys.into_iter().collect()
}
