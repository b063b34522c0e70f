//! Passes on the close with which nginx refuses a request (`return 444`), if the same site's nginx is in front.
//!
//! That nginx would take a closed connection for a failure of the proxy, so it asks for a response instead. It then
//! closes the client's connection.

use std::{io, net::SocketAddr, time::Duration};

use proxy_routing::shards::connect::Connector;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

use super::{Admitted, Exchange, ExchangeFailure, server::Server};
use crate::http1::refusal::Refusal;

/// The request header with which `deploy/shard/package/forwarding.conf` asks for the response.
const RELAYS_CLOSE: &str = "roompin-relays-close";
/// nginx rejects this method before it applies any rule of the site.
const CHECK: &[u8] = b"TRACE / HTTP/1.0\r\n\r\n";
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

impl Exchange<'_> {
    /// Returns [`Refusal::ClosedByShard`] in the place of `failure`, if the shard has closed the connection on purpose.
    ///
    /// A web server that crashes also closes its connections, and so does a relay in front of one that has stopped. The
    /// close therefore counts as a refusal only if the server still responds to another request.
    pub(super) async fn explain_close(&mut self, server: &mut Server, failure: ExchangeFailure) -> ExchangeFailure {
        let Admitted { shared, request, ref origin, .. } = self.admitted;
        let is_candidate = matches!(failure, ExchangeFailure::Response(_))
            && self.routed.service.is_none()
            && origin.if_trusted(request.value(RELAYS_CLOSE)).is_some()
            && server.with_socket(|socket| socket.received == 0);
        if !is_candidate {
            return failure;
        }

        let check = await_any_response(shared.connector_for(&self.routed), server.address);
        if matches!(timeout(CHECK_TIMEOUT, check).await, Ok(Ok(()))) { Refusal::ClosedByShard.into() } else { failure }
    }
}

async fn await_any_response(connector: &Connector, address: SocketAddr) -> io::Result<()> {
    let mut stream = connector.connect(address).await?;
    stream.write_all(CHECK).await?;
    stream.flush().await?;
    stream.read_u8().await.map(drop)
}
