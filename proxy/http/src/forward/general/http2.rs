//! Connects an HTTP/2 stream to pingora through a pipe that carries HTTP/1.1.
//!
//! Pingora's own HTTP/2 session cannot be used, because it accepts streams only from a connection that pingora has set
//! up. The proxy owns the connection instead, so that streams on the fast path and on the general path can share it and
//! are subject to the same limits.

use std::future::{pending, poll_fn};

use bytes::BytesMut;
use pingora::protocols::http::ServerSession;
use proxy_base::stream::poll_read_into;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf};

use super::General;
use crate::{
    forward::{
        context::RequestContext,
        response::{self, ResponseOptions},
    },
    http1::refusal::Refusal,
    http2::{RequestBody, Responder, SendError},
};

/// Capacity of the pipe in each direction: one DATA frame.
const PIPE_SIZE: usize = 16 * 1024;

/// Reason why a stream has not received a complete response.
enum Interrupted {
    /// The client is too slow and gets this refusal, or has disconnected (`None`).
    Client(Option<Refusal>),
    /// Pingora has closed the pipe, and has recorded the cause in the request's context.
    Pingora,
}

impl From<SendError> for Interrupted {
    fn from(error: SendError) -> Self {
        Self::Client(matches!(error, SendError::TimedOut).then_some(Refusal::WriteTimeout))
    }
}

impl General<'_> {
    /// Serves an HTTP/2 request.
    pub(crate) async fn serve_http2(self, client: &mut Responder, body: &mut RequestBody, ctx: RequestContext) {
        let (near, far) = tokio::io::duplex(PIPE_SIZE);
        let mut session = ServerSession::new_http1(Box::new(far));
        // `RequestBody` and `Responder` enforce the client's timeouts, so pingora needs none.
        session.set_read_timeout(None);

        let pingora = async { self.run(session, ctx).await.1 };
        let (completion, result) = tokio::join!(pingora, self.relay(near, client, body));
        if result.is_err() && client.has_started() {
            client.reset();
        }

        let Some(mut finished) = completion.finish() else { return };
        match result {
            // The client has received the whole response. If the server rejected the upload early, pingora reports the
            // unfinished request body as an error, which is discarded here.
            Ok(()) => _ = finished.failure.take_if(|(refusal, _)| matches!(refusal, None | Some(Refusal::Head(_)))),
            Err(Interrupted::Pingora) => {}
            Err(Interrupted::Client(refusal)) => {
                finished.failure = Some((refusal, refusal.map(|refusal| refusal.to_string()).unwrap_or_default()));
                if let Some(refusal) = refusal
                    && !client.has_started()
                {
                    let headers = finished.request.routed.response_headers(self.front);
                    client.send_local(
                        &refusal.response(self.front.error_page.as_ref(), self.request.wants_page()),
                        self.request.method,
                        headers,
                    );
                    finished.served.status = refusal.status();
                }
            }
        }

        finished.record_outcome(self.shared, self.request);
    }

    /// Relays the request body to pingora and the response to the client, and then closes the pipe.
    async fn relay(
        &self,
        pipe: DuplexStream,
        client: &mut Responder,
        body: &mut RequestBody,
    ) -> Result<(), Interrupted> {
        let (mut reader, writer) = tokio::io::split(pipe);
        let is_received = body.is_received();
        let mut upload = std::pin::pin!(upload(body, writer));

        let status = tokio::select! {
            biased;
            refusal = &mut upload => return Err(Interrupted::Client(refusal)),
            status = self.download(&mut reader, client) => status?,
        };

        // Keep the pipe open until pingora has finished, because a server may send a successful response before it has
        // read the whole request body.
        if status < 300 || is_received {
            let mut excess = [0];
            tokio::select! {
                _ = upload => {}
                _ = reader.read(&mut excess) => {}
            }
        }
        Ok(())
    }

    /// Sends pingora's response to the client, and returns its status.
    async fn download(&self, pipe: &mut ReadHalf<DuplexStream>, client: &mut Responder) -> Result<u16, Interrupted> {
        let options =
            ResponseOptions { head_only: self.request.method == b"HEAD", close_connection: false, shard: None };
        let mut data = BytesMut::new();
        let mut response = loop {
            read(pipe, &mut data, client).await?;
            match response::find(&mut data, options) {
                Ok(Some(response)) => break response,
                Ok(None) => {}
                Err(_) => return Err(Interrupted::Client(Some(Refusal::ShardBroken))),
            }
        };

        client.start(response.status, &response.head, response.body.is_complete())?;
        while !response.body.is_complete() {
            if data.is_empty() {
                read(pipe, &mut data, client).await?;
            }
            response.body.decode(&mut data).map_err(|_| Interrupted::Pingora)?;
            client
                .send(std::mem::take(&mut data).freeze(), response.body.is_complete(), self.front.write_timeout)
                .await?;
        }

        Ok(response.status)
    }
}

/// Appends the next part of the response to `data`. Pingora always frames a response, so EOF means a failure.
async fn read(
    pipe: &mut ReadHalf<DuplexStream>,
    data: &mut BytesMut,
    client: &mut Responder,
) -> Result<(), Interrupted> {
    tokio::select! {
        biased;
        read = poll_fn(|cx| poll_read_into(pipe, cx, data, PIPE_SIZE)) => match read {
            Ok(1..) => Ok(()),
            Ok(0) | Err(_) => Err(Interrupted::Pingora),
        },
        () = client.closed() => Err(Interrupted::Client(None)),
    }
}

/// Passes the request body to pingora. Resolves only if the client fails to send it.
async fn upload(body: &mut RequestBody, mut pipe: WriteHalf<DuplexStream>) -> Option<Refusal> {
    while pipe.write_all(&body.take_encoded()).await.is_ok() && !body.is_received() {
        if let Err(refusal) = body.receive().await {
            return refusal;
        }
    }
    pending().await
}
