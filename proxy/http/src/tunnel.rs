//! Tunnels: WebSocket connections that the proxy relays without pingora. `docs/architecture.md` explains why.

pub mod frames;
#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
pub(crate) mod opaque;
mod relay;
mod session;

use std::{io, sync::Arc, time::Duration};

use proxy_base::{socket_options, stream::OverTcp};
use proxy_routing::{metrics::TunnelOutcome, shards::connect::ShardStream};
use tokio::{
    io::{AsyncWrite, AsyncWriteExt},
    time::timeout,
};

use self::{relay::Relay, session::Session};
use crate::{
    ProxyState,
    exchange::Upgraded,
    http1::{Transport, client::ClientStream},
    info::RequestInfo,
};

/// Timeout for writing the response head to the client. `front.write_timeout` applies if it is shorter.
const HEAD_WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Forwards the 101 response and moves both sockets into a new task, so that the much larger connection task can be
/// freed.
pub(crate) async fn open(
    shared: &Arc<ProxyState>,
    mut client: ClientStream,
    upgraded: Upgraded,
    request: &RequestInfo<'_>,
) {
    let Upgraded { stream: mut shard, head, frames, is_xmpp, started, routed, permit, reservation } = upgraded;
    let mut frames = frames.to_vec();
    let is_tls = client.is_tls();
    client.permit.reservation.become_tunnel(reservation, is_tls);

    let time_limit = {
        let settings = shared.settings.load();
        shared.tunnels.set_buffer_max(settings.tunnels.buffer_max_bytes);
        socket_options::limit_delivery_time(shard.tcp(), Some(settings.response_timeout(&routed)));
        settings.front.write_timeout.min(HEAD_WRITE_TIMEOUT)
    };

    let peer = client.peer();
    let (mut client, client_bytes, connection_permit) = client.into_parts();
    let mut xmpp = if is_xmpp { Arc::clone(&shared.meetings).follow_tunnel(&routed, request, started) } else { None };
    if let Some(xmpp) = &mut xmpp {
        xmpp.scan_client(&client_bytes);
    }

    let mut result = send(&mut client, &head, time_limit).await;
    if let Some(xmpp) = &mut xmpp
        && result.is_ok()
        && client_bytes.is_empty()
        && let Some(room) = routed.key()
        && xmpp.resumes_after_failure((room, routed.shard), request)
    {
        result = xmpp.relay_login(&mut client, &mut shard, &mut frames, time_limit, (room, routed.shard)).await;
    } else if let Some(xmpp) = &mut xmpp {
        xmpp.scan_shard(&frames);
    }

    if result.is_err() {
        socket_options::reset_on_close(shard.tcp(), true);
        shared.counters(&routed).tunnels.inc(TunnelOutcome::ClientGone);
        return;
    }

    // Spawn a separate task type for each transport combination, to keep plain TCP tunnels as small as possible.
    match (client, shard) {
        (Transport::Plain(tcp), ShardStream::Plain(shard)) => {
            let relay = |registered| Relay::new(tcp, shard, &client_bytes, &frames, registered);
            tokio::spawn(Session::open(shared, relay, &routed, (peer, xmpp), (connection_permit, permit)));
        }
        (Transport::Tls(tls), ShardStream::Plain(shard)) => {
            let relay = |registered| Relay::new(tls, shard, &client_bytes, &frames, registered);
            tokio::spawn(Session::open(shared, relay, &routed, (peer, xmpp), (connection_permit, permit)));
        }
        (client, ShardStream::Tls(shard)) => {
            let relay = |registered| Relay::new(client, shard, &client_bytes, &frames, registered);
            tokio::spawn(Session::open(shared, relay, &routed, (peer, xmpp), (connection_permit, permit)));
        }
    }
}

/// Writes and flushes `bytes`. Without a time limit, a peer that never reads could block this indefinitely.
pub async fn send(to: &mut (impl AsyncWrite + Unpin), bytes: &[u8], time_limit: Duration) -> io::Result<()> {
    timeout(time_limit, async {
        to.write_all(bytes).await?;
        to.flush().await
    })
    .await?
}

#[cfg(test)]
mod tests {
    use std::{io::ErrorKind, time::Instant};

    use proxy_routing::fixtures::sockets;
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn writing_101_times_out_if_client_never_reads() {
        let (mut client, mut accepted) = sockets().await;
        // Fill the socket buffers, as unread responses to earlier requests would.
        let mut unread = 0;
        loop {
            accepted.writable().await.unwrap();
            match accepted.try_write(&[b'x'; 65_536]) {
                Ok(written) => unread += written,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => panic!("{error}"),
            }
        }
        let (head, time_limit) = (b"HTTP/1.1 101 Switching Protocols\r\n\r\n", Duration::from_millis(300));
        let began = Instant::now();
        assert!(
            send(&mut accepted, head, time_limit).await.is_err(),
            "the write succeeded despite {unread} unread bytes"
        );
        assert!(began.elapsed() >= time_limit && began.elapsed() < Duration::from_secs(10));

        // A client that reads the backlog eventually receives the head.
        let reading = async {
            let mut received = vec![0; unread + head.len()];
            client.read_exact(&mut received).await.unwrap();
            assert!(received.ends_with(head));
        };
        let (head_written, ()) = tokio::join!(send(&mut accepted, head, Duration::from_secs(10)), reading);
        head_written.unwrap();
    }
}
