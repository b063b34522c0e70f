//! Queries the authority for the time to renew a certificate (ARI, RFC 9773).

use std::ops::Range;

use instant_acme::Error;
use serde_json::Value;

use super::{
    http::{Directory, Https},
    issued::Issued,
};

/// Returns the suggested window in Unix seconds, or `None` if the authority offers no renewal information.
pub(super) async fn fetch(https: &Https, directory: &str, issued: &Issued) -> Result<Option<Range<i64>>, Error> {
    let Some(identifier) = issued.identifier() else { return Ok(None) };
    let Some(url) = https.get::<Directory>(directory).await?.renewal_info else { return Ok(None) };
    let info: Value = https.get(&format!("{}/{identifier}", url.trim_end_matches('/'))).await?;

    let time = |name: &str| info["suggestedWindow"][name].as_str()?.parse::<jiff::Timestamp>().ok();
    match (time("start"), time("end")) {
        (Some(start), Some(end)) if start < end => Ok(Some(start.as_second()..end.as_second())),
        _ => Err(Error::Other("the response has no valid window".into())),
    }
}
