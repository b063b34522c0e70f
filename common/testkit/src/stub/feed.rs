//! The feed of the shard module, so that a benchmark includes the cost of following it.
//!
//! `deploy/shard/README.md` specifies the protocol. The feed reports one changed meeting in each response, and
//! makes no lookups.

use std::time::Duration;

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hmac,
};
use http_body_util::{BodyExt, Limited};
use hyper::{Method, Request, Response, StatusCode, body::Incoming, header::HeaderValue};
use serde_json::{Value, json};

use super::response::{Body, plain};

/// The key of every stub. It protects nothing, because the meetings are made up.
pub const FEED_KEY: &str = "roompin-loadtest-stub-shard-feed";
pub(super) const FEED_HEADER: &str = "roompin-feed";

/// Time between two changes, as on a shard with five joins or departures per second.
const CHANGE_INTERVAL: Duration = Duration::from_millis(200);
const MEETINGS: u64 = 1_000;
/// Size of the rules and seats of a meeting with five participants.
const STATE_BYTES: usize = 300;
const MAX_POLL_BYTES: usize = 1 << 20;

/// Responds to a request that has the feed's header.
pub(super) async fn respond(request: Request<Incoming>, shard: &str) -> Response<Body> {
    let body = if request.method() == Method::POST { poll(request, shard).await } else { Some(Vec::new()) };

    let mut response = body.map_or_else(|| plain(StatusCode::FORBIDDEN, ""), |body| plain(StatusCode::OK, body));
    response.headers_mut().insert(FEED_HEADER, HeaderValue::from_static("1"));
    response
}

/// Returns the encrypted response to a poll, or `None` if the poll is not authentic.
async fn poll(request: Request<Incoming>, shard: &str) -> Option<Vec<u8>> {
    let mut body = Limited::new(request.into_body(), MAX_POLL_BYTES).collect().await.ok()?.to_bytes().to_vec();
    let (request_nonce, data) = body.split_first_chunk_mut::<NONCE_LEN>()?;

    let request_key = derive(b"roompin request")?;
    let text = request_key.open_in_place(Nonce::assume_unique_for_key(*request_nonce), Aad::empty(), data).ok()?;
    let cursor = serde_json::from_slice::<Value>(text).ok()?["cursor"].as_u64()?;

    if cursor > 0 {
        tokio::time::sleep(CHANGE_INTERVAL).await;
    }

    // Each request has its own response key, so the nonce can be constant.
    let nonce = [0; NONCE_LEN];
    let response_key = derive(&[b"roompin response", &request_nonce[..]].concat())?;
    let mut page = page(shard, cursor + 1).to_string().into_bytes();
    response_key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut page).ok()?;

    Some([&nonce[..], &page].concat())
}

fn page(shard: &str, cursor: u64) -> Value {
    let room = format!("{shard}-{}@conference.localhost", cursor % MEETINGS);
    let record = json!({"generation": 1, "revision": cursor, "occupied": true, "state": "x".repeat(STATE_BYTES)});

    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "boot": shard,
        "cursor": cursor,
        "supported": {},
        "records": {room: record},
        "lookups": {},
    })
}

fn derive(purpose: &[u8]) -> Option<LessSafeKey> {
    let key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, FEED_KEY.as_bytes()), purpose);
    UnboundKey::new(&AES_256_GCM, key.as_ref()).ok().map(LessSafeKey::new)
}
