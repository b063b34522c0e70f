//! What the shard module reports about a Compose host that shares its accounts with another.

use http::Method;
use proxy_config::defaults::BOSH_PATH;
use proxy_routing::shards::http::FEED_HEADER;

use super::{
    Pairing,
    client::{MAX_FILE_BYTES, Target, Web},
};

/// Updates `known` from `roompin-shard`, or from the module if that reports nothing. The request does not use the
/// feed, because a wrong key stops both the feed and the exchange of accounts.
pub(super) async fn update(known: &mut Option<Pairing>, web: &mut Web, target: Target<'_>) {
    let previous = known.clone();
    Pairing::update(known, web, target).await;
    if known.is_some() {
        return;
    }

    let request = target.request(Method::GET, BOSH_PATH).header(FEED_HEADER, "pairing");
    *known = match web.send(target, &request, MAX_FILE_BYTES).await {
        Ok((429 | 500.., _)) | Err(_) => previous,
        Ok((_, body)) => serde_json::from_slice(&body).ok(),
    };
}
