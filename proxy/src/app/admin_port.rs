//! Lifecycle of the admin port. It opens at startup or, in an upgrade, when the old process hands it over.

use std::time::Duration;

use proxy_base::liveness::TASKS;
use proxy_status::admin::{self, AdminState};
use tokio::{net::TcpListener, sync::watch, task::JoinHandle};

/// Time allowed at exit for in-flight requests, including requests in transit to a port that was handed over.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The admin listener and the task that serves it.
pub(super) struct AdminPort {
    pub(super) state: AdminState,
    listener: Option<TcpListener>,
    task: Option<JoinHandle<()>>,
    handed_over: watch::Sender<bool>,
    done: watch::Sender<bool>,
}

impl AdminPort {
    pub(super) fn new(listener: TcpListener, state: AdminState) -> Self {
        let handed_over = watch::Sender::new(false);
        let done = watch::Sender::new(false);
        Self { state, listener: Some(listener), task: None, handed_over, done }
    }

    /// Starts serving requests.
    pub(super) fn open(&mut self) {
        if let Some(listener) = self.listener.take() {
            let handed_over = wait_until_true(self.handed_over.subscribe());
            let done = wait_until_true(self.done.subscribe());
            let serve = admin::serve(listener, self.state.clone(), handed_over, done);
            self.task = Some(tokio::spawn(TASKS.essential("admin server", serve)));
        }
    }

    /// Stops accepting because another process has taken over the port. In-flight requests are finished.
    pub(super) fn hand_over(&self) {
        self.handed_over.send_replace(true);
    }

    /// Stops the server, which must be the last step of a shutdown. After a hand-over, this method first waits for the
    /// connections that were already accepted.
    pub(super) async fn close(self) {
        let Some(mut task) = self.task else { return };
        let handed_over = *self.handed_over.borrow();
        if handed_over && tokio::time::timeout(CLOSE_TIMEOUT, &mut task).await.is_ok() {
            return;
        }

        self.done.send_replace(true);
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, task).await;
    }
}

/// Resolves when the value becomes true or the sender is dropped.
async fn wait_until_true(mut flag: watch::Receiver<bool>) {
    let _ = flag.wait_for(|&value| value).await;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proxy_base::readiness::Readiness;
    use proxy_http::metrics::HttpMetrics;
    use proxy_routing::fixtures;
    use proxy_status::admin::AdminParts;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpStream,
    };

    use super::*;

    /// An old process without clients exits immediately, but must first serve the admin connections that it accepted.
    #[tokio::test]
    async fn exiting_process_serves_request_in_transit() {
        let routing = Arc::new(fixtures::routing(&[]));
        let updates = fixtures::updates(&routing);
        let modules = proxy_meetings::shard_module::Modules::new(&routing);
        let http_metrics = Arc::new(HttpMetrics::register(routing.metrics.registry()));
        let readiness = Readiness::new([]);
        let state = AdminState::from(AdminParts { routing, http_metrics, modules, updates, readiness, token: None });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut port = AdminPort::new(listener, state);
        port.open();
        let request = b"GET /healthz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
        let [mut late, mut early] =
            [TcpStream::connect(address).await.unwrap(), TcpStream::connect(address).await.unwrap()];
        let response = async |stream: &mut TcpStream| {
            stream.write_all(request).await.unwrap();
            let mut response = String::new();
            stream.read_to_string(&mut response).await.unwrap();
            response
        };
        // Connections are accepted in order, so this response proves that `late` was accepted.
        assert!(response(&mut early).await.starts_with("HTTP/1.1 200"));
        port.hand_over();
        assert!(tokio::join!(port.close(), response(&mut late)).1.starts_with("HTTP/1.1 200"));
    }
}
