//! Tests whether all addresses of a shard lead to the same Prosody: each must know a BOSH session from the first.

use std::net::SocketAddr;

use futures_util::future::join_all;
use http::Method;
use proxy_config::defaults::BOSH_PATH;

use crate::meeting_check::client::{Target, Web};

const MAX_RESPONSE_BYTES: usize = 16 * 1024;

/// Returns two addresses that are known to lead to different Prosodys.
pub(super) async fn check(target: Target<'_>, domain: &str) -> Option<[SocketAddr; 2]> {
    let (&first, others) = target.addresses.split_first()?;
    let results = join_all(others.iter().map(|&other| compare(target, domain, [first, other]))).await;

    results.into_iter().flatten().next()
}

async fn compare(target: Target<'_>, domain: &str, [first, other]: [SocketAddr; 2]) -> Option<[SocketAddr; 2]> {
    let created = send(target, first, &format!("rid='1' to='{domain}' wait='1' hold='1' ver='1.6'")).await?;
    let (id, _) = created.split_once(" sid='")?.1.split_once('\'')?;

    let terminate = format!("rid='2' sid='{id}' type='terminate'");
    let is_known_at = async |address| Some(!send(target, address, &terminate).await?.contains("item-not-found"));

    // The second request rules out that Prosody has restarted.
    let is_split = !is_known_at(other).await? && is_known_at(first).await?;
    is_split.then_some([first, other])
}

async fn send(target: Target<'_>, address: SocketAddr, attributes: &str) -> Option<String> {
    let target = Target { addresses: &[address], ..target };
    let mut request = target.request(Method::POST, BOSH_PATH).header("Content-Type", "text/xml");
    request.body = format!("<body xmlns='http://jabber.org/protocol/httpbind' {attributes}/>").into();

    let (status, body) = Web::default().send(target, &request, MAX_RESPONSE_BYTES).await.ok()?;
    String::from_utf8(body).ok().filter(|body| status == 200 && body.contains("<body "))
}
