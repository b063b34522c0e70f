//! The client for the Kubernetes API, with errors that name the server and the cause, and watches that recover.

pub mod cache;
pub mod reader;
pub mod watch;

use std::time::Duration;

use common::error::error_chain;
use kube::{Client, Config, client::ClientBuilder};
use tower::{BoxError, util::MapErrLayer};

/// Timeout for a request that gets no response. kube applies an idle timeout of 295 s to an established watch, but
/// waits forever for a list and for the response headers of a watch.
const READ_TIMEOUT: Duration = Duration::from_secs(310);

/// Creates a client whose transport errors contain the server's address and all causes.
///
/// hyper displays every connection failure as `client error (Connect)`. Adding the details here improves every log line
/// and status that shows such an error.
pub fn new(mut config: Config) -> kube::Result<Client> {
    config.read_timeout.get_or_insert(READ_TIMEOUT);
    config.reset_reader_on_write = true;

    let authority = config.cluster_url.authority().map_or("", |authority| authority.as_str());
    // Remove any user name and password, so that they do not appear in errors.
    let address = authority.rsplit('@').next().unwrap_or_default().to_owned();
    let explain =
        move |error: BoxError| BoxError::from(format!("request to {address} failed: {}", error_chain(&*error)));

    Ok(ClientBuilder::try_from(config)?.with_layer(&MapErrLayer::new(explain)).build())
}
