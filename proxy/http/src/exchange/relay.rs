//! Passes a response on to the client.

use std::{
    future::poll_fn,
    task::{Context, Poll, ready},
};

use bytes::{Bytes, BytesMut};
use proxy_base::socket_options;
use proxy_routing::routing::{PinOutcome, Routed};

use super::{
    Admitted, Client, Exchange, ExchangeFailure,
    server::Server,
    splice::{self, Splice},
};
use crate::{
    bosh,
    http1::{body::RemainingBody, refusal::Refusal},
    rules::response::{ClientResponse, Delimiter, ResponseHead},
};

/// Maximum number of response bytes to search for the ID of a new BOSH session.
const MAX_SESSION_SEARCH_BYTES: usize = 16 * 1024;

impl<'a> Admitted<'a> {
    pub(super) fn response<'r>(&self, routed: &'r Routed, head: &'r ResponseHead, may_keep: bool) -> ClientResponse<'r>
    where
        'a: 'r,
    {
        ClientResponse {
            head,
            request: self.request,
            shard: routed.shard().map(|shard| shard.name.as_str()),
            // The flag is read only now, because a BOSH long poll may have started before the shutdown.
            may_keep_connection: may_keep && !*self.shutting_down.borrow(),
            configured: routed.response_headers(&self.settings.front),
        }
    }
}

impl Exchange<'_> {
    /// Sends the response to the client, and returns the server's connection to the pool.
    pub(super) async fn relay(
        &mut self,
        client: &mut impl Client,
        mut server: Server,
        head: &ResponseHead,
    ) -> Result<(), ExchangeFailure> {
        self.response_time = Some(self.admitted.started.elapsed());

        let is_uploading = !server.has_request || !server.with_socket(|socket| socket.has_sent_all());
        if is_uploading && head.status >= 300 {
            server.with_socket(|socket| socket.is_stopped = true);
        } else if is_uploading {
            // The server has accepted the request early. A reset would discard the end of its body.
            server.with_socket(|socket| socket_options::reset_on_close(socket.tcp(), false));
        }

        let result = self.relay_parts(client, &mut server, head).await;
        self.abort_if_incomplete(client, result)?;

        // A failure no longer matters to the client, which has its response.
        self.is_delivered = true;
        if is_uploading {
            let is_over = |server: &mut Server, cx: &mut Context<'_>| {
                let is_stopped = ready!(server.with_socket(|socket| socket.poll_send(cx).map(|()| socket.is_stopped)));
                if is_stopped || server.has_request { Poll::Ready(Ok(())) } else { Poll::Pending }
            };
            let _ = Box::pin(self.wait(client, &mut server, is_over)).await;
        }

        self.release(server, head);
        Ok(())
    }

    async fn relay_parts(
        &mut self,
        client: &mut impl Client,
        server: &mut Server,
        head: &ResponseHead,
    ) -> Result<(), ExchangeFailure> {
        // The head does not wait for the body, but takes along what has arrived.
        let limit = client.read_limit();
        let first = poll_fn(|cx| Poll::Ready(server.poll_body(cx, limit))).await?;
        let (mut part, mut is_last) = if let Poll::Ready(first) = first { first } else { Default::default() };
        if self.routed.pin == PinOutcome::OpensSession {
            (part, is_last) = Box::pin(self.share_session(client, server, part, is_last)).await?;
        }

        let mut delimiter = None;
        let mut unreserved = 0;
        loop {
            unreserved += part.len() as u64;
            match head.body {
                RemainingBody::Length(length) => self.hold_buffers(server, length.saturating_sub(self.served.bytes))?,
                _ => self.hold_buffers_for_stream(server, &mut unreserved)?,
            }

            self.send(client, head, &mut delimiter, part, is_last).await?;
            if is_last {
                return Ok(());
            }

            if let (Some((shard, rest @ &mut (splice::MIN_LENGTH..))), Some(client)) =
                (server.plain_body(), client.plain_socket())
            {
                let settings = self.admitted.settings;
                let (read_timeout, write_timeout) =
                    (settings.response_timeout(&self.routed), settings.front.write_timeout);
                let splice =
                    Splice { shard, client, read_timeout, write_timeout, reservation: Some(&self.reservation) };
                // Boxed, so that it does not enlarge the future of requests with small responses.
                Box::pin(splice.transfer(rest, &mut self.served.bytes)).await?;
            }
            (part, is_last) = self.read_part(client, server).await?;
        }
    }

    pub(super) fn read_part(
        &mut self,
        client: &mut impl Client,
        server: &mut Server,
    ) -> impl Future<Output = Result<(Bytes, bool), ExchangeFailure>> {
        let limit = client.read_limit();
        self.wait(client, server, move |server, cx| server.poll_body(cx, limit))
    }

    /// Sends a part of the body. The head goes with the first part, for which `delimiter` must be `None`.
    pub(super) async fn send(
        &mut self,
        client: &mut impl Client,
        head: &ResponseHead,
        delimiter: &mut Option<Delimiter>,
        part: Bytes,
        is_last: bool,
    ) -> Result<(), ExchangeFailure> {
        let (size, limit) = (part.len() as u64, self.admitted.settings.front.write_timeout);
        if self.bosh_session.is_some() && self.served.bytes == 0 {
            self.ends_session = bosh::is_termination(&part);
        }

        if let Some(delimiter) = *delimiter {
            client.send_body(delimiter, part, is_last, limit).await?;
        } else {
            let response = self.admitted.response(&self.routed, head, self.keeps_connection && self.body.is_received());
            (self.keeps_connection, *delimiter) = (response.keeps_connection(), Some(response.delimiter()));
            self.served.status = head.status;
            client.send_head(&response, part, is_last, limit).await?;
        }

        self.served.bytes += size;
        self.reservation.record_progress();
        Ok(())
    }

    pub(super) fn abort_if_incomplete(
        &self,
        client: &mut impl Client,
        result: Result<(), ExchangeFailure>,
    ) -> Result<(), ExchangeFailure> {
        if result.is_err() && self.served.status != 0 {
            client.abort(matches!(result, Err(ExchangeFailure::Refused(Refusal::WriteTimeout))));
        }
        result
    }

    /// Reads a response that creates a BOSH session up to the session's ID, and shares the ID with the other replicas
    /// before the client receives it. Returns what was read.
    async fn share_session(
        &mut self,
        client: &mut impl Client,
        server: &mut Server,
        start: Bytes,
        mut is_last: bool,
    ) -> Result<(Bytes, bool), ExchangeFailure> {
        let mut seen = BytesMut::from(start);
        while bosh::session(&seen).is_none() && !is_last && seen.len() < MAX_SESSION_SEARCH_BYTES {
            let part;
            (part, is_last) = self.read_part(client, server).await?;
            seen.extend_from_slice(&part);
        }

        if let Some(id) = bosh::session(&seen) {
            self.admitted.shared.routing.session_opened(&id, self.routed.shard).await;
        }
        Ok((seen.freeze(), is_last))
    }
}
