//! The client for the Kubernetes API, with errors that name the server and the cause, and watches that recover.

pub mod cache;
pub mod reader;
pub mod watch;

use std::{error::Error, iter, time::Duration};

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

/// Formats an error with its causes. kube displays a response of the API server with a dump of all its fields, of which
/// this keeps the message and the status code.
#[must_use]
pub fn describe(error: &(dyn Error + 'static)) -> String {
    let mut text = error_chain(error);
    for cause in iter::successors(Some(error), |&cause| cause.source()) {
        if let Some(kube::Error::Api(status)) = cause.downcast_ref::<kube::Error>() {
            text = text.replace(&cause.to_string(), &format!("{} (status {})", status.message, status.code));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use kube::{core::Status, runtime::watcher};

    use super::*;
    use crate::apply;

    #[test]
    fn refusal_is_described_by_its_message_and_status_code() {
        let status =
            Status { message: "pods is forbidden".into(), reason: "Forbidden".into(), code: 403, ..Status::default() };
        let refusal = || kube::Error::Api(Box::new(status.clone()));
        let write = apply::Error::Api { what: "create a pod".into(), cause: Box::new(refusal()) };

        assert_eq!(write.to_string(), "create a pod: pods is forbidden (status 403)");
        assert_eq!(describe(&write), write.to_string());
        assert_eq!(
            describe(&watcher::Error::InitialListFailed(refusal())),
            "failed to perform initial object list: pods is forbidden (status 403)"
        );
    }
}
