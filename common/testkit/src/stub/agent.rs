//! HAProxy's agent-check protocol: the server sends one line and closes the connection.

use std::{sync::Arc, time::Duration};

use tokio::{io::AsyncWriteExt, net::TcpListener, sync::watch};

use super::{
    state::State,
    stop::{close, wait_for_stop},
};

/// Timeout for writing to one client. Clients are served sequentially, because there are only a few.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves agent checks until the stub stops.
pub(super) async fn serve(listener: TcpListener, state: Arc<State>, mut stop: watch::Receiver<bool>) {
    loop {
        let accepted = tokio::select! {
            () = wait_for_stop(&mut stop) => break,
            accepted = listener.accept() => accepted,
        };
        let Ok((mut stream, _)) = accepted else {
            tokio::time::sleep(WRITE_TIMEOUT).await;
            continue;
        };
        let line = format!("{}\n", state.settings().agent);
        let respond = async {
            stream.write_all(line.as_bytes()).await?;
            stream.shutdown().await
        };
        if !matches!(tokio::time::timeout(WRITE_TIMEOUT, respond).await, Ok(Ok(()))) {
            tracing::debug!(shard = state.name, "failed to send the agent-check response");
        }
    }

    close(listener);
}
